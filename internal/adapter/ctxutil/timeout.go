package ctxutil

import (
	"context"
	"math"
	"sync"
	"time"
)

const (
	// MaxGrowth limits a Timeout to this multiple of its base. With the default timing, a slower store cannot renew a lease in time.
	MaxGrowth = 4
	// halfLife is in multiples of the base.
	halfLife = 16
)

// Timeout bounds the requests to one store. A request gets twice as long as the slowest recent one has taken, and at least the base.
// So the first request leaves a dead server soon, and a slow server answers a retry.
//
// An old request counts less, by half in each halfLife. A success does not reset the Timeout, because quick reads would then keep
// a slow write from ever finishing. A Timeout is safe for concurrent use.
type Timeout struct {
	base time.Duration

	mu      sync.Mutex
	slowest time.Duration
	ended   time.Time // When the slowest request ended.
}

// NewTimeout returns a Timeout that starts at base.
func NewTimeout(base time.Duration) *Timeout { return &Timeout{base: base} }

// Next returns the timeout of a request that starts now.
func (t *Timeout) Next() time.Duration {
	t.mu.Lock()
	defer t.mu.Unlock()
	return max(t.base, 2*t.recent())
}

// Record notes how long a request has waited, with or without an answer.
func (t *Timeout) Record(waited time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	waited = min(waited, MaxGrowth*t.base/2)
	if waited > t.recent() {
		t.slowest = waited
		t.ended = time.Now()
	}
}

func (t *Timeout) recent() time.Duration {
	halvings := float64(time.Since(t.ended)) / float64(halfLife*t.base)
	return time.Duration(float64(t.slowest) * math.Exp2(-halvings))
}

// Request is [WithRequestTimeout] with the next timeout. The first call of end records the request, so call it soon after the answer.
func (t *Timeout) Request(ctx context.Context) (_ context.Context, end context.CancelFunc) {
	return t.Requests(ctx, 1)
}

// Requests is Request for a step that waits for n requests, one after another.
func (t *Timeout) Requests(ctx context.Context, n int) (_ context.Context, end context.CancelFunc) {
	began := time.Now()
	timeout := time.Duration(n) * t.Next()
	ctx, cancel := WithRequestTimeout(ctx, timeout)
	return ctx, sync.OnceFunc(func() {
		t.Record(min(time.Since(began), timeout) / time.Duration(n))
		cancel()
	})
}

// Patiently repeats a harmless request until it ends before its timeout, or has had about the longest one.
func Patiently[T any](ctx context.Context, t *Timeout, send func(context.Context) (T, error)) (T, error) {
	for {
		isLast := t.Next() > (MaxGrowth-1)*t.base
		request, end := t.Request(ctx)
		v, err := send(request)
		deadline, _ := request.Deadline()
		expired := !time.Now().Before(deadline) && ctx.Err() == nil // The timer of a NextRequest can fire before that of request.
		end()
		if err == nil || !expired || isLast {
			return v, err
		}
	}
}
