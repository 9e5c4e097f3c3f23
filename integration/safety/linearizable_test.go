//go:build linux

package safety_test

import (
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/internal/testing/testutil"
)

var (
	seed     = flag.Uint64("seed", rand.Uint64(), "seed for the order and targets of TestLinearizable's faults")
	duration = flag.Duration("duration", 0, "repeat TestLinearizable's faults for this long, and add rolling restarts of the servers")
	idle     = flag.Uint("idle", 15, "mean pause after an operation, as a multiple of its latency")
)

// A fault is injected into member i of its target, and returns the function that ends it. It fails the test unless it
// can confirm that it happened.
type fault[Target any] struct {
	name   string
	inject func(t *testing.T, target Target, i int) (end func())
}

var serverFaults = []fault[*cluster.Cluster]{
	{"freeze server", func(t *testing.T, c *cluster.Cluster, i int) func() {
		testutil.Must(t, c.Node(i).Freeze())
		return func() { testutil.Must(t, c.Node(i).Thaw()) }
	}},
	{"kill server", func(t *testing.T, c *cluster.Cluster, i int) func() {
		if state := c.Node(i).State(); state != cluster.Running {
			t.Fatalf("the server to kill is already %v", state)
		}
		testutil.Must(t, c.Node(i).Kill())
		return func() {} // Heal restarts it
	}},
	{"isolate server", func(t *testing.T, c *cluster.Cluster, i int) func() {
		reconnect, err := c.Node(i).Isolate(t.Context())
		testutil.Must(t, err)
		return reconnect
	}},
}

const killWorker = "kill worker"

var workerFaults = []fault[*fleet]{
	{"freeze worker", func(_ *testing.T, f *fleet, i int) func() {
		f.awaitHolding(i)
		f.workers[i].Freeze()
		return func() {
			f.awaitProgressWithout(i)
			f.workers[i].Thaw()
		}
	}},
	{killWorker, func(_ *testing.T, f *fleet, i int) func() {
		f.workers[i].Kill()
		return func() {
			f.awaitProgressWithout(i)
			f.start(i)
		}
	}},
	{"lose responses of worker", func(t *testing.T, f *fleet, i int) func() {
		f.lostResponses.Store(0)
		f.workers[i].Tell(loseResponses)
		return func() {
			testutil.Await(t, patience, func() error {
				if n := f.lostResponses.Load(); n < lostResponses {
					return fmt.Errorf("%s: only %d of %d responses were lost", f.backend, n, lostResponses)
				}
				return nil
			})
		}
	}},
}

// TestLinearizable runs one shard set on each backend, with registers in Cassandra, and checks their histories with
// porcupine. The workers of each set also contend for a lock on its backend: tenures must not overlap, tokens must
// rise, and every healthy worker must get turns. Each step combines a server fault in both clusters with a worker
// fault in both sets.
func TestLinearizable(t *testing.T) {
	nodes, brokers := cluster.Cassandra{}.ForTest(t), cluster.Kafka{BrokerSession: 3 * time.Second}.ForTest(t)
	needPartitions(t, nodes)
	needPartitions(t, brokers)
	createKeyspace(t, nodes, cassandra.Config{Keyspace: keyspace, Replication: map[string]int{"datacenter1": 3}})
	t.Logf("-seed %d", *seed)
	addresses := withPort(nodes.Addresses(), "9042")
	s := &schedule{t: t, start: time.Now(), clusters: []*cluster.Cluster{nodes, brokers}, fleets: []*fleet{
		newFleet(t, "cassandra", workerSpec{Nodes: addresses}),
		newFleet(t, "kafka", workerSpec{Nodes: addresses, Brokers: withPort(brokers.Addresses(), "9092")}),
	}}
	defer s.check() // also if the workers stop making progress
	s.awaitBalance()
	random := rand.New(rand.NewPCG(*seed, 0))
	for round := 0; round == 0 || time.Since(s.start) < *duration; round++ {
		order := random.Perm(len(workerFaults))
		for i, n := range random.Perm(len(serverFaults)) {
			onWorker := workerFaults[order[i]]
			server := random.IntN(len(addresses))
			worker := random.IntN(shards)
			if round == 0 && onWorker.name == killWorker {
				worker = withoutFile // killWithFile has the other case.
			}
			s.combine(serverFaults[n], server, onWorker, worker)
		}
		s.killWithFile()
		s.restartWorkers()
		if *duration > 0 && round%3 == 0 {
			s.restartServers()
		}
	}
}

// schedule injects faults, and waits for recovery after each step.
type schedule struct {
	t        *testing.T
	start    time.Time
	clusters []*cluster.Cluster
	fleets   []*fleet
	faults   int
}

// note counts a fault once per backend.
func (s *schedule) note(name string, i int) {
	s.faults += len(s.fleets)
	s.t.Logf("%4.0f s: %s %d", time.Since(s.start).Seconds(), name, i)
}

func (s *schedule) combine(onServer fault[*cluster.Cluster], server int, onWorker fault[*fleet], worker int) {
	s.note(onServer.name, server)
	s.note(onWorker.name, worker)
	var serverEnds, workerEnds []func()
	for i, f := range s.fleets {
		workerEnds = append(workerEnds, onWorker.inject(s.t, f, worker))
		serverEnds = append(serverEnds, onServer.inject(s.t, s.clusters[i], server))
	}
	time.Sleep(ttl + 2*time.Second) // sessions expire during the fault
	for _, end := range slices.Concat(serverEnds, []func(){s.heal}, workerEnds) {
		end()
	}
	s.awaitBalance()
}

// killWithFile kills a worker that holds the lock, and requires that its sidecar ends its sessions.
func (s *schedule) killWithFile() {
	const i = withoutFile + 1
	s.note("kill worker with a session file", i)
	for _, f := range s.fleets {
		f.awaitHolding(i)
		before := f.endedSessions.Load()
		f.workers[i].Kill()
		testutil.Until(s.t, patience, f.backend+": the sidecar ends a session", func() bool { return f.endedSessions.Load() > before })
	}
	for _, f := range s.fleets {
		f.awaitProgressWithout(i)
		f.start(i)
	}
	s.awaitBalance()
}

func (s *schedule) restartWorkers() {
	for i := range shards {
		s.note("restart worker", i)
		for _, f := range s.fleets {
			f.workers[i].Leave()
			f.start(i)
		}
		s.awaitBalance()
	}
}

func (s *schedule) restartServers() {
	for i := range s.clusters[0].Nodes() {
		s.note("restart server", i)
		for _, c := range s.clusters {
			testutil.Must(s.t, c.Node(i).Kill())
		}
		s.heal()
		s.awaitBalance()
	}
}

func (s *schedule) heal() {
	var wg sync.WaitGroup
	errs := make([]error, len(s.clusters))
	for i, c := range s.clusters {
		wg.Go(func() { errs[i] = c.Heal(s.t.Context()) })
	}
	wg.Wait()
	testutil.Must(s.t, errors.Join(errs...))
}

func (s *schedule) awaitBalance() {
	since := now()
	for _, f := range s.fleets {
		f.awaitProgress(shards)
		f.awaitTurns(since)
	}
}

func (s *schedule) check() {
	testutil.Figure(s.t, "%d faults in %.0f s", s.faults, time.Since(s.start).Seconds())
	for _, f := range s.fleets {
		for _, w := range f.workers {
			w.Kill()
		}
	}
	for _, f := range s.fleets {
		f.check()
	}
}
