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
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tenure-go/tenure/ownership"
)

// gate holds requests of some kinds up, before the brokers look at them.
type gate struct {
	w    *world
	mu   sync.Mutex
	shut chan struct{} // closed when it opens; nil: open
	met  int
}

// newGate makes an open gate for the requests that pass says.
func newGate(w *world, pass func(kmsg.Request) bool, keys ...kmsg.Key) *gate {
	g := &gate{w: w}
	for _, k := range keys {
		w.cluster.ControlKey(int16(k), func(r kmsg.Request) (kmsg.Response, error, bool) {
			w.cluster.KeepControl()
			g.mu.Lock()
			shut := g.shut
			if pass != nil && !pass(r) {
				shut = nil
			}
			if shut != nil {
				g.met++
			}
			g.mu.Unlock()
			if shut != nil {
				w.cluster.SleepControl(func() { <-shut })
			}
			return nil, nil, false
		})
	}
	return g
}

func (g *gate) close() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.shut = make(chan struct{})
}

func (g *gate) open() {
	g.mu.Lock()
	defer g.mu.Unlock()
	close(g.shut)
	g.shut = nil
}

func (g *gate) waiting() int {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.met
}

// A proof that was sent before the claim was read back is none for it, though it is
// answered afterwards: the claim may have landed when the slot was another's already.
func TestProofFromBeforeTheClaim(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1)
		a := w.start("a")
		w.until("the membership is proven", func() bool { return len(a.assignedSlots()) == 1 && a.proven() })
		commits := newGate(w, nil, kmsg.OffsetCommit)
		commits.close()
		a.proofBell.ring()
		w.until("a proof is under way", func() bool { return commits.waiting() == 1 })
		got := make(chan *ownership.Tenure, 1)
		go func() { got <- a.acquire("work/0") }()
		var g *grant
		w.until("the claim was read back", func() bool {
			a.Ownership.mu.Lock()
			defer a.Ownership.mu.Unlock()
			g = a.slots["work/0"].grant
			return g != nil
		})
		fault := w.cluster.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Heartbeat}, Err: kerr.UnknownServerError, Count: -1})
		commits.open()
		time.Sleep(200 * time.Millisecond) // before the client's own next heartbeat
		if s := g.tenure().State(); s != ownership.Acquiring {
			t.Errorf("%v by a proof that is older than the claim", s)
		}
		fault.Remove()
		x := <-got
		if x != g.tenure() {
			t.Error("claimed twice")
		}
		_ = x.Release(w.ctx())
	})
}

// openTestLogOf opens the claims log beside those of the processes.
func openTestLogOf(t *testing.T, w *world) *claimsLog {
	t.Helper()
	l, err := openLog(w.ctx(), w.cfg.withDefaults(), 0, nil, w.opts(w.net.DialContext)...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(l.close)
	return l
}

// While the log is in doubt no proof of the membership makes a tenure Held again. The
// log cannot be opened, so the process refuses to go on, and says why.
func TestDoubtIsNotProvenAway(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1)
		a := w.start("a")
		x := a.acquire("work/0")
		// Not by the log's own client: that is closed as soon as this is read.
		other := openTestLogOf(t, w)
		if err := other.cl.ProduceSync(w.ctx(), &kgo.Record{Topic: a.cfg.ClaimsTopic, Key: []byte("base/x"), Value: []byte(`{"v":2}`)}).FirstErr(); err != nil {
			t.Fatal(err)
		}
		<-x.Context().Done()
		time.Sleep(2 * a.timing.RenewEvery)
		if s := x.State(); s != ownership.Suspect || !a.proven() {
			t.Fatalf("%v, while the membership is proven: %v", s, a.proven())
		}
		<-x.Done()
		if !errors.Is(x.Err(), errNewerFormat) {
			t.Errorf("%v", x.Err())
		}
		a.mu.Lock()
		told := slices.ContainsFunc(a.events, func(e string) bool { return strings.Contains(e, "upgrade this process") })
		a.mu.Unlock()
		if !told {
			t.Error("nobody was told what to do")
		}
		_ = x.Release(w.ctx())
	})
}

// The client forgets its assignment, for an answer that it does not know, and joins
// again as one that owns nothing: tenures end at that, however well the membership is
// proven.
func TestClientForgets(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 4)
		c := newCrew(w, newUmpire(t))
		defer c.end()
		a, b := c.join("a", 0), c.join("b", 0)
		c.shared(4, a, b)
		slot := a.assignedSlots()[0]
		c.u.mu.Lock()
		x := c.u.held[slot]
		c.u.mu.Unlock()
		fault := w.cluster.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Heartbeat}, Err: kerr.UnknownServerError, Count: -1})
		<-x.Done()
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
		c := newCrew(w, newUmpire(t))
		defer c.end()
		a := c.join("a", 0)
		c.shared(2, a)
		c.u.mu.Lock()
		x, y := c.u.held["work/0"], c.u.held["work/1"]
		c.u.mu.Unlock()
		w.cluster.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.OffsetCommit}, Err: kerr.UnknownMemberID, Count: 1})
		began := time.Now()
		a.proofBell.ring()
		<-x.Done()
		<-y.Done()
		if took := time.Since(began); took > 10*time.Millisecond || !errors.Is(x.Err(), ownership.ErrRefused) || !strings.Contains(x.Err().Error(), "put this member out") {
			t.Errorf("after %v: %v", took, x.Err())
		}
		c.shared(2, a)
	})
}

// The group takes a slot away while its claim is under way: what is read back then is
// a ghost, and no tenure.
func TestRevokedWhileClaiming(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 2)
		u := newUmpire(t)
		a := w.start("a", u.watched)
		w.until("the slots are assigned", func() bool { return len(a.assignedSlots()) == 2 })
		appends := newGate(w, nil, kmsg.Produce)
		appends.close()
		ctx, cancel := testCancel(w)
		defer cancel()
		var calls sync.WaitGroup
		for _, slot := range []string{"work/0", "work/1"} {
			calls.Go(func() {
				if x, err := a.Acquire(ctx, slot); err == nil {
					<-ctx.Done()
					_ = x.Release(w.ctx())
				}
			})
		}
		w.until("claims of both are under way", func() bool {
			a.Ownership.mu.Lock()
			defer a.Ownership.mu.Unlock()
			return a.slots["work/0"].claiming && a.slots["work/1"].claiming && appends.waiting() > 0
		})
		b := w.start("b", u.watched)
		w.until("one slot has moved", func() bool { return len(b.assignedSlots()) == 1 && len(a.assignedSlots()) == 1 })
		moved, stayed := b.assignedSlots()[0], a.assignedSlots()[0]
		appends.open()
		w.until("the other is held, and no claim is open", func() bool {
			a.Ownership.mu.Lock()
			defer a.Ownership.mu.Unlock()
			g := a.slots[stayed].grant
			return g != nil && g.wasHeld() && (a.slots[moved] == nil || !a.slots[moved].claiming)
		})
		a.Ownership.mu.Lock()
		if s := a.slots[moved]; s != nil && s.grant != nil { // seen now: b's claim would end it
			t.Errorf("%s has a tenure that is %v", moved, s.grant.tenure().State())
		}
		a.Ownership.mu.Unlock()
		y := b.acquire(moved)
		cancel()
		calls.Wait()
		_ = y.Release(w.ctx())
	})
}

// A process that was cut off past its lease and its grace has ended its tenures by the
// clock. What the group has to say of them it hears afterwards.
func TestPutOutAfterTheEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1)
		a := w.start("a")
		x := a.acquire("work/0")
		g := a.grantOf(x)
		a.line.cut()
		<-x.Done()
		if err := g.putOut(); !errors.Is(x.Err(), ownership.ErrExpired) || err != nil {
			t.Errorf("%v; the group cannot have said %v", x.Err(), err)
		}
		a.line.heal()
		w.until("the group has said so", func() bool { return errors.Is(g.putOut(), ownership.ErrRefused) })
		_ = x.Release(w.ctx())
	})
}

// A claim that nobody waits for any more is given back. That is no release by an owner,
// for there was none: who ranges over Tenures later gets the slot.
func TestUnwantedClaim(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1)
		a := w.start("a")
		w.until("the slot is assigned", func() bool { return len(a.assignedSlots()) == 1 && a.proven() })
		commits := newGate(w, nil, kmsg.OffsetCommit)
		commits.close() // so that the claim never becomes Held
		claimed := func() bool {
			a.Ownership.mu.Lock()
			defer a.Ownership.mu.Unlock()
			return a.slots["work/0"].grant != nil
		}
		ctx, cancel := testCancel(w)
		failed := make(chan error, 1)
		go func() {
			_, err := a.Acquire(ctx, "work/0")
			failed <- err
		}()
		w.until("the claim was read back", claimed)
		cancel()
		if err := <-failed; !errors.Is(err, context.Canceled) {
			t.Fatal(err)
		}
		w.until("it was given back", func() bool { return !claimed() })
		commits.open()
		ctx, cancel = context.WithTimeout(w.ctx(), time.Minute)
		defer cancel()
		for x, err := range a.Tenures(ctx) {
			if err != nil {
				t.Fatal(err)
			}
			_ = x.Release(w.ctx())
			return
		}
		t.Error("the slot is not handed out any more")
	})
}

// Somebody tries to acquire a slot that is not here yet, and asks who has it. Meanwhile it
// comes here. It is not his, so whoever ranges over Tenures gets it.
func TestLeftToNobody(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1)
		joins, asks := newGate(w, nil, kmsg.JoinGroup), newGate(w, nil, kmsg.ListOffsets)
		joins.close()
		a := w.start("a")
		asks.close()
		tried := make(chan error, 1)
		go func() {
			_, err := a.TryAcquire(w.ctx(), "work/0")
			tried <- err
		}()
		w.until("it asks for the holder", func() bool { return asks.waiting() > 0 })
		got := make(chan *ownership.Tenure, 1)
		go func() {
			for x, err := range a.Tenures(w.ctx()) {
				if err == nil {
					got <- x
				}
				return
			}
		}()
		joins.open()
		w.until("the slot is held", func() bool {
			a.Ownership.mu.Lock()
			defer a.Ownership.mu.Unlock()
			g := a.slots["work/0"].grant
			return g != nil && g.wasHeld()
		})
		synctest.Wait() // the loop has looked
		asks.open()
		if err := <-tried; !errors.Is(err, ErrNotAssigned) {
			t.Errorf("%v", err)
		}
		select {
		case x := <-got:
			_ = x.Release(w.ctx())
		case <-time.After(time.Minute):
			t.Error("the slot is held, and nobody has its tenure")
		}
	})
}

// A member that was put out, and has not heard of it, sees another's note in the log,
// of a slot that it believes to be its own: it must not note that tenure's end.
func TestNoBurialOfTheLiving(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1)
		a := w.start("a")
		w.until("the slot is assigned", func() bool { return len(a.assignedSlots()) == 1 && a.proven() })
		member := a.Member()
		beats := newGate(w, func(r kmsg.Request) bool { return r.(*kmsg.HeartbeatRequest).MemberID == member }, kmsg.Heartbeat)
		beats.close()
		b := w.start("b")
		y := b.acquire("work/0") // when a's session has ended
		for range 20 {
			a.tendBell.ring()
			time.Sleep(100 * time.Millisecond)
			if len(a.assignedSlots()) != 1 {
				t.Fatal("a has heard of it")
			}
			h, err := b.Holder(w.ctx(), "work/0")
			if err != nil || h.Token != y.Token() {
				t.Fatalf("%v, %v, while it is %v under token %d", h, err, y.State(), y.Token())
			}
		}
		beats.open()
		_ = y.Release(w.ctx())
	})
}

// A member joins anew, and its SyncGroup is held up. For the group the rebalance is over, and
// proofs pass; but it puts the member out one rebalance timeout after all have joined.
func TestDeadlineWithoutAssignment(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 2)
		c := newCrew(w, newUmpire(t))
		defer c.end()
		a, b := c.join("a", 0), c.join("b", 0)
		c.shared(2, a, b)
		var held sync.Map
		syncs := newGate(w, func(r kmsg.Request) bool {
			q := r.(*kmsg.SyncGroupRequest)
			if len(q.GroupAssignment) > 0 {
				return false // the leader's ends the rebalance
			}
			held.Store(q.MemberID, true)
			return true
		}, kmsg.SyncGroup)
		syncs.close()
		d := c.join("d", 0)
		var slow *node
		w.until("one with a slot has joined anew", func() bool {
			for _, n := range []*node{a, b} {
				if _, ok := held.Load(n.Member()); ok {
					slow = n
				}
			}
			return slow != nil
		})
		joined := time.Now()
		slot := slow.assignedSlots()[0]
		c.u.mu.Lock()
		x := c.u.held[slot]
		c.u.mu.Unlock()
		time.Sleep(25 * time.Second) // the client gives SyncGroup 30
		if good, most := x.Deadline().Sub(joined), w.cfg.withDefaults().RebalanceTimeout; good > most {
			t.Errorf("good for %v after all have joined; the group waits for %v", good, most)
		}
		syncs.open()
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
			slow := newGate(w, nil, key)
			slow.close()
			sent := time.Now()
			a.proofBell.ring()
			time.Sleep(time.Second) // within the request's time
			slow.open()
			w.until("the deadline has moved", func() bool { return x.Deadline().After(before) })
			if d := x.Deadline().Sub(sent); d > a.timing.Usable() {
				t.Errorf("%s: good for %v after it was sent; at most %v can be proven", kmsg.NameForKey(int16(key)), d, a.timing.Usable())
			}
			_ = x.Release(w.ctx())
		})
	}
}
