package sqlfence

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/tenure-go/tenure/internal/retry"
	"github.com/tenure-go/tenure/ownership"
)

// retrier paces and reports the attempts of one call.
type retrier struct {
	w        *Writer
	backoff  retry.Backoff
	began    time.Time
	failures int
	last     error
}

func (w *Writer) newRetrier() *retrier {
	return &retrier{w: w, backoff: retry.Backoff{Min: 5 * time.Millisecond, Max: 500 * time.Millisecond}, began: time.Now()}
}

// lockTimeout starts at a second, so that a wait for the lock is reported early, and grows for a slow database.
func (r *retrier) lockTimeout() time.Duration {
	return min(time.Duration(r.failures+1)*time.Second, r.w.f.cfg.Timeout)
}

// wait takes an attempt's error. It returns nil after a backoff if the caller should retry, and otherwise the final error.
func (r *retrier) wait(ctx context.Context, err error, retryable bool) error {
	if ctx.Err() == nil {
		if !retryable {
			return err
		}
		r.failures, r.last = r.failures+1, err
		e := ownership.TroubleEvent{
			Resource: r.w.stamp.Resource, Owner: ownership.ParseOwner(r.w.stamp.Owner),
			Attempt: r.failures, Waited: time.Since(r.began), Err: fmt.Errorf("%s: %w", r.w.location(), err),
		}
		ownership.Each(r.w.f.cfg.Hooks, func(h ownership.HookTrouble) { h.OnTrouble(e) })
		if r.backoff.Wait(ctx) == nil {
			return nil
		}
	}
	return errors.Join(context.Cause(ctx), r.last)
}
