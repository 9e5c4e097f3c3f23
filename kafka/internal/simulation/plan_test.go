package simulation

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"time"

	"github.com/tenure-go/tenure/internal/testing/outage"
)

const (
	ms  = time.Millisecond
	sec = time.Second
)

// A serviceKind is the program that all members of a run execute.
type serviceKind string

const (
	handleService serviceKind = "handle"  // A Worker with Handle.
	workService   serviceKind = "work"    // A Worker with Work and CommitWith.
	sinkService   serviceKind = "sink"    // A sink, which stores its offsets in its database.
	lockService   serviceKind = "locks"   // Locks in the queue mode, which are released after at most two writes.
	leaderService serviceKind = "leaders" // Leaders in the queue mode.
	slotService   serviceKind = "slots"   // Leaders in the slot mode.
	shardService  serviceKind = "shards"  // A shard set.
)

func (k serviceKind) isWorker() bool {
	return k == handleService || k == workService || k == sinkService
}

// A plan is all that a seed decides before a run starts.
type plan struct {
	settings
	Faults []fault
}

// The fields of settings are exported so that fmt prints the durations with their units.
type settings struct {
	Seed        uint64
	Service     serviceKind
	Members     int           // At the start.
	Partitions  int           // Of each input topic; also the number of slots or shards.
	Interval    time.Duration // Between two inputs of a partition, or two writes of a leader.
	RunsAtLeast time.Duration // From the end of the warm-up.

	Version     string        // Of the brokers: 3.5 verifies no transaction, 3.9 does, and 4.1 has transaction version 2.
	Latency     time.Duration // The mean time of a request.
	Replication time.Duration // The mean time that a write takes in addition.
	Loading     time.Duration // The time that a new coordinator needs to load its partition.
	Proxy       bool          // The address of a killed broker accepts connections, and then ends them.

	LongTimeouts bool // The members pass client options with which plain franz-go would wait for minutes.

	Worker  workerSettings
	Counter counterSettings
}

type workerSettings struct {
	Concurrency  int
	MaxBatch     int
	Cost         time.Duration // The time to handle one record.
	Pattern      bool          // The topics come and go; see pattern_test.go.
	State        bool
	Join         bool
	Timers       bool
	Reads        bool
	DeadLetters  bool
	SmallBuffers bool
	Bursts       bool // Sometimes many inputs arrive at once.
	Sparse       bool // No input arrives while another waits, so that new input cannot hide a missed signal.
	Aborts       bool // The input has transactions, of which some are aborted.
}

type counterSettings struct {
	Timeouts      bool // The callers of a lock have random timeouts.
	IgnoresCancel bool // The work writes once more after it was cancelled.

	Dependency outage.Kind // How the call before each write fails during a failHandler fault. Empty means that there is no call.
}

func pick[T any](r *rand.Rand, from ...T) T { return from[r.IntN(len(from))] }

// oneIn returns true with the probability 1/n.
func oneIn(r *rand.Rand, n int) bool { return r.IntN(n) == 0 }

func newPlan(seed uint64) plan {
	r := rand.New(rand.NewPCG(seed, 1))
	// Any ten consecutive seeds have all services, and any thirty have each service on all versions.
	services := []serviceKind{
		handleService, lockService, handleService, shardService, workService,
		leaderService, handleService, slotService, handleService, lockService,
	}
	versions := []string{"4.1", "3.9", "3.5"}
	s := settings{
		Seed:        seed,
		Service:     services[seed%uint64(len(services))],
		Members:     2 + r.IntN(3),
		Partitions:  maxMembers + r.IntN(4),
		Interval:    pick(r, 500*ms, sec, 1500*ms),
		Version:     versions[seed%uint64(len(versions))],
		Latency:     pick(r, ms, 4*ms, 20*ms),
		Replication: pick(r, 0, 0, 10*ms, 30*ms),
		Loading:     pick(r, 20*ms, 200*ms, 2*sec),
		Proxy:       oneIn(r, 4),
	}
	if s.Service.isWorker() {
		s.Worker = newWorkerSettings(r, s.Service)
	} else {
		s.Counter.Timeouts = s.Service == lockService && oneIn(r, 2)
		s.Counter.IgnoresCancel = oneIn(r, 2)
	}
	return plan{settings: s, Faults: newFaults(r, s.Service)}
}

func newWorkerSettings(r *rand.Rand, service serviceKind) workerSettings {
	state := !oneIn(r, 3)
	return workerSettings{
		Concurrency:  pick(r, 1, 4),
		MaxBatch:     pick(r, 0, 0, 20),
		Cost:         pick(r, 0, 0, 30*ms),
		State:        state,
		Join:         oneIn(r, 2),
		Timers:       state && service == handleService && oneIn(r, 2),
		Reads:        state && oneIn(r, 2),
		DeadLetters:  service == handleService && oneIn(r, 2),
		SmallBuffers: oneIn(r, 4),
		Bursts:       oneIn(r, 2),
		Sparse:       oneIn(r, 4),
		Aborts:       oneIn(r, 2),
	}
}

func (p plan) describe() string {
	var text strings.Builder
	fmt.Fprintf(&text, "%+v\n", p.settings)
	for _, f := range p.Faults {
		fmt.Fprintf(&text, "%+v\n", f)
	}
	return text.String()
}
