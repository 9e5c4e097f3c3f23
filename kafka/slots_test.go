package kafka

import (
	"context"
	"errors"
	"fmt"
	"maps"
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

	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka/internal/claimlog"
	"github.com/tenure-go/tenure/kafka/internal/kafkatest"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
)

// newSlotsWorld returns a world whose group owns n slots instead of a topic.
func newSlotsWorld(t *testing.T, n int, opts ...kfake.Opt) *world {
	w := newWorld(t, 1, opts...)
	w.cfg.Topics, w.cfg.Slots = nil, n
	if err := CreateSlotsTopic(w.Ctx(), w.cfg, w.Opts(w.Net.DialContext)...); err != nil {
		t.Fatal(err)
	}
	return w
}

func (n *node) wantHolder(resource string, token ownership.Token) {
	n.w.T.Helper()
	if h, err := n.Holder(n.w.Ctx(), resource); err != nil || h.Token != token {
		n.w.T.Errorf("holder of %s: got %+v, %v, want token %d", resource, h, err, token)
	}
}

func TestEveryNameRuns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const names = 40
		w := newSlotsWorld(t, 16)
		var mu sync.Mutex
		running, tokens := map[string]string{}, map[string]ownership.Token{}
		start := func(owner string) *node {
			n := w.start(owner)
			for i := range names {
				go ownership.Run(t.Context(), n.Ownership, fmt.Sprint("job-", i), func(ctx context.Context, x *ownership.Tenure) error {
					name := x.Resource()
					mu.Lock()
					if running[name] != "" || x.Token() <= tokens[name] {
						t.Errorf("%s starts with token %d after %d, while running on %q", name, x.Token(), tokens[name], running[name])
					}
					running[name], tokens[name] = owner, x.Token()
					mu.Unlock()
					<-ctx.Done()
					time.Sleep(time.Duration(i) * 100 * time.Millisecond)
					mu.Lock()
					defer mu.Unlock()
					delete(running, name)
					return nil
				})
			}
			return n
		}
		allRun := func(owners ...string) {
			w.Until(fmt.Sprint("all names run on ", owners), func() bool {
				mu.Lock()
				defer mu.Unlock()
				return len(running) == names && slices.Equal(slices.Compact(slices.Sorted(maps.Values(running))), owners)
			})
		}
		a := start("a")
		allRun("a")
		b := start("b")
		allRun("a", "b")
		_ = a.Close(w.Ctx())
		allRun("b")
		_ = b.Close(w.Ctx())
	})
}

func TestNamesInOneSlotAreIndependent(t *testing.T) {
	for _, version := range kafkatest.Protocols {
		synctest.Test(t, func(t *testing.T) {
			w := newSlotsWorld(t, 1, kfake.MaxVersions(version))
			a := w.start("a")
			x := a.acquire("x")
			a.wantHolder("y", 0)
			wx, other := w.takeOver(a.fence(), x), a.fence()
			var writing sync.WaitGroup
			var last ownership.Token
			for range 10 {
				y := a.acquire("y")
				if y.Token() <= last {
					t.Errorf("token %d after %d", y.Token(), last)
				}
				last = y.Token()
				a.wantHolder("y", last)
				writing.Go(func() { w.wantWrite(wx, fence.Accepted) })
				replaced, wy := w.takeOver(other, y), w.takeOver(other, y)
				writing.Go(func() { w.wantWrite(wx, fence.Accepted) })
				w.wantWrite(replaced, fence.NotApplied)
				w.wantWrite(wy, fence.Accepted)
				_ = y.Release(w.Ctx())
				w.wantWrite(wy, fence.NotApplied)
				a.wantHolder("y", 0)
				a.wantHolder("x", x.Token())
			}
			writing.Wait()
			if got := a.Entered(x); !slices.Equal(got, []ownership.State{ownership.Held}) {
				t.Errorf("x went through %v", got)
			}
			_ = x.Release(w.Ctx())
			a.wantHolder("x", 0)
		})
	}
}

// An unresolved commit of one name is resolved before the slot's producer is used again. It commits
// only if its own tenure is still held.
func TestUnresolvedCommitOfAnotherName(t *testing.T) {
	for _, want := range []fence.Verdict{fence.Accepted, fence.NotApplied} {
		synctest.Test(t, func(t *testing.T) {
			w := newSlotsWorld(t, 1)
			a := w.start("a")
			f := a.fence()
			x := a.acquire("x")
			wx, wy := w.takeOver(f, x), w.takeOver(f, a.acquire("y"))
			fault := w.Cluster.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.EndTxn}, Err: kerr.CoordinatorLoadInProgress, Count: -1})
			ctx, cancel := context.WithTimeout(w.Ctx(), time.Second)
			defer cancel()
			v, unknown := wx.Write(ctx, &kgo.Record{Topic: "work"})
			if v != fence.Unknown {
				t.Fatal(v, unknown)
			}
			synctest.Wait()
			fault.Remove()
			if want == fence.NotApplied {
				_ = x.Release(w.Ctx())
			}
			w.wantWrite(wy, fence.Accepted)
			if v, err := wx.Settle(w.Ctx(), unknown); v != want {
				t.Errorf("got %v (%v), want %v", v, err, want)
			}
		})
	}
}

func TestNamesOfACrashedOwnerBecomeVacant(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newSlotsWorld(t, 1)
		a := w.start("a")
		a.acquire("x")
		a.acquire("y")
		a.Link.Cut()
		b := w.start("b")
		y := b.acquire("y")
		time.Sleep(2 * b.timing.RenewEvery)
		b.wantHolder("x", 0)
		b.wantHolder("y", y.Token())
	})
}

func TestSlotTenureCoversItsNames(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newSlotsWorld(t, 1).start("a")
		a.wantHolder("x", a.acquire("g-slots/0").Token())
		a.wantHolder("x", a.acquire("x").Token())
	})
}

func TestStoredSummaryIsNoTenure(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const slot = "g-slots/0"
		w := newSlotsWorld(t, 1)
		a := w.start("a")
		x := a.acquire("x")
		log, err := a.member.Log()
		testutil.Must(t, err)
		summary := claimlog.Record{Kind: claimlog.KindStatus, Resource: slot, Attempt: strings.Repeat("0", 32), Owner: "gone#1", Token: x.Token() + 1, Held: true}
		testutil.Must(t, log.Publish(w.Ctx(), summary))
		w.Until("the summary is read", func() bool { return !log.Holder(slot, slot).Vacant() })
		a.wantHolder("x", x.Token())
		a.wantHolder("y", 0)
		if events, err := a.History(w.Ctx(), "y"); err != nil || len(events) > 0 {
			t.Errorf("y has the history %v, %v", events, err)
		}
		if held := log.Held(""); !slices.Equal(held, []string{"x"}) || log.IsSlotTenure(slot, summary.Token) {
			t.Errorf("the summary counts as a tenure, and %q are held", held)
		}
		w.Until("the slot's owner ends the summary", func() bool { return log.Holder(slot, slot).Vacant() })
	})
}

func TestStandbysNeverInterruptTheLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newSlotsWorld(t, 1)
		a := w.start("a")
		leader := a.acquire("leader")
		for i := range 6 {
			b := w.start(fmt.Sprint("standby-", i))
			go b.Acquire(t.Context(), "leader")
			go b.Acquire(t.Context(), "starved")
			time.Sleep(2 * b.timing.TTL)
			if b.Heard("trouble with leader") != 0 || b.Heard("trouble with starved") == 0 {
				t.Error("want trouble for the name that the slot's owner never asks for, and for no other")
			}
			if i%2 == 0 {
				_ = b.Close(w.Ctx())
			}
		}
		if got := a.Entered(leader); !slices.Equal(got, []ownership.State{ownership.Held}) {
			t.Errorf("the leader went through %v", got)
		}
	})
}

// Names are mapped onto slots, and those that share one share its tenure.
func TestSlots(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1)
		w.cfg.Topics, w.cfg.Slots = nil, 3
		for range 2 {
			if err := CreateSlotsTopic(w.Ctx(), w.cfg, w.Opts(w.Net.DialContext)...); err != nil {
				t.Fatal(err)
			}
		}
		a := w.start("a")
		names := []string{"shard-7", "the nightly job"}
		one, _ := a.cfg.mapping().SlotOf(names[0])
		for i := 0; ; i++ { // a name that shares its slot, and one that does not
			n := fmt.Sprint("x", i)
			if s, _ := a.cfg.mapping().SlotOf(n); s == one {
				names[1] = n
				break
			}
		}
		x := a.acquire(names[0])
		if x.Resource() != names[0] {
			t.Errorf("%s", x.Resource())
		}
		_, err := a.TryAcquire(w.Ctx(), names[0])
		var held *ownership.HeldError
		if !errors.As(err, &held) || held.Holder.Token != x.Token() || held.Holder.Resource != names[0] {
			t.Errorf("%v", err)
		}
		if h, err := a.Holder(w.Ctx(), names[0]); err != nil || h.Token != x.Token() || h.Resource != names[0] {
			t.Errorf("%+v, %v", h, err)
		}
		_ = x.Release(w.Ctx())
		y := a.acquire(names[1])
		if y.Resource() != names[1] || y.Token() <= x.Token() {
			t.Errorf("%s, token %d after %d", y.Resource(), y.Token(), x.Token())
		}
		events, err := a.History(w.Ctx(), one)
		var story []string
		for _, e := range events {
			story = append(story, string(e.Kind))
		}
		if got := strings.Join(story, " "); err != nil || got != "claimed held ended claimed held" {
			t.Errorf("%s, %v", got, err)
		}
		_ = y.Release(w.Ctx())

		w.cfg.Slots = 4
		_, err = w.tryStart("b")
		kafkatest.WantFaults(t, err, "topic g-slots: partitions is 3: it must be Slots = 4")
		w.cfg.Topics = []string{"work"}
		_, err = w.tryStart("b")
		kafkatest.WantFaults(t, err, "Topics is [\"work\"]: it must be empty")
	})
}
