// Package sinks groups what the Cassandra and SQL sinks share. It lies above package kafka, whose Worker it runs.
//
//   - sinkrun runs a sink, and compares its database with the consumer group. Its comment follows a start and a record.
//   - sinkpos has the stored position, and detects a log that no longer fits it.
package sinks
