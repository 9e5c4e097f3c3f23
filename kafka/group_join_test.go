package kafka

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tenure-go/tenure/internal/base/access"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka/internal/kafkatest"
	"github.com/tenure-go/tenure/kafka/internal/membership"
	"github.com/tenure-go/tenure/kafka/internal/slotname"
)

// A process that the group does not let in says why, to its hooks and to whoever waits for
// a slot, and gets its slots once the cause is gone.
func TestGroupRefusesMember(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 2)
		plain, err := kgo.NewClient(append(w.Opts(w.Net.DialContext),
			kgo.ConsumerGroup(w.cfg.Group), kgo.ConsumeTopics("work"), kgo.Balancers(kgo.RangeBalancer()))...)
		if err != nil {
			t.Fatal(err)
		}
		defer plain.Close()
		w.Until("the plain consumer is in the group", func() bool { _, generation := plain.GroupMetadata(); return generation > 0 })

		n := w.start("a")
		ctx, cancel := context.WithTimeout(w.Ctx(), 20*time.Second)
		defer cancel()
		_, waited := n.Acquire(ctx, "work/0")
		_, tried := n.TryAcquire(w.Ctx(), "work/0")
		for name, err := range map[string]error{"Acquire": waited, "TryAcquire": tried} {
			if !errors.Is(err, ErrNotAssigned) || !errors.Is(err, kerr.InconsistentGroupProtocol) || !strings.Contains(err.Error(), "also offer cooperative-sticky") {
				t.Errorf("%s: %v", name, err)
			}
		}
		heard := 0
		for _, e := range n.Events() {
			if strings.Contains(e, "trouble with g: not in the group") {
				heard++
			}
		}
		if heard < 2 {
			t.Errorf("the hooks heard of %d refusals", heard)
		}

		plain.Close()
		n.acquire("work/0")
		if err := n.probe().NotAssignedError(); err != ErrNotAssigned {
			t.Errorf("a member says %v", err)
		}
	})
}

// A member that was put out joins again, and its client still names the slots that it had.
// Who has them now names them too; were it under one generation, the leader would give them
// to either of the two at once, while the other works on.
func TestJoinAfterEviction(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 2)
		c := newMembers(w, kafkatest.NewOverlapChecker(t))
		defer c.end()
		a, b := c.join("a", 0), c.join("b", 0)
		c.shared(2, a, b)
		slot, old := a.assignedSlots()[0], access.Of(a).MemberID()
		joins := w.NewGate(func(r kmsg.Request) bool { return r.(*kmsg.JoinGroupRequest).MemberID == old }, kmsg.JoinGroup)
		syncs := w.NewGate(nil, kmsg.SyncGroup)
		var mu sync.Mutex
		under := map[int32][]string{} // who names the slot, by generation
		asked := 0
		w.Cluster.ControlKey(int16(kmsg.JoinGroup), func(r kmsg.Request) (kmsg.Response, error, bool) {
			w.Cluster.KeepControl()
			q, m := joinGroup(t, r)
			mu.Lock()
			defer mu.Unlock()
			asked++
			for _, o := range m.OwnedPartitions {
				for _, p := range o.Partitions {
					if slotname.Join(o.Topic, p) == slot {
						under[m.Generation] = append(under[m.Generation], q.MemberID)
					}
				}
			}
			return nil, nil, false
		})
		joins.Close()
		d := c.join("d", 0) // a rebalance, for which a comes too late
		holder := func() *node {
			for _, n := range []*node{b, d} {
				if x := c.u.Held()[slot]; x != nil && x.Owner() == n.Owner() {
					return n
				}
			}
			return nil
		}
		time.Sleep(w.cfg.withDefaults().RebalanceTimeout)
		// Kafka evicts the member now. kfake restarts its timeout with each JoinGroup that the others send again.
		_, err := membership.Leave(w.Ctx(), b.probe().Client(), w.cfg.Group, old)
		testutil.Must(t, err)
		w.Until("another has its slot", func() bool { return holder() != nil })
		owner := access.Of(holder()).MemberID()
		syncs.Close()
		joins.Open()
		w.Until("all have joined", func() bool { return syncs.Waiting() == 3 })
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
		w.Until("e asks to join", seen(func() bool { return asked > 0 }))
		syncs.Open()
		w.Until("all have joined again", seen(func() bool { return asked >= 4 }))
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
func TestJoinAfterGroupDeletion(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1)
		c := newMembers(w, kafkatest.NewOverlapChecker(t))
		defer c.end()
		a := c.join("a", 0)
		for range 5 { // generations pass
			b := c.join("b", 0)
			w.Until("b is a member", func() bool { return access.Of(b).MemberID() != "" })
			if err := b.Close(w.Ctx()); err != nil {
				t.Fatal(err)
			}
		}
		c.shared(1, a)
		time.Sleep(time.Second) // its client's next heartbeat is 2 s away
		a.clock.Suspend(time.Minute)
		old := access.Of(a).MemberID()
		if err := a.drop(w.Ctx()); err != nil {
			t.Fatal(err)
		}
		if _, err := w.Admin().DeleteGroup(w.Ctx(), w.cfg.Group); err != nil {
			t.Fatal(err)
		}
		var mu sync.Mutex
		under := map[string]int32{} // by member: the generation that the slot is named under
		w.Cluster.ControlKey(int16(kmsg.JoinGroup), func(r kmsg.Request) (kmsg.Response, error, bool) {
			w.Cluster.KeepControl()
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
		owner := access.Of(b).MemberID()
		a.probe().Renew()
		w.Until("a is a member again", func() bool { return access.Of(a).MemberID() != old && access.Of(a).MemberID() != "" })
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

// joinGroup returns a JoinGroup request, and what the member says of itself in it.
func joinGroup(t *testing.T, r kmsg.Request) (q *kmsg.JoinGroupRequest, m kmsg.ConsumerMemberMetadata) {
	q = r.(*kmsg.JoinGroupRequest)
	if err := m.ReadFrom(q.Protocols[0].Metadata); err != nil {
		t.Error(err)
	}
	return q, m
}

// The coordinator answers a JoinGroup only after the longest rebalance timeout of any member.
func TestLongRebalanceNamesTheTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1)
		answer := make(chan struct{})
		defer close(answer)
		w.Cluster.ControlKey(int16(kmsg.JoinGroup), func(kmsg.Request) (kmsg.Response, error, bool) {
			w.Cluster.SleepControl(func() { <-answer })
			return nil, nil, false
		})
		a := w.start("a")
		w.Until("the timeout is named", func() bool { return a.Heard("outlasted Config.RebalanceTimeout") > 0 })
	})
}
