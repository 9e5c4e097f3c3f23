package lease

import (
	"context"
	"fmt"
	"sync/atomic"

	"github.com/tenure-go/tenure/internal/retry"
	"github.com/tenure-go/tenure/ownership"
)

// reservation is this process's local lock on a resource. It lasts from the claim until the release, so calls
// within one process queue here instead of racing in the store.
type reservation struct {
	resource string
	grant    *grant        // nil while claiming; set under Ownership.mu
	free     chan struct{} // closed when the reservation ends
}

// grant is one resource acquired by a claim.
type grant struct {
	resource    string
	bucket      string
	token       ownership.Token
	attempt     ID
	session     *session
	driver      *ownership.Driver
	reservation *reservation
	releasing   atomic.Bool // its work has ended and its release is queued
}

// row is the grant as its claim wrote it.
func (g *grant) row() Grant {
	return Grant{Resource: g.resource, Found: true, Token: g.token, Session: g.session.id, Attempt: g.attempt, Owner: g.session.o.ownerText}
}

// reserve reserves the resource. If wait is false and this process has a tenure of it whose work has not ended,
// reserve returns a *heldError at once. It always waits for a claim or release in progress, whose outcome is not
// known yet.
func (o *Ownership) reserve(ctx context.Context, resource string, wait bool) (*reservation, error) {
	for {
		o.mu.Lock()
		if until, ok := o.paused[resource]; ok && wait && o.clock.Until(until) > 0 {
			o.mu.Unlock()
			if err := retry.Sleep(ctx, o.clock.Until(until)); err != nil {
				return nil, err
			}
			continue
		}
		s := o.reserved[resource]
		if s == nil {
			s = &reservation{resource: resource, free: make(chan struct{})}
			o.reserved[resource] = s
			o.mu.Unlock()
			return s, nil
		}
		g := s.grant
		o.mu.Unlock()
		if !wait && g != nil && !g.releasing.Load() {
			return nil, heldHere(g)
		}
		select {
		case <-s.free:
		case <-ctx.Done():
			err := context.Cause(ctx)
			if g != nil {
				err = fmt.Errorf("%w: this process has not released its own tenure: %w", err, heldHere(g))
			}
			return nil, err
		}
	}
}

// unreserve ends reservations.
func (o *Ownership) unreserve(reserved ...*reservation) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, s := range reserved {
		if o.reserved[s.resource] == s {
			delete(o.reserved, s.resource)
			close(s.free)
		}
	}
}

// heldError is a HeldError with the holder's row, which Acquire waits on.
type heldError struct {
	ownership.HeldError
	grant Grant
}

func (e *heldError) Unwrap() error { return &e.HeldError }

func heldBy(g Grant, fence ownership.Token) *heldError {
	return &heldError{HeldError: ownership.HeldError{Holder: holderOf(g, fence)}, grant: g}
}

func heldHere(g *grant) error { return heldBy(g.row(), g.token) }
