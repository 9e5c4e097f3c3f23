package ownership

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/tenure-go/tenure/internal/retry"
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
		finished, err = servePeriods(ctx, t, body)
		if !finished || !errors.Is(err, ErrRecoverable) {
			return finished, err
		}
		if failures == 0 || time.Since(began) >= maxBackoff { // body has worked since the previous failure
			backoff.Reset()
			failures = 0
			firstFailure = time.Now()
		}
		failures++
		e := TroubleEvent{Resource: t.resource, Owner: t.owner, Attempt: failures, Waited: time.Since(firstFailure), Err: err}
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
