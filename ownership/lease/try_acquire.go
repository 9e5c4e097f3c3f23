package lease

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/tenure-go/tenure/internal/base/lockcall"
	"github.com/tenure-go/tenure/internal/base/retry"
	"github.com/tenure-go/tenure/ownership"
)

// TryAcquire implements [ownership.Ownership]. It does not join the queue. If the resource is vacant and others wait for
// it, TryAcquire lets one of them claim first and then makes its attempt, so a loop of TryAcquire and Release starves
// nobody. That takes up to one poll of the waiter. If the waiters are dead it takes as long as Acquire needs to skip them,
// but at most half of the time that ctx has left.
func (o *Ownership) TryAcquire(ctx context.Context, resource string) (*ownership.Tenure, error) {
	if err := ownership.CheckResource(resource); err != nil {
		return nil, fmt.Errorf("acquiring: %w", err)
	}
	ctx, leave, err := o.enter(ctx)
	if err != nil {
		return nil, fmt.Errorf("acquiring: %w", err)
	}
	defer leave()
	lockcall.UseHooks(ctx, o.hooks)
	t, err := o.tryOnce(ctx, resource, nil)
	if queued, ok := errors.AsType[*queuedError](err); ok {
		return o.tryOnce(ctx, resource, o.giveWay(ctx, queued.row))
	}
	return t, err
}

func (o *Ownership) tryOnce(ctx context.Context, resource string, t *turn) (*ownership.Tenure, error) {
	s, err := o.reserve(ctx, resource, false)
	if err != nil {
		return nil, fmt.Errorf("acquiring %s: %w", resource, err)
	}
	return o.claimOne(ctx, s, t)
}

// giveWay waits until a waiter has claimed the vacant row, none is left, or they may be skipped.
func (o *Ownership) giveWay(ctx context.Context, vacant Grant) *turn {
	resource := vacant.Resource
	began := o.clock.Now()
	if deadline, ok := ctx.Deadline(); ok {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, time.Until(deadline)/2)
		defer cancel()
	}
	backoff := retry.Backoff{Min: minPoll, Max: o.cfg.PollEvery / 4}
	q, ok := o.tickets.read(ctx, resource)
	for before := q.lastToken; ok && q.lastToken <= before; q, ok = o.tickets.read(ctx, resource) {
		waiting := q.waiting
		if !o.places.hasTicket(resource) { // a ticket of this process is about to be ended
			waiting = q.without(o.ownerText)
		}
		row, err := o.peek(ctx, vacant)
		if err != nil || !row.Free() && row.Attempt != vacant.Attempt {
			break
		}
		waiting = o.dropDead(ctx, resource, waiting)
		if o.clock.Now().Sub(began) >= o.skipDelay(row, waiting) {
			return &turn{skipped: waiting}
		}
		if backoff.Wait(ctx) != nil {
			break
		}
	}
	return &turn{}
}
