package lease_test

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/tenure-go/tenure/internal/adapter/hint"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/lease"
	"github.com/tenure-go/tenure/ownership/memory"
)

// defaults gives a process the default timing.
func defaults(c *lease.Config) {
	c.Timing = ownership.Timing{}
	c.PollEvery = 0
}

const (
	defaultTTL  = 15 * time.Second
	longestPoll = lease.DefaultPollEvery*3/2 + time.Millisecond
)

// withoutHints makes a process behave like a release that has no queue.
func withoutHints(c *lease.Config) { c.Store = struct{ lease.Store }{c.Store} }

// delay makes each request of the process take d, and each compare-and-set three times as long.
func (p *process) delay(d time.Duration) *process {
	for _, op := range changes {
		p.view.Inject(memory.Fault{Op: op, Times: -1, Mode: memory.Slow, Delay: 3 * d})
	}
	for _, op := range append(slices.Clone(reads), memory.OpHints, memory.OpPutHint) {
		p.view.Inject(memory.Fault{Op: op, Times: -1, Mode: memory.Slow, Delay: d})
	}
	p.w.Cleanup(func() { time.Sleep(3 * d) })
	return p
}

// requests counts all requests of the processes.
func requests(procs ...*process) (n int) {
	for _, p := range procs {
		for _, count := range p.view.Counts() {
			n += count
		}
		for _, count := range p.view.HintCounts() {
			n += count
		}
	}
	return n
}

// contest records who gets the resource "a".
type contest struct {
	w     *world
	calls sync.WaitGroup

	mu     sync.Mutex
	served []string
}

func (w *world) contest() *contest {
	c := &contest{w: w}
	w.Cleanup(c.calls.Wait)
	return c
}

// turn acquires the resource, holds it and releases it. It reports whether it got the resource.
func (c *contest) turn(ctx context.Context, p *process, name string, hold time.Duration) bool {
	t, err := p.Acquire(ctx, "a")
	if err != nil {
		return false
	}
	c.mu.Lock()
	c.served = append(c.served, name)
	c.mu.Unlock()
	time.Sleep(hold)
	_ = t.Release(context.Background())
	return true
}

// call starts one turn and gives it the time to join the queue.
func (c *contest) call(p *process, name string) (cancel func()) {
	ctx, cancel := context.WithCancel(c.w.Context())
	c.calls.Go(func() { c.turn(ctx, p, name, 20*time.Millisecond) })
	time.Sleep(50 * time.Millisecond)
	return cancel
}

// join starts a process that takes one turn.
func (c *contest) join(name string, change ...func(*lease.Config)) *process {
	p := c.w.process(name, append([]func(*lease.Config){defaults}, change...)...)
	c.call(p, name)
	return p
}

// loop takes turns until the test ends.
func (c *contest) loop(p *process, hold time.Duration) {
	c.calls.Go(func() {
		for c.turn(c.w.Context(), p, p.Owner().Name, hold) {
		}
	})
}

// loops starts n processes that hold the resource for 20 ms and ask again.
func (c *contest) loops(n int, latency time.Duration) (procs []*process) {
	for i := range n {
		p := c.w.process(fmt.Sprint("p", i), defaults).delay(latency)
		procs = append(procs, p)
		c.loop(p, 20*time.Millisecond)
	}
	return procs
}

func (c *contest) order() []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clone(c.served)
}

func (c *contest) turns() map[string]int {
	turns := map[string]int{}
	for _, name := range c.order() {
		turns[name]++
	}
	return turns
}

// wantOrder checks who has been served after d.
func (c *contest) wantOrder(d time.Duration, want ...string) {
	c.w.Helper()
	time.Sleep(d)
	if got := c.order(); !slices.Equal(got, want) {
		c.w.Errorf("served within %v: %v, want %v", d, got, want)
	}
}

// hold starts a process that holds the resource "a".
func (w *world) hold() (*process, *ownership.Tenure) {
	p := w.process("holder", defaults)
	return p, p.acquire("a")
}

func (w *world) waiters(resource string) (names []string) {
	w.Helper()
	list, err := w.process("reader", defaults).Waiters(w.Context(), resource)
	if err != nil {
		w.Fatal(err)
	}
	for _, waiter := range list {
		names = append(names, waiter.Owner.Name)
	}
	return names
}

// alteredHints is a process's hints with a changed write.
type alteredHints struct {
	hint.Store
	put func(hint.Hint) hint.Hint
}

func (a alteredHints) PutHint(ctx context.Context, h hint.Hint) error {
	return a.Store.PutHint(ctx, a.put(h))
}

// onPut passes each hint that a process writes through put.
func onPut(put func(hint.Hint) hint.Hint) func(*lease.Config) {
	return func(c *lease.Config) {
		c.Store = struct {
			lease.Store
			alteredHints
		}{c.Store, alteredHints{hint.Of(c.Store), put}}
	}
}
