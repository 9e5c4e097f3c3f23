package sqlfence

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/tenure-go/tenure/internal/adapter/ctxutil"
	"github.com/tenure-go/tenure/internal/fencing/writeguard"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
)

// An unknown commit is resolved by reading the commit id back, under the lock of the fence's row. The reading transaction
// commits a change, so that it waits for replication; see replication.go.
//
// A takeover replaces the commit id, and stores a receipt for the id that it has replaced. So the former owner can still
// resolve its last commit.

// unknownCommit is an attempt that may have committed. It is also the error of an Unknown verdict.
type unknownCommit struct {
	w       *Writer
	row     fenceRow // what the commit would have stored
	marker  int64
	sent    bool // whether the fence sent its commit; otherwise only the user's function can have committed
	sending bool // whether its session may still wait for the rest of a COPY or batch
	started time.Time
	cause   error

	// These are guarded by the Writer's lock.
	outcome  ownership.Outcome
	partial  bool
	reported bool
}

func (u *unknownCommit) Error() string { return fmt.Sprintf("%v: %v", ownership.ErrUnknown, u.cause) }

func (u *unknownCommit) Unwrap() []error { return []error{ownership.ErrUnknown, u.cause} }

func (u *unknownCommit) report() {
	if !u.reported {
		u.reported = true
		u.w.reportUnknown(fence.OpWrite, u.cause, ownership.Unknown)
	}
}

// verdict takes the error of the last attempt to resolve the commit.
func (u *unknownCommit) verdict(err error) (fence.Verdict, error) {
	switch u.outcome {
	case ownership.Applied:
		return fence.Accepted, nil
	case ownership.NotApplied:
		return fence.NotApplied, fmt.Errorf("the transaction did not commit: %w", u.cause)
	}
	if u.partial {
		return fence.Unknown, errors.Join(u, ErrPartialCommit, err)
	}
	return fence.Unknown, errors.Join(fmt.Errorf("%w; call Settle to resolve it", u), err)
}

// Settle resolves an Unknown verdict of this Writer to Accepted or NotApplied. Pass the error that came with it. Settle
// works after the tenure has ended, and for three days after a takeover. The next write settles it too. A write with
// [ErrPartialCommit] stays Unknown.
func (w *Writer) Settle(ctx context.Context, unknown error) (fence.Verdict, error) {
	u, ok := errors.AsType[*unknownCommit](unknown)
	if !ok || u.w != w {
		return fence.Unknown, ownership.Invalid("the error", fmt.Sprintf("%.80q", fmt.Sprint(unknown)), "must come with an Unknown verdict of this Writer", "call Settle only after Unknown")
	}
	if ctx == nil {
		return fence.Unknown, errors.Join(u, ctxutil.ErrNil)
	}
	defer w.watch(ctx)()
	err := w.lock(ctx)
	if err != nil {
		return fence.Unknown, writeguard.Settled(unknown, fence.Unknown, errors.Join(u, err))
	}
	defer w.unlock()
	if w.pending == u {
		err = w.resolve(ctx)
	}
	verdict, err := u.verdict(err)
	writeguard.ReportSettled(ctx, err)
	return verdict, writeguard.Settled(unknown, verdict, err)
}

// resolveAttempt makes the attempt the pending commit and resolves it. The caller holds the lock.
func (w *Writer) resolveAttempt(ctx context.Context, a *attempt, res result) (fence.Verdict, error) {
	u := &unknownCommit{
		w: w, row: a.next, marker: a.marker, started: a.started,
		sent: res.mayHaveCommitted, cause: res.err, partial: a.leak == leakUnmarked,
		sending: a.raw.used && !res.mayHaveCommitted && w.f.cfg.Dialect == PostgreSQL,
	}
	w.pending = u
	if u.sent {
		u.report()
	}
	verdict, err := u.verdict(w.resolve(ctx))
	if verdict == fence.Unknown {
		u.report()
	}
	return verdict, err
}

// resolve reads back the pending commit, if there is one. The caller holds the lock.
func (w *Writer) resolve(ctx context.Context) error {
	u := w.pending
	if u == nil {
		return nil
	}
	var outcome ownership.Outcome // counts only once the read-back is replicated
	err := w.retryInternal(ctx, func(tx *transaction) (err error) {
		outcome, err = u.readBack(tx)
		return err
	})
	if err != nil {
		return err
	}
	u.outcome = outcome
	w.pending = nil
	if outcome == ownership.Applied {
		w.row.Store(&u.row)
	}
	if u.reported {
		w.reportUnknown(fence.OpWrite, nil, outcome)
	}
	return nil
}

// readBack takes the row's lock, because a plain read could come before a commit that is still on its way.
func (u *unknownCommit) readBack(tx *transaction) (ownership.Outcome, error) {
	if u.sending {
		if _, err := tx.exec(u.w.terminateStatement()); err != nil {
			return ownership.Unknown, err
		}
	}
	row, err := u.w.lockRow(tx)
	if err != nil {
		return ownership.Unknown, err
	}
	id := u.marker
	if u.sent {
		id = u.row.commitID
	}
	receipt, err := u.w.hasRecord(tx, receiptKey(id))
	if err != nil {
		return ownership.Unknown, err
	}
	stored := row.commitID == id || receipt
	if u.partial || stored && !u.sent {
		u.partial = true
		return ownership.Unknown, u.block(tx, row)
	}

	outcome := ownership.Unknown
	age := max(time.Since(u.started), time.Since(u.started.Round(0))) // the wall clock includes a system suspend
	switch {
	case stored:
		outcome = ownership.Applied
	case row.commitID == u.w.row.Load().commitID || age < receiptRetention/2: // later, a receipt may have been purged
		outcome = ownership.NotApplied
	}
	if !u.sent || u.w.f.cfg.Dialect == SQLite {
		return outcome, errRollback
	}
	// NotApplied needs the barrier too: after a failover, another replica may have the commit that this server lacks.
	return outcome, u.w.insertBarrier(tx)
}

// block records a partial commit. It also takes the marker out of the row, so that the Writer can repair the data.
func (u *unknownCommit) block(tx *transaction, row fenceRow) error {
	w := u.w
	if row.commitID == u.marker {
		if _, err := tx.exec(w.installStatement(row.token, w.row.Load().commitID)); err != nil {
			return err
		}
	}
	return w.recordPartialCommit(tx)
}
