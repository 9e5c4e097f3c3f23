//go:build linux

package kafka_test

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
)

// rollOutAndBack replaces Java consumers with Workers one by one, and then the Workers with Java consumers. Each new
// member starts before an old one stops. The oldest member leads, so each side leads a mixed group.
func (g *javaGroup) rollOutAndBack(replicas int) {
	t := g.t
	for i := range replicas {
		g.startJava(fmt.Sprint("java-", i))
	}
	g.settle()
	for i := range replicas {
		g.startWorker(fmt.Sprint("worker-", i))
		if group := g.settle(); i == 0 && ledByWorker(group) {
			t.Error("a Worker leads after it has joined Java consumers")
		}
		g.stop(fmt.Sprint("java-", i))
		g.settle()
	}
	if g.startsAfterJava.Load() == 0 {
		t.Error("no Worker started at a Java consumer's offset and ignored its leader epoch")
	}
	testutil.Until(t, time.Minute, "every offset has a Worker's metadata and a leader epoch", func() bool {
		for _, o := range g.offsets() {
			if !strings.HasPrefix(o.Metadata, "tenure/1") || o.LeaderEpoch < 0 {
				return false
			}
		}
		return true
	})
	for i := range replicas {
		g.startJava(fmt.Sprint("java-again-", i))
		if group := g.settle(); i == 0 && !ledByWorker(group) {
			t.Error("a Java consumer leads after it has joined Workers")
		}
		g.stop(fmt.Sprint("worker-", i))
		g.settle()
	}
}

func TestJavaRollOutAndBack(t *testing.T) {
	g := newRunningJavaGroup(t, currentClient)
	g.rollOutAndBack(testutil.Sized(1, 3))
	g.finishExactlyOnce()
}

// Older leaders read a member's generation from other bytes of its subscription.
func TestJavaRollOutWithOlderClients(t *testing.T) {
	cluster.FullOnly(t)
	for _, version := range []string{"3.0.2", "3.3.2", "3.4.1", "3.9.1", "4.1.1"} {
		t.Run(version, func(t *testing.T) {
			g := newRunningJavaGroup(t, version)
			g.rollOutAndBack(3)
			g.finishExactlyOnce()
		})
	}
}

// Members start and stop while the group is still rebalancing.
func TestJavaRollOutWithoutWaiting(t *testing.T) {
	cluster.FullOnly(t)
	const replicas = 4
	g := newRunningJavaGroup(t, currentClient)
	for i := range replicas {
		g.startJava(fmt.Sprint("java-", i))
	}
	g.settle()
	for i := range replicas {
		g.startWorker(fmt.Sprint("worker-", i))
		g.stop(fmt.Sprint("java-", replicas-1-i))
	}
	g.settle()
	for i := range replicas {
		g.startJava(fmt.Sprint("java-again-", i))
		g.stop(fmt.Sprint("worker-", replicas-1-i))
	}
	g.settle()
	g.finishExactlyOnce()
}

// A leading Worker must assign a topic that only the Java consumers read.
func TestJavaWithAnExtraTopic(t *testing.T) {
	cluster.FullOnly(t)
	g := newRunningJavaGroup(t, currentClient)
	const extraPartitions = 4
	extra := unique("extra")
	g.createTopic(t, extra, extraPartitions, 1, nil)
	g.topics = []string{g.topic(), extra}
	g.rollOutAndBack(2)
	g.stop("java-again-0")
	g.startWorker("worker-last")
	g.settle()
	g.stop("java-again-1")
	if got := owners(g.settle(), extra); len(got) > 0 {
		t.Errorf("without Java consumers, the extra topic is assigned to %v", got)
	}
	g.startJava("java-last")
	group := g.settle()
	got := slices.Collect(maps.Values(owners(group, extra)))
	if !ledByWorker(group) || !slices.Equal(got, slices.Repeat([]string{"java-last"}, extraPartitions)) {
		t.Errorf("the extra topic is assigned to %v; a Worker leads: %t", got, ledByWorker(group))
	}
	g.finishExactlyOnce()
}

// The group's leader is killed, and the next rebalance waits until its session expires.
//
// In one run of each, the running Worker was then idle for at most 0.4 s with a RebalanceTimeout of 5 minutes, and for 16 s with
// the default.
func TestJavaConsumerIsKilled(t *testing.T) {
	cluster.FullOnly(t)
	t.Run("with Java's rebalance timeout, Workers continue", func(t *testing.T) {
		g := newRunningJavaGroup(t, currentClient)
		g.cfg.Timing = ownership.Timing{}
		g.killDuringRollOut()
		if e, ok := g.log.lastOfMember("worker-0", uncommitted); ok {
			t.Errorf("the Worker could not commit partition %d", e.partition)
		}
		if idle := g.log.longestIdle("worker-0"); idle > 10*time.Second {
			t.Errorf("the Worker was idle for %v", idle)
		}
	})
	t.Run("with the default, Workers pause", func(t *testing.T) {
		g := newRunningJavaGroup(t, currentClient)
		g.cfg.Timing = ownership.Timing{}
		g.cfg.RebalanceTimeout = 0
		g.killDuringRollOut()
		if !g.heard("outlasted Config.RebalanceTimeout") {
			t.Error("no report names the remedy")
		}
	})
}

func (g *javaGroup) killDuringRollOut() {
	t := g.t
	victim := g.jvm
	g.startJava("java-victim")
	g.settle()
	g.newJVM()
	g.startJava("java-survivor")
	g.startWorker("worker-0")
	g.settle()
	testutil.Until(t, time.Minute, "the Worker reports the Java consumers", func() bool { return g.heard("expected while Workers replace") })

	victim.Kill()
	g.log.add(deliveryEvent{kind: killed, member: "java-victim", at: monotonic()})
	delete(g.members, "java-victim")
	g.startWorker("worker-1")
	g.settle()
	g.stop("java-survivor")
	g.settle()

	const autoCommitInterval = 5 * time.Second
	maxRepeated := int64(javaPartitions) * int64(autoCommitInterval/produceInterval)
	if report := g.finish(); report.skipped > 0 || report.repeated > maxRepeated {
		t.Errorf("want no skipped records, and at most %d repeated ones", maxRepeated)
	}
	testutil.Figure(t, "the Worker was idle for at most %.1f s", g.log.longestIdle("worker-0").Seconds())
}

// Without a committed offset, Java starts at the end of the log and a Worker at its start.
func TestJavaWithoutCommittedOffsets(t *testing.T) {
	cluster.FullOnly(t)
	t.Run("a Worker continues where Java started", func(t *testing.T) {
		g := newJavaGroup(t, currentClient)
		g.startProducing()
		g.startJava("java")
		g.settle()
		history := g.log.report(g.topic(), int32(javaPartitions)).skipped
		g.startWorker("worker")
		g.settle()
		g.stop("java")
		g.settle()
		if report := g.finish(); history == 0 || report.skipped != history || report.repeated > 0 {
			t.Errorf("want only the %d records skipped that are older than the group, and none repeated", history)
		}
	})
	// The Worker stops before it has seen a record, and records arrive before Java starts.
	for name, c := range map[string]struct {
		worker  []kgo.Opt
		java    []string
		skipped bool
	}{
		"defaults skip records":        {skipped: true},
		"the Worker starts at the end": {worker: []kgo.Opt{kgo.ConsumeStartOffset(kgo.NewOffset().AtEnd())}},
		"Java starts at the earliest":  {java: []string{"auto.offset.reset=earliest"}},
	} {
		t.Run(name, func(t *testing.T) {
			g := newJavaGroup(t, currentClient)
			g.startWorker("worker", c.worker...)
			for p := range int32(javaPartitions) {
				testutil.Until(t, time.Minute, "Work has started", func() bool {
					_, ok := g.log.last(func(e deliveryEvent) bool { return e.partition == p })
					return ok
				})
			}
			g.stop("worker")
			g.startProducing()
			g.startJava("java", c.java...)
			g.settle()
			if report := g.finish(); (report.skipped > 0) != c.skipped {
				t.Errorf("want skipped records: %t", c.skipped)
			}
		})
	}
}

func TestJavaWithOnlyTheRangeAssignor(t *testing.T) {
	cluster.FullOnly(t)
	const rangeOnly = "partition.assignment.strategy=org.apache.kafka.clients.consumer.RangeAssignor"
	g := newRunningJavaGroup(t, currentClient)
	g.startJava("java", rangeOnly)
	g.settle()
	g.startWorker("worker")
	testutil.Until(t, time.Minute, "the Worker names the remedy", func() bool { return g.heard("partition.assignment.strategy") })
	if _, ok := g.log.lastOfMember("worker", assigned); ok {
		t.Error("the Worker got a partition")
	}
	g.stop("java")
	g.settle()

	g.startJava("java-again", rangeOnly)
	if e := g.await("java-again", failed); e.topic != "InconsistentGroupProtocolException" {
		t.Errorf("Java failed with %s", e.topic)
	}
	delete(g.members, "java-again")
	g.settle()
	g.finishExactlyOnce()
}
