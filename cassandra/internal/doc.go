// Package internal groups the parts of package cassandra, which itself has the schema, the checks, the fence and the journal.
//
//   - cqlclient makes all gocql requests, and chooses their coordinator.
//   - leasestore stores sessions and grants for package lease.
//   - cqlcheck decides which statements are safe on a fenced table, and binder prepares them and follows schema changes.
//   - journalentry is the format of a journal.
//   - replication records the replication of the keyspace, and repairs after a change.
//   - sysschema reads the system tables.
package internal
