package kafka

import (
	"context"

	"github.com/tenure-go/tenure/kafka/internal/claimlog"
	"github.com/tenure-go/tenure/kafka/internal/lockqueue"
	"github.com/tenure-go/tenure/ownership"
)

// Limits of the queue mode, over all processes of a group. Past them, Acquire fails with [ownership.ErrQueueFull].
const (
	MaxWaiters = lockqueue.MaxWaiters // Acquire calls that wait for one name.
	MaxNames   = lockqueue.MaxNames   // Names that are held at once. Released names do not count.
)

var _ ownership.WaiterLister = (*Ownership)(nil)

// Waiters implements [ownership.WaiterLister]. Each Acquire call has a place of its own. With Slots or Topics the
// list is empty.
func (o *Ownership) Waiters(ctx context.Context, resource string) (waiters []ownership.Waiter, err error) {
	err = o.withResource(ctx, "listing the waiters for", resource, func(ctx context.Context, _ string) error {
		log, err := o.member.Log()
		if err == nil {
			err = log.Sync(ctx)
		}
		if err == nil {
			waiters = waitersIn(log.Queue(resource), func(claimlog.Request) bool { return true })
		}
		return err
	})
	return waiters, err
}

// waitersIn returns the live requests behind the earliest one.
func waitersIn(queue []claimlog.Request, alive func(claimlog.Request) bool) (waiters []ownership.Waiter) {
	for i, r := range queue {
		if i > 0 && alive(r) {
			waiters = append(waiters, ownership.Waiter{Owner: ownership.ParseOwner(r.Owner), Since: r.Written})
		}
	}
	return waiters
}
