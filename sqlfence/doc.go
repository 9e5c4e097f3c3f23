// Package sqlfence checks fencing tokens in PostgreSQL, MySQL, MariaDB and SQLite. It uses database/sql, imports no driver
// and does not alter your tables.
//
// Call [CreateSchema] once and [New] at start-up. At the start of each tenure call [Fence.TakeOver], and then read your
// state. [Writer.Write] runs your function in a transaction that first checks the token and locks the fence's row. A
// former owner's transaction therefore commits before the takeover or not at all. [Raw] lends the driver's connection inside that
// transaction, for example for COPY.
//
// Verdicts and hooks are those of package fence. Package sqlsink writes Kafka records exactly once. docs/guides/sql.md has the
// guide, and docs/reference/fences.md the rules for transactions and replication.
//
// # Errors and retries
//
//   - A conflict, such as a deadlock or a serialization failure, runs the function again. So does an outage, after a backoff. A
//     write whose connection fails three times after its function has started is NotApplied.
//   - Any other error of the function is NotApplied, as is a commit that a deferred constraint or trigger refuses.
//   - After any other error of the commit, the fence reads the outcome back.
//   - The fence closes a read-only connection, and tries others until one reaches the primary.
//   - Do not commit inside the function. That leaves the database session read-only, and a proxy that pools by transaction may
//     pass that session to another client.
//   - A cancelled call can take half a second more to return. On MySQL and MariaDB, the fence kills its session through another
//     connection. If it cannot, or the server refuses GET_LOCK, that session waits for its locks until innodb_lock_wait_timeout.
//
// # Tables
//
// [New] refuses fence tables that are unlogged or, on MySQL, not InnoDB.
// Names, operation ids and checkpoints are compared byte for byte.
package sqlfence
