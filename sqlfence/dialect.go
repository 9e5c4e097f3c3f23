package sqlfence

import (
	"context"
	"database/sql"
	"errors"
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

	lock, read, install                                                     string // on tenure_fence
	insertRecord, countRecord, deleteRecord, reserve, deleteReserved, purge string // on tenure_operation

	// configure and restore change session settings after BEGIN, and after the transaction.
	configure, restore string
	// configureInternal and restoreInternal are appended to those in a transaction without a user's function.
	configureInternal, restoreInternal string
	// terminate ends the server session that has a fence's row locked, if the row's token is lower.
	terminate string
	// lockIsolation is a level at which reads after lock see the latest commit.
	lockIsolation sql.IsolationLevel
}

// purgeLimit bounds the expired records that one transaction deletes.
const purgeLimit = 1000

// statements takes the result of readOnlyVariable.
func (d Dialect) statements(timeout time.Duration, readOnly string) statements {
	now := map[Dialect]string{
		PostgreSQL: "floor(extract(epoch FROM now()))::bigint", MySQL: "UNIX_TIMESTAMP()", SQLite: "CAST(strftime('%s', 'now') AS integer)",
	}[d]
	const insertFence = "INSERT INTO tenure_fence (name, token, commit_id, checkpoint) VALUES (?, 0, 0, '')"
	expired := fmt.Sprintf("FROM tenure_operation WHERE name = ? AND expires < %s LIMIT %d", now, purgeLimit)
	s := statements{
		now:            now,
		lock:           insertFence + " ON CONFLICT (name) DO UPDATE SET token = tenure_fence.token",
		read:           "SELECT token, commit_id, checkpoint FROM tenure_fence WHERE name = ?",
		install:        "UPDATE tenure_fence SET token = ?, commit_id = ? WHERE name = ?",
		insertRecord:   d.insertIfAbsent("tenure_operation (name, id, expires) VALUES (?, ?, " + now + " + ?)"),
		countRecord:    "SELECT count(*) FROM tenure_operation WHERE name = ? AND id = ? AND expires > 0",
		deleteRecord:   "DELETE FROM tenure_operation WHERE name = ? AND id = ?",
		reserve:        d.insertIfAbsent("tenure_operation (name, id, expires) VALUES (?, ?, 0)"),
		deleteReserved: "DELETE FROM tenure_operation WHERE name = ? AND expires = 0",
		purge:          "DELETE FROM tenure_operation WHERE (name, id) IN (SELECT name, id " + expired + ")",
	}
	switch d {
	case PostgreSQL:
		s.lock += " RETURNING " + idleTimeout(timeout)
		s.lockIsolation = sql.LevelReadCommitted
		s.terminate = "SELECT pg_terminate_backend(a.pid) FROM tenure_fence f JOIN pg_stat_activity a ON a.backend_xid = f.xmax WHERE f.name = ? AND f.token < ?"
		for _, text := range []*string{&s.lock, &s.read, &s.install, &s.insertRecord, &s.countRecord, &s.deleteRecord, &s.reserve, &s.deleteReserved, &s.purge, &s.terminate} {
			for n := 1; strings.Contains(*text, "?"); n++ {
				*text = strings.Replace(*text, "?", fmt.Sprint("$", n), 1)
			}
		}
	case MySQL:
		s.lock, s.purge = insertFence+" ON DUPLICATE KEY UPDATE token = token", "DELETE "+expired
		// Without autocommit, a statement that follows a deadlock's rollback cannot commit outside the fence.
		s.configure, s.restore = "SET @tenure_autocommit = @@autocommit, @@autocommit = 0", "SET @@autocommit = @tenure_autocommit"
		// The open transaction stays writable. If the user's function ends it, the server refuses later writes and the DDL itself.
		s.configure += fmt.Sprintf(", @tenure_read_only = @@SESSION.%s, @@SESSION.%[1]s = 1", readOnly)
		s.restore += fmt.Sprintf(", @@SESSION.%s = @tenure_read_only", readOnly)
		// With completion_type = CHAIN, every commit or rollback would start another writable transaction.
		s.configure += ", @tenure_completion_type = @@completion_type, @@completion_type = 'NO_CHAIN'"
		s.restore += ", @@completion_type = @tenure_completion_type"
		for _, name := range []string{"wait_timeout", "net_read_timeout", "net_write_timeout"} {
			s.configure += fmt.Sprintf(", @tenure_%s = @@%[1]s, @@%[1]s = %d", name, seconds(timeout))
			s.restore += fmt.Sprintf(", @@%s = @tenure_%[1]s", name)
		}
		// A session keeps waiting for a lock after its client has disconnected, so retries could use up max_connections.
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

// readOnlyVariable returns the name of MySQL's default access mode, which older MariaDB versions spell differently.
func readOnlyVariable(ctx context.Context, db *sql.DB) (name string, err error) {
	err = db.QueryRowContext(ctx, "SHOW VARIABLES LIKE 'transaction_read_only'").Scan(&name, new(string))
	if errors.Is(err, sql.ErrNoRows) {
		return "tx_read_only", nil
	}
	return name, err
}

func (d Dialect) insertIfAbsent(into string) string {
	if d == MySQL {
		return "INSERT IGNORE INTO " + into
	}
	return "INSERT INTO " + into + " ON CONFLICT DO NOTHING"
}

// seconds rounds up.
func seconds(d time.Duration) int64 { return int64((d-1)/time.Second) + 1 }
