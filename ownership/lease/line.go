package lease

import (
	"container/list"
	"context"
	"sync"
	"sync/atomic"
)

// lines orders the Acquire calls of this process, first in, first out for each resource.
type lines struct {
	mu         sync.Mutex
	byResource map[string]*line
	tickets    atomic.Int64 // lines whose place has a ticket
}

// line is the Acquire calls for one resource. Only the first call sends requests, so a process has one place in the
// resource's queue however many goroutines wait. A call that gives up passes the place to the next one.
type line struct {
	calls list.List // of chan struct{}, closed when the call is the first; guarded by lines.mu
	place place     // used by the first call only
}

// enter waits until the caller is the first of the resource's line. If it succeeds, the caller must call leave.
func (ls *lines) enter(ctx context.Context, o *Ownership, resource string) (_ *place, leave func(), _ error) {
	first := make(chan struct{})
	ls.mu.Lock()
	l := ls.byResource[resource]
	if l == nil {
		l = &line{place: place{o: o, resource: resource}}
		ls.byResource[resource] = l
		close(first)
	}
	call := l.calls.PushBack(first)
	ls.mu.Unlock()

	leave = func() { ls.leave(l, call) }
	select {
	case <-first:
		return &l.place, leave, nil
	case <-ctx.Done():
		leave()
		return nil, nil, l.place.gaveUp(ctx)
	}
}

func (ls *lines) leave(l *line, call *list.Element) {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	wasFirst := l.calls.Front() == call
	l.calls.Remove(call)
	switch {
	case l.calls.Len() == 0:
		delete(ls.byResource, l.place.resource)
		l.place.leave(0)
	case wasFirst:
		close(l.calls.Front().Value.(chan struct{}))
	}
}

// hasTicket reports whether an Acquire of this process is in the resource's queue.
func (ls *lines) hasTicket(resource string) bool {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	l := ls.byResource[resource]
	return l != nil && l.place.joined.Load()
}
