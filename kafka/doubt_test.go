package kafka

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tenure-go/tenure/ownership"
)

// The claims topic is deleted and created anew under the feet of an owner: suspect at
// once, whatever the proofs say, then lost; what is claimed next has a higher token,
// though the new topic begins at offset and epoch 0. So does what another process
// claims that never knew the old topic.
func TestClaimsTopicRecreated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 2)
		u := newUmpire(t)
		floor := w.start("floor", func(c *Config, _ *seams) { c.TokenFloor = 4e15 }) // above what a clock gives
		if err := floor.Close(w.ctx()); err != nil {
			t.Fatal(err)
		}
		a := w.start("a", u.watched) // it knows of that from the log alone
		x := a.acquire("work/0")
		work := x.Context()
		admin := w.admin()
		if _, err := admin.DeleteTopics(w.ctx(), w.cfg.withDefaults().ClaimsTopic); err != nil {
			t.Fatal(err)
		}
		<-work.Done()
		if s := x.State(); s != ownership.Suspect || !errors.Is(x.Ensure(0), errDoubt) {
			t.Fatalf("%v: %v", s, x.Ensure(0))
		}
		time.Sleep(2 * a.timing.RenewEvery) // proofs go on, and confirm nothing
		if s := x.State(); s != ownership.Suspect {
			t.Fatalf("%v while the log is gone", s)
		}
		if _, err := a.Holder(w.ctx(), "work/0"); !errors.Is(err, errDoubt) {
			t.Errorf("Holder while the log is gone: %v", err)
		}
		if err := CreateClaimsTopic(w.ctx(), w.cfg, w.opts(w.net.DialContext)...); err != nil {
			t.Fatal(err)
		}
		<-x.Done()
		if s := x.State(); s != ownership.Lost || !errors.Is(x.Err(), errAnew) {
			t.Errorf("%v: %v", s, x.Err())
		}
		_ = x.Release(w.ctx())
		y := a.acquire("work/0")
		if y.Token() <= x.Token() {
			t.Errorf("token %d after %d", y.Token(), x.Token())
		}
		_ = y.Release(w.ctx())
		if err := a.Close(w.ctx()); err != nil {
			t.Fatal(err)
		}
		b := w.start("b", u.watched) // it never knew the old topic
		z := b.acquire("work/0")
		if z.Token() <= y.Token() {
			t.Errorf("token %d after %d", z.Token(), y.Token())
		}
		_ = z.Release(w.ctx())
	})
}

// Somebody knows of higher tokens, and writes a base: who holds a lower one claims
// anew.
func TestRaise(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 4)
		c := newCrew(w, newUmpire(t))
		defer c.end()
		a := c.join("a", 0)
		c.shared(4, a)
		c.u.mu.Lock()
		x := c.u.held["work/1"]
		c.u.mu.Unlock()
		b := c.join("b", 0, func(c *Config, _ *seams) { c.TokenFloor = 4e15 })
		w.until("a tenure below the raise is over", func() bool { return x.State().Terminal() })
		c.shared(4, a, b)
		c.u.mu.Lock()
		defer c.u.mu.Unlock()
		for slot, x := range c.u.held {
			if x.Token() <= 4e15 {
				t.Errorf("%s is held under token %d, below the raise", slot, x.Token())
			}
		}
	})
}

// A valid claim whose proof is late is kept, and only the proof is tried again.
func TestLateProof(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1)
		a := w.start("a")
		w.until("the slot is assigned", func() bool { return len(a.assignedSlots()) == 1 && a.proven() })
		var claims int
		w.cluster.ControlKey(int16(kmsg.Produce), func(kmsg.Request) (kmsg.Response, error, bool) {
			w.cluster.KeepControl()
			claims++
			return nil, nil, false
		})
		fault := w.cluster.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.OffsetCommit}, Err: kerr.UnknownServerError, Count: 3})
		began := time.Now()
		x := a.acquire("work/0")
		if fault.Hits() < 3 || time.Since(began) == 0 {
			t.Errorf("%d commits failed, and it took %v", fault.Hits(), time.Since(began))
		}
		if claims != 2 { // the claim, and the note that it is held
			t.Errorf("%d appends, want 2", claims)
		}
		if got := a.entered(x); !slices.Equal(got, []ownership.State{ownership.Held}) {
			t.Errorf("went through %v", got)
		}
		_ = x.Release(w.ctx())
	})
}

// A heartbeat alone proves nothing, nor does it keep anything.
func TestHeartbeatAlone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1)
		a := w.start("a")
		x := a.acquire("work/0")
		deadline := x.Deadline()
		fault := w.cluster.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.OffsetCommit}, Err: kerr.UnknownServerError, Count: -1})
		<-x.Context().Done()
		if late := time.Since(deadline); late > 10*time.Millisecond {
			t.Errorf("held %v past what was proven", late)
		}
		if x.State() != ownership.Suspect {
			t.Errorf("%v", x.Err())
		}
		fault.Remove()
		w.until("it is proven again", func() bool { return x.State() == ownership.Held })
		_ = x.Release(w.ctx())
	})
}

// The append's outcome is unknown: a fresh attempt is made, and Held is what was read
// back. The first may have landed; nobody minds.
func TestUnknownClaim(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1)
		u := newUmpire(t)
		a := w.start("a", u.watched)
		w.until("the slot is assigned", func() bool { return len(a.assignedSlots()) == 1 })
		for i := range 3 {
			w.cluster.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Produce}, Err: kerr.NotEnoughReplicasAfterAppend, Count: i})
			x := a.acquire("work/0")
			h, err := a.Holder(w.ctx(), "work/0")
			if err != nil || h.Token != x.Token() {
				t.Errorf("%+v, %v, want token %d", h, err, x.Token())
			}
			if err := x.Release(w.ctx()); err != nil {
				t.Error(err)
			}
		}
	})
}

// The group forgets a member, and the member joins again before it has noticed, with
// what it had: the client says that nothing has changed, but for the group all is new,
// and so are the tenures.
func TestMemberReplaced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 2)
		c := newCrew(w, newUmpire(t))
		defer c.end()
		a := c.join("a", 0)
		c.shared(2, a)
		c.u.mu.Lock()
		x := c.u.held["work/0"]
		c.u.mu.Unlock()
		member := a.Member()
		// JoinGroup is the first to be told; the client then joins under a new id and
		// keeps its assignment.
		if err := a.drop(w.ctx()); err != nil {
			t.Fatal(err)
		}
		a.cl.ForceRebalance()
		w.until("there is a new member", func() bool { m := a.Member(); return m != "" && m != member })
		w.until("the tenure of the old one is over", func() bool { return x.State().Terminal() })
		if !errors.Is(x.Err(), ownership.ErrRefused) || x.State() != ownership.Lost || !strings.Contains(x.Err().Error(), "assigned again") {
			t.Errorf("%v", x.Err())
		}
		c.shared(2, a)
		c.u.mu.Lock()
		defer c.u.mu.Unlock()
		if y := c.u.held["work/0"]; y.Token() <= x.Token() {
			t.Errorf("token %d after %d", y.Token(), x.Token())
		}
	})
}

// The brokers refuse a producer id once. The client never asks again, but the slots get their
// owner all the same.
func TestProducerIDRefusedOnce(t *testing.T) {
	for _, refusal := range []*kerr.Error{kerr.ClusterAuthorizationFailed, kerr.UnknownServerError} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t, 1)
			_ = w.start("floor").Close(w.ctx()) // writes the base, so that a claim is the next one's first append
			fault := w.cluster.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.InitProducerID}, Err: refusal, Count: 1})
			a := w.start("a")
			began := time.Now()
			x := a.acquire("work/0")
			if took := time.Since(began); fault.Hits() != 1 || took > 2*a.timing.RenewEvery {
				t.Errorf("%s: %d refusals, held after %v", refusal.Message, fault.Hits(), took)
			}
			_ = x.Release(w.ctx())
		})
	}
}

// The note of an old tenure that comes late would survive compaction in place of the
// owner's: so the owner writes its own again.
func TestLateNote(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1)
		a := w.start("a")
		x := a.acquire("work/0")
		late := record{kind: kindNote, slot: "work/0", attempt: newNonce(), owner: "old#1", token: x.Token() - 1}
		if _, err := a.log.append(w.ctx(), late); err != nil {
			t.Fatal(err)
		}
		w.until("the owner's note is the last", func() bool {
			var last record
			err := a.log.replay(w.ctx(), func(c change, _ time.Time) {
				if c.kind == kindNote {
					last = c.record
				}
			})
			if err != nil {
				t.Fatal(err)
			}
			return last.token == x.Token() && last.held
		})
		_ = x.Release(w.ctx())
	})
}

// The note of the owner before comes while a claim is prepared: nobody holds the slot, and the
// log says so.
func TestLateNoteBeforeHeld(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1)
		claimed := make(chan *grant, 1)
		a := w.start("a", func(_ *Config, s *seams) {
			s.all = true
			s.prepare = func(ctx context.Context, g *grant) error {
				select {
				case claimed <- g:
				default:
				}
				<-ctx.Done()
				return ctx.Err()
			}
		})
		g := <-claimed
		late := record{kind: kindNote, slot: "work/0", attempt: newNonce(), owner: "old#1", token: g.token - 1}
		if _, err := a.log.append(w.ctx(), late); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second)
		if h, err := a.Holder(w.ctx(), "work/0"); err != nil || !h.Vacant() {
			t.Errorf("%v, %v, while the tenure is %v", h, err, g.tenure().State())
		}
	})
}

// The brokers are silent when a watch begins. It says so, once, and tells who holds the slot
// as soon as they answer, though nothing happens to the slot.
func TestWatchBeginsInTrouble(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1)
		a := w.start("a")
		x := a.acquire("work/0")
		asks := newGate(w, nil, kmsg.ListOffsets)
		asks.close()
		type answer struct {
			h   ownership.Holder
			err error
		}
		told := make(chan answer, 10)
		ctx, cancel := testCancel(w)
		defer cancel()
		go func() {
			for h, err := range a.Watch(ctx, "work/0") {
				told <- answer{h, err}
			}
		}()
		if first := <-told; first.err == nil {
			t.Errorf("%v, while the brokers are silent", first.h)
		}
		asks.open()
		select {
		case next := <-told:
			if next.err != nil || next.h.Token != x.Token() {
				t.Errorf("%v, %v", next.h, next.err)
			}
		case <-time.After(time.Minute):
			t.Error("the holder is never told")
		}
		_ = x.Release(w.ctx())
	})
}

// A process dies, and nobody claims its slot: whoever is assigned it notes that it is
// vacant.
func TestHolderThatDied(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1)
		a := w.start("a")
		x := a.acquire("work/0")
		b := w.start("b")
		a.line.cut()
		w.until("it is vacant", func() bool {
			h, err := b.Holder(w.ctx(), "work/0")
			if err != nil {
				t.Fatal(err)
			}
			if !h.Vacant() && h.Token != x.Token() {
				t.Fatalf("%v", h)
			}
			if h.Vacant() && x.State() == ownership.Held {
				t.Fatal("vacant while it is held")
			}
			return h.Vacant()
		})
		a.line.heal()
		_ = x.Release(w.ctx())
	})
}

func (w *world) admin() *kadm.Client {
	cl, err := kgo.NewClient(w.opts(w.net.DialContext)...)
	if err != nil {
		w.t.Fatal(err)
	}
	w.t.Cleanup(cl.Close)
	return kadm.NewClient(cl)
}

// proven reports whether the membership is proven now.
func (n *node) proven() bool {
	n.Ownership.mu.Lock()
	defer n.Ownership.mu.Unlock()
	safe, _ := n.deadlines()
	return n.Ownership.clock.Now().Before(safe)
}

// Somebody resets, or deletes, all offsets of the group: no token depends on any.
func TestOffsetsReset(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1)
		u := newUmpire(t) // which sees that tokens rise
		claims, admin := w.cfg.withDefaults().ClaimsTopic, w.admin()
		for round := range 3 {
			a := w.start("a", u.watched)
			x := a.acquire("work/0")
			_ = x.Release(w.ctx())
			if err := a.Close(w.ctx()); err != nil {
				t.Fatal(err)
			}
			var err error
			if round == 0 {
				var at kadm.Offsets
				at.AddOffset(claims, 0, 0, -1)
				err = admin.CommitAllOffsets(w.ctx(), w.cfg.Group, at)
			} else {
				_, err = admin.DeleteGroup(w.ctx(), w.cfg.Group)
			}
			if err != nil {
				t.Fatal(err)
			}
		}
		if u.count != 3 {
			t.Errorf("held %d times, want 3", u.count)
		}
	})
}

// The group's coordinator freezes: it takes connections and says nothing. When the brokers
// have another, tenures go on, though nobody has refused a connection.
func TestSilentCoordinator(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1)
		node := w.cluster.CoordinatorFor(w.cfg.Group)
		port := fmt.Sprint(":", 9001+node)
		var silent line
		dial := func(ctx context.Context, network, address string) (net.Conn, error) {
			switch {
			case !strings.HasSuffix(address, port):
				return w.net.DialContext(ctx, network, address)
			case !silent.isDead():
				return silent.dialer(w.net.DialContext)(ctx, network, address)
			}
			here, there := net.Pipe()
			go func() { _, _ = io.Copy(io.Discard, there) }()
			return here, nil
		}
		seeds := slices.DeleteFunc(slices.Clone(w.cluster.ListenAddrs()), func(a string) bool { return strings.HasSuffix(a, port) })
		a, err := open(w.ctx(), w.cfg, seams{}, append(w.opts(dial), kgo.SeedBrokers(seeds...))...)
		if err != nil {
			t.Fatal(err)
		}
		x, err := a.Acquire(w.ctx(), "work/0")
		if err != nil {
			t.Fatal(err)
		}
		work := x.Context()
		silent.mu.Lock()
		silent.deaf = true
		silent.mu.Unlock()
		if err := w.cluster.RemoveNode(node); err != nil { // the others choose another
			t.Fatal(err)
		}
		time.Sleep(time.Minute)
		if work.Err() != nil {
			t.Errorf("%v", context.Cause(work))
		}
		_ = x.Release(w.ctx())
		_ = a.Close(w.ctx())
	})
}

// The client forgets what it has when a request of its own has failed as often as the
// application's options allow. Deadlines say how long tenures go on, and nothing else.
func TestFewRetries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1)
		var l line
		a, err := open(w.ctx(), w.cfg, seams{}, append(w.opts(l.dialer(w.net.DialContext)), kgo.RequestRetries(0))...)
		if err != nil {
			t.Fatal(err)
		}
		x, err := a.Acquire(w.ctx(), "work/0")
		if err != nil {
			t.Fatal(err)
		}
		work := x.Context()
		l.cut()
		time.Sleep(5 * time.Second)
		l.heal()
		time.Sleep(time.Minute)
		if work.Err() != nil {
			t.Errorf("%v", context.Cause(work))
		}
		_ = x.Release(w.ctx())
		_ = a.Close(w.ctx())
	})
}
