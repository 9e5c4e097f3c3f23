package lease

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/tenure-go/tenure/internal/adapter/ctxutil"
	"github.com/tenure-go/tenure/internal/adapter/hint"
	"github.com/tenure-go/tenure/ownership"
)

var _ ownership.WaiterLister = (*Ownership)(nil)

// Waiters implements [ownership.WaiterLister] with plain reads. It lists a process once, however many of its goroutines
// wait. The list is empty if the store keeps no queues.
func (o *Ownership) Waiters(ctx context.Context, resource string) ([]ownership.Waiter, error) {
	if err := ownership.CheckResource(resource); err != nil {
		return nil, fmt.Errorf("listing waiters: %w", err)
	}
	ctx, leave, err := o.enter(ctx)
	if err != nil {
		return nil, fmt.Errorf("listing the waiters for %s: %w", resource, err)
	}
	defer leave()
	list, err := o.waiters(ctx, resource)
	if err != nil {
		return nil, fmt.Errorf("listing the waiters for %s: %w", resource, ctxutil.CauseOr(ctx, err))
	}
	return list, nil
}

func (o *Ownership) waiters(ctx context.Context, resource string) ([]ownership.Waiter, error) {
	if o.hints == nil {
		return nil, nil
	}
	rctx, cancel := o.request(ctx)
	values, err := o.hints.Hints(rctx, queueScope(resource))
	cancel()
	if errors.Is(err, hint.ErrNoTable) {
		return nil, nil
	}
	if err != nil || len(values) == 0 {
		return nil, err
	}
	row, err := o.peek(ctx, Grant{Resource: resource})
	if err != nil {
		return nil, err
	}
	var list []ownership.Waiter
	listed := map[string]bool{row.Owner: !row.Free()} // a new holder ends its ticket in the background
	for _, t := range o.withoutDead(ctx, decodeQueue(values).waiting) {
		if !listed[t.Owner] {
			listed[t.Owner] = true
			list = append(list, ownership.Waiter{Owner: ownership.ParseOwner(t.Owner), Since: time.UnixMilli(t.Since)})
		}
	}
	if ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	return list, nil
}

// withoutDead returns the tickets that have not outlived their sessions.
func (o *Ownership) withoutDead(ctx context.Context, tickets []ticket) (alive []ticket) {
	for batch := range slices.Chunk(tickets, concurrency) {
		dead := make([]bool, len(batch))
		var reads sync.WaitGroup
		for i, t := range batch {
			reads.Go(func() { dead[i] = o.outlivedSession(ctx, t) })
		}
		reads.Wait()
		for i, t := range batch {
			if !dead[i] {
				alive = append(alive, t)
			}
		}
	}
	return alive
}
