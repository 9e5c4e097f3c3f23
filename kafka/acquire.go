package kafka

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/tenure-go/tenure/internal/ctxutil"
	"github.com/tenure-go/tenure/ownership"
)

// Acquire implements [ownership.Ownership]. If this process already holds the resource, Acquire waits for its release.
//
// In the queue mode, calls are served in order of arrival. A call goes to the back of the queue if its process loses
// its session. Past [MaxWaiters] or [MaxNames], the error is [ownership.ErrQueueFull].
//
// With Slots or Topics, Acquire waits until the group assigns the resource's slot to this process. A resource whose slot
// belongs to a member that never asks for it stays vacant. Acquire reports that to OnTrouble, with [ErrNotAssigned],
// once every Timing.TTL.
func (o *Ownership) Acquire(ctx context.Context, resource string) (*ownership.Tenure, error) {
	return o.acquire(ctx, resource, true)
}

// TryAcquire implements [ownership.Ownership]. In the queue mode it never passes a waiter. If the resource's slot is
// not assigned to this process, the error matches [ErrNotAssigned], and also *[ownership.HeldError] if the resource has
// a holder.
func (o *Ownership) TryAcquire(ctx context.Context, resource string) (*ownership.Tenure, error) {
	return o.acquire(ctx, resource, false)
}

func (o *Ownership) acquire(ctx context.Context, resource string, wait bool) (t *ownership.Tenure, err error) {
	err = o.withResource(ctx, "acquiring", resource, func(ctx context.Context, slot string) error {
		if !wait {
			var cancel context.CancelFunc
			ctx, cancel = context.WithTimeoutCause(ctx, 3*o.timing.RequestTimeout, errTryTimeout)
			defer cancel()
		}
		switch {
		case o.queue != nil && wait:
			t, err = o.queue.Acquire(ctx, resource)
			return err
		case o.queue != nil:
			t, err = o.queue.TryAcquire(ctx, resource)
			return err
		}
		for {
			g, err := o.awaitGrant(ctx, slot, resource, wait)
			switch {
			case err != nil:
				return err
			case o.awaitPublished(ctx, g):
				t = g.tenure()
				return nil
			case !wait:
				return fmt.Errorf("%w: %w", ErrNotAssigned, g.tenure().Err())
			}
		}
	})
	return t, err
}

// awaitGrant waits for an available grant of the resource and takes it. If wait is false, it gives up
// as soon as success depends on the group or on another caller.
func (o *Ownership) awaitGrant(ctx context.Context, slot, resource string, wait bool) (*grant, error) {
	o.mu.Lock()
	s := o.slotAt(slot)
	r := s.resource(resource)
	r.waiters++
	oldFailures := r.failures
	o.mu.Unlock()
	o.reconcileNow.Notify()
	defer func() {
		o.mu.Lock()
		r.waiters--
		o.prune(s, resource)
		r.changed.Notify()
		o.offerChanged.Notify() // Tenures may now take a grant that it left for this caller.
		o.mu.Unlock()
		o.reconcileNow.Notify() // Release a grant that no caller wants any more.
	}()
	starvation := starvationCheck{o: o, slot: slot, resource: resource, began: o.clock.Now()}
	tick := time.NewTicker(o.timing.TTL / starvationSamples)
	defer tick.Stop()
	for {
		var blocked error
		o.mu.Lock()
		g, assigned, changed := r.grant, s.assignment != 0, r.changed.Next()
		switch {
		case g != nil && g.take():
			o.mu.Unlock()
			return g, nil
		case g != nil && g.state == grantDelivered:
			blocked = &ownership.HeldError{Holder: ownership.Holder{Resource: resource, Owner: o.owner, Token: g.token, Fence: g.token}}
		case assigned && r.failures != oldFailures:
			blocked = r.claimErr
		}
		o.mu.Unlock()
		switch {
		case wait:
		case blocked != nil:
			return nil, blocked
		case !assigned:
			return nil, o.assignedElsewhere(ctx, slot, resource)
		}
		select {
		case <-changed:
		case <-tick.C:
			starvation.sample(assigned)
		case <-ctx.Done():
			return nil, o.waitError(context.Cause(ctx), blocked, assigned)
		}
	}
}

// waitError adds to a context's cause what the call was waiting for.
func (o *Ownership) waitError(cause, blocked error, assigned bool) error {
	switch {
	case errors.Is(cause, ownership.ErrClosed):
		return cause
	case blocked != nil:
		return fmt.Errorf("%w: %w", cause, blocked)
	case !assigned:
		return fmt.Errorf("%w: %w; it assigns only partitions that exist", cause, o.notAssignedError())
	}
	return fmt.Errorf("%w: the claim was not confirmed: %w", cause, ownership.ErrUnknown)
}

// assignedElsewhere returns TryAcquire's error for a slot that is not assigned to this process.
func (o *Ownership) assignedElsewhere(ctx context.Context, slot, resource string) error {
	h, err := o.holder(ctx, slot, resource)
	switch {
	case err != nil:
		return fmt.Errorf("%w, and its holder is unknown: %w", o.notAssignedError(), err)
	case h.Vacant() || h.Owner == o.owner:
		return o.notAssignedError()
	}
	return fmt.Errorf("%w: %w", o.notAssignedError(), &ownership.HeldError{Holder: h})
}

// starvationSamples is how often per TTL a waiting Acquire looks at the holder.
const starvationSamples = 3

// starvationCheck reports a resource that stays vacant while its slot is assigned elsewhere.
type starvationCheck struct {
	o              *Ownership
	slot, resource string
	began          time.Time
	vacant         int // Consecutive samples without a holder.
}

func (c *starvationCheck) sample(assigned bool) {
	log, err := c.o.currentLog()
	if assigned || err != nil || c.o.Member() == "" || !log.Holder(c.slot, c.resource).Vacant() {
		c.vacant = 0
		return
	}
	if c.vacant++; c.vacant%starvationSamples == 0 {
		c.o.reportTrouble(ownership.TroubleEvent{
			Resource: c.resource, Attempt: c.vacant / starvationSamples, Waited: c.o.clock.Now().Sub(c.began),
			Err: fmt.Errorf("%w, and no other member has acquired the resource (slot %s); "+
				"to own partitions or slots, ask for the same resources in every member", ErrNotAssigned, c.slot),
		})
	}
}

// awaitPublished waits briefly until other processes can see the holder. If the tenure has ended
// meanwhile, it releases the tenure and returns false.
func (o *Ownership) awaitPublished(ctx context.Context, g *grant) bool {
	late := time.NewTimer(o.timing.RequestTimeout)
	defer late.Stop()
	select {
	case <-g.published:
	case <-late.C:
	case <-g.tenure().Done():
	case <-ctx.Done():
	}
	if g.tenure().State().Terminal() {
		_ = g.tenure().Release(ctxutil.Cancelled)
		return false
	}
	return true
}
