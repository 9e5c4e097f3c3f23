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
	PostgreSQL Dialect = "postgresql"
	MySQL      Dialect = "mysql" // also MariaDB
	SQLite     Dialect = "sqlite"
)

// statements is the SQL of one dialect. An empty statement is skipped.
type statements struct {
	now string // an expression for the Unix time

	lock, read, install                     string // on tenure_fence
	insertRecord, countRecord, deleteRecord string // on tenure_operation

	// readToken is for a write's transaction, after a failed token check.
	readToken string

	// configure and restore change session settings after BEGIN, and after the transaction.
	configure, restore string
	// configureInternal and restoreInternal are appended to those in a transaction without a user's function.
	configureInternal, restoreInternal string
	// labelSessions says whether a transaction takes a [sessionLabel].
	labelSessions bool
	// lockIsolation is the level of transactions without a user's function. Reads after lock see the latest commit.
	lockIsolation sql.IsolationLevel
}

func (d Dialect) statements(timeout time.Duration, server mysqlServer) statements {
	now := map[Dialect]string{
		PostgreSQL: "floor(extract(epoch FROM now()))::bigint", MySQL: "UNIX_TIMESTAMP()", SQLite: "CAST(strftime('%s', 'now') AS integer)",
	}[d]
	const insertFence = "INSERT INTO tenure_fence (name, token, commit_id, checkpoint) VALUES (?, 0, 0, '')"
	s := statements{
		now:          now,
		lock:         insertFence + " ON CONFLICT (name) DO UPDATE SET token = tenure_fence.token",
		read:         "SELECT token, commit_id, checkpoint FROM tenure_fence WHERE name = ?",
		readToken:    "SELECT token, commit_id FROM tenure_fence WHERE name = ?",
		install:      "UPDATE tenure_fence SET token = ?, commit_id = ? WHERE name = ?",
		insertRecord: d.insertIfAbsent("tenure_operation (name, id, expires) VALUES (?, ?, " + now + " + ?)"),
		countRecord:  "SELECT count(*) FROM tenure_operation WHERE name = ? AND id = ? AND expires > 0",
		deleteRecord: "DELETE FROM tenure_operation WHERE name = ? AND id = ?",
	}
	switch d {
	case PostgreSQL:
		s.lock += " RETURNING " + idleTimeout(timeout)
		s.lockIsolation = sql.LevelReadCommitted
		s.readToken = readTokenWithoutPredicateLock
		// The lock timeout ends a wait whose cancellation was lost.
		s.configureInternal = fmt.Sprintf("SELECT %s, set_config('lock_timeout', '%ds', true); %s", idleTimeout(timeout), seconds(timeout)+1, obeyReadOnlyDefault)
		s.configureInternal += "; " + useIndexes
		s.countRecord = countRecordByPrimaryKey
		for _, text := range []*string{&s.lock, &s.read, &s.install, &s.insertRecord, &s.countRecord, &s.deleteRecord} {
			for n := 1; strings.Contains(*text, "?"); n++ {
				*text = strings.Replace(*text, "?", fmt.Sprint("$", n), 1)
			}
		}
	case MySQL:
		s.lock = insertFence + " ON DUPLICATE KEY UPDATE token = token"
		s.labelSessions = server.hasNamedLocks
		s.lockIsolation = sql.LevelReadCommitted
		if server.logsStatements {
			s.lockIsolation = sql.LevelRepeatableRead
		}
		// Without autocommit, a statement that follows a deadlock's rollback cannot commit outside the fence.
		s.configure, s.restore = "SET @tenure_autocommit = @@autocommit, @@autocommit = 0", "SET @@autocommit = @tenure_autocommit"
		// The open transaction stays writable. If the user's function ends it, the server refuses later writes and the DDL itself.
		s.configure += fmt.Sprintf(", @tenure_read_only = @@SESSION.%s, @@SESSION.%[1]s = 1", server.readOnlyVariable)
		s.restore += fmt.Sprintf(", @@SESSION.%s = @tenure_read_only", server.readOnlyVariable)
		// With completion_type = CHAIN, every commit or rollback would start another writable transaction.
		s.configure += ", @tenure_completion_type = @@completion_type, @@completion_type = 'NO_CHAIN'"
		s.restore += ", @@completion_type = @tenure_completion_type"
		for _, name := range []string{"wait_timeout", "net_read_timeout", "net_write_timeout"} {
			s.configure += fmt.Sprintf(", @tenure_%s = @@%[1]s, @@%[1]s = %d", name, seconds(timeout))
			s.restore += fmt.Sprintf(", @@%s = @tenure_%[1]s", name)
		}
		// If an abandoned session cannot be killed, this keeps retries from using up max_connections.
		s.configureInternal = fmt.Sprintf(", @tenure_lock_wait = @@innodb_lock_wait_timeout, @@innodb_lock_wait_timeout = %d", seconds(timeout)+1)
		s.restoreInternal = ", @@innodb_lock_wait_timeout = @tenure_lock_wait"
	}
	return s
}

// idleTimeout is an expression that sets PostgreSQL's timeout for this transaction only. It is part of the statement that takes
// the lock.
func idleTimeout(timeout time.Duration) string {
	return fmt.Sprintf("set_config('idle_in_transaction_session_timeout', '%d', true)", timeout.Milliseconds())
}

// useIndexes leaves PostgreSQL only the index that has a statement's order. With the plans or statistics of a small table, it would
// otherwise scan all records of a fence. These settings inflate its estimates, which must not start the JIT compiler.
const useIndexes = "SET LOCAL enable_seqscan = off; SET LOCAL enable_sort = off; SET LOCAL jit = off"

// countRecordByPrimaryKey has a range, because PostgreSQL ignores the order of a column that equals a constant.
const countRecordByPrimaryKey = `SELECT count(*) FROM (
	SELECT FROM tenure_operation WHERE name = $1 AND id BETWEEN $2 AND $2 AND expires > 0 ORDER BY id LIMIT 1) AS found`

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
