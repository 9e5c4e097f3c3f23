package kafka

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tenure-go/tenure/internal/base/access"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka/internal/kafkatest"
	"github.com/tenure-go/tenure/kafka/internal/slotgroup"
	"github.com/tenure-go/tenure/kafka/internal/txnclient"
	"github.com/tenure-go/tenure/ownership"
)

// watchedBy makes a process report to the checker.
func watchedBy(u *kafkatest.OverlapChecker) func(*Config, *slotgroup.Role) {
	return func(c *Config, _ *slotgroup.Role) { c.Hooks = append(c.Hooks, u) }
}

// serveAll works under every tenure that the process is given: until it ends, and then
// for drain. It returns when ctx has ended, or the process was closed.
func (n *node) serveAll(ctx context.Context, drain time.Duration) {
	var work sync.WaitGroup
	defer work.Wait()
	for t, err := range n.Tenures(ctx) {
		if err != nil {
			return
		}
		work.Go(func() {
			select {
			case <-t.Done():
				time.Sleep(drain)
			case <-ctx.Done():
			}
			_ = t.Release(context.Background())
		})
	}
}

// members is a set of processes that serve.
type members struct {
	w    *world
	u    *kafkatest.OverlapChecker
	all  sync.WaitGroup
	stop context.CancelFunc
	ctx  context.Context
}

func newMembers(w *world, u *kafkatest.OverlapChecker) *members {
	c := &members{w: w, u: u}
	c.ctx, c.stop = context.WithCancel(context.Background())
	return c
}

func (c *members) join(name string, drain time.Duration, change ...func(*Config, *slotgroup.Role)) *node {
	n := c.w.start(name, append([]func(*Config, *slotgroup.Role){watchedBy(c.u)}, change...)...)
	c.all.Go(func() { n.serveAll(c.ctx, drain) })
	return n
}

func (c *members) end() {
	c.stop()
	c.all.Wait()
}

// shared waits until every slot is held, by the processes given, each about the same.
func (c *members) shared(partitions int, nodes ...*node) {
	c.w.T.Helper()
	c.w.Until(fmt.Sprintf("%d slots are shared by %d", partitions, len(nodes)), func() bool {
		total := 0
		for _, n := range nodes {
			held := 0
			for _, s := range n.probe().Slots() {
				if s.WasHeld && s.Current {
					held++
				}
			}
			if held < partitions/len(nodes) {
				return false
			}
			total += held
		}
		return total == partitions
	})
}

func TestJoinAndLeave(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 6)
		c := newMembers(w, kafkatest.NewOverlapChecker(t))
		defer c.end()
		a := c.join("a", 0)
		c.shared(6, a)
		before := c.u.Held()
		b := c.join("b", 100*time.Millisecond)
		c.shared(6, a, b)
		// What stays with a has kept its tenure, and was never in doubt.
		kept := 0
		for _, slot := range a.assignedSlots() {
			if x := before[slot]; x.State() == ownership.Held {
				kept++
				if got := a.Entered(x); !slices.Equal(got, []ownership.State{ownership.Held}) {
					t.Errorf("%s went through %v", slot, got)
				}
			}
		}
		if kept != 3 {
			t.Errorf("%d tenures were kept, want 3", kept)
		}
		// What went was Released, in order.
		for _, slot := range b.assignedSlots() {
			x := before[slot]
			if x.State() != ownership.Released || !errors.Is(x.Err(), ErrReassigned) {
				t.Errorf("%s: %v", slot, x.Err())
			}
		}
		if err := b.Close(w.Ctx()); err != nil {
			t.Fatal(err)
		}
		c.shared(6, a)
		if err := a.Close(w.Ctx()); err != nil {
			t.Fatal(err)
		}
	})
}

func TestTenJoinAtOnce(t *testing.T) {
	testutil.SkipIfShort(t)
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 30)
		c := newMembers(w, kafkatest.NewOverlapChecker(t))
		defer c.end()
		nodes := make([]*node, 10)
		var starting sync.WaitGroup
		for i := range nodes {
			starting.Go(func() { nodes[i] = c.join(fmt.Sprint("n", i), time.Duration(i)*10*time.Millisecond) })
		}
		starting.Wait()
		c.shared(30, nodes...)
		for i, n := range nodes[:5] {
			if i%2 == 0 {
				n.Link.Cut()
			} else if err := n.Close(w.Ctx()); err != nil {
				t.Error(err)
			}
		}
		c.shared(30, nodes[5:]...)
		for _, n := range nodes[:5] {
			n.Link.Heal()
		}
		c.shared(30, nodes[0], nodes[2], nodes[4], nodes[5], nodes[6], nodes[7], nodes[8], nodes[9])
	})
}

// A member is cut off: its tenures are in doubt at their own deadline, without any
// callback, and that is before the group lets anybody else in.
func TestCrash(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 4)
		c := newMembers(w, kafkatest.NewOverlapChecker(t))
		defer c.end()
		a, b := c.join("a", 0), c.join("b", 0)
		c.shared(4, a, b)
		slot := b.assignedSlots()[0]
		x := c.u.Held()[slot]
		deadline, work := x.Deadline(), x.Context()
		b.Link.Cut()
		<-work.Done()
		if late := time.Since(deadline); late > 10*time.Millisecond || late < -w.cfg.withDefaults().Timing.RenewEvery {
			t.Errorf("cancelled %v after the deadline that was known", late)
		}
		if cause := context.Cause(work); !errors.Is(cause, ownership.ErrSuspect) || !errors.Is(cause, ownership.ErrExpired) {
			t.Errorf("cancelled by %v", cause)
		}
		if len(b.assignedSlots()) != 2 {
			t.Error("a callback came before the deadline")
		}
		c.shared(4, a)
		b.Link.Heal()
		c.shared(4, a, b)
		if s := x.State(); s != ownership.Lost {
			t.Errorf("the old tenure is %v", s)
		}
	})
}

// Transactions carry the generation of the last assignment. After rejoining, the client knows the next generation, but not
// yet which slots it keeps, so transactions must not use it. Once the member starts to give up slots, the assignment is
// known. Transactions then carry the new generation, because the group accepts commits under no other.
func TestCapturedInCallbacks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 2)
		c := newMembers(w, kafkatest.NewOverlapChecker(t))
		defer c.end()
		a := c.join("a", 2*time.Second)
		c.shared(2, a)
		grants := []*slotgroup.Grant{a.probe().Slots()["work/0"].Grant, a.probe().Slots()["work/1"].Grant}
		live := func() txnclient.GroupMeta {
			member, generation := a.probe().Client().GroupMetadata()
			return txnclient.GroupMeta{Member: member, Generation: generation}
		}
		before := live()
		syncs := w.NewGate(nil, kmsg.SyncGroup)
		syncs.Close()
		b := c.join("b", 0)
		w.Until("a knows the next generation", func() bool { return live().Generation > before.Generation })
		for _, g := range grants {
			if got, ok := g.GroupMeta(); !ok || got != before {
				t.Errorf("%s: captured %v, %v; want %v, while nothing is assigned in %v", g.Slot(), got, ok, before, live())
			}
		}
		syncs.Open()
		w.Until("a gives a slot up", func() bool { return len(a.assignedSlots()) == 1 })
		synctest.Wait() // for the work to drain
		stays := a.assignedSlots()[0]
		for _, g := range grants {
			want := live() // also for the revoked slot, whose work may commit while it drains
			if got := a.probe().Captured(g); got != want || live().Generation <= before.Generation {
				t.Errorf("%s: captured %v, want %v; %s stays, in %v", g.Slot(), got, want, stays, live())
			}
		}
		c.shared(2, a, b)
	})
}

// The group has forgotten the member and knows the process under another id. Others may
// have had the slots since, so the old tenures must not commit in the new name, whatever the
// client says that it keeps.
func TestCapturedForItsMember(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1)
		a := w.start("a")
		x := a.acquire("work/0")
		synctest.Wait()
		old := txnclient.GroupMeta{Member: "of before", Generation: 7}
		g := a.probe().Slots()["work/0"].Grant
		a.probe().RebalanceFrom(old)
		if got := a.probe().Captured(g); got != old {
			t.Errorf("captured %v for a tenure of %v", got, old)
		}
		if x.State() != ownership.Lost {
			t.Errorf("it is %v", x.State())
		}
		_ = x.Release(w.Ctx())
	})
}

// Members come one after the other, and with each the rebalance begins anew: who had a slot
// joins again and again, and is not told for longer than RebalanceTimeout whether it stays.
// Until then no proof makes a tenure Held, so nothing is claimed.
func TestNoClaimsInALongRebalance(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 2)
		c := newMembers(w, kafkatest.NewOverlapChecker(t))
		defer c.end()
		a, b := c.join("a", 0), c.join("b", 0)
		c.shared(2, a, b)
		time.Sleep(3 * time.Minute) // Young members append hints.
		var anew atomic.Bool
		w.Cluster.ControlKey(int16(kmsg.SyncGroup), func(r kmsg.Request) (kmsg.Response, error, bool) {
			w.Cluster.KeepControl()
			if !anew.Load() {
				return nil, nil, false
			}
			resp := r.ResponseKind().(*kmsg.SyncGroupResponse)
			resp.ErrorCode = kerr.RebalanceInProgress.Code
			return resp, nil, true
		})
		slow := access.Of(b).MemberID()
		w.Cluster.ControlKey(int16(kmsg.JoinGroup), func(r kmsg.Request) (kmsg.Response, error, bool) {
			w.Cluster.KeepControl()
			if anew.Load() && r.(*kmsg.JoinGroupRequest).MemberID == slow {
				w.Cluster.SleepControl(func() { time.Sleep(3 * time.Second) })
			}
			return nil, nil, false
		})
		var appended atomic.Int64
		w.Cluster.ControlKey(int16(kmsg.Produce), func(kmsg.Request) (kmsg.Response, error, bool) {
			w.Cluster.KeepControl()
			if appended.Add(1) > 100 {
				w.Cluster.SleepControl(func() { time.Sleep(time.Second) }) // or time would stand still
			}
			return nil, nil, false
		})
		anew.Store(true)
		d := c.join("d", 0)
		time.Sleep(2 * time.Minute)
		if n := appended.Load(); n > 10 {
			t.Errorf("%d appends to the claims log, while no tenure could be Held", n)
		}
		anew.Store(false)
		c.shared(2, a, b, d)
	})
}

// The group forgets a member, and the member joins again before it has noticed, with
// what it had: the client says that nothing has changed, but for the group all is new,
// and so are the tenures.
func TestMemberReplaced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 2)
		c := newMembers(w, kafkatest.NewOverlapChecker(t))
		defer c.end()
		a := c.join("a", 0)
		c.shared(2, a)
		x := c.u.Held()["work/0"]
		member := access.Of(a).MemberID()
		// JoinGroup is the first to be told; the client then joins under a new id and
		// keeps its assignment.
		if err := a.drop(w.Ctx()); err != nil {
			t.Fatal(err)
		}
		a.probe().Client().ForceRebalance()
		w.Until("there is a new member", func() bool { m := access.Of(a).MemberID(); return m != "" && m != member })
		w.Until("the tenure of the old one is over", func() bool { return x.State().Terminal() })
		if !errors.Is(x.Err(), ownership.ErrRefused) || x.State() != ownership.Lost || !strings.Contains(x.Err().Error(), "assigned again") {
			t.Errorf("%v", x.Err())
		}
		c.shared(2, a)
		if y := c.u.Held()["work/0"]; y.Token() <= x.Token() {
			t.Errorf("token %d after %d", y.Token(), x.Token())
		}
	})
}
