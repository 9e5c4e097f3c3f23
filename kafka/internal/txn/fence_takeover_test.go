package txn

import (
	"errors"
	"fmt"
	"maps"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tenure-go/tenure/kafka/internal/txnclient"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
)

// The new owner's InitProducerID ends the old one's open transaction; what the old
// one sends afterwards is refused, and stale once the group has said that it is out.
func TestTakeOverEndsWhatIsOpen(t *testing.T) {
	eachProtocol(t, func(t *testing.T, s *txnFixture) {
		w, g := s.writer(1)
		g.onDoubt = func(g *fakeGrant) { g.lose(fmt.Errorf("%w: unknown member", ownership.ErrRefused)) }
		reached, release := make(chan struct{}), make(chan struct{})
		s.c.ControlKey(int16(kmsg.EndTxn), func(kmsg.Request) (kmsg.Response, error, bool) {
			s.c.DropControl()
			close(reached)
			s.c.SleepControl(func() { <-release }) // the old owner is frozen before it ends the transaction
			return nil, nil, false
		})
		type answer struct {
			v   fence.Verdict
			err error
		}
		got := make(chan answer)
		go func() {
			v, err := w.Write(testContext(t), text("old")...)
			got <- answer{v, err}
		}()
		<-reached
		other := s.newFence(Config{})
		heir := newFakeGrant(2, s.live())
		defer heir.lose(ownership.ErrClosed)
		next, err := other.TakeOverSlot(testContext(t), heir, "orders/0")
		if err != nil {
			t.Fatal(err)
		}
		if found := s.committed("out"); len(found) != 0 { // nothing is open: this read would not end
			t.Fatalf("the new owner reads %v", found)
		}
		// A takeover of an open transaction raises the epoch twice on brokers, but once on kfake. So only kfake would take the old
		// owner's abort for a retry, and give it the new epoch. The versions suite has this test on brokers.
		isAbort := func(r kmsg.Request) bool { return !r.(*kmsg.EndTxnRequest).Commit }
		s.c.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.EndTxn}, Err: kerr.ProducerFenced, Count: -1, When: isAbort})
		close(release)
		a := <-got
		var stale *fence.StaleError
		if a.v != fence.Stale || !errors.As(a.err, &stale) || stale.Applied != ownership.NotApplied {
			t.Errorf("the old owner's verdict is %v, %v", a.v, a.err)
		}
		if v, err := next.Write(testContext(t), text("new")...); v != fence.Accepted {
			t.Fatal(v, err)
		}
		if v, _ := w.Write(testContext(t), text("old again")...); v != fence.Stale {
			t.Errorf("the old owner's next verdict is %v", v)
		}
		if found := s.committed("out"); !maps.Equal(found, map[string]int{"new": 1}) {
			t.Errorf("in the log is %v", found)
		}
	})
}

// Two take over for one tenure at once, and the first has to ask twice. The newer Writer has
// the newer epoch all the same.
func TestTakeOverTwiceAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newTxnFixture(t, Config{})
		g := newFakeGrant(1, s.live())
		defer g.lose(ownership.ErrClosed)
		busy := s.c.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.InitProducerID}, Err: kerr.ConcurrentTransactions, Count: 1})
		var both sync.WaitGroup
		for i := range 2 {
			both.Go(func() {
				if _, err := s.fence.TakeOverSlot(testContext(t), g, "orders/0"); err != nil {
					t.Error(err)
				}
			})
			for i == 0 && busy.Hits() == 0 {
				time.Sleep(time.Microsecond)
			}
		}
		both.Wait()
		if v, err := s.fence.producers.get("payments/orders/0").writers[0].Write(testContext(t), text("a")...); v != fence.Accepted {
			t.Errorf("%v, %v", v, err)
		}
	})
}

// Somebody who was owner once takes over late. The owner is fenced, which is no proof
// of a newer one: it is in doubt, not stale; and the late one cannot commit.
func TestLateTakeOver(t *testing.T) {
	eachProtocol(t, func(t *testing.T, s *txnFixture) {
		w, g := s.writer(2)
		g.onDoubt = (*fakeGrant).hold // the proof passes
		late := newFakeGrant(1, txnclient.GroupMeta{Member: "somebody-else", Generation: s.live().Generation})
		late.onDoubt = func(g *fakeGrant) { g.lose(fmt.Errorf("%w: unknown member", ownership.ErrRefused)) }
		zombie, err := s.newFence(Config{}).TakeOverSlot(testContext(t), late, "orders/0")
		if err != nil {
			t.Fatal(err)
		}
		v, err := w.Write(testContext(t), text("mine")...)
		if v != fence.NotApplied || !errors.Is(err, ErrFenced) || g.doubted() != 1 {
			t.Errorf("the owner's verdict is %v, %v, in doubt %d times", v, err, g.doubted())
		}
		if v, err := zombie.Write(testContext(t), text("zombie")...); v != fence.Stale {
			t.Errorf("the late one's verdict is %v, %v", v, err)
		}
		again, err := s.fence.TakeOverSlot(testContext(t), g, "orders/0")
		if err != nil {
			t.Fatal(err)
		}
		if v, err := again.Write(testContext(t), text("mine")...); v != fence.Accepted {
			t.Error(v, err)
		}
		if found := s.committed("out"); !maps.Equal(found, map[string]int{"mine": 1}) {
			t.Errorf("in the log is %v", found)
		}
	})
}
