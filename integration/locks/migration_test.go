//go:build linux

package locks_test

import (
	"errors"
	"testing"
	"time"

	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/ownership"
)

func oneSlot(cfg *kafka.Config) { cfg.Slots = 1 }

func (g *group) createSlot() {
	g.t.Helper()
	cfg := g.cfg
	oneSlot(&cfg)
	testutil.Must(g.t, kafka.CreateSlotsTopic(bounded(g.t), cfg, g.seeds))
}

// A queue process grants nothing until the last process with Slots has left. No such process starts afterwards.
func TestMoveFromOneSlot(t *testing.T) {
	g := parallelGroup(t)
	g.createSlot()
	old := g.start("old", oneSlot)
	lockInTurn("leader", old, old)
	held := old.acquire("leader")

	queued := g.start("queued")
	troubles := queued.events.troubleCount()
	next := queued.ask("leader")
	testutil.Await(t, patience, func() error {
		if queued.events.troubleCount() == troubles {
			return errors.New("the queue process does not report why it waits")
		}
		return nil
	})
	old.release(held)
	next.wantWaiting(time.Second) // the name is free, but its slot still has a member
	lockInTurn("leader", old)

	testutil.Must(t, old.Close(bounded(t)))
	held = next.granted()
	if _, err := g.tryStart("returning", oneSlot); !errors.Is(err, ownership.ErrInvalid) {
		t.Errorf("starting a process with Slots after the move: %v, want ErrInvalid", err)
	}
	testutil.Must(t, held.Ensure(0))
}

// The last process with Slots is cut off while it leads, and returns after the move. It grants nothing more.
func TestSlotsProcessReturnsAfterMove(t *testing.T) {
	cluster.FullOnly(t)
	g := parallelGroup(t)
	g.createSlot()
	old := g.start("old", oneSlot)
	releaseOnLoss(t, old.acquire("leader"))
	again := old.ask("leader")
	queued := g.start("queued")
	next := queued.ask("leader")

	cut := old.proxy.Add(dropRequests)
	held := next.granted()
	cut.Remove()
	select {
	case <-again.done:
		if again.err == nil {
			t.Errorf("the process with Slots got token %d after the move", again.tenure.Token())
		}
	case <-time.After(2 * shortTTL):
	}
	testutil.Must(t, held.Ensure(0))
	queued.release(held)
	lockInTurn("leader", g.start("newcomer"))
}
