package sqlfence

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/tenure-go/tenure/internal/ctxutil"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
)

// unknownCommit is a commit that returned an error. It is also the error of an Unknown verdict.
type unknownCommit struct {
	w       *Writer
	row     fenceRow // what the commit would have stored
	started time.Time
	cause   error
	outcome ownership.Outcome // guarded by the Writer's lock
}

func (u *unknownCommit) Error() string {
	return fmt.Sprintf("%v; call Settle to resolve it: %v", ownership.ErrUnknown, u.cause)
}

func (u *unknownCommit) Unwrap() []error { return []error{ownership.ErrUnknown, u.cause} }

// verdict takes the error of the last attempt to resolve the commit.
func (u *unknownCommit) verdict(err error) (fence.Verdict, error) {
	switch u.outcome {
	case ownership.Applied:
		return fence.Accepted, nil
	case ownership.NotApplied:
		return fence.NotApplied, fmt.Errorf("the transaction did not commit: %w", u.cause)
	}
	return fence.Unknown, errors.Join(u, err)
}

// Settle resolves an Unknown verdict of this Writer to Accepted or NotApplied. Pass the error that came with it. Settle
// works after the tenure has ended, and for three days after a takeover. The next write settles it too.
func (w *Writer) Settle(ctx context.Context, unknown error) (fence.Verdict, error) {
	u, ok := errors.AsType[*unknownCommit](unknown)
	if !ok || u.w != w {
		return fence.Unknown, ownership.Invalid("the error", fmt.Sprintf("%.80q", fmt.Sprint(unknown)), "must come with an Unknown verdict of this Writer", "call Settle only after Unknown")
	}
	if ctx == nil {
		return fence.Unknown, errors.Join(u, ctxutil.ErrNil)
	}
	err := w.lock(ctx)
	if err != nil {
		return fence.Unknown, errors.Join(u, err)
	}
	defer w.unlock()
	if w.pending == u {
		err = w.resolve(ctx)
	}
	return u.verdict(err)
}

// resolve reads back the pending commit, if there is one. The caller holds the lock.
func (w *Writer) resolve(ctx context.Context) error {
	u := w.pending
	if u == nil {
		return nil
	}
	for r := w.newRetrier(); ; {
		res := w.f.transact(ctx, w.f.sql.lockIsolation, r.lockTimeout(), u.readBack)
		if errors.Is(res.err, errRollback) {
			break
		}
		if err := r.wait(ctx, res.err, isTransient(res.err)); err != nil {
			return err
		}
	}
	if w.pending = nil; u.outcome == ownership.Applied {
		w.row.Store(&u.row)
	}
	w.reportUnknown(fence.OpWrite, nil, u.outcome)
	return nil
}

// readBack takes the row's lock, because a plain read could come before a commit that is still on its way.
func (u *unknownCommit) readBack(tx *transaction) error {
	row, err := u.w.lockRow(tx)
	if err != nil {
		return err
	}
	receipt, err := u.w.hasRecord(tx, receiptKey(u.row.commitID))
	age := max(time.Since(u.started), time.Since(u.started.Round(0))) // the wall clock includes a system suspend
	switch {
	case err != nil:
		return err
	case row.commitID == u.row.commitID || receipt:
		u.outcome = ownership.Applied
	case row.commitID == u.w.row.Load().commitID || age < receiptRetention/2: // later, a receipt may have been purged
		u.outcome = ownership.NotApplied
	}
	return errRollback
}
