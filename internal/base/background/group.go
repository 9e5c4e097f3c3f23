// Package background runs work that outlasts the call that started it, on behalf of something that is closed later: an ownership,
// a Cassandra client or a sink.
package background

import (
	"context"
	"sync"
	"time"
)

// Group is the background work of one owner. The zero value is ready, and has no goroutine while no work is running.
type Group struct {
	shared sync.Map

	mu     sync.Mutex
	closed bool
	tasks  map[*task]bool
	timers map[*time.Timer]bool // of Repeat
}

type task struct {
	awaited bool // Close lets it finish
	cancel  context.CancelFunc
	done    chan struct{}
}

// Start registers work that Close waits for. The work must stop when its context ends, and then call end. That context has ended
// already if the group is closed.
func (g *Group) Start(parent context.Context) (_ context.Context, end func()) {
	return g.start(parent, true)
}

func (g *Group) start(parent context.Context, awaited bool) (_ context.Context, end func()) {
	ctx, cancel := context.WithCancel(parent)
	t := &task{awaited: awaited, cancel: cancel, done: make(chan struct{})}
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.closed {
		cancel()
		return ctx, cancel
	}
	if g.tasks == nil {
		g.tasks = map[*task]bool{}
	}
	g.tasks[t] = true
	return ctx, func() {
		cancel()
		g.mu.Lock()
		defer g.mu.Unlock()
		delete(g.tasks, t)
		close(t.done)
	}
}

// Repeat calls run after each pause, until run returns false or the group is closed. Close cancels a running call without letting
// it finish. A pause needs no goroutine.
func (g *Group) Repeat(pause func() time.Duration, run func(context.Context) (again bool)) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.closed {
		return
	}
	var timer *time.Timer
	timer = time.AfterFunc(pause(), func() {
		ctx, end := g.start(context.Background(), false)
		defer end()
		g.mu.Lock()
		delete(g.timers, timer)
		g.mu.Unlock()
		if ctx.Err() == nil && run(ctx) {
			g.Repeat(pause, run)
		}
	})
	if g.timers == nil {
		g.timers = map[*time.Timer]bool{}
	}
	g.timers[timer] = true
}

// Shared returns the group's value for a key. The first call stores value, and gets isFirst.
func Shared[K comparable, V any](g *Group, key K, value V) (_ V, isFirst bool) {
	stored, found := g.shared.LoadOrStore(key, value)
	return stored.(V), !found
}

// Close waits for the work of Start until ctx ends. It then cancels all work, and returns when that has stopped.
func (g *Group) Close(ctx context.Context) {
	for t := g.anyAwaited(); t != nil && ctx.Err() == nil; t = g.anyAwaited() {
		select {
		case <-t.done:
		case <-ctx.Done():
		}
	}
	for _, t := range g.cancelAll() {
		<-t.done
	}
}

func (g *Group) anyAwaited() *task {
	g.mu.Lock()
	defer g.mu.Unlock()
	for t := range g.tasks {
		if t.awaited {
			return t
		}
	}
	return nil
}

func (g *Group) cancelAll() (running []*task) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.closed = true
	for timer := range g.timers {
		timer.Stop()
	}
	for t := range g.tasks {
		t.cancel()
		running = append(running, t)
	}
	return running
}
