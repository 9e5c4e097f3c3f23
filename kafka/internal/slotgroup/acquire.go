package slotgroup

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/tenure-go/tenure/internal/adapter/ctxutil"
	"github.com/tenure-go/tenure/ownership"
)

// Acquire waits until the group assigns the resource's slot to this process, and claims the resource. ctx must end when
// Close begins.
func (m *Member) Acquire(ctx context.Context, resource string) (*ownership.Tenure, error) {
	return m.lines.Acquire(ctx, resource)
}

func (m *Member) acquireForLine(ctx context.Context, resource string) (*ownership.Tenure, error) {
	return m.acquire(ctx, resource, true)
}

// gaveUp returns the error of an Acquire whose context has ended while other calls wait.
func (m *Member) gaveUp(ctx context.Context, resource string) error {
	m.mu.Lock()
	s := m.slotAt(m.slotOf(resource))
	blocked := m.blockedBy(s, s.resource(resource), 0)
	assigned := s.assignment != 0
	m.prune(s, resource)
	m.mu.Unlock()
	return m.waitError(context.Cause(ctx), blocked, assigned)
}

// blockedBy returns this process's own tenure of a resource, or the error of its last claim if the number of failed claims
// is no longer oldFailures. It returns nil if there is neither. The caller holds mu.
func (m *Member) blockedBy(s *slot, r *resourceState, oldFailures int) error {
	switch g := r.grant; {
	case g != nil && g.state == grantDelivered:
		return &ownership.HeldError{Holder: ownership.Holder{Resource: r.name, Owner: m.owner, Token: g.token, Fence: g.token}}
	case s.assignment != 0 && r.failures != oldFailures:
		return r.claimErr
	}
	return nil
}

// TryAcquire waits for the brokers, but not for an assignment or a holder. ctx must have a deadline.
func (m *Member) TryAcquire(ctx context.Context, resource string) (*ownership.Tenure, error) {
	return m.acquire(ctx, resource, false)
}

func (m *Member) acquire(ctx context.Context, resource string, wait bool) (*ownership.Tenure, error) {
	for {
		g, err := m.awaitGrant(ctx, m.slotOf(resource), resource, wait)
		switch {
		case err != nil:
			return nil, err
		case m.awaitPublished(ctx, g):
			return g.Tenure(), nil
		case !wait:
			return nil, fmt.Errorf("%w: %w", ErrNotAssigned, g.Tenure().Err())
		}
	}
}

// awaitGrant waits for an available grant of the resource and takes it. If wait is false, it gives up
// as soon as success depends on the group or on another caller.
func (m *Member) awaitGrant(ctx context.Context, slot, resource string, wait bool) (*Grant, error) {
	m.mu.Lock()
	s := m.slotAt(slot)
	r := s.resource(resource)
	r.waiters++
	oldFailures := r.failures
	m.mu.Unlock()
	m.reconcileNow.Notify()
	defer func() {
		m.mu.Lock()
		r.waiters--
		m.prune(s, resource)
		r.changed.Notify()
		m.offerChanged.Notify() // Tenures may now take a grant that it left for this caller.
		m.mu.Unlock()
		m.reconcileNow.Notify() // Release a grant that no caller wants any more.
	}()
	starvation := starvationCheck{m: m, slot: slot, resource: resource, began: m.clock.Now()}
	tick := time.NewTicker(m.timing.TTL / starvationSamples)
	defer tick.Stop()
	for {
		m.mu.Lock()
		g, assigned, changed := r.grant, s.assignment != 0, r.changed.Next()
		if g != nil && g.take() {
			m.mu.Unlock()
			return g, nil
		}
		blocked := m.blockedBy(s, r, oldFailures)
		m.mu.Unlock()
		switch {
		case wait:
		case blocked != nil:
			return nil, blocked
		case !assigned:
			return nil, m.assignedElsewhere(ctx, resource)
		}
		select {
		case <-changed:
		case <-tick.C:
			starvation.sample(assigned)
		case <-ctx.Done():
			return nil, m.waitError(context.Cause(ctx), blocked, assigned)
		}
	}
}

// waitError adds to a context's cause what the call was waiting for.
func (m *Member) waitError(cause, blocked error, assigned bool) error {
	switch {
	case errors.Is(cause, ownership.ErrClosed):
		return cause
	case blocked != nil:
		return fmt.Errorf("%w: %w", cause, blocked)
	case !assigned:
		return fmt.Errorf("%w: %w; it assigns only partitions that exist", cause, m.notAssignedError())
	}
	return fmt.Errorf("%w: the claim was not confirmed: %w", cause, ownership.ErrUnknown)
}

// assignedElsewhere returns TryAcquire's error for a slot that is not assigned to this process.
func (m *Member) assignedElsewhere(ctx context.Context, resource string) error {
	h, err := m.Holder(ctx, resource)
	switch {
	case err != nil:
		return fmt.Errorf("%w, and its holder is unknown: %w", m.notAssignedError(), err)
	case h.Vacant() || h.Owner == m.owner:
		return m.notAssignedError()
	}
	return fmt.Errorf("%w: %w", m.notAssignedError(), &ownership.HeldError{Holder: h})
}

// starvationSamples is how often per TTL a waiting Acquire looks at the holder.
const starvationSamples = 3

// starvationCheck reports a resource that stays vacant while its slot is assigned elsewhere.
type starvationCheck struct {
	m              *Member
	slot, resource string
	began          time.Time
	vacant         int             // Consecutive samples without a holder.
	fence          ownership.Token // At the last sample. It shows a tenure between two samples.
}

func (c *starvationCheck) sample(assigned bool) {
	log, err := c.m.Log()
	if assigned || err != nil || c.m.ID() == "" {
		c.vacant = 0
		return
	}
	holder := log.Holder(c.slot, c.resource)
	claimed := c.vacant > 0 && holder.Fence != c.fence
	c.fence = holder.Fence
	if claimed || !holder.Vacant() {
		c.vacant = 0
		return
	}
	if c.vacant++; c.vacant%starvationSamples == 0 {
		c.m.ReportTrouble(ownership.TroubleEvent{
			Kind:     ownership.TroubleWaiting,
			Resource: c.resource, Attempt: c.vacant / starvationSamples, Waited: c.m.clock.Now().Sub(c.began),
			Err: fmt.Errorf("%w, and no other member has acquired the resource (slot %s); "+
				"to own partitions or slots, ask for the same resources in every member", ErrNotAssigned, c.slot),
		})
	}
}

// awaitPublished waits briefly until other processes can see the holder. If the tenure has ended
// meanwhile, it releases the tenure and returns false.
func (m *Member) awaitPublished(ctx context.Context, g *Grant) bool {
	late := time.NewTimer(m.Timeout().Next())
	defer late.Stop()
	select {
	case <-g.published:
	case <-late.C:
	case <-g.Tenure().Done():
	case <-ctx.Done():
	}
	if g.Tenure().State().Terminal() {
		_ = g.Tenure().Release(ctxutil.Cancelled)
		return false
	}
	return true
}
