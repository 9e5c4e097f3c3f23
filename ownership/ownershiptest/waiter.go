package ownershiptest

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/tenure-go/tenure/ownership"
)

// waiter is a call of Acquire that runs in the background.
type waiter struct {
	p        *proc
	resource string
	cancel   context.CancelFunc

	done   chan struct{} // closed when the fields below are set
	tenure *ownership.Tenure
	err    error
}

// ask starts an Acquire and returns at once.
func (p *proc) ask(resource string) *waiter {
	ctx, cancel := context.WithCancel(context.Background())
	w := &waiter{p: p, resource: resource, cancel: cancel, done: make(chan struct{})}
	go func() {
		defer close(w.done)
		w.tenure, w.err = p.Acquire(ctx, resource)
		if w.err == nil {
			p.own(w.tenure)
		}
	}()
	p.e.Cleanup(func() {
		cancel()
		<-w.done
	})
	return w
}

// enqueue starts an Acquire of a held resource, and returns when the process has its place in the queue.
func (p *proc) enqueue(resource string) *waiter {
	p.e.Helper()
	w := p.ask(resource)
	p.awaitQueued(resource)
	w.wantWaiting()
	return w
}

// awaitQueued waits until the process, which has called Acquire, is in the queue.
func (p *proc) awaitQueued(resource string) {
	p.e.Helper()
	switch {
	case p.e.h.Queue == nil:
		time.Sleep(p.e.timing.TTL / 50) // no test depends on the order
	case p.listsWaiters():
		p.e.eventually(p.owner+" is listed as a waiter", func() bool {
			return slices.Contains(ownerNames(p.waiters(resource)), p.owner)
		})
	default:
		time.Sleep(p.e.h.Queue.Handover)
	}
}

func (p *proc) listsWaiters() bool {
	_, ok := p.Ownership.(ownership.WaiterLister)
	return ok
}

// waiters returns the queue as p sees it.
func (p *proc) waiters(resource string) []ownership.Waiter {
	p.e.Helper()
	list, err := p.Ownership.(ownership.WaiterLister).Waiters(p.e.ctx(), resource)
	if err != nil {
		p.e.Fatalf("%s: Waiters: %v", p.owner, err)
	}
	return list
}

func ownerNames(waiters []ownership.Waiter) (names []string) {
	for _, w := range waiters {
		names = append(names, w.Owner.Name)
	}
	return names
}

// handover is how long the first waiter may take to get a free resource.
func (e *env) handover() time.Duration {
	if e.h.Queue == nil {
		return e.bound()
	}
	return e.h.Queue.Handover
}

// grantedWithin returns the tenure, which must be granted within limit from now.
func (w *waiter) grantedWithin(limit time.Duration) *ownership.Tenure {
	w.p.e.Helper()
	select {
	case <-w.done:
	case <-time.After(limit):
		w.p.e.Fatalf("%s is next in turn, and still waits after %v; %s", w.p.owner, limit, w.p.e.history.describeHolder(w.resource))
	}
	if w.err != nil {
		w.p.e.Fatalf("%s: Acquire: %v", w.p.owner, w.err)
	}
	return w.tenure
}

func (w *waiter) wantWaiting() {
	w.p.e.Helper()
	select {
	case <-w.done:
		w.p.e.Fatalf("%s: Acquire returned out of turn, with the error %v", w.p.owner, w.err)
	default:
	}
}

// giveUp cancels the Acquire of a resource that another process holds.
func (w *waiter) giveUp() {
	w.p.e.Helper()
	w.cancel()
	<-w.done
	if !errors.Is(w.err, context.Canceled) {
		w.p.e.Fatalf("%s: a cancelled Acquire returned the error %v", w.p.owner, w.err)
	}
}
