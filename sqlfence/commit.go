package sqlfence

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/tenure-go/tenure/internal/drivers/sqlcode"
	"github.com/tenure-go/tenure/ownership/fence"
)

// maxInterruptions bounds the attempts that lose their connection after the function has started, because the function may
// be the cause.
const maxInterruptions = 3

// cancelGrace is how long a write that is cancelled inside its function may take to find out that nothing was committed.
const cancelGrace = 500 * time.Millisecond

func (w *Writer) write(ctx context.Context, req request) (fence.Verdict, error) {
	defer w.watch(ctx)()
	ctx, stop := w.whileOwner(ctx)
	defer stop()
	if err := w.lock(ctx); err != nil {
		return fence.NotApplied, err
	}
	defer w.unlock()
	if err := w.resolve(ctx); err != nil {
		return fence.NotApplied, fmt.Errorf("resolving the previous write: %w", err)
	}
	if err := w.refreshBlock(ctx, req); err != nil {
		return fence.NotApplied, fmt.Errorf("checking for a partial commit: %w", err)
	}
	extended, stop := withGrace(ctx)
	defer stop()
	interruptions := 0
	purged := false
	for r := w.newRetrier(); ; {
		a := w.newAttempt(req)
		opts := txOptions{isolation: w.f.cfg.Isolation, timeout: r.timeout(), lifetime: extended}
		res := w.transact(ctx, opts, a.run)
		if !a.checked && (sqlcode.Conflict(res.err) || errors.Is(res.err, errTimeout)) && a.stale == nil {
			a.stale = w.findSuccessor(ctx)
		}
		switch {
		case a.stale != nil:
			a.stale.Applied = w.earlierDelivery(ctx, req.operation)
			return fence.Stale, a.stale
		case res.err == nil:
			w.row.Store(&a.next)
			if req.operation != "" {
				w.f.sweeper.added.Add(1)
			}
			w.sweepIfDue(ctx)
			return fence.Accepted, nil
		case a.duplicate:
			if !purged {
				purged = w.purgeOwn(ctx)
				if purged { // the id may have been among the expired ones
					continue
				}
			}
			// No barrier is needed. The commit id matched, so the record is no newer than this Writer's last replicated commit.
			return fence.Duplicate, nil
		case res.mayHaveCommitted || a.leak != noLeak:
			until := extended
			if res.mayHaveCommitted {
				until = ctx
			}
			if verdict, err := w.resolveAttempt(until, a, res); verdict != fence.NotApplied {
				return verdict, err
			}
		}
		retryable := isTransient(res.err)
		if a.fnFailed { // its error may come from elsewhere than the database
			retryable = sqlcode.Conflict(res.err) || res.connectionLost || errors.Is(res.err, errReadOnly)
		}
		if retryable && a.called && !sqlcode.Conflict(res.err) && !errors.Is(res.err, errUnreplicated) && ctx.Err() == nil {
			interruptions++
			if !errors.Is(res.err, errReadOnly) {
				res.err = fmt.Errorf("%w: %w", errConnectionLost, res.err)
			}
			retryable = interruptions < maxInterruptions
		}
		if err := r.wait(ctx, res.err, retryable); err != nil {
			return fence.NotApplied, err
		}
	}
}

// withGrace returns a context that ends cancelGrace after ctx, with the same cause.
func withGrace(ctx context.Context) (_ context.Context, stop func()) {
	extended, cancel := context.WithCancelCause(context.WithoutCancel(ctx))
	unlink := context.AfterFunc(ctx, func() {
		select {
		case <-time.After(cancelGrace):
			cancel(context.Cause(ctx))
		case <-extended.Done():
		}
	})
	return extended, func() {
		unlink()
		cancel(nil)
	}
}
