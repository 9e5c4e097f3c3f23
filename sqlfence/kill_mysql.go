package sqlfence

import (
	"context"
	"database/sql"
	"fmt"
	"sync/atomic"
)

// When a context ends, PostgreSQL's drivers cancel the statement, but MySQL's only closes the connection. The session then keeps
// its locks and waits until innodb_lock_wait_timeout, so the fence kills it. Three rules protect other sessions:
//
//  1. The session is found by a named lock that it holds for one transaction. A connection id would cost a round trip, and
//     after a failover it would name another server's session.
//  2. A connection either returns to the pool or is killed, never both.
//  3. A session that was sent COMMIT is not killed, because that would end its wait for the replica.

// sessionLabel is the named lock of one transaction.
type sessionLabel struct {
	name    string // a string literal, or "" if the session has no label
	claimed atomic.Bool
}

func newSessionLabel() string { return fmt.Sprintf("'tenure%d'", randomNegative()) }

// assignment continues a SET statement with a call that takes or releases the lock.
func (l *sessionLabel) assignment(call string) string {
	if l.name == "" {
		return ""
	}
	return ", @tenure_label = " + fmt.Sprintf(call, l.name)
}

// claim returns true only to its first caller, who decides what becomes of the session.
func (l *sessionLabel) claim() bool { return l.claimed.CompareAndSwap(false, true) }

// killSession ends the session of a transaction that could not be rolled back. If it fails, the server's timeouts do that.
func (tx *transaction) killSession() {
	if tx.label.name == "" || !tx.label.claim() {
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(tx.ctx), cancelGrace)
	defer cancel()
	conn, err := tx.w.f.db.Conn(ctx)
	if err != nil {
		return
	}
	defer conn.Close()
	var id sql.Null[uint64]
	err = conn.QueryRowContext(ctx, "SELECT IS_USED_LOCK("+tx.label.name+")").Scan(&id)
	if err == nil && id.Valid {
		_, _ = conn.ExecContext(ctx, fmt.Sprint("KILL ", id.V))
	}
}
