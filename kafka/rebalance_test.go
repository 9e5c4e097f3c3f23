package kafka

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tenure-go/tenure/ownership"
)

// umpire watches all tenures of all processes of a test on one clock, from inside
// their transitions: never two of a slot held at once, never a token that is not
// higher.
type umpire struct {
	mu      sync.Mutex
	held    map[string]*ownership.Tenure
	highest map[string]ownership.Token
	faults  []string
	count   int
	ends    map[string]time.Time // of the last tenure of a slot, before its work drained
}

func newUmpire(t testing.TB) *umpire {
	u := &umpire{held: map[string]*ownership.Tenure{}, highest: map[string]ownership.Token{}, ends: map[string]time.Time{}}
	t.Cleanup(func() {
		u.mu.Lock()
		defer u.mu.Unlock()
		for _, f := range u.faults {
			t.Error(f)
		}
	})
	return u
}

func (u *umpire) OnTransition(tr ownership.Transition) {
	slot, token := tr.Tenure.Resource(), tr.Tenure.Token()
	u.mu.Lock()
	other := u.held[slot]
	switch {
	case tr.To != ownership.Held:
		if other == tr.Tenure {
			delete(u.held, slot)
			u.ends[slot] = time.Now()
		}
		u.mu.Unlock()
		return
	case tr.From == ownership.Acquiring && token <= u.highest[slot]:
		u.faults = append(u.faults, fmt.Sprintf("%s: token %d after %d", slot, token, u.highest[slot]))
	}
	u.count++
	u.highest[slot] = max(u.highest[slot], token)
	u.held[slot] = tr.Tenure
	u.mu.Unlock()
	if other != nil && other != tr.Tenure && other.State() == ownership.Held {
		u.mu.Lock()
		u.faults = append(u.faults, fmt.Sprintf("%s is held under %d and %d at once", slot, other.Token(), token))
		u.mu.Unlock()
	}
}

// watched makes a process report to the umpire.
func (u *umpire) watched(c *Config, _ *seams) { c.Hooks = append(c.Hooks, u) }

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

// crew is a set of processes that serve.
type crew struct {
	w    *world
	u    *umpire
	all  sync.WaitGroup
	stop context.CancelFunc
	ctx  context.Context
}

func newCrew(w *world, u *umpire) *crew {
	c := &crew{w: w, u: u}
	c.ctx, c.stop = context.WithCancel(context.Background())
	return c
}

func (c *crew) join(name string, drain time.Duration, change ...func(*Config, *seams)) *node {
	n := c.w.start(name, append([]func(*Config, *seams){c.u.watched}, change...)...)
	c.all.Go(func() { n.serveAll(c.ctx, drain) })
	return n
}

func (c *crew) end() {
	c.stop()
	c.all.Wait()
}

// shared waits until every slot is held, by the processes given, each about the same.
func (c *crew) shared(partitions int, nodes ...*node) {
	c.w.t.Helper()
	c.w.until(fmt.Sprintf("%d slots are shared by %d", partitions, len(nodes)), func() bool {
		total := 0
		for _, n := range nodes {
			held := 0
			n.Ownership.mu.Lock()
			for _, s := range n.slots {
				if s.grant != nil && s.grant.wasHeld() && s.grant.assignment == s.assignment {
					held++
				}
			}
			n.Ownership.mu.Unlock()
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
		c := newCrew(w, newUmpire(t))
		defer c.end()
		a := c.join("a", 0)
		c.shared(6, a)
		before := map[string]*ownership.Tenure{}
		c.u.mu.Lock()
		for slot, x := range c.u.held {
			before[slot] = x
		}
		c.u.mu.Unlock()
		b := c.join("b", 100*time.Millisecond)
		c.shared(6, a, b)
		// What stays with a has kept its tenure, and was never in doubt.
		kept := 0
		for _, slot := range a.assignedSlots() {
			if x := before[slot]; x.State() == ownership.Held {
				kept++
				if got := a.entered(x); !slices.Equal(got, []ownership.State{ownership.Held}) {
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
		if err := b.Close(w.ctx()); err != nil {
			t.Fatal(err)
		}
		c.shared(6, a)
		if err := a.Close(w.ctx()); err != nil {
			t.Fatal(err)
		}
	})
}

func TestTenJoinAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 30)
		c := newCrew(w, newUmpire(t))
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
				n.line.cut()
			} else if err := n.Close(w.ctx()); err != nil {
				t.Error(err)
			}
		}
		c.shared(30, nodes[5:]...)
		for _, n := range nodes[:5] {
			n.line.heal()
		}
		c.shared(30, nodes[0], nodes[2], nodes[4], nodes[5], nodes[6], nodes[7], nodes[8], nodes[9])
	})
}

// A member is cut off: its tenures are in doubt at their own deadline, without any
// callback, and that is before the group lets anybody else in.
func TestCrash(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 4)
		c := newCrew(w, newUmpire(t))
		defer c.end()
		a, b := c.join("a", 0), c.join("b", 0)
		c.shared(4, a, b)
		slot := b.assignedSlots()[0]
		c.u.mu.Lock()
		x := c.u.held[slot]
		c.u.mu.Unlock()
		deadline, work := x.Deadline(), x.Context()
		b.line.cut()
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
		b.line.heal()
		c.shared(4, a, b)
		if s := x.State(); s != ownership.Lost {
			t.Errorf("the old tenure is %v", s)
		}
	})
}

// Transactions carry the generation of the last assignment. Once it has joined again, the
// client knows the next one, in which nobody has said so far what is still its own (DESIGN
// 6). While it gives slots up, that is said: it is the generation of those that stay, and
// the group takes their commits under no other.
func TestCapturedInCallbacks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 2)
		c := newCrew(w, newUmpire(t))
		defer c.end()
		a := c.join("a", 2*time.Second)
		c.shared(2, a)
		a.Ownership.mu.Lock()
		before, grants := a.session.meta, a.grants()
		a.Ownership.mu.Unlock()
		live := func() groupMeta {
			member, generation := a.cl.GroupMetadata()
			return groupMeta{member, generation}
		}
		syncs := newGate(w, nil, kmsg.SyncGroup)
		syncs.close()
		b := c.join("b", 0)
		w.until("a knows the next generation", func() bool { return live().generation > before.generation })
		for _, g := range grants {
			if got, ok := g.meta(); !ok || got != before {
				t.Errorf("%s: captured %v, %v; want %v, while nothing is assigned in %v", g.resource, got, ok, before, live())
			}
		}
		syncs.open()
		w.until("a gives a slot up", func() bool { return len(a.assignedSlots()) == 1 })
		synctest.Wait() // for the work to drain
		stays := a.assignedSlots()[0]
		for _, g := range grants {
			want := live() // also for the revoked slot, whose work may commit while it drains
			if got := *g.metadata.Load(); got != want || live().generation <= before.generation {
				t.Errorf("%s: captured %v, want %v; %s stays, in %v", g.resource, got, want, stays, live())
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
		old := groupMeta{"of before", 7}
		a.Ownership.mu.Lock()
		g := a.slots["work/0"].grant
		g.metadata.Store(&old)
		a.session.member = old.member
		a.Ownership.mu.Unlock()
		a.rebalanced(a.cl)
		if got := *g.metadata.Load(); got != old {
			t.Errorf("captured %v for a tenure of %v", got, old)
		}
		if x.State() != ownership.Lost {
			t.Errorf("it is %v", x.State())
		}
		_ = x.Release(w.ctx())
	})
}

// A member that was put out joins again, and its client still names the slots that it had.
// Who has them now names them too; were it under one generation, the leader would give them
// to either of the two at once, while the other works on.
func TestClaimsOfOneThatWasPutOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 2)
		c := newCrew(w, newUmpire(t))
		defer c.end()
		a, b := c.join("a", 0), c.join("b", 0)
		c.shared(2, a, b)
		slot, old := a.assignedSlots()[0], a.Member()
		joins := newGate(w, func(r kmsg.Request) bool { return r.(*kmsg.JoinGroupRequest).MemberID == old }, kmsg.JoinGroup)
		syncs := newGate(w, nil, kmsg.SyncGroup)
		var mu sync.Mutex
		under := map[int32][]string{} // who names the slot, by generation
		asked := 0
		w.cluster.ControlKey(int16(kmsg.JoinGroup), func(r kmsg.Request) (kmsg.Response, error, bool) {
			w.cluster.KeepControl()
			q, m := joinGroup(t, r)
			mu.Lock()
			defer mu.Unlock()
			asked++
			for _, o := range m.OwnedPartitions {
				for _, p := range o.Partitions {
					if slotName(o.Topic, p) == slot {
						under[m.Generation] = append(under[m.Generation], q.MemberID)
					}
				}
			}
			return nil, nil, false
		})
		joins.close()
		d := c.join("d", 0) // a rebalance, for which a comes too late
		holder := func() *node {
			c.u.mu.Lock()
			defer c.u.mu.Unlock()
			for _, n := range []*node{b, d} {
				if x := c.u.held[slot]; x != nil && x.Owner() == n.Owner() {
					return n
				}
			}
			return nil
		}
		w.until("another has its slot", func() bool { return holder() != nil })
		owner := holder().Member()
		syncs.close()
		joins.open()
		w.until("all have joined", func() bool { return syncs.waiting() == 3 })
		mu.Lock()
		asked = 0
		clear(under)
		mu.Unlock()
		c.join("e", 0) // one more, before SyncGroup is answered: all join again
		seen := func(what func() bool) func() bool {
			return func() bool {
				mu.Lock()
				defer mu.Unlock()
				return what()
			}
		}
		w.until("e asks to join", seen(func() bool { return asked > 0 }))
		syncs.open()
		w.until("all have joined again", seen(func() bool { return asked >= 4 }))
		mu.Lock()
		for generation, list := range under {
			if slices.Contains(list, owner) && slices.ContainsFunc(list, func(m string) bool { return m != owner }) {
				t.Errorf("in generation %d %s is named by %q; %s has it", generation, slot, list, owner)
			}
		}
		mu.Unlock()
	})
}

// A process sleeps while its group ends, and is deleted. In the next one generations begin
// again at 1. Who has the slot names it under a lower one than the sleeper knew, which still
// names it when it wakes: that must not count for more.
func TestClaimsOfAGroupThatWasDeleted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1)
		c := newCrew(w, newUmpire(t))
		defer c.end()
		a := c.join("a", 0)
		for range 5 { // generations pass
			b := c.join("b", 0)
			w.until("b is a member", func() bool { return b.Member() != "" })
			if err := b.Close(w.ctx()); err != nil {
				t.Fatal(err)
			}
		}
		c.shared(1, a)
		time.Sleep(time.Second) // its client's next heartbeat is 2 s away
		a.clock.Suspend(time.Minute)
		old := a.Member()
		if err := a.leaveGroup(w.ctx(), old); err != nil {
			t.Fatal(err)
		}
		if _, err := w.admin().DeleteGroup(w.ctx(), w.cfg.Group); err != nil {
			t.Fatal(err)
		}
		var mu sync.Mutex
		under := map[string]int32{} // by member: the generation that the slot is named under
		w.cluster.ControlKey(int16(kmsg.JoinGroup), func(r kmsg.Request) (kmsg.Response, error, bool) {
			w.cluster.KeepControl()
			q, m := joinGroup(t, r)
			mu.Lock()
			defer mu.Unlock()
			if len(m.OwnedPartitions) > 0 && q.MemberID != old { // which is refused
				under[q.MemberID] = m.Generation
			}
			return nil, nil, false
		})
		b := c.join("b", 0)
		c.shared(1, b)
		owner := b.Member()
		a.proofBell.ring()
		w.until("a is a member again", func() bool { return a.Member() != old && a.Member() != "" })
		mu.Lock()
		defer mu.Unlock()
		if len(under) < 2 {
			t.Errorf("named by %v, not by both", under)
		}
		for member, generation := range under {
			if member != owner && generation >= under[owner] {
				t.Errorf("%q names the slot under generation %d; %s has it, under %d", member, generation, owner, under[owner])
			}
		}
	})
}

// Members come one after the other, and with each the rebalance begins anew: who had a slot
// joins again and again, and is not told for longer than RebalanceTimeout whether it stays.
// Until then no proof makes a tenure Held, so nothing is claimed.
func TestNoClaimsInALongRebalance(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 2)
		c := newCrew(w, newUmpire(t))
		defer c.end()
		a, b := c.join("a", 0), c.join("b", 0)
		c.shared(2, a, b)
		var anew atomic.Bool
		w.cluster.ControlKey(int16(kmsg.SyncGroup), func(r kmsg.Request) (kmsg.Response, error, bool) {
			w.cluster.KeepControl()
			if !anew.Load() {
				return nil, nil, false
			}
			resp := r.ResponseKind().(*kmsg.SyncGroupResponse)
			resp.ErrorCode = kerr.RebalanceInProgress.Code
			return resp, nil, true
		})
		slow := b.Member()
		w.cluster.ControlKey(int16(kmsg.JoinGroup), func(r kmsg.Request) (kmsg.Response, error, bool) {
			w.cluster.KeepControl()
			if anew.Load() && r.(*kmsg.JoinGroupRequest).MemberID == slow {
				w.cluster.SleepControl(func() { time.Sleep(10 * time.Second) })
			}
			return nil, nil, false
		})
		var appended atomic.Int64
		w.cluster.ControlKey(int16(kmsg.Produce), func(kmsg.Request) (kmsg.Response, error, bool) {
			w.cluster.KeepControl()
			if appended.Add(1) > 100 {
				w.cluster.SleepControl(func() { time.Sleep(time.Second) }) // or time would stand still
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

// A loop over Tenures ends with its context, also when there is always one more to be had.
func TestTenuresEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 3)
		a := w.start("a")
		ctx, cancel := testCancel(w)
		n := 0
		for x, err := range a.Tenures(ctx) {
			if err != nil {
				t.Fatal(err)
			}
			n++
			w.until("all are held", func() bool { return a.proven() && len(a.assignedSlots()) == 3 })
			time.Sleep(time.Second)
			cancel()
			_ = x.Release(w.ctx())
		}
		if n != 1 {
			t.Errorf("%d tenures, want 1: the context had ended", n)
		}
	})
}

// joinGroup returns a JoinGroup request, and what the member says of itself in it.
func joinGroup(t *testing.T, r kmsg.Request) (q *kmsg.JoinGroupRequest, m kmsg.ConsumerMemberMetadata) {
	q = r.(*kmsg.JoinGroupRequest)
	if err := m.ReadFrom(q.Protocols[0].Metadata); err != nil {
		t.Error(err)
	}
	return q, m
}
