package endtoend_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
)

// How long a server may pause, as in a garbage collection, before owners doubt,
// and how often they do so needlessly: default timings, pauses of the coordinator
// and of all nodes at once.
func TestPausesOfServers(t *testing.T) {
	cluster.FullOnly(t)
	b := newBed(t, cluster.Cassandra{}, func(c *cassandra.Config) { c.Timing = ownership.Timing{} })
	b.cluster.StartedOnly(t, "freezes servers")
	timing := ownership.Timing{Granularity: time.Second}.WithDefaults()
	var processes []*process
	for i := range 3 {
		p := b.process(t, fmt.Sprintf("owner-%d", i), nil)
		for j := range 10 {
			acquire(t, p, fmt.Sprintf("shard-%d-%d", i, j))
		}
		processes = append(processes, p)
	}
	const tenures = 30
	count := func(s ownership.State) int {
		n := 0
		for _, p := range processes {
			n += p.events.count(s)
		}
		return n
	}
	renewedSince := func(before []int) bool {
		for i, p := range processes {
			if p.events.renewed() <= before[i] {
				return false
			}
		}
		return true
	}
	renewed := func() []int {
		var list []int
		for _, p := range processes {
			list = append(list, p.events.renewed())
		}
		return list
	}
	settle := func() {
		t.Helper()
		before := renewed()
		testutil.Until(t, 2*time.Minute, "every session was renewed", func() bool { return renewedSince(before) })
	}
	settle()
	repeats := testutil.Sized(1, 10)
	one := []time.Duration{4 * time.Second, 500 * time.Millisecond, 2 * time.Second}
	all := []time.Duration{8 * time.Second, 2 * time.Second, 4 * time.Second}
	pause := func(nodes []*cluster.Node, d time.Duration) (suspects int) {
		t.Helper()
		before := count(ownership.Suspect)
		for _, n := range nodes {
			if err := n.Freeze(); err != nil {
				t.Fatal(err)
			}
		}
		<-time.After(d)
		if err := b.cluster.Heal(t.Context()); err != nil {
			t.Fatal(err)
		}
		settle()
		return count(ownership.Suspect) - before
	}
	for _, d := range one {
		suspects := 0
		for range repeats {
			suspects += pause([]*cluster.Node{nodeAt(t, b.cluster, processes[0].wire.lastRenewer())}, d)
		}
		testutil.Figure(t, "the coordinator pauses for %v, %d times: %d of %d tenures Suspect", d, repeats, suspects, repeats*tenures)
		if suspects > 0 {
			t.Errorf("a pause of one node for %v made %d tenures Suspect", d, suspects)
		}
	}
	for _, d := range all {
		suspects := 0
		for range repeats {
			suspects += pause(b.cluster.Nodes(), d)
		}
		testutil.Figure(t, "all nodes pause for %v, %d times: %d of %d tenures Suspect (a lease is good for %v after the send of its last renewal, one of which is sent every %v)",
			d, repeats, suspects, repeats*tenures, timing.TTL-timing.Granularity-timing.Skew-timing.Margin, timing.RenewEvery)
		if net := timing.TTL - timing.Granularity - timing.Skew - timing.Margin; d < net-timing.RenewEvery-2*timing.RequestTimeout && suspects > 0 {
			t.Errorf("a pause of all nodes for %v made %d tenures Suspect", d, suspects)
		}
	}
	if lost := count(ownership.Lost); lost > 0 {
		t.Errorf("%d tenures were lost over these pauses", lost)
	}
	before := count(ownership.Suspect)
	for _, n := range b.cluster.Nodes() {
		if err := n.Freeze(); err != nil {
			t.Fatal(err)
		}
	}
	began := time.Now()
	var first time.Duration
	testutil.Until(t, time.Minute, "every tenure was Suspect", func() bool {
		n := count(ownership.Suspect) - before
		if n > 0 && first == 0 {
			first = time.Since(began)
		}
		return n == tenures
	})
	testutil.Figure(t, "all nodes pause for good: the first tenure Suspect after %v, all after %v", first.Round(100*time.Millisecond), time.Since(began).Round(100*time.Millisecond))
}
