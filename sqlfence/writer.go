package sqlfence

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/tenure-go/tenure/internal/adapter/ctxutil"
	"github.com/tenure-go/tenure/internal/adapter/hookutil"
	"github.com/tenure-go/tenure/internal/fencing/writeguard"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
)

// Func is the body of a fenced transaction. It may be called more than once, so it must have no effects outside tx. It must
// return every statement's error and close its Rows. It must not commit, roll back, run DDL or call its own Writer; see
// [ErrPartialCommit]. A panic becomes an error. [Raw] gives it the driver's connection.
type Func func(ctx context.Context, tx *sql.Tx) error

// Writer writes under one token. It is safe for concurrent use, and runs one transaction at a time.
type Writer struct {
	f        *Fence
	stamp    fence.Stamp
	identity writeguard.Identity
	outage   hookutil.Retries
	tenure   *ownership.Tenure // nil after TakeOverAs
	name     []byte
	row      atomic.Pointer[fenceRow] // as of the last known commit

	turn    chan struct{} // a lock for the fields below
	pending *unknownCommit
	purged  time.Time
	blocked bool // by a partial commit, when last read
}

// request is the arguments of a write.
type request struct {
	fn         Func
	operation  string
	checkpoint *string
}

// Write runs fn in a transaction together with the token check. The error is nil only for Accepted.
//
// Serialization failures, deadlocks and outages are retried while ctx and the tenure last. Any other error of fn rolls back,
// with verdict NotApplied. If the connection is lost or the commit is not replicated, Write reads the outcome back. It returns
// Unknown if that fails too (see [Writer.Settle]), and if fn may have committed by itself (see [ErrPartialCommit]).
func (w *Writer) Write(ctx context.Context, fn Func) (fence.Verdict, error) {
	return w.submit(ctx, request{fn: fn}, nil)
}

// Do is [Writer.Write] with an operation id of up to [MaxOperation] bytes. If this fence has recorded the id within
// Config.Retention, Do returns Duplicate and a nil error without calling fn.
func (w *Writer) Do(ctx context.Context, operation string, fn Func) (fence.Verdict, error) {
	err := checkSize("operation", operation, 1, MaxOperation)
	if w != nil && w.f.cfg.Retention == 0 {
		err = ownership.Invalid("Retention", 0, "must be set to use operation ids", "set it above the longest redelivery delay")
	}
	return w.submit(ctx, request{fn: fn, operation: operation}, err)
}

// WriteCheckpoint is [Writer.Write] that also stores a checkpoint of up to [MaxCheckpoint] bytes, such as a position in a
// log, in the same transaction.
func (w *Writer) WriteCheckpoint(ctx context.Context, checkpoint string, fn Func) (fence.Verdict, error) {
	return w.submit(ctx, request{fn: fn, checkpoint: &checkpoint}, checkSize("checkpoint", checkpoint, 0, MaxCheckpoint))
}

// Checkpoint returns the last checkpoint known to be committed, by this or an earlier owner, or "" if there is none.
func (w *Writer) Checkpoint() string { return w.row.Load().checkpoint }

func checkSize(field, value string, low, high int) error {
	if len(value) < low || len(value) > high {
		return ownership.Invalid(field, fmt.Sprintf("%.40q (%d bytes)", value, len(value)), fmt.Sprintf("must be %d to %d bytes", low, high), "use a short identifier or a hash")
	}
	return nil
}

func (w *Writer) submit(ctx context.Context, req request, invalid error) (verdict fence.Verdict, err error) {
	if w == nil || req.fn == nil {
		return fence.NotApplied, ownership.Invalid("Writer or fn", "nil", "must not be nil", "check the error of TakeOver, and pass a function")
	}
	if err := errors.Join(invalid, checkArguments(ctx, w.f.db)); err != nil {
		return fence.NotApplied, err
	}
	start := time.Now()
	operation := writeguard.Operation{Writer: w, ID: req.operation}
	verdict, err = writeguard.Write(ctx, operation, func() (fence.Verdict, error) { return w.write(ctx, req) })
	if err != nil {
		err = fmt.Errorf("writing through %s: %w", w.location(), markRecoverable(err))
	}
	w.reportVerdict(verdict, err, time.Since(start))
	return verdict, writeguard.ReportFailure(ctx, err)
}

func (w *Writer) location() string { return fmt.Sprintf("SQL fence %.80q", w.name) }

func (w *Writer) lock(ctx context.Context) error {
	select {
	case w.turn <- struct{}{}:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

func (w *Writer) unlock() { <-w.turn }

// whileOwner returns a child of ctx that also ends when the tenure can no longer commit.
func (w *Writer) whileOwner(ctx context.Context) (context.Context, func()) {
	if w.tenure == nil {
		return ctx, func() {}
	}
	return ctxutil.CancelWith(ctx, w.tenure.CommitContext())
}
