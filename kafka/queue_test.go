package kafka

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tenure-go/tenure/internal/adapter/ctxutil"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka/internal/kafkatest"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
)

func TestQueueHandoverNeedsNoGroupRequest(t *testing.T) {
	inQueueWorld(t, func(t *testing.T, w *world) {
		a, b := w.start("a"), w.start("b")
		first := a.acquire("x")
		next := b.wait("x")
		groups := w.NewGate(nil, kmsg.JoinGroup, kmsg.Heartbeat, kmsg.OffsetCommit, kmsg.DescribeGroups)
		groups.Close()
		defer groups.Open()
		began := time.Now()
		w.release(first)
		second := next.granted()
		if took := time.Since(began); took > 10*time.Millisecond || second.Token() <= first.Token() {
			t.Errorf("token %d followed %d after %v", second.Token(), first.Token(), took)
		}
	})
}

// A deposed coordinator can say that a group is empty, but it cannot replicate a commit.
func TestQueueRemovalNeedsReplicatedProof(t *testing.T) {
	inQueueWorld(t, func(t *testing.T, w *world) {
		a, b := w.start("a"), w.start("b")
		held := a.acquire("x")
		w.Cluster.ControlKey(kmsg.DescribeGroups.Int16(), func(r kmsg.Request) (kmsg.Response, error, bool) {
			w.Cluster.KeepControl()
			resp := r.ResponseKind().(*kmsg.DescribeGroupsResponse)
			for _, group := range r.(*kmsg.DescribeGroupsRequest).Groups {
				resp.Groups = append(resp.Groups, kmsg.DescribeGroupsResponseGroup{Group: group, State: "Empty"})
			}
			return resp, nil, true
		})
		b.wait("x").stillWaits(3 * a.timing.TTL)
		if _, err := b.TryAcquire(w.Ctx(), "x"); !errors.Is(err, ownership.ErrHeld) {
			t.Errorf("TryAcquire: %v", err)
		}
		if err := held.Ensure(0); err != nil {
			t.Error(err)
		}
	})
}

func TestQueueUnansweredProofRemovesNothing(t *testing.T) {
	inQueueWorld(t, func(t *testing.T, w *world) {
		a, b := w.start("a"), w.start("b")
		a.acquire("x")
		next := b.wait("x")
		fault := w.Cluster.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.OffsetCommit}, Group: a.sessionGroup(), Err: kerr.NotCoordinator, Count: -1})
		a.Link.Cut()
		next.stillWaits(3 * a.timing.TTL)
		if b.Heard("is empty: NOT_COORDINATOR") == 0 {
			t.Error("OnTrouble did not hear of the failed proof")
		}
		fault.Remove()
		next.granted()
	})
}

// A waiter that was frozen still sees itself as the earliest request, although others have removed it.
func TestQueueGrantsOnlyWithinTheDeadline(t *testing.T) {
	inQueueWorld(t, func(t *testing.T, w *world) {
		a, b := w.start("a"), w.start("b")
		first := a.acquire("x")
		next := b.wait("x")
		group := b.sessionGroup()
		renewals := w.NewGate(func(r kmsg.Request) bool { return r.(*kmsg.HeartbeatRequest).Group == group }, kmsg.Heartbeat)
		renewals.Close()
		b.clock.Suspend(b.timing.Usable())
		w.release(first)
		next.stillWaits(time.Second)
		if b.Heard("claim ") != 0 {
			t.Error("the request left the queue")
		}
		renewals.Open()
		next.granted()
	})
}

func TestQueueWaiterSurvivesItsSession(t *testing.T) {
	inQueueWorld(t, func(t *testing.T, w *world) {
		a, b, c := w.start("a"), w.start("b"), w.start("c")
		first := a.acquire("x")
		second, third := b.wait("x"), c.wait("x")
		b.Link.Cut()
		time.Sleep(b.timing.TTL + 2*time.Second)
		b.Link.Heal()
		w.Until("b waits behind c", func() bool {
			waiters, _ := a.Waiters(w.Ctx(), "x")
			return len(waiters) == 2 && waiters[0].Owner == c.Owner() && waiters[1].Owner == b.Owner()
		})
		w.release(first)
		w.release(third.granted())
		second.granted()
	})
}

func TestQueueCloseKeepsRunningWork(t *testing.T) {
	inQueueWorld(t, func(t *testing.T, w *world) {
		a, b := w.start("a"), w.start("b")
		running := a.acquire("x")
		next := b.wait("x")
		ctx, cancel := context.WithTimeout(w.Ctx(), time.Second)
		defer cancel()
		if err := a.Close(ctx); !errors.Is(err, ownership.ErrDraining) {
			t.Errorf("Close: %v", err)
		}
		next.stillWaits(time.Until(running.Deadline()))
		next.granted()
	})
}

// The lock recipe releases with a context that never ends.
func TestReleaseReturnsDuringAnOutage(t *testing.T) {
	for name, topics := range map[string][]string{"queue": nil, "topics": {"work"}} {
		t.Run(name, func(t *testing.T) {
			inQueueWorld(t, func(t *testing.T, w *world) {
				w.cfg.Topics = topics
				a := w.start("a")
				held := a.acquire("work/0")
				a.Link.Cut()
				began := time.Now()
				err := held.Release(w.Ctx())
				if took := time.Since(began); !errors.Is(err, ownership.ErrUnknown) || took > a.timing.TTL {
					t.Errorf("after %v: %v", took, err)
				}
			})
		})
	}
}

func TestQueueCloseDoesNotWaitOutAnOutage(t *testing.T) {
	inQueueWorld(t, func(t *testing.T, w *world) {
		w.cfg.Timing.Drain = time.Minute
		w.start("a").acquire("x")
		b := w.start("b")
		b.wait("x")
		b.Link.Cut()
		began := time.Now()
		err := b.Close(w.Ctx())
		if took := time.Since(began); !errors.Is(err, ownership.ErrUnknown) || took > 4*b.timing.RequestTimeout {
			t.Errorf("after %v: %v", took, err)
		}
	})
}

// The session ends at Close, so others remove what the closing process could not.
func TestQueueCloseWithoutTombstones(t *testing.T) {
	inQueueWorld(t, func(t *testing.T, w *world) {
		a, filter := cutFromLog(w, "a", kmsg.Produce)
		held := a.acquire("x")
		next := w.start("b").wait("x")
		filter.dropping.Store(true)
		_ = held.Release(ctxutil.Cancelled)
		if err := a.Close(w.Ctx()); err != nil {
			t.Error(err)
		}
		began := time.Now()
		next.granted()
		if took := time.Since(began); took > time.Second {
			t.Errorf("the name was blocked for %v", took)
		}
	})
}

func TestQueueTryAcquireOutlastsOneLostAppend(t *testing.T) {
	inQueueWorld(t, func(t *testing.T, w *world) {
		a, filter := cutFromLog(w, "a", kmsg.Produce)
		filter.dropping.Store(true)
		time.AfterFunc(time.Second, func() { filter.dropping.Store(false) })
		if _, err := a.TryAcquire(w.Ctx(), "x"); err != nil {
			t.Error(err)
		}
	})
}

func TestQueueRemovedRequestEndsTheTenure(t *testing.T) {
	inQueueWorld(t, func(t *testing.T, w *world) {
		a := w.start("a")
		held := a.acquire("x")
		w.appendClaim(w.requestOf(a).Key, nil)
		settle()
		if err := held.Err(); !errors.Is(err, ownership.ErrRefused) {
			t.Errorf("after its tombstone, the tenure has the error %v", err)
		}
	})
}

func TestQueueDuplicateKeepsItsPlace(t *testing.T) {
	inQueueWorld(t, func(t *testing.T, w *world) {
		a, b := w.start("a"), w.start("b")
		first := a.acquire("x")
		next := b.wait("x")
		request := w.requestOf(a)
		w.appendClaim(request.Key, request.Value)
		next.stillWaits(a.timing.TTL)
		w.release(first)
		w.release(next.granted())

		// A copy after the tombstone belongs to a live session, so only its own process can remove it.
		w.appendClaim(request.Key, request.Value)
		began := time.Now()
		b.acquire("x")
		if took := time.Since(began); took > time.Second {
			t.Errorf("the late copy blocked the name for %v", took)
		}
	})
}

func TestQueueUnknownAppendIsRemoved(t *testing.T) {
	inQueueWorld(t, func(t *testing.T, w *world) {
		a, b := w.start("a"), w.start("b")
		appends := w.NewGate(nil, kmsg.Produce)
		appends.Close()
		ctx, cancel := context.WithTimeout(w.Ctx(), time.Second)
		defer cancel()
		if _, err := a.TryAcquire(ctx, "x"); !errors.Is(err, ownership.ErrUnknown) {
			t.Fatalf("TryAcquire: %v", err)
		}
		appends.Open()
		settle()
		if w.requestOf(a) == nil {
			t.Fatal("the request never arrived")
		}
		if _, err := b.TryAcquire(w.Ctx(), "x"); err != nil {
			t.Error(err)
		}
	})
}

// kgo fails all buffered records when the context of the first one ends.
func TestQueueCancelledCallFailsNoOther(t *testing.T) {
	inQueueWorld(t, func(t *testing.T, w *world) {
		a := w.start("a")
		appends := w.NewGate(nil, kmsg.Produce)
		appends.Close()
		cancelled, other := a.wait("x"), a.wait("y")
		cancelled.cancel()
		settle()
		appends.Open()
		other.granted()
		if a.Heard("trouble with y") > 0 {
			t.Error("the other call had to send its request again")
		}
	})
}

// A process that renews its session but cannot use the log must not block a name for ever.
func TestQueueSickProcessGivesUpItsSession(t *testing.T) {
	for _, key := range []kmsg.Key{kmsg.Fetch, kmsg.Produce} {
		t.Run(key.Name(), func(t *testing.T) {
			inQueueWorld(t, func(t *testing.T, w *world) {
				a, b := w.start("a"), w.start("b")
				sick, filter := cutFromLog(w, "sick", key)
				first := a.acquire("x")
				doomed := sick.wait("x")
				next := b.wait("x")
				filter.dropping.Store(true)
				time.Sleep(2 * time.Second) // The fetch in flight ends.
				if key == kmsg.Produce {
					doomed.cancel()
					<-doomed.done // Otherwise the call can still get the lock, and nobody would release it.
				}
				began := time.Now()
				w.release(first)
				next.granted()
				if took := time.Since(began); took > 3*a.timing.TTL {
					t.Errorf("the name was blocked for %v", took)
				}
			})
		})
	}
}

// The heartbeats keep the session, but no commit proves it, and the log is unavailable too.
func TestQueueWaiterKeepsItsPlaceInAnOutageOfLogAndCoordinator(t *testing.T) {
	inQueueWorld(t, func(t *testing.T, w *world) {
		a, b, c := w.start("a"), w.start("b"), w.start("c")
		held := a.acquire("x")
		first := b.wait("x")
		c.wait("x")
		left := w.Cluster.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.LeaveGroup}, Observe: true, Count: -1})
		commits := w.Cluster.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.OffsetCommit}, Err: kerr.RequestTimedOut, Count: -1})
		log := w.Cluster.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.ListOffsets}, Err: kerr.LeaderNotAvailable, Count: -1})
		time.Sleep(3 * a.timing.TTL)
		commits.Remove()
		log.Remove()
		if left.Hits() > 0 {
			t.Fatal("a process gave up its session")
		}
		_ = held.Release(w.Ctx()) // The tenure has expired.
		first.granted()
	})
}

// A leader has no reason to stop while nobody waits for a request that it cannot remove.
func TestQueueKeepsTenuresWhileAppendsFail(t *testing.T) {
	inQueueWorld(t, func(t *testing.T, w *world) {
		a, filter := cutFromLog(w, "a", kmsg.Produce)
		leader, other := a.acquire("leader"), a.acquire("other")
		filter.dropping.Store(true)
		_ = other.Release(ctxutil.Cancelled)
		time.Sleep(4 * a.timing.TTL)
		if states := a.Entered(leader); len(states) != 1 {
			t.Errorf("the tenure entered %v", states)
		}
		filter.dropping.Store(false)
		w.release(a.acquire("other"))
	})
}

func TestQueueWaiterLimit(t *testing.T) {
	testutil.FullOnly(t)
	inQueueWorld(t, func(t *testing.T, w *world) {
		a := w.start("a")
		held := a.acquire("x")
		ctx, cancel := testCancel(w)
		var calls sync.WaitGroup
		for range MaxWaiters {
			calls.Go(func() {
				if _, err := a.Acquire(ctx, "x"); !errors.Is(err, context.Canceled) || !errors.Is(err, ownership.ErrHeld) {
					t.Errorf("a waiter within the limit: %v", err)
				}
			})
		}
		w.Until("all wait", func() bool {
			waiters, _ := a.Waiters(w.Ctx(), "x")
			return len(waiters) == MaxWaiters
		})
		_, err := a.Acquire(w.Ctx(), "x")
		if !errors.Is(err, ownership.ErrQueueFull) || !errors.Is(err, ownership.ErrInvalid) || !strings.Contains(err.Error(), "must be at most 10000") {
			t.Errorf("past the limit: %v", err)
		}
		if a.Heard("trouble with x: "+ownership.ErrQueueFull.Error()) != 1 {
			t.Error("OnTrouble did not hear of the full queue")
		}
		w.release(a.acquire("y"))
		cancel()
		calls.Wait()
		w.release(held)
		w.release(a.acquire("x"))
	})
}

func TestQueueNameLimit(t *testing.T) {
	testutil.FullOnly(t)
	inQueueWorld(t, func(t *testing.T, w *world) {
		a := w.start("a")
		first := a.acquire("x")
		request := w.requestOf(a)
		// Another process holds the other names. Its copies of the request name a live session, so they stay.
		others := make([]*kgo.Record, MaxNames-2)
		for i := range others {
			value := strings.NewReplacer(`"x"`, fmt.Sprintf(`"%d"`, i), a.Owner().String(), "other").Replace(string(request.Value))
			others[i] = &kgo.Record{Topic: "g-claims", Key: fmt.Appendf(nil, "request/%032x", i), Value: []byte(value)}
		}
		if err := w.Client().ProduceSync(w.Ctx(), others...).FirstErr(); err != nil {
			t.Fatal(err)
		}
		last := a.acquire("last")
		_, err := a.Acquire(w.Ctx(), "one too many")
		if !errors.Is(err, ownership.ErrQueueFull) || !strings.Contains(err.Error(), "must be at most 100000") {
			t.Errorf("past the limit: %v", err)
		}
		next := a.wait("x") // A waiter adds no name.
		w.release(first)
		w.release(next.granted())
		w.release(a.acquire("one too many"))
		w.release(last)

		// A process that starts after the crash finds the limit reached, but only by an ended session.
		a.acquire("x")
		a.acquire("y")
		a.Link.Cut()
		time.Sleep(a.timing.TTL + time.Second)
		w.start("b").acquire("new")
	})
}

func TestQueueLeavesNothingBehind(t *testing.T) {
	inQueueWorld(t, func(t *testing.T, w *world) {
		a, crashed, closed := w.start("a"), w.start("crashed"), w.start("closed")
		for i := range 50 {
			w.release(a.acquire(fmt.Sprint("name-", i)))
		}
		crashed.acquire("name-crashed")
		revoked := closed.acquire("name-revoked")
		h, _ := a.Holder(w.Ctx(), "name-revoked")
		if err := Revoke(w.Ctx(), w.cfg, h, w.Opts(w.Dial)...); err != nil {
			t.Fatal(err)
		}
		<-revoked.Done()
		w.release(revoked)
		crashed.Link.Cut()
		if err := closed.Close(w.Ctx()); err != nil {
			t.Fatal(err)
		}
		time.Sleep(a.timing.TTL + time.Second)

		live := map[string]string{}
		for _, r := range w.claimRecords() {
			live[string(r.Key)] = string(r.Value)
		}
		for key, value := range live {
			if strings.Contains(value, "name-") || strings.Contains(value, "crashed") || strings.Contains(value, "closed") {
				t.Errorf("compaction would keep %s %s", key, value)
			}
		}
		groups, err := w.Admin().ListGroups(w.Ctx())
		delete(groups, "g")
		if err != nil || len(groups) != 1 {
			t.Errorf("the groups are %v, want only that of a; %v", groups.Groups(), err)
		}
	})
}

func TestQueueIdleTrafficIsConstant(t *testing.T) {
	testutil.SkipIfShort(t)
	inQueueWorld(t, func(t *testing.T, w *world) {
		leader, standby := w.start("leader"), w.start("standby")
		for i := range 8 {
			w.start(fmt.Sprint("idle-", i))
		}
		ctx, cancel := testCancel(w)
		var calls sync.WaitGroup
		defer calls.Wait()
		defer cancel()
		for i := range 250 {
			leader.acquire(fmt.Sprint(i))
			calls.Go(func() { _, _ = standby.Acquire(ctx, fmt.Sprint(i)) })
		}
		settle()
		if waiters, err := leader.Waiters(w.Ctx(), "249"); len(waiters) != 1 {
			t.Fatalf("the standby does not wait: %v", err)
		}
		before := standby.Link.Sent.Load()
		time.Sleep(15 * time.Second)
		if perSecond := float64(standby.Link.Sent.Load()-before) / 15; perSecond > 5 {
			t.Errorf("an idle standby sends %.1f requests a second", perSecond)
		}
	})
}

func TestQueueStartupErrors(t *testing.T) {
	inQueueWorld(t, func(t *testing.T, w *world) {
		fault := w.Cluster.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.JoinGroup}, Err: kerr.GroupAuthorizationFailed, Count: -1})
		began := time.Now()
		_, err := w.tryStart("a")
		if err == nil || !strings.Contains(err.Error(), "Read on groups with the prefix g-session-") || time.Since(began) > time.Second {
			t.Errorf("without the ACL, after %v: %v", time.Since(began), err)
		}
		fault.Remove()

		_, err = NewWorker(w.Ctx(), WorkerConfig{Config: w.cfg, Work: func(context.Context, *Partition) error { return nil }}, w.Opts(w.Dial)...)
		kafkatest.WantFaults(t, err, "Topics is empty")
		for _, err := range w.start("b").Tenures(w.Ctx()) {
			kafkatest.WantFaults(t, err, "Topics is empty")
		}
	})
}

func TestQueueFence(t *testing.T) {
	inQueueWorld(t, func(t *testing.T, w *world) {
		a, b := w.start("a"), w.start("b")
		fenceA, fenceB := w.fence(a), w.fence(b)
		first, other := a.acquire("x"), a.acquire("y")
		old, independent := w.writerOf(fenceA, first), w.writerOf(fenceA, other)
		record := func() *kgo.Record { return &kgo.Record{Topic: "work", Value: []byte("v")} }
		w.release(first)
		if n := a.producers.Len(); n != 1 {
			t.Errorf("the process remembers %d transactional ids, want that of y", n)
		}
		for _, writer := range []*Writer{w.writerOf(fenceB, b.acquire("x")), independent} {
			if v, err := writer.Write(w.Ctx(), record()); err != nil {
				t.Errorf("%s: %v, %v", writer.Stamp().Resource, v, err)
			}
		}
		if v, err := old.Write(w.Ctx(), record()); err == nil {
			t.Errorf("the former owner's write was %v", v)
		}

		// The process does not know yet that its session is over, but the coordinator does.
		if err := a.dropSession(w.Ctx()); err != nil {
			t.Fatal(err)
		}
		if v, err := independent.Write(w.Ctx(), record()); v != fence.Stale {
			t.Errorf("a write after the session: %v, %v", v, err)
		}
	})
}
