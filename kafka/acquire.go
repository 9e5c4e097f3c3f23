package kafka

import (
	"context"
	"fmt"
	"iter"

	"github.com/tenure-go/tenure/internal/base/lockcall"
	"github.com/tenure-go/tenure/kafka/internal/kclient"
	"github.com/tenure-go/tenure/ownership"
)

var errSeveralSlots = ownership.Invalid("the client of WithLocks", "in the slot mode",
	"must be in the queue mode, because the group can assign the resources to different processes", "open one without Slots and Topics, with a Group of its own")

// Acquire implements [ownership.Ownership]. If this process already holds the resource, Acquire waits for its release.
//
// In the queue mode, calls are served in order of arrival. A call goes to the back of the queue if its process loses its session.
// See [MaxWaiters] for the limits. For 5 s after a call has given up, the process's calls for that name share one place, and can
// overtake each other.
//
// With Slots or Topics, Acquire waits until the group assigns the resource's slot to this process. A resource whose slot
// belongs to a member that never asks for it stays vacant. Acquire reports that to OnTrouble, with [ErrNotAssigned],
// once every Timing.TTL.
func (o *Ownership) Acquire(ctx context.Context, resource string) (t *ownership.Tenure, err error) {
	err = o.withResource(ctx, "acquiring", resource, func(ctx context.Context, _ string) error {
		if lockcall.NeedsSeveral(ctx) && !o.cfg.queueMode() {
			return errSeveralSlots
		}
		lockcall.UseHooks(ctx, o.cfg.Hooks)
		t, err = o.member.Acquire(ctx, resource)
		return err
	})
	return t, err
}

// TryAcquire implements [ownership.Ownership]. In the queue mode it never passes a waiter. If the resource's slot is
// not assigned to this process, the error matches [ErrNotAssigned], and also *[ownership.HeldError] if the resource has
// a holder.
func (o *Ownership) TryAcquire(ctx context.Context, resource string) (t *ownership.Tenure, err error) {
	err = o.withResource(ctx, "acquiring", resource, func(ctx context.Context, _ string) error {
		ctx, cancel := context.WithTimeoutCause(ctx, kclient.StepTimeout(o.cfg.Timing.RequestTimeout), errTryTimeout)
		defer cancel()
		lockcall.UseHooks(ctx, o.cfg.Hooks)
		t, err = o.member.TryAcquire(ctx, resource)
		return err
	})
	return t, err
}

// Tenures claims every slot that is assigned to this process and yields each tenure once it is Held. The
// resource is named "topic/partition". Each tenure goes to one loop, which must release it when its work
// has ended.
//
// A released slot is yielded again only after a new assignment. A lost one is yielded again, with a higher
// token, if it is still assigned. The loop ends with ctx, or with [ownership.ErrClosed] after Close.
//
// To consume the partitions, prefer [NewWorker]. To divide other work among processes, prefer [Shards].
func (o *Ownership) Tenures(ctx context.Context) iter.Seq2[*ownership.Tenure, error] {
	return func(yield func(*ownership.Tenure, error) bool) {
		ctx, leave, err := o.callContext(ctx)
		if err != nil {
			yield(nil, fmt.Errorf("waiting for tenures: %w", err))
			return
		}
		defer leave()
		o.member.Tenures(ctx, yield)
	}
}
