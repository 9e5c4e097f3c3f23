package kafka

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tenure-go/tenure/ownership"
)

// Close comes at every moment of a rebalance: while a member joins that others must
// make room for, while one drains inside its callback, between two of its requests.
// Nothing of the process is left behind (the bubble would not end), it is out of the
// group at once, and the others go on.
func TestCloseInARebalance(t *testing.T) {
	for delay := time.Duration(0); delay <= 1500*time.Millisecond; delay += 125 * time.Millisecond {
		t.Run(fmt.Sprint(delay), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t, 6)
				c := newCrew(w, newUmpire(t))
				defer c.end()
				a, b := c.join("a", 200*time.Millisecond), c.join("b", 200*time.Millisecond)
				c.shared(6, a, b)
				d := c.join("d", 0)
				time.Sleep(delay)
				closing := b // it has something to give up
				if int(delay/(125*time.Millisecond))%2 == 0 {
					closing = d // it is still joining
				}
				began := time.Now()
				if err := closing.Close(w.ctx()); err != nil {
					t.Errorf("%s: %v", closing.name, err)
				}
				if took := time.Since(began); took > time.Second {
					t.Errorf("%s: Close took %v", closing.name, took)
				}
				if left := closing.assignedSlots(); closing.Member() != "" {
					t.Errorf("still a member, with %v", left)
				}
				synctest.Wait() // the client closes connections in the background
				if n := closing.line.open(); n > 0 {
					t.Errorf("%d connections are open", n)
				}
				if closing == b {
					c.shared(6, a, d)
				} else {
					c.shared(6, a, b)
				}
			})
		})
	}
}

// The callback's return permits the transfer. So the work of a tenure that is revoked
// has ended when another's begins, if it ends by the deadline that it was told: measured
// on one clock, the overlap is nothing. Work that never ends is waited for until then. What
// stays is proven all the while, with the live generation.
func TestRevokeDrains(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 4)
		u := newUmpire(t)
		a := w.start("a", u.watched)
		held := map[string]*ownership.Tenure{}
		for _, slot := range []string{"work/0", "work/1", "work/2", "work/3"} {
			held[slot] = a.acquire(slot)
		}
		b := w.start("b", u.watched)
		ended := make(chan string, 4)
		for slot, x := range held {
			go func() { <-x.Done(); ended <- slot }()
		}
		first, second := <-ended, <-ended
		time.Sleep(w.cfg.withDefaults().Timing.TTL * 2 / 3)
		if moved := b.assignedSlots(); len(moved) > 0 {
			t.Errorf("%v was given away before its work had ended", moved)
		}
		_ = held[first].Release(w.ctx())
		for _, slot := range []string{first, second} { // second never ends its work
			y := b.acquire(slot)
			if y.Token() <= held[slot].Token() {
				t.Errorf("%s: token %d after %d", slot, y.Token(), held[slot].Token())
			}
			defer y.Release(context.Background()) //nolint:errcheck // the end of the test
		}
		if early := time.Until(held[second].Deadline()); early > 0 {
			t.Errorf("the transfer came %v before the deadline that the second's work was told", early)
		}
		for slot, x := range held { // what stayed was never in doubt, all the while
			if slot != first && slot != second && (x.State() != ownership.Held || len(a.entered(x)) != 1) {
				t.Errorf("%s went through %v", slot, a.entered(x))
			}
			_ = x.Release(w.ctx())
		}
	})
}

// afterDeadline waits until others are given a slot of a tenure whose work goes on, and looks
// whether that is before the deadline that the work was told.
func (w *world) afterDeadline(held []*ownership.Tenure, others ...*node) {
	w.t.Helper()
	w.until("somebody else has a slot", func() bool {
		for _, x := range held {
			for _, n := range others {
				if !slices.Contains(n.assignedSlots(), x.Resource()) {
					continue
				}
				if early := time.Until(x.Deadline()); early > 0 {
					w.t.Errorf("%s was given away %v before the deadline that its work was told", x.Resource(), early)
				}
				return true
			}
		}
		return false
	})
}

// Until its deadline the work of a tenure may go on, as Ensure has told it that nobody else is
// let in, however short Timing.Drain is: neither when the group takes the slot away, nor when
// the client gives up what it has while it is still a member.
func TestNobodyBeforeTheDeadline(t *testing.T) {
	for _, how := range []string{"revoked", "lost"} {
		t.Run(how, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t, 2)
				w.cfg.Timing.Drain = time.Second
				a := w.start("a")
				held := []*ownership.Tenure{a.acquire("work/0"), a.acquire("work/1")}
				if how == "lost" {
					var refuse atomic.Bool
					w.cluster.ControlKey(int16(kmsg.Heartbeat), func(r kmsg.Request) (kmsg.Response, error, bool) {
						w.cluster.KeepControl()
						if !refuse.Load() {
							return nil, nil, false
						}
						resp := r.ResponseKind().(*kmsg.HeartbeatResponse)
						resp.ErrorCode = kerr.IllegalGeneration.Code
						return resp, nil, true
					})
					refuse.Store(true)
					w.until("the client gives up what it has", func() bool { return held[0].State().Terminal() })
					refuse.Store(false)
				}
				b := w.start("b")
				w.afterDeadline(held, b)
				for _, x := range held {
					_ = x.Release(w.ctx())
				}
			})
		})
	}
}

// Whoever closes with work under way does not leave: the group keeps the slot until the
// deadline that the work was told.
func TestCloseDoesNotLeaveWork(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1)
		left := 0
		w.cluster.ControlKey(int16(kmsg.LeaveGroup), func(kmsg.Request) (kmsg.Response, error, bool) {
			w.cluster.KeepControl()
			left++
			return nil, nil, false
		})
		a := w.start("a")
		x := a.acquire("work/0")
		ctx, cancel := context.WithTimeout(w.ctx(), time.Second)
		defer cancel()
		if err := a.Close(ctx); !errors.Is(err, ownership.ErrDraining) {
			t.Errorf("%v", err)
		}
		if left > 0 {
			t.Error("it has left the group, and its work goes on")
		}
		b := w.start("b")
		y := b.acquire("work/0")
		if early := time.Until(x.Deadline()); early > 0 {
			t.Errorf("given away %v early", early)
		}
		_ = y.Release(w.ctx())
		if err := b.Close(w.ctx()); err != nil || left != 1 {
			t.Errorf("%v, left %d times", err, left)
		}
	})
}

// A slot is taken away from a process that closes, and its work does not end. When Close gives
// it up, the client's callback returns, but the client does not join again: the group would
// give the slot to the next one.
func TestCloseWhileASlotIsTakenAway(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 6)
		leader := w.start("leader") // which does not close, or nobody would be given anything
		w.until("it leads", func() bool { return len(leader.assignedSlots()) == 6 })
		a := w.start("a")
		w.until("they share", func() bool { return len(a.assignedSlots()) == 3 })
		var held []*ownership.Tenure
		for _, slot := range a.assignedSlots() {
			held = append(held, a.acquire(slot))
		}
		b := w.start("b")
		w.until("a slot is taken away", func() bool { return len(a.assignedSlots()) == 2 })
		ctx, cancel := context.WithTimeout(w.ctx(), time.Second)
		defer cancel()
		if err := a.Close(ctx); !errors.Is(err, ownership.ErrDraining) {
			t.Errorf("%v", err)
		}
		w.afterDeadline(held, leader, b)
	})
}

// Work that heeds no context can outlive the deadline that it was told, if Timing.Drain is
// longer than that, as it is by default. Close says so, and does not wait for it for ever.
func TestCloseWithoutEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1)
		w.cfg.Timing.Drain = 0 // its default
		begun, stuck := make(chan struct{}), make(chan struct{})
		h := w.hire("a", func(c *WorkerConfig) {
			c.Work = func(context.Context, *Partition) error {
				close(begun)
				<-stuck
				return nil
			}
		})
		<-begun
		errLong := errors.New("still closing after a minute")
		end := func(ctx context.Context) error {
			closed := make(chan error, 1)
			go func() { closed <- h.Close(ctx) }()
			select {
			case err := <-closed:
				return err
			case <-time.After(time.Minute):
				return errLong
			}
		}
		var none context.Context
		if err := end(none); !errors.Is(err, ownership.ErrInvalid) {
			t.Errorf("without a context: %v", err)
		}
		if err := end(w.ctx()); !errors.Is(err, ownership.ErrDraining) {
			t.Errorf("%v", err)
		}
		close(stuck)
	})
}

// The network goes, and the application's dialer never gives up: New and Close end with their
// contexts all the same.
func TestContextsWithoutNetwork(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1)
		within := func(what string, call func(context.Context) error) {
			t.Helper()
			ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
			defer cancel()
			done := make(chan error, 1)
			go func() { done <- call(ctx) }()
			select {
			case err := <-done:
				if err == nil {
					t.Errorf("%s succeeded", what)
				}
			case <-time.After(time.Minute):
				t.Errorf("%s has not returned, though its context ended", what)
			}
		}
		var l line
		w.cluster.ControlKey(int16(kmsg.Produce), func(kmsg.Request) (kmsg.Response, error, bool) {
			l.cut()
			return nil, nil, false
		})
		within("New", func(ctx context.Context) error {
			_, err := New(ctx, w.cfg, w.opts(l.dialer(w.net.DialContext))...)
			return err
		})
		l.heal()
		a := w.start("a")
		x := a.acquire("work/0")
		a.line.cut()
		<-x.Context().Done()
		_ = x.Release(ended)
		time.Sleep(time.Minute)
		within("Close", a.Close)
		a.line.heal()
	})
}

// All faults together, before the group is joined.
func TestNewNamesAllFaults(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1)
		cfg := w.cfg
		cfg.Owner, cfg.Timing.TTL = "", -1
		_, err := New(w.ctx(), cfg, append(w.opts(w.net.DialContext), kgo.InstanceID("x"))...)
		wantFaults(t, err, "Owner is", "Timing.TTL is -1ns", "option kgo.InstanceID is set")
		cfg = w.cfg
		cfg.Topics, cfg.ClaimsTopic = []string{"work", "wrok"}, "claims"
		_, err = New(w.ctx(), cfg, w.opts(w.net.DialContext)...)
		wantFaults(t, err, "topic claims is missing", "topic wrok is missing")
		ctx, cancel := context.WithTimeout(w.ctx(), time.Second)
		defer cancel()
		if _, err = New(ctx, w.cfg, kgo.SeedBrokers("127.0.0.1:1"), kgo.Dialer(w.net.DialContext)); err == nil || errors.Is(err, ownership.ErrInvalid) {
			t.Errorf("unreachable brokers: %v", err)
		}
		var none *Ownership
		for _, err := range []error{
			func() error { _, err := none.Acquire(w.ctx(), "work/0"); return err }(),
			func() error { _, err := none.TryAcquire(w.ctx(), "work/0"); return err }(),
			func() error { _, err := none.Holder(w.ctx(), "work/0"); return err }(),
			func() error { _, err := none.History(w.ctx(), "work/0"); return err }(),
		} {
			if !errors.Is(err, ownership.ErrInvalid) {
				t.Errorf("%v", err)
			}
		}
		if err := none.Close(w.ctx()); err != nil {
			t.Error(err)
		}
		a := w.start("a")
		for _, name := range []string{"work", "other/0", "work/-1", "work/01", "work/x", "/0", "work/99999999999"} {
			if _, err := a.TryAcquire(w.ctx(), name); !errors.Is(err, ownership.ErrInvalid) {
				t.Errorf("%s: %v", name, err)
			}
		}
	})
}
