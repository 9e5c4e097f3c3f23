package kafka

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tenure-go/tenure/internal/base/access"
	"github.com/tenure-go/tenure/kafka/internal/claimlog"
	"github.com/tenure-go/tenure/kafka/internal/slotgroup"
	"github.com/tenure-go/tenure/ownership"
)

// The note of an old tenure that comes late would survive compaction in place of the
// owner's: so the owner writes its own again.
func TestDelayedStatus(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1)
		a := w.start("a")
		x := a.acquire("work/0")
		late := claimlog.Record{Kind: claimlog.KindStatus, Resource: "work/0", Attempt: strings.Repeat("a", 32), Owner: "old#1", Token: x.Token() - 1}
		if err := a.log().Publish(w.Ctx(), late); err != nil {
			t.Fatal(err)
		}
		w.Until("the owner's note is the last", func() bool {
			var last claimlog.Record
			err := a.log().Replay(w.Ctx(), func(c claimlog.Change, _ time.Time) {
				if c.Kind == claimlog.KindStatus {
					last = c.Record
				}
			})
			if err != nil {
				t.Fatal(err)
			}
			return last.Token == x.Token() && last.Held
		})
		_ = x.Release(w.Ctx())
	})
}

// The note of the owner before comes while a claim is prepared: nobody holds the slot, and the
// log says so.
func TestDelayedStatusBeforeHeld(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1)
		claimed := make(chan *slotgroup.Grant, 1)
		a := w.start("a", func(_ *Config, s *slotgroup.Role) {
			s.ClaimAll = true
			s.Prepare = func(ctx context.Context, g *slotgroup.Grant) error {
				select {
				case claimed <- g:
				default:
				}
				<-ctx.Done()
				return ctx.Err()
			}
		})
		g := <-claimed
		late := claimlog.Record{Kind: claimlog.KindStatus, Resource: "work/0", Attempt: strings.Repeat("a", 32), Owner: "old#1", Token: g.Tenure().Token() - 1}
		if err := a.log().Publish(w.Ctx(), late); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second)
		if h, err := a.Holder(w.Ctx(), "work/0"); err != nil || !h.Vacant() {
			t.Errorf("%v, %v, while the tenure is %v", h, err, g.Tenure().State())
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
		asks := w.NewGate(nil, kmsg.ListOffsets)
		asks.Close()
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
		asks.Open()
		select {
		case next := <-told:
			if next.err != nil || next.h.Token != x.Token() {
				t.Errorf("%v, %v", next.h, next.err)
			}
		case <-time.After(time.Minute):
			t.Error("the holder is never told")
		}
		_ = x.Release(w.Ctx())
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
		a.Link.Cut()
		w.Until("it is vacant", func() bool {
			h, err := b.Holder(w.Ctx(), "work/0")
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
		a.Link.Heal()
		_ = x.Release(w.Ctx())
	})
}

// A member that was put out, and has not heard of it, sees another's note in the log,
// of a slot that it believes to be its own: it must not note that tenure's end.
func TestLiveHolderIsNotReaped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1)
		a := w.start("a")
		w.Until("the slot is assigned", func() bool { return len(a.assignedSlots()) == 1 && a.proven() })
		member := access.Of(a).MemberID()
		beats := w.NewGate(func(r kmsg.Request) bool { return r.(*kmsg.HeartbeatRequest).MemberID == member }, kmsg.Heartbeat)
		beats.Close()
		b := w.start("b")
		y := b.acquire("work/0") // when a's session has ended
		for range 20 {
			a.probe().Reconcile()
			time.Sleep(100 * time.Millisecond)
			if len(a.assignedSlots()) != 1 {
				t.Fatal("a has heard of it")
			}
			h, err := b.Holder(w.Ctx(), "work/0")
			if err != nil || h.Token != y.Token() {
				t.Fatalf("%v, %v, while it is %v under token %d", h, err, y.State(), y.Token())
			}
		}
		beats.Open()
		_ = y.Release(w.Ctx())
	})
}
