package sqlfence

import (
	"cmp"
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/tenure-go/tenure/internal/adapter/ctxutil"
	"github.com/tenure-go/tenure/internal/base/storewatch"
	"github.com/tenure-go/tenure/internal/drivers/sqlcode"
)

// txOptions configures one transaction.
type txOptions struct {
	isolation sql.IsolationLevel
	// timeout bounds each statement, and commitTimeout the commit with its replication.
	timeout, commitTimeout time.Duration
	// lifetime, if set, replaces the call's context as the one whose end makes database/sql roll back.
	lifetime context.Context
	// internal is set for a transaction without a user's function, such as a takeover or a read-back.
	internal bool
	// opening has the first statements. They share a round trip with the session's settings where the dialect allows it.
	opening []string
}

// handle is a [sql.Tx] or an [implicitTx].
type handle interface {
	querier
	ExecContext(context.Context, string, ...any) (sql.Result, error)
	QueryRowContext(context.Context, string, ...any) *sql.Row
	Commit() error
	Rollback() error
}

// transaction is one attempt, on its own connection.
type transaction struct {
	handle
	w        *Writer
	conn     *sql.Conn
	ctx      context.Context // for statements
	lifetime context.Context // of the Tx
	abort    func()          // ends lifetime
	timer    *time.Timer     // cancels ctx; stopped while the user's function runs
	timeout  time.Duration   // as in txOptions
	internal bool            // as in txOptions

	settings sessionSettings
	label    sessionLabel

	// called is set once the user's function has run.
	called bool
	// dirty is set if the session is read-only, or the user's function may have left settings or locks in it.
	dirty bool
	// commitsRefused is set while SQLite's commit hook is installed.
	commitsRefused bool
	// synchronous says whether PostgreSQL waits for standbys, if a statement has already shown that.
	synchronous *bool
}

// result says how a transaction ended. err is nil if it was committed and replicated.
type result struct {
	err error
	// mayHaveCommitted is set if the commit was sent, and its error does not prove a rollback.
	mayHaveCommitted bool
	connectionLost   bool
}

// transact runs body in a transaction, and commits if body returns nil.
func (w *Writer) transact(ctx context.Context, opts txOptions, body func(*transaction) error) (res result) {
	lifetime, abort := context.WithCancel(cmp.Or(opts.lifetime, ctx))
	defer abort()
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	tx := &transaction{w: w, ctx: ctx, lifetime: lifetime, abort: abort, timeout: opts.timeout, internal: opts.internal}
	tx.chooseSettings()
	tx.timer = time.AfterFunc(opts.timeout, func() { cancel(errTimeout) })
	defer tx.timer.Stop()
	unlink := context.AfterFunc(ctx, abort) // BEGIN runs under the lifetime, and must time out too
	err := tx.begin(opts.isolation)
	unlink()
	if err != nil {
		return result{err: ctxutil.CauseOr(ctx, tx.checkReadOnly(err))}
	}

	tx.restartTimer()

	var confirm func() error
	res.err = errors.New("the function did not return")
	defer func() { // also after runtime.Goexit
		if res.err == nil {
			tx.timer.Reset(max(opts.commitTimeout, tx.timeout))
			res.err = tx.end(func() error { return tx.commit(confirm) })
			res.mayHaveCommitted = res.err != nil && !errors.Is(res.err, errCommitRefused)
			if res.err == nil {
				w.f.server.Answered()
				w.f.refusals.Answered()
			}
			return
		}
		tx.restartTimer()
		err := tx.end(tx.rollback)
		res.connectionLost = err != nil && isTransient(err)
		if err != nil {
			tx.killSession()
		}
	}()
	opening := opts.opening
	if !tx.settings.begins {
		opening = slices.Concat([]string{tx.settings.configure}, opening)
	}
	_, err = tx.execAll(opening...)
	if err == nil {
		err = body(tx)
	}
	if err == nil {
		confirm, err = tx.replicationCheck()
	}
	return result{err: ctxutil.CauseOr(ctx, tx.checkReadOnly(err))}
}

func (tx *transaction) chooseSettings() {
	statements := &tx.w.f.sql
	tx.settings = statements.write
	if tx.internal {
		tx.settings = statements.internal
	}
	if statements.labelSessions {
		tx.label.name = newSessionLabel()
	}
	tx.settings.configure += tx.label.assignment("GET_LOCK(%s, 0)")
	tx.settings.restore += tx.label.assignment("RELEASE_LOCK(%s)")
}

// checkReadOnly keeps the connection out of the pool and adds errReadOnly, if err shows that the session cannot write.
func (tx *transaction) checkReadOnly(err error) error {
	if isServerReadOnly(err) || !tx.called && isSessionReadOnly(err) {
		tx.dirty = true
		return fmt.Errorf("%w: %w", errReadOnly, err)
	}
	return err
}

func (tx *transaction) begin(level sql.IsolationLevel) (err error) {
	tx.conn, err = tx.w.f.conn(tx.ctx)
	if errors.Is(err, context.DeadlineExceeded) { // as after pgx's connect_timeout
		return fmt.Errorf("%w: %w", errConnecting, err)
	}
	if err != nil {
		return err
	}
	if storewatch.MonitorOf(tx.ctx) != nil { // The address can change in a failover.
		tx.w.f.notePgxAddress(tx.conn)
	}
	tx.restartTimer()
	began := time.Now()
	err = tx.sendBegin(level)
	if err == nil {
		tx.w.f.roundTrip.Store(int64(time.Since(began)))
		tx.timeout = max(tx.timeout, tx.w.f.shortestTimeout())
	}
	if isInTransaction(err) { // the pool has autocommit off; a BEGIN without a level would commit too
		if _, err = tx.conn.ExecContext(tx.ctx, "COMMIT AND NO CHAIN"); err == nil {
			err = tx.sendBegin(level)
		}
	}
	if err == nil {
		return nil
	}
	discard(tx.conn)
	if isTransient(err) && !sqlcode.Conflict(err) {
		return fmt.Errorf("%w: %w", errBrokenConnection, err)
	}
	return err
}

func (tx *transaction) sendBegin(level sql.IsolationLevel) (err error) {
	if tx.settings.begins {
		tx.handle = implicitTx{tx.conn, tx.lifetime}
		_, err = tx.conn.ExecContext(tx.ctx, tx.settings.configure)
		return err
	}
	tx.handle, err = tx.conn.BeginTx(tx.lifetime, &sql.TxOptions{Isolation: level})
	return err
}

func (tx *transaction) commit(confirm func() error) error {
	tx.allowCommits()
	err := tx.Commit()
	if isCommitRefused(err) {
		return fmt.Errorf("%w: %w", errCommitRefused, tx.checkReadOnly(err))
	}
	if err != nil {
		return err
	}
	// When the context ends, lib/pq cancels the wait for the standby, and the commit then reports success.
	if err := tx.lifetime.Err(); err != nil {
		return err
	}
	return confirm()
}

func (tx *transaction) rollback() error {
	defer tx.allowCommits()
	err := tx.Rollback()
	if err == nil || tx.w.f.cfg.Dialect != SQLite {
		return err
	}
	// The transaction has already ended. An error would discard the connection, and an in-memory database with it.
	if errors.Is(err, sql.ErrTxDone) || isOutsideTransaction(err) {
		return nil
	}
	return err
}

// end commits or rolls back, and frees the connection. Some drivers ignore the context in those calls, so they run in a
// goroutine that ends when the driver returns.
func (tx *transaction) end(commitOrRollback func() error) error {
	done := make(chan error, 1)
	go func() {
		err := commitOrRollback()
		tx.release(err)
		done <- err
	}()
	select {
	case err := <-done:
		if err == nil || errors.Is(err, errCommitRefused) {
			return err
		}
		return ctxutil.CauseOr(tx.ctx, err)
	case <-tx.ctx.Done():
		return context.Cause(tx.ctx)
	}
}

// release returns the connection to the pool if its session is clean. err is that of the commit or rollback.
func (tx *transaction) release(err error) {
	cancelled := errors.Is(err, sql.ErrTxDone) || errors.Is(err, tx.lifetime.Err())
	if cancelled && tx.w.f.cfg.Dialect == SQLite { // database/sql has rolled back; keep an in-memory database
		err = nil
	}
	if errors.Is(err, errCommitRefused) {
		err = tx.rollbackRefused()
	}
	if err == nil && !tx.dirty && tx.settings.restore != "" {
		_, err = tx.conn.ExecContext(tx.ctx, tx.settings.restore)
	}
	if err != nil || tx.dirty || !tx.label.claim() {
		discard(tx.conn)
		return
	}
	tx.conn.Close()
}

// rollbackRefused makes sure that a refused commit has ended the transaction. SQLite leaves it open.
func (tx *transaction) rollbackRefused() error {
	if tx.w.f.cfg.Dialect == PostgreSQL {
		return nil
	}
	_, err := tx.conn.ExecContext(tx.lifetime, "ROLLBACK")
	if err != nil && !isOutsideTransaction(err) {
		return err
	}
	return nil
}

// discard closes the connection, so that the pool never gets one with an open transaction or changed settings.
func discard(conn *sql.Conn) {
	_ = conn.Raw(func(driverConn any) error {
		closePgx(driverConn)
		return driver.ErrBadConn
	})
}

// exec returns the number of affected rows.
func (tx *transaction) exec(statement string, args ...any) (int64, error) {
	res, err := tx.ExecContext(tx.ctx, statement, args...)
	if err != nil {
		return 0, err
	}
	tx.restartTimer()
	return res.RowsAffected()
}

// execAll runs statements without parameters, on PostgreSQL in one round trip. It skips empty ones, and returns the number of rows
// of the last.
func (tx *transaction) execAll(statements ...string) (rows int64, err error) {
	statements = slices.DeleteFunc(slices.Clone(statements), func(s string) bool { return s == "" })
	if tx.w.f.cfg.Dialect == PostgreSQL && len(statements) > 1 {
		statements = []string{strings.Join(statements, "; ")}
	}
	for _, statement := range statements {
		if rows, err = tx.exec(statement); err != nil {
			return 0, err
		}
	}
	return rows, nil
}

// restartTimer is called after an answer. A distant database that answers each statement in time then completes the transaction.
func (tx *transaction) restartTimer() { tx.timer.Reset(tx.timeout) }
