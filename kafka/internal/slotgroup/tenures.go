package slotgroup

import (
	"context"
	"errors"
	"fmt"

	"github.com/tenure-go/tenure/ownership"
)

// Tenures yields the tenure of each assigned slot until ctx ends, which it must when Close begins.
func (m *Member) Tenures(ctx context.Context, yield func(*ownership.Tenure, error) bool) {
	m.addSubscribers(1)
	defer m.addSubscribers(-1)
	for {
		var g *Grant
		var changed <-chan struct{}
		if ctx.Err() == nil {
			g, changed = m.takeOffered()
		}
		if g != nil {
			if !yield(g.Tenure(), nil) {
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

func (m *Member) addSubscribers(n int) {
	m.mu.Lock()
	m.subscribers += n
	m.offered = nil
	if m.subscribers > 0 {
		for _, g := range m.grants() {
			if g.state == grantAvailable && g == g.slot.grant {
				m.offered = append(m.offered, g)
			}
		}
	}
	m.mu.Unlock()
	m.reconcileNow.Notify()
}

// takeOffered takes an available grant, or returns a channel that is closed when there may be one.
func (m *Member) takeOffered() (*Grant, <-chan struct{}) {
	m.mu.Lock()
	defer m.mu.Unlock()
	kept := 0
	for i, g := range m.offered {
		switch {
		case g.state != grantAvailable:
		case g.slot.waiters > 0: // Acquire has priority.
			m.offered[kept] = g
			kept++
		default:
			g.take()
			copy(m.offered[i+1-kept:], m.offered[:kept])
			m.offered = m.offered[i+1-kept:]
			return g, nil
		}
	}
	m.offered = m.offered[:kept]
	return nil, m.offerChanged.Next()
}
