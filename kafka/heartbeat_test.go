package kafka

import (
	"errors"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tenure-go/tenure/internal/base/access"
	"github.com/tenure-go/tenure/kafka/internal/kafkatest"
	"github.com/tenure-go/tenure/kafka/internal/slotgroup"
	"github.com/tenure-go/tenure/ownership"
)

// A proof that was sent before the claim was read back is none for it, though it is
// answered afterwards: the claim may have landed when the slot was another's already.
func TestProofFromBeforeTheClaim(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1)
		a := w.start("a")
		w.Until("the membership is proven", func() bool { return len(a.assignedSlots()) == 1 && a.proven() })
		commits := w.NewGate(nil, kmsg.OffsetCommit)
		commits.Close()
		a.probe().Renew()
		w.Until("a proof is under way", func() bool { return commits.Waiting() == 1 })
		time.Sleep(time.Millisecond) // Otherwise the proof and the claim can have the same virtual time.
		got := make(chan *ownership.Tenure, 1)
		go func() { got <- a.acquire("work/0") }()
		var g *slotgroup.Grant
		w.Until("the claim was read back", func() bool {
			g = a.probe().Slots()["work/0"].Grant
			return g != nil
		})
		fault := w.Cluster.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Heartbeat}, Err: kerr.UnknownServerError, Count: -1})
		commits.Open()
		time.Sleep(200 * time.Millisecond) // before the client's own next heartbeat
		if s := g.Tenure().State(); s != ownership.Acquiring {
			t.Errorf("%v by a proof that is older than the claim", s)
		}
		fault.Remove()
		x := <-got
		if x != g.Tenure() {
			t.Error("claimed twice")
		}
		_ = x.Release(w.Ctx())
	})
}

// The client forgets its assignment, for an answer that it does not know, and joins
// again as one that owns nothing: tenures end at that, however well the membership is
// proven.
func TestClientForgets(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 4)
		c := newMembers(w, kafkatest.NewOverlapChecker(t))
		defer c.end()
		a, b := c.join("a", 0), c.join("b", 0)
		c.shared(4, a, b)
		slot := a.assignedSlots()[0]
		x := c.u.Held()[slot]
		fault := w.Cluster.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Heartbeat}, Err: kerr.UnknownServerError, Count: -1})
		select {
		case <-x.Done():
		case <-time.After(5 * time.Second): // The deadline is later.
			t.Error("the tenure outlasts the refusal")
			<-x.Done()
		}
		fault.Remove()
		if !errors.Is(x.Err(), ownership.ErrRefused) || !strings.Contains(x.Err().Error(), "no longer a member") {
			t.Errorf("%v", x.Err())
		}
		c.shared(4, a, b)
	})
}

// The coordinator says to a proof that it does not know the member: everything ends
// then and there, before the client knows; and goes on with new tenures.
func TestExpelled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 2)
		c := newMembers(w, kafkatest.NewOverlapChecker(t))
		defer c.end()
		a := c.join("a", 0)
		c.shared(2, a)
		x, y := c.u.Held()["work/0"], c.u.Held()["work/1"]
		w.Cluster.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.OffsetCommit}, Err: kerr.UnknownMemberID, Count: 1})
		began := time.Now()
		a.probe().Renew()
		<-x.Done()
		<-y.Done()
		if took := time.Since(began); took > 10*time.Millisecond || !errors.Is(x.Err(), ownership.ErrRefused) || !strings.Contains(x.Err().Error(), "evicted this member") {
			t.Errorf("after %v: %v", took, x.Err())
		}
		c.shared(2, a)
	})
}

// A process that was cut off past its lease and its grace has ended its tenures by the
// clock. What the group has to say of them it hears afterwards.
func TestEvictionAfterExpiry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1)
		a := w.start("a")
		x := a.acquire("work/0")
		g := a.grantOf(x)
		a.Link.Cut()
		<-x.Done()
		if err := g.EvictionError(); !errors.Is(x.Err(), ownership.ErrExpired) || err != nil {
			t.Errorf("%v; the group cannot have said %v", x.Err(), err)
		}
		a.Link.Heal()
		w.Until("the group has said so", func() bool { return errors.Is(g.EvictionError(), ownership.ErrRefused) })
		_ = x.Release(w.Ctx())
	})
}

// A member joins anew, and its SyncGroup is held up. For the group the rebalance is over, and
// proofs pass; but it puts the member out one rebalance timeout after all have joined.
func TestDeadlineWithoutAssignment(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 2)
		c := newMembers(w, kafkatest.NewOverlapChecker(t))
		defer c.end()
		a, b := c.join("a", 0), c.join("b", 0)
		c.shared(2, a, b)
		var held sync.Map
		syncs := w.NewGate(func(r kmsg.Request) bool {
			q := r.(*kmsg.SyncGroupRequest)
			if len(q.GroupAssignment) > 0 {
				return false // the leader's ends the rebalance
			}
			held.Store(q.MemberID, true)
			return true
		}, kmsg.SyncGroup)
		syncs.Close()
		d := c.join("d", 0)
		var slow *node
		w.Until("one with a slot has joined anew", func() bool {
			for _, n := range []*node{a, b} {
				if _, ok := held.Load(access.Of(n).MemberID()); ok {
					slow = n
				}
			}
			return slow != nil
		})
		joined := time.Now()
		slot := slow.assignedSlots()[0]
		x := c.u.Held()[slot]
		time.Sleep(25 * time.Second) // the client gives SyncGroup 30
		if good, most := x.Deadline().Sub(joined), w.cfg.withDefaults().RebalanceTimeout; good > most {
			t.Errorf("good for %v after all have joined; the group waits for %v", good, most)
		}
		syncs.Open()
		c.shared(2, a, b, d)
	})
}

// Deadlines count from before each request was sent, however late its answer comes.
func TestDeadlineFromTheSend(t *testing.T) {
	for _, key := range []kmsg.Key{kmsg.Heartbeat, kmsg.OffsetCommit} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t, 1)
			a := w.start("a")
			x := a.acquire("work/0")
			before := x.Deadline()
			time.Sleep(600 * time.Millisecond) // past the first heartbeat of the client
			slow := w.NewGate(nil, key)
			slow.Close()
			sent := time.Now()
			a.probe().Renew()
			time.Sleep(time.Second) // within the request's time
			slow.Open()
			w.Until("the deadline has moved", func() bool { return x.Deadline().After(before) })
			if d := x.Deadline().Sub(sent); d > a.timing.Usable() {
				t.Errorf("%s: good for %v after it was sent; at most %v can be proven", kmsg.NameForKey(int16(key)), d, a.timing.Usable())
			}
			_ = x.Release(w.Ctx())
		})
	}
}

// A valid claim whose proof is late is kept, and only the proof is tried again.
func TestLateProof(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1)
		a := w.start("a")
		w.Until("the slot is assigned", func() bool { return len(a.assignedSlots()) == 1 && a.proven() })
		synctest.Wait() // The member appends its restart record at this moment.
		var claims int
		w.Cluster.ControlKey(int16(kmsg.Produce), func(kmsg.Request) (kmsg.Response, error, bool) {
			w.Cluster.KeepControl()
			claims++
			return nil, nil, false
		})
		fault := w.Cluster.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.OffsetCommit}, Err: kerr.UnknownServerError, Count: 3})
		began := time.Now()
		x := a.acquire("work/0")
		if fault.Hits() < 3 || time.Since(began) == 0 {
			t.Errorf("%d commits failed, and it took %v", fault.Hits(), time.Since(began))
		}
		if claims != 2 { // the claim, and the note that it is held
			t.Errorf("%d appends, want 2", claims)
		}
		if got := a.Entered(x); !slices.Equal(got, []ownership.State{ownership.Held}) {
			t.Errorf("went through %v", got)
		}
		_ = x.Release(w.Ctx())
	})
}

// A heartbeat alone proves nothing, nor does it keep anything.
func TestHeartbeatAlone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1)
		a := w.start("a")
		x := a.acquire("work/0")
		deadline := x.Deadline()
		fault := w.Cluster.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.OffsetCommit}, Err: kerr.UnknownServerError, Count: -1})
		<-x.Context().Done()
		if late := time.Since(deadline); late > 10*time.Millisecond {
			t.Errorf("held %v past what was proven", late)
		}
		if x.State() != ownership.Suspect {
			t.Errorf("%v", x.Err())
		}
		fault.Remove()
		w.Until("it is proven again", func() bool { return x.State() == ownership.Held })
		_ = x.Release(w.Ctx())
	})
}

// Somebody resets, or deletes, all offsets of the group: no token depends on any.
func TestOffsetsReset(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1)
		u := kafkatest.NewOverlapChecker(t) // which sees that tokens rise
		claims, admin := w.cfg.withDefaults().ClaimsTopic, w.Admin()
		for round := range 3 {
			a := w.start("a", watchedBy(u))
			x := a.acquire("work/0")
			_ = x.Release(w.Ctx())
			if err := a.Close(w.Ctx()); err != nil {
				t.Fatal(err)
			}
			var err error
			if round == 0 {
				var at kadm.Offsets
				at.AddOffset(claims, 0, 0, -1)
				err = admin.CommitAllOffsets(w.Ctx(), w.cfg.Group, at)
			} else {
				_, err = admin.DeleteGroup(w.Ctx(), w.cfg.Group)
			}
			if err != nil {
				t.Fatal(err)
			}
		}
		if u.Count() != 3 {
			t.Errorf("held %d times, want 3", u.Count())
		}
	})
}
