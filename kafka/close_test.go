package kafka

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tenure-go/tenure/internal/adapter/ctxutil"
	"github.com/tenure-go/tenure/internal/base/access"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka/internal/kafkatest"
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
				c := newMembers(w, kafkatest.NewOverlapChecker(t))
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
				if err := closing.Close(w.Ctx()); err != nil {
					t.Errorf("%s: %v", closing.Name, err)
				}
				if took := time.Since(began); took > time.Second {
					t.Errorf("%s: Close took %v", closing.Name, took)
				}
				if left := closing.assignedSlots(); access.Of(closing).MemberID() != "" {
					t.Errorf("still a member, with %v", left)
				}
				synctest.Wait() // the client closes connections in the background
				if n := closing.Link.Open(); n > 0 {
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

// afterDeadline waits until others are given a slot of a tenure whose work goes on, and looks
// whether that is before the deadline that the work was told.
func (w *world) afterDeadline(held []*ownership.Tenure, others ...*node) {
	w.T.Helper()
	w.Until("somebody else has a slot", func() bool {
		for _, x := range held {
			for _, n := range others {
				if !slices.Contains(n.assignedSlots(), x.Resource()) {
					continue
				}
				if early := time.Until(x.Deadline()); early > 0 {
					w.T.Errorf("%s was given away %v before the deadline that its work was told", x.Resource(), early)
				}
				return true
			}
		}
		return false
	})
}

// Whoever closes with work under way does not leave: the group keeps the slot until the
// deadline that the work was told.
func TestCloseDoesNotLeaveWork(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1)
		left := 0
		w.Cluster.ControlKey(int16(kmsg.LeaveGroup), func(kmsg.Request) (kmsg.Response, error, bool) {
			w.Cluster.KeepControl()
			left++
			return nil, nil, false
		})
		a := w.start("a")
		x := a.acquire("work/0")
		ctx, cancel := context.WithTimeout(w.Ctx(), time.Second)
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
		_ = y.Release(w.Ctx())
		if err := b.Close(w.Ctx()); err != nil || left != 1 {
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
		w.Until("it leads", func() bool { return len(leader.assignedSlots()) == 6 })
		a := w.start("a")
		w.Until("they share", func() bool { return len(a.assignedSlots()) == 3 })
		var held []*ownership.Tenure
		for _, slot := range a.assignedSlots() {
			held = append(held, a.acquire(slot))
		}
		b := w.start("b")
		w.Until("a slot is taken away", func() bool { return len(a.assignedSlots()) == 2 })
		ctx, cancel := context.WithTimeout(w.Ctx(), time.Second)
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
		h, _ := w.startWorker("a", func(c *WorkerConfig) {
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
		if err := end(w.Ctx()); !errors.Is(err, ownership.ErrDraining) {
			t.Errorf("%v", err)
		}
		close(stuck)
	})
}

func TestCloseLeavesAfterALongDrain(t *testing.T) {
	for name, topics := range map[string][]string{"slots": {"work"}, "queue": nil} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t, 1)
			w.cfg.Topics = topics
			a := w.start("a")
			tenure := a.acquire("work/0")
			leaves := w.NewGate(nil, kmsg.LeaveGroup)
			leaves.Close()
			const margin = 100 * time.Millisecond
			time.AfterFunc(a.timing.Drain-margin, func() { _ = tenure.Release(ctxutil.Cancelled) })
			time.AfterFunc(a.timing.Drain+margin, leaves.Open)
			if err := a.Close(w.Ctx()); err != nil {
				t.Errorf("%s: %v", name, err)
			}
			time.Sleep(time.Second) // until the gate is open
		})
	}
}

// The coordinator keeps a rebalance waiting for a member id that it has handed out.
func TestCloseDuringTheFirstJoinLeaves(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1)
		joins := w.NewGate(nil, kmsg.JoinGroup)
		joins.Close()
		leaves := w.Cluster.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.LeaveGroup}, Observe: true, Count: -1})
		a := w.start("a")
		w.Until("the first JoinGroup is sent", func() bool { return joins.Waiting() > 0 })
		time.AfterFunc(100*time.Millisecond, joins.Open)
		testutil.Must(t, a.Close(w.Ctx()))
		time.Sleep(time.Second) // until the gate is open
		if n := leaves.Hits(); n != 1 {
			t.Errorf("%d LeaveGroup requests, want 1", n)
		}
	})
}
