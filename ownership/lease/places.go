package lease

import (
	"context"
	"sync"
	"sync/atomic"
)

// places has this process's place for each resource that an Acquire waits for.
type places struct {
	mu         sync.Mutex
	byResource map[string]*place
	tickets    atomic.Int64 // places that have a ticket
}

func (ps *places) add(o *Ownership, resource string) *place {
	p := &place{o: o, resource: resource}
	ps.mu.Lock()
	defer ps.mu.Unlock()
	ps.byResource[resource] = p
	return p
}

func (ps *places) remove(p *place) {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	delete(ps.byResource, p.resource)
}

// of returns nil if no Acquire waits for the resource.
func (ps *places) of(resource string) *place {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	return ps.byResource[resource]
}

// hasTicket reports whether an Acquire of this process is in the resource's queue.
func (ps *places) hasTicket(resource string) bool {
	p := ps.of(resource)
	return p != nil && p.joined.Load()
}

// gaveUp returns the error of an Acquire whose context has ended while other calls wait.
func (o *Ownership) gaveUp(ctx context.Context, resource string) error {
	p := o.places.of(resource)
	if p == nil {
		p = &place{o: o, resource: resource}
	}
	return p.gaveUp(ctx)
}
