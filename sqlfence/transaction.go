package sqlfence

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"time"

	"github.com/tenure-go/tenure/internal/ctxutil"
)

// transaction is one attempt, on its own connection.
type transaction struct {
	*sql.Tx
	ctx     context.Context
	timer   *time.Timer // cancels ctx; stopped while the user's function runs
	restore string
	conn    *sql.Conn
}

// result says how a transaction ended. err is nil if it committed.
type result struct {
	err error
	// mayHaveCommitted is set if the commit failed. The error does not prove a rollback.
	mayHaveCommitted bool
	connectionLost   bool
}

// transact runs body in a transaction, and commits if body returns nil.
func (f *Fence) transact(ctx context.Context, level sql.IsolationLevel, timeout time.Duration, body func(*transaction) error) (res result) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	tx := &transaction{ctx: ctx, restore: f.sql.restore, timer: time.AfterFunc(timeout, func() { cancel(errTimeout) })}
	defer tx.timer.Stop()
	if err := tx.begin(f, level); err != nil {
		return result{err: ctxutil.CauseOr(ctx, err)}
	}
	res.err = errors.New("the function did not return")
	defer func() { // also after runtime.Goexit
		tx.timer.Reset(timeout)
		if res.err == nil {
			res.err = tx.end(tx.Commit)
			res.mayHaveCommitted = res.err != nil
			return
		}
		err := tx.end(tx.Rollback)
		res.mayHaveCommitted = errors.Is(err, sql.ErrTxDone) // the user's function ended the transaction
		res.connectionLost = err != nil && isTransient(err)
	}()
	return result{err: ctxutil.CauseOr(ctx, body(tx))}
}

func (tx *transaction) begin(f *Fence, level sql.IsolationLevel) (err error) {
	if tx.conn, err = f.db.Conn(tx.ctx); err != nil {
		return err
	}
	if err = tx.set(f.sql.configure); err == nil {
		tx.Tx, err = tx.conn.BeginTx(tx.ctx, &sql.TxOptions{Isolation: level})
	}
	if err != nil {
		tx.discard()
	}
	return err
}

func (tx *transaction) set(statement string) (err error) {
	if statement != "" {
		_, err = tx.conn.ExecContext(tx.ctx, statement)
	}
	return err
}

// end commits or rolls back, and frees the connection. Some drivers ignore the context in those calls, so they run in a
// goroutine that ends when the driver returns.
func (tx *transaction) end(commitOrRollback func() error) error {
	done := make(chan error, 1)
	go func() {
		err := commitOrRollback()
		clean := err == nil && tx.set(tx.restore) == nil
		// database/sql has already rolled back a cancelled transaction. Discarding would drop an in-memory SQLite database.
		if clean || tx.restore == "" && errors.Is(err, sql.ErrTxDone) {
			tx.conn.Close()
		} else {
			tx.discard()
		}
		done <- err
	}()
	select {
	case err := <-done:
		if err == nil {
			return nil
		}
		return ctxutil.CauseOr(tx.ctx, err)
	case <-tx.ctx.Done():
		return context.Cause(tx.ctx)
	}
}

// discard closes the connection, so that the pool never gets one with an open transaction or changed settings.
func (tx *transaction) discard() { _ = tx.conn.Raw(func(any) error { return driver.ErrBadConn }) }

// exec returns the number of affected rows.
func (tx *transaction) exec(statement string, args ...any) (int64, error) {
	res, err := tx.ExecContext(tx.ctx, statement, args...)
	if err != nil {
		return 0, err
	}
	return res.RowsAffected()
}
