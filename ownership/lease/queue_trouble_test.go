package lease_test

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/lease"
	"github.com/tenure-go/tenure/ownership/memory"
)

// retry takes one turn, with a new process and a short timeout for each attempt.
func (c *contest) retry(name string, timeout time.Duration) {
	var procs []*process
	for range 60 {
		procs = append(procs, c.w.process(name, defaults))
	}
	c.calls.Go(func() {
		for _, p := range procs {
			ctx, cancel := context.WithTimeout(c.w.Context(), timeout)
			served := c.turn(ctx, p, name, 20*time.Millisecond)
			cancel()
			if served {
				return
			}
			time.Sleep(time.Millisecond)
		}
	})
}

func TestShortTimeoutsGetPastDeadWaiters(t *testing.T) {
	for _, timeout := range []time.Duration{200 * time.Millisecond, 900 * time.Millisecond} {
		scenario(t, func(w *world) {
			_, held := w.hold()
			c := w.contest()
			c.join("dead-1").crash()
			c.join("dead-2").crash()
			w.release(held)
			c.retry("impatient", timeout)
			c.wantOrder(2*time.Second - time.Millisecond)
			c.wantOrder(time.Second, "impatient")
		})
	}
}

// Many callers see the same vacancy. It must count only once against a waiter that is slow to claim.
func TestShortTimeoutsDoNotPassALiveWaiter(t *testing.T) {
	scenario(t, func(w *world) {
		_, held := w.hold()
		c := w.contest()
		c.join("patient").view.Inject(memory.Fault{Op: memory.OpClaim, Times: -1, Mode: memory.Slow, Delay: 400 * time.Millisecond})
		time.Sleep(3 * time.Second)
		for i := range 10 {
			c.retry(fmt.Sprint("impatient-", i), 100*time.Millisecond)
			time.Sleep(10 * time.Millisecond)
		}
		w.release(held)
		time.Sleep(time.Second)
		if order := c.order(); len(order) == 0 || order[0] != "patient" {
			w.Errorf("served: %v", order)
		}
	})
}

// troubleTexts collects what OnTrouble hears.
type troubleTexts struct {
	mu   sync.Mutex
	errs []error
}

func (t *troubleTexts) OnTrouble(e ownership.TroubleEvent) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.errs = append(t.errs, e.Err)
}

func (t *troubleTexts) text() string {
	t.mu.Lock()
	defer t.mu.Unlock()
	return fmt.Sprint(t.errs)
}

func TestWaiterReportsAnUnavailableQueueOnce(t *testing.T) {
	scenario(t, func(w *world) {
		var heard troubleTexts
		p := w.process("p", defaults, func(c *lease.Config) { c.Hooks = append(c.Hooks, &heard) })
		p.view.Inject(memory.Fault{Op: memory.OpHints, Times: -1, Mode: memory.Reject})
		w.release(p.acquire("a"))
		w.release(p.acquire("a"))
		if text := heard.text(); text != "[]" {
			w.Errorf("a process that never waited heard %s", text)
		}
		_, held := w.hold()
		time.AfterFunc(40*time.Second, func() { w.release(held) })
		p.acquire("a")
		if text := heard.text(); strings.Count(text, "in no particular order") != 1 {
			w.Errorf("the waiter heard %s", text)
		}
	})
}

func TestWaitingAcquireReportsAnOutage(t *testing.T) {
	scenario(t, func(w *world) {
		var heard troubleTexts
		p := w.process("p", defaults, func(c *lease.Config) { c.Hooks = append(c.Hooks, &heard) })
		w.hold()
		time.AfterFunc(3*time.Second, func() {
			for _, op := range reads {
				p.view.Inject(memory.Fault{Op: op, Times: -1, Mode: memory.Reject})
			}
		})
		ctx, cancel := context.WithTimeout(w.Context(), 18*time.Second)
		defer cancel()
		_, err := p.Acquire(ctx, "a")
		if !strings.Contains(fmt.Sprint(err), "the store does not answer") {
			w.Errorf("Acquire: %v", err)
		}
		heard.mu.Lock()
		defer heard.mu.Unlock()
		if n := len(heard.errs); n < 3 || n > 5 {
			w.Errorf("%d reports in 15 s, want one for each RenewEvery: %v", n, heard.errs)
		}
	})
}

// A slow claim looks like a dead waiter. The patience is a second, or 4 · PollEvery if that is longer.
func TestLiveWaiterIsSkippedOnlyAfterItsPatience(t *testing.T) {
	for name, test := range map[string]struct {
		pollEvery, claim time.Duration
		want             []string
	}{
		"within a second":   {200 * time.Millisecond, 700 * time.Millisecond, []string{"first", "second"}},
		"after a second":    {200 * time.Millisecond, 1500 * time.Millisecond, []string{"second", "first"}},
		"within four polls": {750 * time.Millisecond, 1500 * time.Millisecond, []string{"first", "second"}},
	} {
		t.Run(name, func(t *testing.T) {
			scenario(t, func(w *world) {
				polling := func(c *lease.Config) { c.PollEvery = test.pollEvery }
				_, held := w.hold()
				c := w.contest()
				first := c.join("first", polling)
				c.join("second", polling)
				first.view.Inject(memory.Fault{Op: memory.OpClaim, Mode: memory.Slow, Delay: test.claim})
				w.release(held)
				c.wantOrder(5*time.Second, test.want...)
			})
		})
	}
}

// A claim waits 250 ms for its read of the queue, and then treats the queue as unavailable.
func TestLastHolderOvertakesOnlyIfItsReadOfTheQueueIsLate(t *testing.T) {
	for read, want := range map[time.Duration][]string{
		200 * time.Millisecond: {"first", "holder"},
		300 * time.Millisecond: {"holder", "first"},
	} {
		t.Run(read.String(), func(t *testing.T) {
			scenario(t, func(w *world) {
				holder, held := w.hold()
				c := w.contest()
				first := c.join("first")
				first.view.Inject(memory.Fault{Op: memory.OpClaim, Mode: memory.Slow, Delay: 400 * time.Millisecond})
				holder.view.Inject(memory.Fault{Op: memory.OpHints, Mode: memory.Slow, Delay: read})
				w.release(held)
				c.call(holder, "holder")
				c.wantOrder(5*time.Second, want...)
			})
		})
	}
}
