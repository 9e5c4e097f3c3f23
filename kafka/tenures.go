package kafka

import (
	"context"
	"errors"
	"fmt"
	"iter"

	"github.com/tenure-go/tenure/ownership"
)

// Tenures yields a tenure for every slot that the group assigns to this process, once
// it is Held: "this is now yours". While it is being ranged over, every slot that is
// assigned is claimed, all new ones together. Each tenure goes to one loop, and its
// resource is named as the slot is, topic/partition. Whoever gets it calls Release
// when the work has ended.
//
// A slot whose tenure was released comes again only when the group assigns it anew;
// one whose tenure was lost comes again, under a higher token, if the slot is still,
// or again, assigned here. The loop ends with ctx, and with an error that is
// [ownership.ErrClosed] when the Ownership is closed.
func (o *Ownership) Tenures(ctx context.Context) iter.Seq2[*ownership.Tenure, error] {
	return func(yield func(*ownership.Tenure, error) bool) {
		ctx, leave, err := o.enter(ctx)
		if err != nil {
			yield(nil, fmt.Errorf("waiting for tenures: %w", err))
			return
		}
		defer leave()
		o.pull(1)
		defer o.pull(-1)
		for {
			var g *grant
			var changed <-chan struct{}
			if ctx.Err() == nil {
				g, changed = o.next()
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

func (o *Ownership) pull(n int) {
	o.mu.Lock()
	o.pullers += n
	o.pushed = nil
	if o.pullers > 0 {
		for _, g := range o.grants() {
			if g.state == grantAvailable && g == g.slot.grant {
				o.pushed = append(o.pushed, g)
			}
		}
	}
	o.mu.Unlock()
	o.tendBell.ring()
}

// next takes a tenure that is Held and nobody's, if there is one.
func (o *Ownership) next() (*grant, <-chan struct{}) {
	o.mu.Lock()
	defer o.mu.Unlock()
	kept := 0
	for i, g := range o.pushed {
		switch {
		case g.state != grantAvailable:
		case g.slot.waiters > 0: // somebody asks for it by name
			o.pushed[kept] = g
			kept++
		default:
			g.take()
			copy(o.pushed[i+1-kept:], o.pushed[:kept])
			o.pushed = o.pushed[i+1-kept:]
			return g, nil
		}
	}
	o.pushed = o.pushed[:kept]
	return nil, o.changed.next()
}
