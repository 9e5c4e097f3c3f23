package lease

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/tenure-go/tenure/internal/adapter/ctxutil"
	"github.com/tenure-go/tenure/internal/adapter/hookutil"
	"github.com/tenure-go/tenure/internal/adapter/waitline"
	"github.com/tenure-go/tenure/internal/base/lockcall"
	"github.com/tenure-go/tenure/ownership"
)

// Acquire implements [ownership.Ownership]. Processes are served in order of arrival if the store keeps queues, and so are
// the calls of one process; see the package documentation. Past [MaxWaiters] it fails with [ownership.ErrQueueFull].
func (o *Ownership) Acquire(ctx context.Context, resource string) (*ownership.Tenure, error) {
	if err := ownership.CheckResource(resource); err != nil {
		return nil, fmt.Errorf("acquiring: %w", err)
	}
	ctx, leave, err := o.enter(ctx)
	if err != nil {
		return nil, fmt.Errorf("acquiring %s: %w", resource, err)
	}
	defer leave()
	lockcall.UseHooks(ctx, o.hooks)
	t, err := o.lines.Acquire(ctx, resource)
	if err != nil {
		return nil, fmt.Errorf("acquiring %s: %w", resource, err)
	}
	return t, nil
}

// acquireForLine acquires a resource for the first call of its line. Only one such function runs for a resource, so a process
// has one place in the resource's queue however many goroutines wait.
func (o *Ownership) acquireForLine(ctx context.Context, resource string) (*ownership.Tenure, error) {
	ctx, leave, err := o.enter(ctx) // It can outlast the call that started it, and Close must wait for its claim.
	if err != nil {
		return nil, err
	}
	defer leave()
	p := o.places.add(o, resource)
	defer o.places.remove(p)
	if g := o.grantOf(resource); g != nil {
		p.holder.Store(heldBy(g.row(), g.token))
	}
	t, err := o.acquire(ctx, p)
	if errors.Is(err, ownership.ErrQueueFull) { // ownership.Run retries it, and has no hooks of its own.
		e := ownership.TroubleEvent{Kind: ownership.TroubleLimit, Resource: resource, Owner: o.owner, Attempt: 1, Err: err}
		hookutil.Report(o.hooks, e)
	}
	if err != nil {
		p.leave(0)
		return nil, err
	}
	if p.holder.Load() != nil {
		lockcall.NoteBusy(ctx)
	}
	p.leave(t.Token())
	return t, nil
}

// acquire alternates between attempts and waiting.
func (o *Ownership) acquire(ctx context.Context, p *place) (*ownership.Tenure, error) {
	backoff := newBackoff(o.cfg.PollEvery)
	failures := 0
	began := o.clock.Now()
	var next *turn
	for {
		t, err := o.acquireOnce(ctx, p.resource, next)
		if err == nil {
			return t, nil
		}
		next = nil
		held, isHeld := errors.AsType[*heldError](err)
		queued, isQueued := errors.AsType[*queuedError](err)
		var row Grant
		switch {
		case ctx.Err() != nil && isQueued: // The read of the queue may not have finished.
			return nil, p.gaveUp(ctx)
		case ctx.Err() != nil:
			return nil, p.explain(ctxutil.WithCause(ctx, err))
		case errors.Is(err, waitline.ErrUnwanted):
			return nil, err
		case errors.Is(err, ownership.ErrInvalid): // a permanent store error
			return nil, err
		case isHeld:
			p.holder.Store(held)
			p.vacant = time.Time{}
			row = held.grant
		case isQueued:
			p.holder.CompareAndSwap(nil, heldBy(Grant{Resource: p.resource}, 0))
			p.contended = true
			row = queued.row
		default:
			// Retrying is safe: claim has resolved its request or passed it to the background.
			failures++
			p.failure.Store(&err)
			e := ownership.TroubleEvent{Kind: ownership.TroubleOutage, Resource: p.resource, Owner: o.owner, Attempt: failures, Waited: o.clock.Now().Sub(began), Err: err}
			p.retries.Failed(o.hooks, e)
			if backoff.Wait(ctx) != nil {
				return nil, ctxutil.WithCause(ctx, err)
			}
			continue
		}
		backoff.Reset()
		failures = 0
		p.failure.Store(nil)
		p.retries.Succeeded(o.hooks)
		next, err = p.await(ctx, row)
		switch {
		case ctx.Err() == nil && err == nil:
		case ctx.Err() == nil:
			return nil, err
		default:
			return nil, p.gaveUp(ctx)
		}
	}
}

// acquireOnce makes one attempt, after any other claim or tenure of the resource in this process has ended.
func (o *Ownership) acquireOnce(ctx context.Context, resource string, t *turn) (*ownership.Tenure, error) {
	s, err := o.reserve(ctx, resource, true)
	if err != nil {
		return nil, err
	}
	if err := waitline.CheckWanted(ctx); err != nil {
		o.unreserve(s)
		return nil, err
	}
	return o.claimOne(ctx, s, t)
}

// claimOne claims a reserved resource. Without a turn, it returns a *queuedError instead of overtaking other processes.
func (o *Ownership) claimOne(ctx context.Context, s *reservation, t *turn) (*ownership.Tenure, error) {
	a, err := o.admit(ctx, s.resource, t)
	if err != nil {
		o.unreserve(s)
		return nil, err
	}
	defer a.finish()
	got, err := o.claim(ctx, o.store.Bucket(s.resource), []*reservation{s}, &a)
	if len(got) == 0 {
		return nil, err
	}
	if t != nil {
		o.markSkipped(s.resource, t.skipped)
	}
	return got[0].driver.Tenure(), nil
}
