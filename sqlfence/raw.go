package sqlfence

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"reflect"
	"sync"

	"github.com/tenure-go/tenure/internal/adapter/ctxutil"
	"github.com/tenure-go/tenure/internal/base/usercode"
	"github.com/tenure-go/tenure/internal/drivers/sqlcode"
)

// Raw calls fn with the driver's connection of a fenced transaction, for what database/sql lacks, such as pgx's COPY and batches.
// tx must be that of a running [Func], or of a sink's Apply or Reject. C is the driver's type, which for pgx is *stdlib.Conn.
//
// The statements of fn are part of tx, so the rules of Func apply: fn must not begin, commit or roll back a transaction, and must
// close its rows and batches. It must not keep conn. Its context ends with ctx, and also when the write is cancelled.
//
// As with [sql.Conn.Raw], every use of tx waits until fn has returned, so fn itself must not use tx. Raw refuses a second call
// meanwhile. A panic of fn becomes an error. After the transaction has ended, Raw returns an error that matches [sql.ErrTxDone].
//
// Build the rows of a COPY beforehand. pgx keeps only the text of a CopyFromSource's error, and a panic there ends the process.
func Raw[C any](ctx context.Context, tx *sql.Tx, fn func(ctx context.Context, conn C) error) error {
	if ctx == nil || tx == nil || fn == nil {
		return fmt.Errorf("%w: ctx, tx and fn must not be nil", sqlcode.ErrRawRefused)
	}
	gate, found := rawGates.Load(tx)
	if !found {
		return errNoFunction
	}
	return gate.(*rawGate).run(ctx, func(ctx context.Context, driverConn any) error {
		conn, ok := driverConn.(C)
		if !ok {
			const text = "%w: the driver's connection is a %T, but fn takes a %v; change that parameter, or open the database with that driver"
			return fmt.Errorf(text, sqlcode.ErrRawRefused, driverConn, reflect.TypeFor[C]())
		}
		return fn(ctx, conn)
	})
}

var (
	errNoFunction = fmt.Errorf("%w: tx is not fenced, or %w; call Raw inside the function that has got tx", sqlcode.ErrRawRefused, sql.ErrTxDone)
	errRawRunning = fmt.Errorf("%w: another call is using the connection of tx; make one call at a time", sqlcode.ErrRawRefused)
)

// rawGates maps the *sql.Tx of each running function to its *rawGate.
var rawGates sync.Map

// rawGate lends the connection of one attempt to the calls of Raw, one at a time, while the user's function runs.
type rawGate struct {
	mu   sync.Mutex   // held while a callback runs
	tx   *transaction // nil unless the gate is open
	used bool         // may be read once the gate is closed
}

// openDuring admits calls of Raw until the user's function returns.
func (g *rawGate) openDuring(tx *transaction, function func() error) error {
	g.mu.Lock()
	g.tx = tx
	g.mu.Unlock()
	defer g.close()
	rawGates.Store(tx.handle, g)
	defer rawGates.Delete(tx.handle)
	return function()
}

// close waits for a running callback.
func (g *rawGate) close() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.tx = nil
}

func (g *rawGate) run(ctx context.Context, callback func(context.Context, any) error) error {
	if !g.mu.TryLock() {
		return errRawRunning
	}
	defer g.mu.Unlock()
	tx := g.tx
	if tx == nil {
		return errNoFunction
	}
	if err := errors.Join(ctx.Err(), tx.ctx.Err()); err != nil {
		return err
	}
	ctx, stop := ctxutil.CancelWith(ctx, tx.ctx)
	defer stop()
	// The callback's error and panic must not reach sql.Conn.Raw. After a panic or driver.ErrBadConn it closes the Conn, which
	// waits for the open Tx and so would deadlock.
	result := errNoFunction
	_ = tx.conn.Raw(func(driverConn any) error { // fails only if the connection is closed
		if tx.isDone() { // A statement after a rollback would commit without the fence.
			return nil
		}
		g.used = true
		result = usercode.Call(func() error { return callback(ctx, driverConn) })
		return nil
	})
	return result
}

// isDone reports whether Commit or Rollback was called. It needs no round trip: Tx.Stmt checks that first, and then refuses the
// empty statement.
func (tx *transaction) isDone() bool {
	refused := tx.handle.(*sql.Tx).Stmt(new(sql.Stmt))
	return errors.Is(refused.Close(), sql.ErrTxDone)
}
