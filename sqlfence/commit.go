package sqlfence

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/tenure-go/tenure/internal/usercode"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
)

// errRollback ends a transaction that has nothing to commit.
var errRollback = errors.New("nothing to commit")

// maxInterruptions bounds the attempts that lose their connection after the function has started, because the function may
// be the cause.
const maxInterruptions = 3

// attempt is one transaction of a write.
type attempt struct {
	request
	w    *Writer
	next fenceRow

	duplicate, called, fnFailed bool
	stale                       *fence.StaleError
}

func (w *Writer) write(ctx context.Context, req request) (fence.Verdict, error) {
	ctx, stop := w.whileOwner(ctx)
	defer stop()
	if err := w.lock(ctx); err != nil {
		return fence.NotApplied, err
	}
	defer w.unlock()
	if err := w.resolve(ctx); err != nil {
		return fence.NotApplied, fmt.Errorf("resolving the previous write: %w", err)
	}
	for r, interruptions := w.newRetrier(), 0; ; {
		a, start := attempt{request: req, w: w}, time.Now()
		res := w.f.transact(ctx, w.f.cfg.Isolation, w.f.cfg.Timeout, a.run)
		switch {
		case res.err == nil:
			w.row.Store(&a.next)
			return fence.Accepted, nil
		case a.duplicate:
			return fence.Duplicate, nil
		case a.stale != nil:
			return fence.Stale, a.stale
		case res.mayHaveCommitted:
			u := &unknownCommit{w: w, row: a.next, started: start, cause: res.err}
			w.pending = u
			w.reportUnknown(fence.OpWrite, res.err, ownership.Unknown)
			if verdict, err := u.verdict(w.resolve(ctx)); verdict != fence.NotApplied {
				return verdict, err
			}
		}
		if errors.Is(res.err, sql.ErrTxDone) || strings.Contains(res.err.Error(), "commit unexpectedly resulted in rollback") {
			res.err = fmt.Errorf("%w: %w", errRolledBack, res.err)
		}
		retryable := isTransient(res.err)
		if a.fnFailed { // its error may come from elsewhere than the database
			retryable = isConflict(res.err) || res.connectionLost
		}
		if retryable && a.called && !isConflict(res.err) && ctx.Err() == nil {
			interruptions++
			res.err, retryable = fmt.Errorf("%w: %w", errConnectionLost, res.err), interruptions < maxInterruptions
		}
		if err := r.wait(ctx, res.err, retryable); err != nil {
			return fence.NotApplied, err
		}
	}
}

// run checks the token first. That locks the fence's row until the transaction ends, so a takeover cannot come between the
// check and the commit.
func (a *attempt) run(tx *transaction) error {
	w, last := a.w, a.w.row.Load()
	a.next = fenceRow{token: last.token, commitID: newCommitID(), checkpoint: last.checkpoint}
	if a.checkpoint != nil {
		a.next.checkpoint = *a.checkpoint
	}
	matched, err := tx.exec(w.f.sql.advance, a.next.commitID, []byte(a.next.checkpoint), w.name, last.token, last.commitID)
	if err != nil {
		return err
	}
	if matched != 1 {
		return a.explainRefusal(tx)
	}
	if a.operation != "" {
		inserted, err := w.insertRecord(tx, operationKey(a.operation), w.f.cfg.Retention)
		if err != nil {
			return err
		}
		if a.duplicate = !inserted; a.duplicate {
			return errRollback
		}
	}

	tx.timer.Stop()
	err = usercode.Recover(func() error { return a.fn(tx.ctx, tx.Tx) })
	if a.called, a.fnFailed = true, err != nil; a.fnFailed || !w.f.sql.recheck {
		return err
	}
	tx.timer.Reset(w.f.cfg.Timeout)
	row, err := w.readRow(tx)
	if err == nil && row.commitID != a.next.commitID {
		return errRolledBack
	}
	return err
}

func (a *attempt) explainRefusal(tx *transaction) error {
	row, err := a.w.readRow(tx)
	if err != nil {
		return err
	}
	if row.token <= a.w.stamp.Token {
		return ErrSuperseded
	}
	a.stale = a.w.staleError(row)
	if recorded, err := a.w.hasRecord(tx, operationKey(a.operation)); recorded {
		a.stale.Applied = ownership.Applied
	} else if err == nil {
		a.stale.Applied = ownership.NotApplied
	}
	return errRollback
}
