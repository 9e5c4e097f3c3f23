//go:build linux

package kafka_test

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/integration/faultproxy"
	"github.com/tenure-go/tenure/internal/testing/testutil"
)

func (g *javaGroup) awaitStable() {
	g.t.Helper()
	testutil.Until(g.t, 2*time.Minute, "the group is stable with the running members", func() bool {
		_, complete := g.describe()
		return complete
	})
}

// A new coordinator loads only the chosen assignor, range, and refuses a Worker until the next rebalance.
func TestJavaRollOutAfterTheCoordinatorHasMoved(t *testing.T) {
	cluster.FullOnly(t)
	g := prepareJavaGroup(t, currentClient)
	g.cluster.StartedOnly(t, "kills a broker")
	g.newJVM()
	g.startJava("java-0")
	g.startJava("java-1")
	g.awaitStable()
	coordinator := g.admin.FindGroupCoordinators(minute(t), g.cfg.Group)[g.cfg.Group]
	testutil.Must(t, coordinator.Err)
	testutil.Must(t, g.cluster.Node(int(coordinator.NodeID)).Kill())
	testutil.Must(t, g.cluster.Heal(t.Context()))
	g.awaitStable()

	g.startWorker("worker")
	testutil.Until(t, time.Minute, "the Worker names the remedy", func() bool { return g.heard("restart one of them") })
	g.stop("java-1")
	g.await("worker", assigned)
}

// missGeneration loses a Worker's JoinGroup response, and delays its retry until the next rebalance has begun. The Worker
// then lists its partitions under an older generation than the Java consumers, whose leader reassigns some of them.
func (g *javaGroup) missGeneration() {
	t := g.t
	network := g.proxies(t)
	g.startJava("java-0")
	g.settle()
	g.startWorker("worker", kgo.Dialer(network.DialContext))
	g.settle()

	network.Add(faultproxy.Rule{Ops: "JoinGroup", Reply: faultproxy.Cut})
	retries := network.Add(faultproxy.Rule{Ops: "JoinGroup", Nth: 2, Fate: faultproxy.Late})
	g.startJava("java-1")
	retry, err := retries.Next(minute(t))
	testutil.Must(t, err)
	g.awaitStable()
	g.startJava("java-2")
	testutil.Until(t, time.Minute, "the next rebalance has begun", func() bool {
		group, _ := g.describe()
		return group.State == "PreparingRebalance"
	})
	retry.Release()
	g.settle()
}

// The Worker cannot know the leader's version, so it still drops its batch, and the next owner repeats those records.
func TestJavaLeaderWaitsForAWorkerThatMissedAGeneration(t *testing.T) {
	cluster.FullOnly(t)
	for name, version := range map[string]string{"3.4.1": "3.4.1", "current": currentClient} {
		t.Run(name, func(t *testing.T) {
			g := newRunningJavaGroup(t, version)
			g.missGeneration()
			if report := g.finish(); report.skipped > 0 {
				t.Errorf("%d records were skipped", report.skipped)
			}
		})
	}
}

// A leader before 3.4 assigns the Worker's partition to a Java consumer at once, so the Worker must not commit it.
func TestWorkerCannotCommitWhatAnOldJavaLeaderHasMoved(t *testing.T) {
	cluster.FullOnly(t)
	g := newRunningJavaGroup(t, "3.3.2")
	g.missGeneration()
	report := g.drain()
	if _, refused := g.log.lastOfMember("worker", uncommitted); !refused || report.skipped > 0 {
		t.Errorf("the Worker's commit was refused: %t; %d records were skipped", refused, report.skipped)
	}
	testutil.Figure(t, "%d records repeated; overlaps: %q", report.repeated, report.faults)
}
