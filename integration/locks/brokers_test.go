//go:build linux

package locks_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/internal/testing/testutil"
)

// One broker is frozen or deposed for longer than a session lasts, while one lock stays held and another changes hands.
// An isolated broker still answers clients, from state that is no longer true.
func TestFaultyBroker(t *testing.T) {
	cluster.FullOnly(t)
	for _, c := range []struct {
		name   string
		broker func(g *group, holder *process) int32
		inject func(g *group, broker int32) (end func())
	}{
		{"frozen coordinator", coordinatorOf, freeze},
		{"frozen claims leader", claimsLeader, freeze},
		{"isolated coordinator", coordinatorOf, isolate},
		{"isolated claims leader", claimsLeader, isolate},
	} {
		t.Run(c.name, func(t *testing.T) {
			g := newGroup(t, faultableBrokers(t))
			holder := g.start("holder")
			waiter := g.start("waiter")
			all := []*process{holder, waiter, g.start("third")}
			held := holder.acquire("kept")
			releaseOnLoss(t, held)
			next := waiter.enqueue("kept")
			contend("busy", all...)
			awaitTurns(all...)

			end := c.inject(g, c.broker(g, holder))
			time.Sleep(2 * shortTTL) // every session that depends on the broker expires or moves
			end()
			testutil.Must(t, g.cluster.Heal(t.Context()))
			awaitTurns(all...)
			testutil.Figure(t, "after the fault the holder's tenure is %s", held.State())

			holder.release(held)
			g.start("newcomer").wantHolder(next.granted())
		})
	}
}

// The holder dies while the coordinator of its session is frozen. The new coordinator proves that the session is over.
func TestDeadHolderWithFrozenCoordinator(t *testing.T) {
	cluster.FullOnly(t)
	g := newGroup(t, faultableBrokers(t))
	holder := g.start("holder")
	waiter := g.start("waiter")
	holder.acquire("lock")
	next := waiter.enqueue("lock")

	thaw := freeze(g, coordinatorOf(g, holder))
	defer thaw()
	cut := holder.proxy.Add(dropRequests)
	defer cut.Remove()
	began := time.Now()
	next.granted()
	testutil.Figure(t, "the waiter got the lock after %v, with a TTL of %v", time.Since(began).Round(100*time.Millisecond), shortTTL)
}

func coordinatorOf(g *group, p *process) (broker int32) {
	session := p.events.sessionGroup()
	testutil.Await(g.t, patience, func() error {
		found := g.admin.FindGroupCoordinators(bounded(g.t), session)[session]
		if found.Err != nil {
			return fmt.Errorf("finding the coordinator of %s: %w", session, found.Err)
		}
		broker = found.NodeID
		return nil
	})
	return broker
}

func claimsLeader(g *group, _ *process) int32 { return g.claimsPartition().Leader }

func freeze(g *group, broker int32) (thaw func()) {
	node := g.cluster.Node(int(broker))
	testutil.Must(g.t, node.Freeze())
	return func() { testutil.Must(g.t, node.Thaw()) }
}

// isolate cuts a broker off from the other brokers.
func isolate(g *group, broker int32) (reconnect func()) {
	if err := g.cluster.CanIsolate(); err != nil {
		g.t.Skip(err)
	}
	reconnect, err := g.cluster.Node(int(broker)).Isolate(g.t.Context())
	testutil.Must(g.t, err)
	return reconnect
}
