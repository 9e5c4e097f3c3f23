package kafka

import (
	"context"

	"github.com/twmb/franz-go/pkg/kgo"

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

// openQueue makes o a member in the queue mode. Of o's other fields, only the configuration is used.
func (o *Ownership) openQueue(ctx context.Context, opts []kgo.Opt) (err error) {
	o.queue, err = lockqueue.Open(ctx, lockqueue.Config{
		Group:            o.cfg.Group,
		ClaimsTopic:      o.cfg.ClaimsTopic,
		Owner:            o.owner,
		Timing:           o.timing,
		RebalanceTimeout: o.cfg.RebalanceTimeout,
		Hooks:            o.hooks,
		Clock:            o.clock,
		Client:           opts,
		OpenLog: func(ctx context.Context, known ownership.Token, onChange func(claimlog.Change)) (*claimlog.Log, error) {
			return openLog(ctx, o.cfg, known, onChange, opts...)
		},
	})
	if err == nil {
		o.closing = o.queue.Closing()
	}
	return err
}

// Waiters implements [ownership.WaiterLister]. Each Acquire call has a place of its own. With Slots or Topics the
// list is empty.
func (o *Ownership) Waiters(ctx context.Context, resource string) (waiters []ownership.Waiter, err error) {
	err = o.withResource(ctx, "listing the waiters for", resource, func(ctx context.Context, _ string) error {
		log, err := o.currentLog()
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

// queueHolders is the holderSource of the queue mode.
type queueHolders struct {
	*lockqueue.Member
	timing ownership.Timing
}

func (q queueHolders) slotChanged(resource string) <-chan struct{} { return q.Changed(resource) }

func (q queueHolders) watchedHolder(ctx context.Context, _, resource string, fresh bool) (ownership.Holder, error) {
	if !fresh {
		return q.KnownHolder(resource)
	}
	ctx, cancel := context.WithTimeout(ctx, 2*q.timing.RequestTimeout)
	defer cancel()
	return q.Holder(ctx, resource)
}
