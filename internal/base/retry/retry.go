// Package retry provides the exponential backoff that every retry loop in this module uses.
package retry

import (
	"context"
	"math/rand/v2"
	"time"
)

// Backoff produces delays whose ceiling starts at Min and doubles up to Max. Each delay is drawn from the upper half of
// its ceiling, so processes that failed together do not retry together. A Backoff is not safe for concurrent use.
type Backoff struct {
	Min, Max time.Duration

	ceiling time.Duration
}

// Next returns the next delay. The ceiling is at least a millisecond, so a zero Backoff does not spin.
func (b *Backoff) Next() time.Duration {
	b.ceiling = max(min(max(2*b.ceiling, b.Min), b.Max), time.Millisecond)
	return b.ceiling/2 + rand.N(b.ceiling/2+1)
}

// Wait sleeps for the next delay. It returns the cause of ctx if ctx ends first.
func (b *Backoff) Wait(ctx context.Context) error { return Sleep(ctx, b.Next()) }

// Reset makes the delays start at Min again.
func (b *Backoff) Reset() { b.ceiling = 0 }

// Jitter returns a random duration between half and one and a half times d.
func Jitter(d time.Duration) time.Duration { return d/2 + rand.N(max(d, 0)+1) }

// Sleep waits for d. It returns the cause of ctx if ctx ends first.
func Sleep(ctx context.Context, d time.Duration) error {
	if d <= 0 { // An expired timer can crash the race detector in virtual time (golang/go#78156).
		return context.Cause(ctx)
	}
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}
