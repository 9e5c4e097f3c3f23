package s3fence

import (
	"context"
	"fmt"
	"time"

	"github.com/tenure-go/tenure/internal/adapter/ctxutil"
	"github.com/tenure-go/tenure/internal/base/retry"
)

// A store may allow only one write per key and second. A 429 is then normal, so at first it is not counted as a failure.
const (
	// writeInterval leaves a gap between the writes of a busy owner, in which a takeover can succeed.
	writeInterval = 1250 * time.Millisecond
	// takeoverInterval is short enough to find that gap.
	takeoverInterval = 100 * time.Millisecond
	// normalThrottling is how long after the first 429 another one is normal.
	normalThrottling = 3 * time.Second
)

// retrier paces and reports the failed requests of one call.
type retrier struct {
	ctx      context.Context
	report   func(attempt int, waited time.Duration, err error) // It may be nil.
	limit    int                                                // The most failures, or 0 for no limit.
	backoff  retry.Backoff
	began    time.Time
	sent     time.Time // The end of the last backoff, or began.
	failures int
	answer   error // The last failure that the store answered.

	throttleWait time.Duration // After a normal 429.
	throttledAt  time.Time     // The first 429.
}

func newRetrier(ctx context.Context) *retrier {
	backoff := retry.Backoff{Min: 20 * time.Millisecond, Max: 2 * time.Second}
	return &retrier{ctx: ctx, backoff: backoff, began: time.Now(), sent: time.Now(), throttleWait: writeInterval}
}

// newShortRetrier is for a call that has no hook to report an outage to.
func newShortRetrier(ctx context.Context) *retrier {
	r := newRetrier(ctx)
	r.backoff.Min = 200 * time.Millisecond
	r.limit = 4
	return r
}

// wait takes a request's error. It returns nil after a backoff if the caller should retry, and otherwise the final error.
func (r *retrier) wait(err error) error {
	if r.ctx.Err() != nil || !isTransient(err) {
		return r.final(err)
	}
	return r.pause(err)
}

// final keeps the store's last message if the context has ended during a later request.
func (r *retrier) final(err error) error {
	if r.ctx.Err() != nil && statusOf(err) == 0 && r.answer != nil {
		err = fmt.Errorf("%w; the last answer was: %v", err, r.answer)
	}
	return ctxutil.WithCause(r.ctx, err)
}

// note remembers a failure for final.
func (r *retrier) note(err error) {
	if statusOf(err) != 0 {
		r.answer = err
	}
}

// waitIfThrottled reports whether err is a normal 429. It then waits, unless the context ends.
func (r *retrier) waitIfThrottled(err error) bool {
	if !isThrottled(err) {
		return false
	}
	if r.throttledAt.IsZero() {
		r.throttledAt = time.Now()
	}
	if time.Since(r.throttledAt) > normalThrottling {
		return false
	}
	return retry.Sleep(r.ctx, r.throttleWait) == nil
}

// pause is wait for an error that is known to be transient.
func (r *retrier) pause(err error) error {
	r.note(err)
	if r.waitIfThrottled(err) {
		return nil
	}
	if r.ctx.Err() != nil {
		return r.final(err)
	}
	r.failures++
	if r.failures == r.limit {
		return err
	}
	if r.report != nil {
		r.report(r.failures, time.Since(r.began), err)
	}
	if r.backoff.Wait(r.ctx) != nil {
		return r.final(err)
	}
	r.sent = time.Now()
	return nil
}

// do repeats a request until it succeeds or its error is final.
func (r *retrier) do(request func() error) error {
	for {
		err := request()
		if err == nil {
			return nil
		}
		if err := r.wait(err); err != nil {
			return err
		}
	}
}
