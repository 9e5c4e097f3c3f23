// Package records groups the processing of Kafka records that Workers and sinks share. It lies below package kafka.
//
//   - partition is the loop that runs one partition: operators' orders, the status, the size of a batch and the search for a
//     failing record.
//   - blame tells a bad record from an outage, and limits consecutive rejections.
//   - sinkctl has the messages between the owners of partitions and their operators.
//   - recordcopy makes the copies of records that callbacks get.
package records
