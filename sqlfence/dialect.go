package sqlfence

import (
	"database/sql"
	"fmt"
	"strings"
	"time"
)

// Dialect names a kind of database.
type Dialect string

// The supported databases.
const (
	// PostgreSQL works best with pgx, because with lib/pq a call to a frozen server outlasts its context. Give all owners the same
	// role, or grant pg_signal_backend, so that a takeover can end a frozen owner's session. A COPY or batch needs this, because
	// the server has no timeout while it waits for the data.
	PostgreSQL Dialect = "postgresql"
	// MySQL also stands for MariaDB. Use at least MySQL 8.0 or MariaDB 10.6. Your tables must use InnoDB, so that a failed write
	// rolls back. Set readTimeout in the DSN, because the driver's commit ignores its context. interpolateParams=true saves a round
	// trip per statement.
	MySQL Dialect = "mysql"
	// SQLite needs a busy timeout, because all writers share one lock. A frozen owner blocks them until it resumes or is killed.
	// Use a driver that has RegisterCommitHook, without a wrapper: the fence replaces that hook, to refuse a [Func] that commits.
	SQLite Dialect = "sqlite"
)

// statements is the SQL of one dialect. An empty statement is skipped.
type statements struct {
	now     string // an expression for the Unix time
	expired string // the condition for the records that a sweep deletes

	lockExisting, read                     string // on tenure_fence
	countRecord, deleteRecord, readEntries string // on tenure_operation

	// readToken is for a write's transaction, after a failed token check.
	readToken string

	// write is for a transaction with a user's function, and internal for all others.
	write, internal sessionSettings
	// labelSessions says whether a transaction takes a [sessionLabel].
	labelSessions bool
	// lockIsolation is the level of internal transactions, unless their settings begin them. Reads after a lock see the latest commit.
	lockIsolation sql.IsolationLevel
}

// sessionSettings change a session after BEGIN, and restore it after the transaction.
type sessionSettings struct {
	configure, restore string
	// begins means that configure replaces BEGIN; see [implicitTx].
	begins bool
}

func (d Dialect) statements(timeout time.Duration, server mysqlServer) statements {
	now := map[Dialect]string{
		PostgreSQL: "floor(extract(epoch FROM now()))::bigint", MySQL: "UNIX_TIMESTAMP()", SQLite: "CAST(strftime('%s', 'now') AS integer)",
	}[d]
	expired := "expires > 0 AND expires < " + now
	readEntries := func(address string) string {
		return fmt.Sprintf("SELECT name, %s, %s FROM tenure_operation WHERE name >= ? ORDER BY name, expires LIMIT %d", address, expired, purgeLimit)
	}
	s := statements{
		now:          now,
		expired:      expired,
		lockExisting: "ON CONFLICT (name) DO UPDATE SET token = tenure_fence.token",
		read:         "SELECT token, commit_id, checkpoint FROM tenure_fence WHERE name = ?",
		readToken:    "SELECT token, commit_id FROM tenure_fence WHERE name = ?",
		countRecord:  d.countRecord("?", "?"),
		deleteRecord: "DELETE FROM tenure_operation WHERE name = ? AND id = ?",
		readEntries:  readEntries("id"),
	}
	switch d {
	case PostgreSQL:
		s.lockExisting += " RETURNING " + idleTimeout(timeout)
		s.lockIsolation = sql.LevelReadCommitted
		s.readToken = readTokenWithoutPredicateLock
		// The lock timeout ends a wait whose cancellation was lost.
		s.internal.configure = fmt.Sprintf("SELECT %s, set_config('lock_timeout', '%ds', true); %s", idleTimeout(timeout), seconds(timeout)+1, obeyReadOnlyDefault)
		s.internal.configure += "; " + useIndexes
		s.countRecord = d.countRecord("$1", "$2")
		s.readEntries = readEntries("ctid::text")
		for _, text := range []*string{&s.read, &s.deleteRecord, &s.readEntries} {
			for n := 1; strings.Contains(*text, "?"); n++ {
				*text = strings.Replace(*text, "?", fmt.Sprint("$", n), 1)
			}
		}
	case MySQL:
		s.lockExisting = "ON DUPLICATE KEY UPDATE token = token"
		s.labelSessions = server.hasNamedLocks
		s.write, s.internal = server.settings(timeout)
	}
	return s
}

func (server mysqlServer) settings(timeout time.Duration) (write, internal sessionSettings) {
	// Without autocommit, a statement that follows a deadlock's rollback cannot commit outside the fence.
	configure := "@tenure_autocommit = @@autocommit, @@autocommit = 0"
	restore := "SET @@autocommit = @tenure_autocommit"
	// With completion_type = CHAIN, every commit or rollback would start another writable transaction.
	configure += ", @tenure_completion_type = @@completion_type, @@completion_type = 'NO_CHAIN'"
	restore += ", @@completion_type = @tenure_completion_type"
	for _, name := range []string{"wait_timeout", "net_read_timeout", "net_write_timeout"} {
		configure += fmt.Sprintf(", @tenure_%s = @@%[1]s, @@%[1]s = %d", name, seconds(timeout))
		restore += fmt.Sprintf(", @@%s = @tenure_%[1]s", name)
	}

	// The open transaction stays writable. If the user's function ends it, the server refuses later writes and the DDL itself.
	readOnly := server.variablePrefix + "read_only"
	write.configure = "SET " + configure + fmt.Sprintf(", @tenure_read_only = @@SESSION.%s, @@SESSION.%[1]s = 1", readOnly)
	write.restore = restore + fmt.Sprintf(", @@SESSION.%s = @tenure_read_only", readOnly)

	level := "READ-COMMITTED"
	if server.logsStatements {
		level = "REPEATABLE-READ"
	}
	// Without SESSION, the level applies only to the next transaction, and the server refuses it inside one.
	internal.configure = fmt.Sprintf("SET @@%sisolation = '%s', %s", server.variablePrefix, level, configure)
	// If an abandoned session cannot be killed, this keeps retries from using up max_connections.
	internal.configure += fmt.Sprintf(", @tenure_lock_wait = @@innodb_lock_wait_timeout, @@innodb_lock_wait_timeout = %d", seconds(timeout)+1)
	internal.restore = restore + ", @@innodb_lock_wait_timeout = @tenure_lock_wait"
	internal.begins = true
	return write, internal
}

// idleTimeout is an expression that sets PostgreSQL's timeout for this transaction only. It is part of the statement that takes
// the lock.
func idleTimeout(timeout time.Duration) string {
	return fmt.Sprintf("set_config('idle_in_transaction_session_timeout', '%d', true)", timeout.Milliseconds())
}

// useIndexes leaves PostgreSQL only the index that has a statement's order. With the plans or statistics of a small table, it would
// otherwise scan all records of a fence. These settings inflate its estimates, which must not start the JIT compiler.
const useIndexes = "SET LOCAL enable_seqscan = off; SET LOCAL enable_sort = off; SET LOCAL jit = off"

// countRecord takes two expressions. On PostgreSQL it has a range, because the order of a column that equals a constant is ignored.
func (d Dialect) countRecord(name, id string) string {
	if d != PostgreSQL {
		return fmt.Sprintf("SELECT count(*) FROM tenure_operation WHERE name = %s AND id = %s AND expires > 0", name, id)
	}
	const byPrimaryKey = `SELECT count(*) FROM (
	SELECT FROM tenure_operation WHERE name = %s AND id BETWEEN %s AND %[2]s AND expires > 0 ORDER BY id LIMIT 1) AS found`
	return fmt.Sprintf(byPrimaryKey, name, id)
}

// obeyReadOnlyDefault undoes lib/pq's BEGIN READ WRITE, which overrides the setting with which operators demote a primary.
const obeyReadOnlyDefault = "SELECT set_config('transaction_read_only', 'on', true) WHERE current_setting('default_transaction_read_only')::bool"

func (d Dialect) insertIfAbsent(into string) string {
	if d == MySQL {
		return "INSERT IGNORE INTO " + into
	}
	return "INSERT INTO " + into + " ON CONFLICT DO NOTHING"
}

// seconds rounds up.
func seconds(d time.Duration) int64 { return int64((d-1)/time.Second) + 1 }
