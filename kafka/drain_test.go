package kafka

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tenure-go/tenure/internal/adapter/ctxutil"
	"github.com/tenure-go/tenure/internal/testing/shardtest"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka/internal/kafkatest"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
	"github.com/tenure-go/tenure/ownership/shard"
)

func TestWriteDuringDrain(t *testing.T) {
	for _, how := range []string{"close", "revoke"} {
		t.Run(how, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t, 2)
				a := w.start("a")
				f := a.fence()
				first, second := a.acquire("work/0"), a.acquire("work/1")
				writers := []*Writer{w.takeOver(f, first), w.takeOver(f, second)}
				if how == "close" {
					go a.Close(w.Ctx())
				} else {
					w.start("b")
				}
				draining := writers[0]
				select {
				case <-first.Done():
				case <-second.Done():
					draining = writers[1]
				}
				time.Sleep(time.Second)
				w.wantWrite(draining, fence.Accepted)
				time.Sleep(w.cfg.Timing.Drain)
				w.wantWrite(draining, fence.NotApplied)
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
		u := kafkatest.NewOverlapChecker(t)
		a := w.start("a", watchedBy(u))
		held := map[string]*ownership.Tenure{}
		for _, slot := range []string{"work/0", "work/1", "work/2", "work/3"} {
			held[slot] = a.acquire(slot)
		}
		b := w.start("b", watchedBy(u))
		ended := make(chan string, 4)
		for slot, x := range held {
			go func() { <-x.Done(); ended <- slot }()
		}
		first, second := <-ended, <-ended
		time.Sleep(w.cfg.withDefaults().Timing.TTL * 2 / 3)
		if moved := b.assignedSlots(); len(moved) > 0 {
			t.Errorf("%v was given away before its work had ended", moved)
		}
		_ = held[first].Release(w.Ctx())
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
			if slot != first && slot != second && (x.State() != ownership.Held || len(a.Entered(x)) != 1) {
				t.Errorf("%s went through %v", slot, a.Entered(x))
			}
			_ = x.Release(w.Ctx())
		}
	})
}

// Until its deadline the work of a tenure may go on, as Ensure has told it that nobody else is
// let in, however short Timing.Drain is: neither when the group takes the slot away, nor when
// the client gives up what it has while it is still a member.
func TestNoHandoverBeforeDeadline(t *testing.T) {
	for _, how := range []string{"revoked", "lost"} {
		t.Run(how, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t, 2)
				w.cfg.Timing.Drain = time.Second
				a := w.start("a")
				held := []*ownership.Tenure{a.acquire("work/0"), a.acquire("work/1")}
				if how == "lost" {
					var refuse atomic.Bool
					w.Cluster.ControlKey(int16(kmsg.Heartbeat), func(r kmsg.Request) (kmsg.Response, error, bool) {
						w.Cluster.KeepControl()
						if !refuse.Load() {
							return nil, nil, false
						}
						resp := r.ResponseKind().(*kmsg.HeartbeatResponse)
						resp.ErrorCode = kerr.IllegalGeneration.Code
						return resp, nil, true
					})
					refuse.Store(true)
					w.Until("the client gives up what it has", func() bool { return held[0].State().Terminal() })
					refuse.Store(false)
				}
				b := w.start("b")
				w.afterDeadline(held, b)
				for _, x := range held {
					_ = x.Release(w.Ctx())
				}
			})
		})
	}
}

func TestLockDrainsOnlyWhileRenewalsSucceed(t *testing.T) {
	eachMode(t, func(t *testing.T, w *world) {
		w.cfg.Timing.Drain = 5 * time.Minute
		a := w.start("a")
		x := a.acquire("work/0")
		writer := w.writerOf(w.fence(a), x)
		ctx, cancel := testCancel(w)
		defer cancel()
		go a.Close(ctx)
		time.Sleep(time.Minute)
		w.wantWrite(writer, fence.Accepted)
		a.Link.Cut()
		time.Sleep(a.timing.Usable())
		if x.CanCommit() == nil {
			t.Error("the tenure can commit after its safe deadline")
		}
		w.release(w.start("b").acquire("work/0"))
	})
}

func TestRevokedSlotStopsDrainingWithoutRenewals(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 2)
		w.cfg.Timing.Drain = 5 * time.Minute
		a := w.start("a")
		held := []*ownership.Tenure{a.acquire("work/0"), a.acquire("work/1")}
		b := w.start("b")
		time.Sleep(time.Minute)
		for _, x := range held {
			testutil.Must(t, x.CanCommit())
		}
		a.Link.Cut()
		w.afterDeadline(held, b)
		for _, x := range held {
			if x.CanCommit() == nil {
				t.Errorf("%s can commit, although it has moved", x.Resource())
			}
			_ = x.Release(ctxutil.Cancelled)
		}
	})
}

func TestShortRebalanceTimeoutCutsTheDrain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 2)
		w.cfg.Timing.Drain = time.Minute
		w.cfg.RebalanceTimeout = 40 * time.Second
		a := w.start("a")
		const warning = "Config.RebalanceTimeout is 40s: it must be at least Timing.TTL + Timing.Drain = 1m15s, or work has only 25s"
		if a.Heard(warning) != 1 {
			t.Error("the start has not warned")
		}
		revoked, kept := a.acquire("work/0"), a.acquire("work/1")
		w.start("b")
		select {
		case <-revoked.Done():
		case <-kept.Done():
			revoked, kept = kept, revoked
		}
		began := time.Now()
		w.start("c")
		<-revoked.CommitContext().Done()
		if took := time.Since(began); took != 25*time.Second {
			t.Errorf("the drain lasted %v", took)
		}
		time.Sleep(time.Minute)
		if got := a.Entered(kept); len(got) != 1 {
			t.Errorf("the tenure that stays went through %v", got)
		}
		w.release(kept)
	})
}

func TestShardsUseTheWholeDrain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1)
		open := func(owner string, hooks ownership.Hooks) shard.Backend {
			backend, err := Shards(Config{Owner: owner, Hooks: hooks, Timing: ownership.Timing{Drain: time.Minute}}, w.Opts(w.Dial)...)
			testutil.Must(t, err)
			return backend
		}
		shardtest.SlowCommits(t, open, 55*time.Second)
	})
}
