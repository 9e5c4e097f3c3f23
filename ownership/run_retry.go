package ownership

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/tenure-go/tenure/internal/retry"
	"github.com/tenure-go/tenure/internal/usercode"
)

const maxBackoff = 5 * time.Second

func newRunBackoff() retry.Backoff {
	return retry.Backoff{Min: 100 * time.Millisecond, Max: maxBackoff}
}

// canRecover reports whether Run retries an error of Acquire even if it matches ErrInvalid.
func canRecover(err error) bool {
	return errors.Is(err, ErrRecoverable) || errors.Is(err, ErrQueueFull)
}

// withRetried adds the last error to the cause of Run's context, if Run was retrying that error.
func withRetried(cause, last error) error {
	if canRecover(last) {
		return fmt.Errorf("%w; the last attempt failed: %w", cause, last)
	}
	return cause
}

// serveWithRetries is servePeriods, repeated while body returns a recoverable error.
func serveWithRetries(ctx context.Context, t *Tenure, body func(context.Context, *Tenure) error) (finished bool, err error) {
	backoff := newRunBackoff()
	var failures int
	var firstFailure time.Time
	for {
		began := time.Now()
		if failures == 0 {
			finished, err = servePeriods(ctx, t, body)
		} else {
			finished, err = serveAfterFailure(ctx, t, body)
		}
		if !finished || !errors.Is(err, ErrRecoverable) {
			return finished, err
		}
		if failures == 0 || time.Since(began) >= maxBackoff { // body has worked since the previous failure
			backoff.Reset()
			failures = 0
			firstFailure = time.Now()
		}
		failures++
		e := TroubleEvent{Kind: TroubleWorkFailed, Resource: t.resource, Owner: t.owner, Attempt: failures, Waited: time.Since(firstFailure), Err: err}
		Each(t.hooks, func(h HookTrouble) { h.OnTrouble(e) })
		select {
		case <-time.After(backoff.Next()):
		case <-t.Done():
			return false, err
		case <-ctx.Done():
			return false, err
		}
	}
}

// serveAfterFailure is servePeriods. It reports a recovery when body has worked for maxBackoff.
func serveAfterFailure(ctx context.Context, t *Tenure, body func(context.Context, *Tenure) error) (finished bool, err error) {
	stop := usercode.After(maxBackoff, func() {
		if t.State() == Held {
			Each(t.hooks, func(h HookRecovery) { h.OnRecovery(RecoveryEvent{Resource: t.resource, Owner: t.owner}) })
		}
	})
	defer stop()
	return servePeriods(ctx, t, body)
}
