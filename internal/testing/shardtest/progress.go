package shardtest

import (
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/tenure-go/tenure/internal/testing/testutil"
)

// The bounds of the progress check, for the default timing. They hold while at least one member is healthy, for every
// shard that can run there.
const (
	ttl = 15 * time.Second

	// FaultBound limits an outage that one fault causes. The slowest fault is work that hangs and ignores its context: the
	// watchdog needs Timing.Stall, and the grant then lasts for up to one TTL. That leaves 10 s for the move.
	FaultBound = 30 * time.Second

	// mixBound limits an outage among overlapping faults. A crashed member can delay a move until its session expires,
	// because it is the receiver or because a Kafka rebalance waits for it. Each new fault can do that again, so the bound
	// counts from the latest new fault. Further rounds of a crash loop, and further failures of a member, are not new.
	mixBound = FaultBound + ttl

	// After faults have persisted for settleTime, the shards must work for steadyPercent of steadyWindow. This fails a set
	// that meets the bounds but keeps giving shards back to sick members. The rest allows for trials with single shards.
	settleTime    = 2 * time.Minute
	steadyWindow  = 2 * time.Minute
	steadyPercent = 95
)

// Scenario is one case of the progress check.
type Scenario struct {
	Name string
	size int
	play func(*Fleet)
}

// Run runs the scenario on a new set.
func (s Scenario) Run(t *testing.T, launch Launch) { WithFleet(t, launch, s.size, s.play) }

// Mixes returns seeded mixes of faults: quick of them, or full if TENURE_SIZE is full, or only that of TENURE_SEED. A seed
// fixes the faults and their times, but not the schedule of goroutines or the library's jitter.
func Mixes(t testing.TB, quick, full uint64) []Scenario {
	if text := os.Getenv("TENURE_SEED"); text != "" {
		seed, err := strconv.ParseUint(text, 10, 64)
		if err != nil {
			t.Fatalf("TENURE_SEED is %q; it must be a whole number", text)
		}
		return []Scenario{mixOf(seed)}
	}
	count := quick
	if testutil.Full() {
		count = full
	}
	var list []Scenario
	for seed := range count {
		list = append(list, mixOf(seed+1))
	}
	return list
}

func mixOf(seed uint64) Scenario {
	return Scenario{Name: fmt.Sprint("Seed", seed), size: 24, play: func(f *Fleet) {
		f.t.Logf("TENURE_SEED=%d", seed)
		m := &mix{Fleet: f, random: rand.New(rand.NewPCG(seed, 0))}
		m.play()
	}}
}

// steadyOwner names the member that stays healthy throughout a mix.
const steadyOwner = "steady"

// mix applies random faults to a Fleet.
type mix struct {
	*Fleet
	random  *rand.Rand
	victims []*Incarnation // live members that a fault may hit
	names   int
	onsets  []time.Time // when each fault began
}

func pick[T any](r *rand.Rand, choices ...T) T { return choices[r.IntN(len(choices))] }

func (m *mix) play() {
	m.populate()
	start := time.Now()
	for range 3 + m.random.IntN(4) {
		time.Sleep(time.Duration(m.random.IntN(15_000)) * time.Millisecond)
		apply := pick(m.random, m.addLoop, m.addLoop, m.addSick, m.addSick, m.sicken, m.breakShard, m.stop, m.crash, m.addHealthy, m.addTwin)
		apply()
		m.onsets = append(m.onsets, time.Now())
	}
	time.Sleep(settleTime)
	percent := m.watchSteadyState()

	outages := m.outages(start)
	parts := m.splitAtOnsets(outages)
	m.wantWithin(mixBound, parts)
	testutil.Figure(m.t, "longest outage %.1f s, or %.1f s without a new fault; then working %.1f %% of the time",
		longest(outages).length().Seconds(), longest(parts).length().Seconds(), percent)
}

// populate starts the first members one by one, so that the seed decides which of them leads a Kafka group.
func (m *mix) populate() {
	count := 2 + m.random.IntN(3)
	steady := m.random.IntN(count)
	for i := range count {
		if i == steady {
			m.Start(steadyOwner, Healthy)
		} else {
			m.addHealthy()
		}
		m.AwaitEven(m.alive()...)
	}
}

func (m *mix) splitAtOnsets(outages []outage) []outage {
	slices.SortFunc(m.onsets, time.Time.Compare)
	var parts []outage
	for _, o := range outages {
		for _, onset := range m.onsets {
			if onset.After(o.from) && onset.Before(o.to) {
				parts = append(parts, outage{o.shard, o.from, onset})
				o.from = onset
			}
		}
		parts = append(parts, o)
	}
	return parts
}

func (m *mix) newName(kind string) string {
	m.names++
	return fmt.Sprint(kind, m.names)
}

func (m *mix) addVictim(owner string, fault Fault) *Incarnation {
	p := m.startWatched(owner, fault)
	m.victims = append(m.victims, p)
	return p
}

// takeVictim returns a member that no later fault will hit, or nil.
func (m *mix) takeVictim() *Incarnation {
	if len(m.victims) == 0 {
		return nil
	}
	i := m.random.IntN(len(m.victims))
	p := m.victims[i]
	m.victims = slices.Delete(m.victims, i, i+1)
	return p
}

func (m *mix) addHealthy() { m.note("%v starts", m.addVictim(m.newName("member"), Healthy)) }

func (m *mix) addTwin() { m.note("%v starts as a twin", m.addVictim(steadyOwner, Healthy)) }

func (m *mix) addSick() {
	fault := pick(m.random, faults...)
	m.note("%v starts, and its work %s", m.addVictim(m.newName("sick"), fault), fault)
}

func (m *mix) sicken() {
	if len(m.victims) == 0 {
		return
	}
	p := pick(m.random, m.victims...)
	fault := pick(m.random, faults...)
	m.note("the work of %v now %s", p, fault)
	p.setFault(fault)
}

func (m *mix) addLoop() {
	owner := m.newName("loop")
	up := pick[time.Duration](m.random, 1, 2, 4, 8, 12, 20, 40) * time.Second
	down := pick(m.random, 500*time.Millisecond, time.Second, 5*time.Second)
	m.note("%s loops, %v up and %v down", owner, up, down)
	m.onsets = append(m.onsets, time.Now().Add(up)) // The member is healthy until its first crash.
	m.crashLoop(named(owner), up, down)
}

// breakShard always breaks the same shard, so that one is exempt from the bounds at most.
func (m *mix) breakShard() {
	const shard = 5
	m.note("shard %d fails everywhere", shard)
	m.setBroken(shard)
}

func (m *mix) stop() {
	if p := m.takeVictim(); p != nil {
		m.note("%v stops", p)
		m.tasks.Go(p.Stop)
	}
}

func (m *mix) crash() {
	p := m.takeVictim()
	if p == nil {
		return
	}
	m.note("%v crashes", p)
	p.Kill()
	if m.random.IntN(2) == 0 {
		time.Sleep(time.Second)
		m.note("%v restarts", m.addVictim(p.owner, Healthy))
	}
}
