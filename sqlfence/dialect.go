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
	lock, read, install, advance     string // on tenure_fence
	insertRecord, countRecord, purge string // on tenure_operation

	// configure and restore change session settings around a transaction.
	configure, restore string
	// terminate ends the server session that has a fence's row locked, if the row's token is lower.
	terminate string
	// recheck is set if the database keeps accepting statements after it has rolled a transaction back.
	recheck bool
	// lockIsolation is a level at which reads after lock see the latest commit.
	lockIsolation sql.IsolationLevel
}

// purgeLimit bounds the expired records that one transaction deletes.
const purgeLimit = 1000

func (d Dialect) statements(timeout time.Duration) statements {
	now := map[Dialect]string{
		PostgreSQL: "floor(extract(epoch FROM now()))::bigint", MySQL: "UNIX_TIMESTAMP()", SQLite: "CAST(strftime('%s', 'now') AS integer)",
	}[d]
	const insertFence = "INSERT INTO tenure_fence (name, token, commit_id, checkpoint) VALUES (?, 0, 0, '')"
	expired := fmt.Sprintf("FROM tenure_operation WHERE name = ? AND expires < %s LIMIT %d", now, purgeLimit)
	s := statements{
		lock:    insertFence + " ON CONFLICT (name) DO UPDATE SET token = tenure_fence.token",
		read:    "SELECT token, commit_id, checkpoint FROM tenure_fence WHERE name = ?",
		install: "UPDATE tenure_fence SET token = ?, commit_id = ? WHERE name = ?",
		// commit_id always changes, because MySQL counts changed rows rather than matched ones.
		advance:      "UPDATE tenure_fence SET commit_id = ?, checkpoint = ? WHERE name = ? AND token = ? AND commit_id = ?",
		insertRecord: d.insertIfAbsent("tenure_operation (name, id, expires) VALUES (?, ?, " + now + " + ?)"),
		countRecord:  "SELECT count(*) FROM tenure_operation WHERE name = ? AND id = ?",
		purge:        "DELETE FROM tenure_operation WHERE (name, id) IN (SELECT name, id " + expired + ")",
		recheck:      d != PostgreSQL,
	}
	switch d {
	case PostgreSQL:
		// The statement that takes the lock also sets the timeout, for this transaction only.
		limit := fmt.Sprintf(" RETURNING set_config('idle_in_transaction_session_timeout', '%d', true)", timeout.Milliseconds())
		s.lock, s.advance, s.lockIsolation = s.lock+limit, s.advance+limit, sql.LevelReadCommitted
		s.terminate = "SELECT pg_terminate_backend(a.pid) FROM tenure_fence f JOIN pg_stat_activity a ON a.backend_xid = f.xmax WHERE f.name = ? AND f.token < ?"
		for _, text := range []*string{&s.lock, &s.read, &s.install, &s.advance, &s.insertRecord, &s.countRecord, &s.purge, &s.terminate} {
			for n := 1; strings.Contains(*text, "?"); n++ {
				*text = strings.Replace(*text, "?", fmt.Sprint("$", n), 1)
			}
		}
	case MySQL:
		s.lock, s.purge = insertFence+" ON DUPLICATE KEY UPDATE token = token", "DELETE "+expired
		// Without autocommit, a statement that follows a deadlock's rollback cannot commit outside the fence.
		s.configure, s.restore = "SET @tenure_autocommit = @@autocommit, @@autocommit = 0", "SET @@autocommit = @tenure_autocommit"
		for _, name := range []string{"wait_timeout", "net_read_timeout", "net_write_timeout"} {
			s.configure += fmt.Sprintf(", @tenure_%s = @@%[1]s, @@%[1]s = %d", name, seconds(timeout))
			s.restore += fmt.Sprintf(", @@%s = @tenure_%[1]s", name)
		}
	}
	return s
}

func (d Dialect) insertIfAbsent(into string) string {
	if d == MySQL {
		return "INSERT IGNORE INTO " + into
	}
	return "INSERT INTO " + into + " ON CONFLICT DO NOTHING"
}

// seconds rounds up.
func seconds(d time.Duration) int64 { return int64((d-1)/time.Second) + 1 }
