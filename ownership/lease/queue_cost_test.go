package lease_test

import (
	"maps"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/tenure-go/tenure/internal/adapter/hint"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership/lease"
	"github.com/tenure-go/tenure/ownership/memory"
)

func TestContendedLockIsFairAndCheap(t *testing.T) {
	testutil.SkipIfShort(t)
	perGrant := map[int]float64{}
	for _, clients := range []int{16, 160} {
		scenario(t, func(w *world) {
			const run = 15 * time.Second
			c := w.contest()
			procs := c.loops(clients, 2500*time.Microsecond)
			time.Sleep(run)
			grants := len(c.order())
			rate := float64(grants) / run.Seconds()
			perGrant[clients] = float64(requests(procs...)) / float64(grants)
			testutil.Figure(t, "%d clients: %.1f grants a second, %.1f requests each", clients, rate, perGrant[clients])
			turns := slices.Collect(maps.Values(c.turns()))
			if len(turns) < clients || slices.Max(turns)-slices.Min(turns) > 1 {
				t.Errorf("turns of %d clients: %v", clients, turns)
			}
			// A hold, a release and a claim take 35 ms. A long queue also takes a while to form.
			if least := map[int]float64{16: 22, 160: 19}[clients]; rate < least {
				t.Errorf("%.1f grants a second, want %v", rate, least)
			}
		})
		if perGrant[16] > 17 || raceDetector { // 160 clients take too long under it
			break
		}
	}
	if perGrant[16] > 17 || perGrant[160] > 2*perGrant[16] {
		t.Errorf("requests per grant: %v", perGrant)
	}
}

// If a waiter that oversleeps makes others oversleep, a long queue never reaches the rate of a short one.
func TestLongQueueKeepsItsRate(t *testing.T) {
	testutil.SkipIfShort(t)
	scenario(t, func(w *world) {
		c := w.contest()
		c.loops(60, 2*time.Millisecond)
		time.Sleep(5 * time.Second)
		before := len(c.order())
		time.Sleep(10 * time.Second)
		if rate := (len(c.order()) - before) / 10; rate < 25 { // A hold, a release and a claim take 32 ms.
			w.Errorf("%d grants a second, want 25", rate)
		}
	})
}

// Reading a long queue is slow on an overloaded store, and sometimes fails. That must not dissolve the queue.
func TestOverloadedStoreStaysFair(t *testing.T) {
	scenario(t, func(w *world) {
		c := w.contest()
		var procs []*process
		for _, name := range numbered("p", 20) {
			p := w.process(name, defaults)
			p.view.Inject(memory.Fault{Op: memory.OpHints, Nth: 20, Mode: memory.Hang})
			p.view.Inject(memory.Fault{Op: memory.OpHints, Times: -1, Mode: memory.Slow, Delay: 400 * time.Millisecond})
			procs = append(procs, p.delay(30*time.Millisecond))
		}
		w.Cleanup(func() { time.Sleep(time.Second) })
		_, held := w.hold()
		for _, p := range procs {
			c.loop(p, 20*time.Millisecond)
		}
		time.Sleep(2 * time.Second)
		w.release(held)
		time.Sleep(time.Minute)
		if turns := slices.Collect(maps.Values(c.turns())); len(turns) < 20 || slices.Max(turns)-slices.Min(turns) > 2 {
			t.Errorf("turns: %v", turns)
		}
	})
}

func TestUncontendedTurnTakesNoExtraRoundTrip(t *testing.T) {
	for name, opts := range stores {
		t.Run(name, func(t *testing.T) {
			with := uncontendedTimes(t, opts, defaults)
			without := uncontendedTimes(t, opts, withoutHints)
			if !slices.Equal(with, without) {
				t.Errorf("with the queue: %v, without: %v", with, without)
			}
		})
	}
}

// uncontendedTimes times Acquire and Release of a new resource, of one's own last one, and of another process's.
func uncontendedTimes(t *testing.T, opts memory.StoreOptions, configure func(*lease.Config)) (times []time.Duration) {
	scenarioOn(t, opts, func(w *world) {
		p := w.process("p", configure).delay(time.Millisecond)
		q := w.process("q", configure).delay(time.Millisecond)
		for _, pause := range []time.Duration{0, 200 * time.Millisecond} {
			for _, next := range []*process{p, p, q, p, q, q} {
				time.Sleep(pause)
				began := w.now()
				held := next.acquire("a")
				times = append(times, w.now()-began)
				w.release(held)
				times = append(times, w.now()-began)
			}
		}
	})
	return times
}

func TestStandbyBehindALeaderIsAsCheapAsWithoutQueue(t *testing.T) {
	scenario(t, func(w *world) {
		w.hold()
		c := w.contest()
		procs := []*process{c.join("without", withoutHints), c.join("first"), c.join("second"), c.join("third")}
		time.Sleep(10 * time.Minute)
		for _, p := range procs[1:] {
			if with, without := requests(p), requests(procs[0]); with > without*11/10 {
				w.Errorf("%s: %d requests, and %d without the queue", p.Owner().Name, with, without)
			}
		}
	})
}

func TestTicketsUseFewKeys(t *testing.T) {
	scenario(t, func(w *world) {
		var keys sync.Map
		record := onPut(func(h hint.Hint) hint.Hint {
			keys.Store(h.Key, true)
			return h
		})
		w.hold()
		for i := range 300 {
			p := w.process("short-lived", defaults, record)
			_, _ = p.Acquire(w.within(10*time.Millisecond), "a")
			_ = p.Close(w.Context())
			time.Sleep(time.Duration(i) * time.Millisecond)
		}
		n := 0
		for range keys.Range {
			n++
		}
		if n == 0 || n > 64 {
			w.Errorf("300 processes wrote %d keys, want at most 64", n)
		}
	})
}
