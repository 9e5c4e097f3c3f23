// Package drivers groups what several packages must know of a server or its driver. Only cqldriver, cqlvalue and compacted import
// a driver.
//
//   - Cassandra: cqldriver hides the differences between gocql and ScyllaDB's fork, which tests named fork_test.go imitate.
//     cqlvalue encodes and compares values, cqlerror identifies errors, and cqlname names Tenure's tables and columns.
//   - Kafka: kafkaname has the names of topics and groups, and topic patterns. compacted has the rules for compacted topics, and
//     groupscan lets the command read many groups at once.
//   - SQL: sqlcode reads the drivers' error codes.
//   - errtext selects the part of an error's text that patterns match.
//   - tlsfiles reloads TLS files, and textfile decodes files with a byte order mark.
package drivers
