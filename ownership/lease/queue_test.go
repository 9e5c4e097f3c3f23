package lease_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/tenure-go/tenure/internal/adapter/hint"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/lease"
	"github.com/tenure-go/tenure/ownership/memory"
)

func TestWaitersAreServedInOrderOfArrival(t *testing.T) {
	for name, opts := range stores {
		for _, wait := range []time.Duration{0, 2 * time.Minute} {
			t.Run(fmt.Sprint(name, "/", wait), func(t *testing.T) {
				scenarioOn(t, opts, func(w *world) {
					holder, held := w.hold()
					c := w.contest()
					want := []string{"e", "b", "f", "a", "d", "c"}
					for _, name := range want {
						c.join(name)
					}
					time.Sleep(wait)
					if got := w.waiters("a"); !slices.Equal(got, want) {
						w.Errorf("Waiters: %v, want %v", got, want)
					}
					w.release(held)
					c.call(holder, "holder")
					c.wantOrder(3*time.Second, append(want, "holder")...)
					if got := w.waiters("a"); len(got) > 0 {
						w.Errorf("still listed: %v", got)
					}
				})
			})
		}
	}
}

// The first waiter polls slowly, so the resource is vacant when the latecomer asks.
func TestLatecomerDoesNotOvertake(t *testing.T) {
	latecomers := map[string]func(w *world) (*process, *ownership.Tenure){
		"new process": func(w *world) (*process, *ownership.Tenure) {
			_, held := w.hold()
			return w.process("late", defaults), held
		},
		"earlier holder": func(w *world) (*process, *ownership.Tenure) {
			late, held := w.hold()
			w.release(held)
			_, held = w.hold()
			return late, held
		},
		"last holder": (*world).hold,
	}
	for name, start := range latecomers {
		t.Run(name, func(t *testing.T) {
			scenario(t, func(w *world) {
				late, held := start(w)
				c := w.contest()
				first := c.join("first")
				time.Sleep(5 * time.Second)
				first.view.Inject(memory.Fault{Op: memory.OpClaim, Mode: memory.Slow, Delay: 400 * time.Millisecond})
				w.release(held)
				time.Sleep(150 * time.Millisecond)
				c.call(late, "late")
				c.wantOrder(2*time.Second, "first", "late")
			})
		})
	}
}

// A process whose cached fence is stale learns from the refusal that others have held the resource since.
func TestRefusedClaimConsultsTheQueue(t *testing.T) {
	scenario(t, func(w *world) {
		late, held := w.hold()
		w.release(held)
		_, held = w.hold()
		c := w.contest()
		c.join("dead").crash()
		w.release(held)
		time.Sleep(time.Second)
		c.call(late, "late")
		c.wantOrder(900 * time.Millisecond)
		c.wantOrder(longestPoll, "late")
	})
}

// Versions come from clocks, and expired cells with later versions hide writes. Neither affects the order.
func TestOrderDoesNotDependOnClocks(t *testing.T) {
	scenario(t, func(w *world) {
		for slot := range 64 {
			w.putHint(hint.Hint{Scope: "queue/a", Key: fmt.Sprint(slot), Version: time.Now().Add(time.Hour).UnixMicro(), TTL: time.Hour,
				Value: fmt.Sprintf("1 left 7 0 1000 0 %d 1000 00 fast-clock", time.Now().Add(time.Hour).UnixMicro())})
		}
		_, held := w.hold()
		c := w.contest()
		c.join("z")
		c.join("y")
		c.join("x")
		w.release(held)
		c.wantOrder(time.Second, "z", "y", "x")
	})
}

func (w *world) putHint(h hint.Hint) {
	w.Helper()
	if err := hint.Of(w.store).PutHint(w.Context(), h); err != nil {
		w.Fatal(err)
	}
}

func TestOverwrittenTicketKeepsItsPlace(t *testing.T) {
	scenario(t, func(w *world) {
		_, held := w.hold()
		c := w.contest()
		var mu sync.Mutex
		var ticket hint.Hint
		c.join("first", onPut(func(h hint.Hint) hint.Hint {
			mu.Lock()
			defer mu.Unlock()
			ticket = h
			return h
		}))
		c.join("second")
		mu.Lock()
		ticket.Value = "2 another process's write"
		ticket.Version++
		w.putHint(ticket)
		mu.Unlock()
		time.Sleep(defaultTTL)
		w.release(held)
		c.wantOrder(time.Second, "first", "second")
	})
}

func TestCallsOfOneProcessAreServedInOrder(t *testing.T) {
	for name, configure := range map[string]func(*lease.Config){"queue": defaults, "no queue": withoutHints} {
		t.Run(name, func(t *testing.T) {
			scenario(t, func(w *world) {
				_, held := w.hold()
				c := w.contest()
				p := w.process("p", configure)
				want := numbered("call", 20)
				for _, name := range want {
					c.call(p, name)
				}
				w.release(held)
				c.wantOrder(time.Second, want...)
			})
		})
	}
}

func TestProcessHasOnePlace(t *testing.T) {
	scenario(t, func(w *world) {
		_, held := w.hold()
		c := w.contest()
		crowd := w.process("crowd", defaults)
		cancel := c.call(crowd, "cancelled")
		c.call(crowd, "crowd 1")
		c.call(crowd, "crowd 2")
		c.join("single")
		cancel()
		time.Sleep(time.Second)
		w.release(held)
		c.wantOrder(time.Second, "crowd 1", "single", "crowd 2")
	})
}

func TestCancelledWaitNamesTheHolder(t *testing.T) {
	scenario(t, func(w *world) {
		holder, _ := w.hold()
		p := w.process("p", defaults)
		w.contest().call(p, "first")
		for _, waiter := range []*process{p, holder, w.process("q", defaults)} {
			_, err := waiter.Acquire(w.within(time.Second), "a")
			held, ok := errors.AsType[*ownership.HeldError](err)
			if !ok || held.Holder.Owner != holder.Owner() || !errors.Is(err, context.DeadlineExceeded) {
				w.Errorf("%s: %v", waiter.Owner().Name, err)
			}
		}
	})
}

func TestCancelledWaitersHoldNobodyUp(t *testing.T) {
	scenario(t, func(w *world) {
		_, held := w.hold()
		c := w.contest()
		cancel := c.call(w.process("cancelled", defaults), "cancelled")
		closed := c.join("closed").delay(5 * time.Millisecond)
		c.join("next")
		time.Sleep(5 * time.Second)
		cancel()
		if err := closed.Close(w.Context()); err != nil {
			w.Fatal(err)
		}
		w.release(held)
		c.wantOrder(longestPoll, "next")
	})
}

func TestCloseWaitsUntilTheTicketHasEnded(t *testing.T) {
	scenario(t, func(w *world) {
		w.hold()
		p := w.contest().join("p")
		p.view.Inject(memory.Fault{Op: memory.OpPutHint, Mode: memory.Slow, Delay: 100 * time.Millisecond})
		if err := p.Close(w.Context()); err != nil {
			w.Fatal(err)
		}
		if got := w.waiters("a"); len(got) > 0 {
			w.Errorf("after Close: %v", got)
		}
		time.Sleep(time.Second)
	})
}

func TestDeadWaitersAreSkippedOnce(t *testing.T) {
	for dead, delay := range map[int]time.Duration{1: time.Second, 3: 3 * time.Second, 30: 5 * time.Second} {
		scenario(t, func(w *world) {
			_, held := w.hold()
			c := w.contest()
			var procs []*process
			for _, name := range numbered("dead", dead) {
				procs = append(procs, c.join(name))
			}
			c.join("first")
			time.Sleep(3 * time.Second)
			for _, p := range procs {
				p.crash()
			}
			w.release(held)
			c.wantOrder(delay - time.Millisecond)
			c.wantOrder(longestPoll, "first")
			c.join("second")
			c.wantOrder(longestPoll, "first", "second")
		})
	}
}

// Dead tickets expire while the resource is vacant, and other resources of the bucket move its fence.
func TestCrashingStandbyDelaysNoHandoverPastTheBound(t *testing.T) {
	scenarioOn(t, memory.StoreOptions{Buckets: 1}, func(w *world) {
		_, held := w.hold()
		c := w.contest()
		crashOne := func() {
			w.release(w.process("neighbour", defaults).try("b"))
			c.join("standby").crash()
			time.Sleep(3 * time.Second)
		}
		for range 20 {
			crashOne()
		}
		c.join("healthy")
		w.release(held)
		crashOne()
		crashOne()
		c.wantOrder(0, "healthy")
	})
}

// The skipping waiter's time starts again whenever the queue moves, even if it never sees the resource held.
func TestMovingQueueIsNotSkipped(t *testing.T) {
	scenario(t, func(w *world) {
		_, held := w.hold()
		c := w.contest()
		want := numbered("p", 12)
		for _, name := range want {
			p := w.process(name, defaults)
			c.calls.Go(func() { c.turn(w.Context(), p, name, 0) })
			time.Sleep(50 * time.Millisecond)
			p.view.Inject(memory.Fault{Op: memory.OpClaim, Mode: memory.Slow, Delay: 500 * time.Millisecond})
		}
		c.join("fast")
		w.release(held)
		c.wantOrder(12*time.Second, append(want, "fast")...)
	})
}

func TestSlowWaiterDoesNotStarve(t *testing.T) {
	scenario(t, func(w *world) {
		c := w.contest()
		c.loops(3, 2500*time.Microsecond)
		time.Sleep(time.Second)
		slow := w.process("slow", defaults)
		slow.view.Inject(memory.Fault{Op: memory.OpClaim, Times: -1, Mode: memory.Slow, Delay: 1800 * time.Millisecond})
		if !c.turn(w.within(15*time.Second), slow, "slow", 0) {
			w.Errorf("turns: %v", c.turns())
		}
		slow.view.Heal()
		time.Sleep(2 * time.Second)
	})
}

// The tickets of a process that waits for many resources last long. They must not stop callers with little time.
func TestLongTicketEndsWithItsSession(t *testing.T) {
	scenario(t, func(w *world) {
		holder, held := w.hold()
		c := w.contest()
		standby := w.process("standby", defaults)
		for _, name := range numbered("r", 50) {
			holder.try(name)
			c.calls.Go(func() { _, _ = standby.Acquire(w.Context(), name) })
		}
		time.Sleep(time.Second)
		c.call(standby, "standby")
		standby.crash()
		time.Sleep(defaultTTL)
		if got := w.waiters("a"); len(got) > 0 {
			w.Errorf("listed: %v", got)
		}
		w.release(held)
		if !c.turn(w.within(100*time.Millisecond), w.process("hurried", defaults), "hurried", 0) {
			w.Error("a vacant resource was not granted")
		}
	})
}

func TestCrashedHolderIsFollowedInOrder(t *testing.T) {
	for range 60 { // the waiters read the session at random times
		scenario(t, func(w *world) {
			holder, _ := w.hold()
			c := w.contest()
			c.join("first")
			c.join("second")
			holder.crash()
			c.wantOrder(defaultTTL+4*time.Second, "first", "second")
		})
	}
}

func TestTryAcquireLetsAWaiterGoFirst(t *testing.T) {
	for _, sameProcess := range []bool{false, true} {
		scenario(t, func(w *world) {
			holder, held := w.hold()
			waiter := holder
			if !sameProcess {
				waiter = w.process("waiter", defaults)
			}
			c := w.contest()
			c.calls.Go(func() { c.turn(w.Context(), waiter, "waiter", time.Second) })
			time.Sleep(5 * time.Second)
			w.release(held)
			released := w.now()
			got := holder.refused("a")
			if got.Owner != waiter.Owner() || got.Token <= held.Token() || w.now()-released > 2*longestPoll {
				w.Errorf("after %v: held by %v", w.now()-released, got)
			}
		})
	}
}

func TestTryAcquireLoopStarvesNoCallOfItsProcess(t *testing.T) {
	scenario(t, func(w *world) {
		p, held := w.hold()
		for range 200 {
			next := make(chan *ownership.Tenure, 1)
			go func() {
				t, _ := p.Acquire(w.Context(), "a")
				next <- t
			}()
			time.Sleep(time.Millisecond)
			w.release(held)
			p.refused("a")
			held = <-next
		}
	})
}

func TestTryAcquireSkipsDeadWaiters(t *testing.T) {
	for limit, want := range map[time.Duration]time.Duration{time.Minute: time.Second, 400 * time.Millisecond: 200 * time.Millisecond} {
		scenario(t, func(w *world) {
			holder, held := w.hold()
			w.contest().join("dead").crash()
			w.release(held)
			released := w.now()
			_, err := holder.TryAcquire(w.within(limit), "a")
			if took := w.now() - released; err != nil || took < want || took > want+100*time.Millisecond {
				w.Errorf("with %v to spare: %v after %v, want success after %v", limit, err, took, want)
			}
		})
	}
}

func TestTryAcquireManyIgnoresTheQueue(t *testing.T) {
	scenario(t, func(w *world) {
		holder, held := w.hold()
		w.contest().join("waiter").crash()
		w.release(held)
		released := w.now()
		if got, err := holder.TryAcquireMany(w.Context(), []string{"a"}); len(got) != 1 || w.now() != released {
			w.Errorf("%v after %v", err, w.now()-released)
		}
	})
}

func TestQueueIsAdviceForProcessesWithoutTickets(t *testing.T) {
	scenario(t, func(w *world) {
		c := w.contest()
		for i, configure := range []func(*lease.Config){defaults, withoutHints, defaults, withoutHints} {
			p := w.process(fmt.Sprint("p", i), configure)
			c.calls.Go(func() {
				for c.turn(w.Context(), p, p.Owner().Name, 50*time.Millisecond) {
					time.Sleep(300 * time.Millisecond)
				}
			})
		}
		w.pass(30 * time.Second)
		if turns := c.turns(); len(turns) != 4 || len(c.order()) < 200 {
			w.Errorf("turns: %v", turns)
		}
	})
}

func TestUnknownTicketsAreIgnored(t *testing.T) {
	scenario(t, func(w *world) {
		values := []string{"2 waiting 0 0 1000 0 1 1000 00 newer", "", "1 waiting", "1 waiting -1 0 0 0 0 0 00 x", "{}"}
		for slot := range 200 {
			w.putHint(hint.Hint{Scope: "queue/a", Key: fmt.Sprint(slot), Value: values[slot%len(values)], Version: 1, TTL: time.Hour})
		}
		_, held := w.hold()
		c := w.contest()
		for _, name := range numbered("p", 20) {
			c.join(name)
		}
		w.release(held)
		c.wantOrder(longestPoll+2*time.Second, numbered("p", 20)...)
		stored, _ := hint.Of(w.store).Hints(w.Context(), "queue/a")
		for slot := range 200 {
			if got := stored[fmt.Sprint(slot)]; got != values[slot%len(values)] {
				w.Errorf("slot %d was overwritten with %q", slot, got)
			}
		}
	})
}

func TestQueueScopeIsItsOwn(t *testing.T) {
	scenario(t, func(w *world) {
		holder := w.process("holder", defaults)
		p := w.process("p", onPut(func(h hint.Hint) hint.Hint {
			if !strings.HasPrefix(h.Scope, "queue/") {
				w.Errorf("a ticket in the scope %q", h.Scope)
			}
			return h
		}))
		holder.try("a")
		for _, name := range []string{"members/set", "releases/" + holder.Session()} {
			holder.try(name)
			_, _ = p.Acquire(w.within(time.Second), name)
		}
	})
}

func TestQueueIsFull(t *testing.T) {
	scenario(t, func(w *world) {
		w.hold()
		for slot := range lease.MaxWaiters - 1 {
			value := fmt.Sprintf("1 waiting %d 0 1000 0 1 1000 00 p%d", slot, slot)
			w.putHint(hint.Hint{Scope: "queue/a", Key: fmt.Sprint(slot), Value: value, Version: 1, TTL: time.Hour})
		}
		last := w.process("last", defaults)
		c := w.contest()
		for range 2 * lease.MaxWaiters {
			c.calls.Go(func() {
				if _, err := last.Acquire(w.Context(), "a"); !errors.Is(err, context.Canceled) {
					w.Errorf("a goroutine of a process in the queue: %v", err)
				}
			})
		}
		time.Sleep(time.Second)
		late := w.process("late", defaults)
		_, err := late.Acquire(w.within(time.Second), "a")
		invalid, ok := errors.AsType[*ownership.InvalidError](err)
		if !ok || !errors.Is(err, ownership.ErrQueueFull) || invalid.Value != "1000" || invalid.Remedy == "" {
			w.Errorf("past the limit: %v", err)
		}
		late.acquire("b")
	})
}

func TestLocksWorkWhileHintsFail(t *testing.T) {
	for _, mode := range []memory.Mode{memory.Reject, memory.Hang} {
		for _, ops := range [][]memory.Op{{memory.OpHints}, {memory.OpPutHint}, {memory.OpHints, memory.OpPutHint}} {
			t.Run(fmt.Sprint(mode, ops), func(t *testing.T) {
				scenario(t, func(w *world) { wantLocksWithoutHints(w, mode, ops) })
			})
		}
	}
}

// A waiter's last known position must not keep it behind others for ever.
func TestHintsFailDuringContention(t *testing.T) {
	scenario(t, func(w *world) {
		_, held := w.hold()
		c := w.contest()
		c.join("first").crash()
		second := c.join("second")
		second.view.Inject(memory.Fault{Op: memory.OpHints, Times: -1, Mode: memory.Reject})
		time.Sleep(defaultTTL)
		w.release(held)
		c.wantOrder(longestPoll, "second")
	})
}

func wantLocksWithoutHints(w *world, mode memory.Mode, ops []memory.Op) {
	p := w.process("p", defaults)
	q := w.process("q", defaults)
	for _, op := range ops {
		p.view.Inject(memory.Fault{Op: op, Times: -1, Mode: mode})
	}
	handOver := func() time.Duration {
		held := q.acquire("a")
		time.AfterFunc(time.Second, func() { w.release(held) })
		began := w.now()
		w.release(p.acquire("a"))
		return w.now() - began - time.Second
	}
	handOver() // finds the fault
	for range 50 {
		if took := handOver(); took > longestPoll {
			w.Fatalf("a handover took %v", took)
		}
		began := w.now()
		w.release(p.acquire("a"))
		if w.now() != began {
			w.Fatalf("an uncontended turn took %v", w.now()-began)
		}
	}
	if sent := p.view.HintCounts(); sent[memory.OpHints]+sent[memory.OpPutHint] > 40 {
		w.Errorf("failing requests: %v", sent)
	}

	p.view.Heal()
	q.acquire("a")
	w.contest().call(p, "p")
	time.Sleep(time.Minute)
	if got := w.waiters("a"); !slices.Equal(got, []string{"p"}) {
		w.Errorf("after the fault: %v", got)
	}
}
