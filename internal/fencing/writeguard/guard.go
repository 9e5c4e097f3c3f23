// Package writeguard keeps requests from writing from a shard's state that may differ from the stored data.
//
// A request usually releases its own lock before it returns its error. The next request then holds that lock, and would
// write before the state is discarded. So the fences tell the state's guard of each failure before they return it:
//
//  1. A write whose error satisfies [NeedsReload] leaves a doubt on its request.
//  2. A definite verdict for that write, from Settle or from a repeat of its operation id, removes the doubt.
//  3. A request that returns with a doubt discards the state.
//  4. While a doubt exists, the writes of requests without one wait. A wait that reaches its limit discards the state.
//  5. No request writes from a discarded state.
//
// A write finds its request in its context. Other writes pass unchecked: they may be a flush of acknowledged data, which a
// refusal would lose.
//
// The package also keeps two tenures with one token from taking turns; see rival.go.
package writeguard

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/tenure-go/tenure/internal/base/wake"
)

var (
	errUnsettled   = errors.New("a request returned without settling a failed write")
	errWaitedLimit = errors.New("a request did not settle a failed write in time")
)

// Guard belongs to one loaded state.
type Guard struct {
	limit   time.Duration
	discard func(cause error)

	mu        sync.Mutex
	doubts    []*doubt
	discarded bool
	changed   wake.Broadcast
}

// New returns a guard whose writes wait for at most limit. discard must stop the state from admitting requests. It may be
// called more than once.
func New(limit time.Duration, discard func(cause error)) *Guard {
	return &Guard{limit: limit, discard: discard}
}

// Discard discards the state.
func (g *Guard) Discard(cause error) {
	g.discard(cause) // This comes first, so that a refused request that is sent again gets the next state.
	g.mu.Lock()
	defer g.mu.Unlock()
	g.discarded = true
	g.changed.Notify()
}

// Request is one call that uses the state.
type Request struct {
	guard *Guard
	ended bool // Guarded by guard.mu.
}

type requestKey struct{}

// doubt is a failed write that has no definite verdict yet.
type doubt struct {
	request   *Request
	operation Operation
}

// Begin returns the context for a request's writes. Call End when the request returns.
func (g *Guard) Begin(ctx context.Context) (context.Context, *Request) {
	r := &Request{guard: g}
	return context.WithValue(ctx, requestKey{}, r), r
}

// End discards the state if the request has a doubt.
func (r *Request) End() {
	g := r.guard
	g.mu.Lock()
	r.ended = true
	unsettled := r.hasDoubt()
	g.mu.Unlock()
	if unsettled {
		g.Discard(errUnsettled)
	}
}

// hasDoubt requires guard.mu.
func (r *Request) hasDoubt() bool {
	return slices.ContainsFunc(r.guard.doubts, func(d *doubt) bool { return d.request == r })
}

// admit returns nil when the request may send a write.
func (r *Request) admit(ctx context.Context) error {
	var limit <-chan time.Time
	for {
		changed, err := r.check()
		if changed == nil {
			return err
		}
		if limit == nil {
			limit = time.After(r.guard.limit)
		}
		select {
		case <-changed:
		case <-limit: // The request with the doubt may be waiting for a lock that this one holds.
			r.guard.Discard(errWaitedLimit)
		case <-ctx.Done():
			return fmt.Errorf("waiting for another request to settle its write: %w", contextError(ctx))
		}
	}
}

// check returns a channel if the write must wait for it.
func (r *Request) check() (changed <-chan struct{}, err error) {
	g := r.guard
	g.mu.Lock()
	defer g.mu.Unlock()
	switch {
	case r.ended: // A goroutine has outlived its request.
		return nil, nil
	case g.discarded:
		return nil, ErrDiscarded
	case len(g.doubts) == 0, r.hasDoubt(): // Two requests that repeat their writes must not wait for each other.
		return nil, nil
	}
	return g.changed.Next(), nil
}

// contextError matches both the error and the cause of a context that has ended.
func contextError(ctx context.Context) error {
	cause := context.Cause(ctx)
	if errors.Is(cause, ctx.Err()) {
		return cause
	}
	return fmt.Errorf("%w: %w", ctx.Err(), cause)
}

// addDoubt records a failed write, unless the request has ended.
func (r *Request) addDoubt(operation Operation) *doubt {
	d := &doubt{request: r, operation: operation}
	g := r.guard
	g.mu.Lock()
	defer g.mu.Unlock()
	if !r.ended {
		g.doubts = append(g.doubts, d)
	}
	return d
}

// removeDoubts removes those of the request's doubts that are settled.
func (r *Request) removeDoubts(settled func(*doubt) bool) {
	g := r.guard
	g.mu.Lock()
	defer g.mu.Unlock()
	if r.ended { // Its doubts hold writes back until End has discarded the state.
		return
	}
	g.doubts = slices.DeleteFunc(g.doubts, func(d *doubt) bool { return d.request == r && settled(d) })
	g.changed.Notify()
}
