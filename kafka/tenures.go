package kafka

import (
	"context"
	"errors"
	"fmt"
	"iter"

	"github.com/tenure-go/tenure/ownership"
)

// Tenures claims every slot that is assigned to this process and yields each tenure once it is Held. The
// resource is named "topic/partition". Each tenure goes to one loop, which must release it when its work
// has ended.
//
// A released slot is yielded again only after a new assignment. A lost one is yielded again, with a higher
// token, if it is still assigned. The loop ends with ctx, or with [ownership.ErrClosed] after Close.
func (o *Ownership) Tenures(ctx context.Context) iter.Seq2[*ownership.Tenure, error] {
	return func(yield func(*ownership.Tenure, error) bool) {
		ctx, leave, err := o.callContext(ctx)
		if err != nil {
			yield(nil, fmt.Errorf("waiting for tenures: %w", err))
			return
		}
		defer leave()
		if o.queue != nil {
			yield(nil, ownership.Invalid("Config.Topics", "empty", "must name a topic for Tenures", "set Topics or Slots, or acquire names with Acquire"))
			return
		}
		o.addSubscribers(1)
		defer o.addSubscribers(-1)
		for {
			var g *grant
			var changed <-chan struct{}
			if ctx.Err() == nil {
				g, changed = o.takeOffered()
			}
			if g != nil {
				if !yield(g.tenure(), nil) {
					return
				}
				continue
			}
			select {
			case <-changed:
			case <-ctx.Done():
				if errors.Is(context.Cause(ctx), ownership.ErrClosed) {
					yield(nil, fmt.Errorf("waiting for tenures: %w", ownership.ErrClosed))
				}
				return
			}
		}
	}
}

func (o *Ownership) addSubscribers(n int) {
	o.mu.Lock()
	o.subscribers += n
	o.offered = nil
	if o.subscribers > 0 {
		for _, g := range o.grants() {
			if g.state == grantAvailable && g == g.slot.grant {
				o.offered = append(o.offered, g)
			}
		}
	}
	o.mu.Unlock()
	o.reconcileNow.Notify()
}

// takeOffered takes an available grant, or returns a channel that is closed when there may be one.
func (o *Ownership) takeOffered() (*grant, <-chan struct{}) {
	o.mu.Lock()
	defer o.mu.Unlock()
	kept := 0
	for i, g := range o.offered {
		switch {
		case g.state != grantAvailable:
		case g.slot.waiters > 0: // Acquire has priority.
			o.offered[kept] = g
			kept++
		default:
			g.take()
			copy(o.offered[i+1-kept:], o.offered[:kept])
			o.offered = o.offered[i+1-kept:]
			return g, nil
		}
	}
	o.offered = o.offered[:kept]
	return nil, o.offerChanged.Next()
}
