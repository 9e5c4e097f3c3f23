package lease

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/tenure-go/tenure/internal/base/retry"
	"github.com/tenure-go/tenure/ownership"
)

// reservation is this process's local lock on a resource. It lasts from the claim until the release, so calls
// within one process queue here instead of racing in the store.
type reservation struct {
	resource string
	grant    *grant        // nil while claiming; set under Ownership.mu
	claimed  chan struct{} // closed when grant is set
	free     chan struct{} // closed when the reservation ends
	heir     *reservation  // of the Acquire that waits for this one; it follows without a gap
}

func newReservation(resource string) *reservation {
	return &reservation{resource: resource, claimed: make(chan struct{}), free: make(chan struct{})}
}

// grant is one resource acquired by a claim.
type grant struct {
	resource       string
	bucket         string
	token          ownership.Token
	attempt        ID
	session        *session
	driver         *ownership.Driver
	reservation    *reservation
	checkAtRelease bool        // see admission
	contended      bool        // see admission
	movesOn        bool        // see claimer.movesOn
	auditDue       time.Time   // after the claim, only the audit uses it
	releasing      atomic.Bool // its work has ended and its release is queued
	releaseBegan   time.Time   // is set before releasing
}

// row is the grant as its claim wrote it.
func (g *grant) row() Grant {
	return Grant{Resource: g.resource, Found: true, Token: g.token, Session: g.session.id, Attempt: g.attempt, Owner: g.session.o.ownerText}
}

// reserve reserves the resource. If wait is false and this process has a tenure of it whose work has not ended,
// reserve returns a *heldError at once. It always waits for a claim or release in progress, whose outcome is not
// known yet. Only the first call of a line sets wait, and no other call overtakes it.
func (o *Ownership) reserve(ctx context.Context, resource string, wait bool) (*reservation, error) {
	mine := newReservation(resource)
	for {
		o.mu.Lock()
		if until, ok := o.paused[resource]; ok && wait && o.clock.Until(until) > 0 {
			o.mu.Unlock()
			o.unreserve(mine) // it may have followed the revoked grant
			if err := retry.Sleep(ctx, o.clock.Until(until)); err != nil {
				return nil, err
			}
			mine = newReservation(resource)
			continue
		}
		s := o.reserved[resource]
		if s == nil || s == mine {
			o.reserved[resource] = mine
			o.mu.Unlock()
			return mine, nil
		}
		if wait {
			s.heir = mine
		}
		g := s.grant
		o.mu.Unlock()
		if !wait && g != nil && !g.releasing.Load() {
			return nil, heldHere(g)
		}
		var claimed <-chan struct{}
		if g == nil {
			claimed = s.claimed
		}
		select {
		case <-s.free:
		case <-claimed:
		case <-ctx.Done():
			o.unreserve(mine)
			if g != nil {
				return nil, notReleasedError(ctx, g)
			}
			return nil, context.Cause(ctx)
		}
	}
}

// unreserve ends reservations, and withdraws those that are only heirs.
func (o *Ownership) unreserve(reserved ...*reservation) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, s := range reserved {
		switch current := o.reserved[s.resource]; {
		case current == s && s.heir != nil:
			o.reserved[s.resource] = s.heir
			close(s.free)
		case current == s:
			delete(o.reserved, s.resource)
			close(s.free)
		case current != nil && current.heir == s:
			current.heir = nil
		}
	}
}

// grantOf returns the grant that this process has of the resource, or nil.
func (o *Ownership) grantOf(resource string) *grant {
	o.mu.Lock()
	defer o.mu.Unlock()
	if s := o.reserved[resource]; s != nil {
		return s.grant
	}
	return nil
}

// notReleasedError is the error of a call that waited for this process's own grant until ctx ended.
func notReleasedError(ctx context.Context, g *grant) error {
	if g.releasing.Load() {
		return fmt.Errorf("%w: the store has not confirmed the release of this process's own tenure", context.Cause(ctx))
	}
	return fmt.Errorf("%w: this process has not released its own tenure: %w", context.Cause(ctx), heldHere(g))
}

// releaseIsLate reports whether the store has left the release of this process's own grant unanswered for a request's timeout.
func (o *Ownership) releaseIsLate(resource string) bool {
	g := o.grantOf(resource)
	return g != nil && g.releasing.Load() && o.clock.Now().Sub(g.releaseBegan) >= o.timing.RequestTimeout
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
