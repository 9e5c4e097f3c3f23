package supervise

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/tenure-go/tenure/internal/adapter/hint"
	"github.com/tenure-go/tenure/internal/sharding/plan"
)

// The simulation runs a scenario on two groups at once, in virtual time and on one goroutine. The members of one group have the real
// supervisor, quarantine and probation, and the real planner assigns their shards. Those of the plain group retry each second.
//
// Both groups rebalance as Kafka's cooperative protocol does, and a member shares its capacity among its shards.

const (
	tick       = 100 * time.Millisecond
	sessionTTL = 15 * time.Second
	roundTime  = 500 * time.Millisecond  // Of one round of a rebalance.
	roundGap   = 1500 * time.Millisecond // Between the round that revokes a shard and the one that assigns it.
	plainRetry = time.Second
	// shardRate is how many records a busy shard receives in a second.
	shardRate = 10.0
	// warmUp comes before each scenario, so that the first members are no longer young.
	warmUp = 125 * time.Second
)

// group is one consumer group with its input.
type group struct {
	*scenario
	plain  bool
	start  time.Time
	random *rand.Rand
	hints  hint.Memory

	members  []*process // The coordinator lists a crashed process until its session expires.
	starting []*process // Not started yet, or on probation.
	started  int
	names    int
	owners   []*process // By shard.
	backlog  []float64
	roundAt  time.Time // The end of the next round, or zero.
	reports  map[*process]Report

	sparedUntil []time.Duration // By shard: the earliest time of the next rare error.

	result
}

// result is what a scenario checks. Its times count from the end of the warm-up.
type result struct {
	moves, rounds, refusals, crashes, attempts int

	behindUntil time.Duration   // When a shard last had a backlog.
	stoppedTo   []time.Duration // By shard: the end of its last pause that was longer than a move.
	succeededAt []time.Duration
	resumedAt   []time.Duration // By shard: its first success after scenario.repairedAt.
	// longestFailure is the longest time in which a shard had no success, from a call that failed only because of its member.
	longestFailure time.Duration
	failingSince   map[int]time.Duration
	trace          []string
}

func newGroup(s *scenario, plain bool) *group {
	g := &group{
		scenario: s,
		plain:    plain,
		start:    time.Now().Add(warmUp),
		random:   rand.New(rand.NewPCG(1, 0)),
		owners:   make([]*process, s.shards),
		backlog:  make([]float64, s.shards),
		reports:  map[*process]Report{},
	}
	g.sparedUntil = make([]time.Duration, s.shards)
	g.stoppedTo = make([]time.Duration, s.shards)
	g.succeededAt = make([]time.Duration, s.shards)
	g.resumedAt = make([]time.Duration, s.shards)
	g.failingSince = map[int]time.Duration{}
	for range s.size {
		g.join()
	}
	return g
}

func (g *group) now() time.Duration { return time.Since(g.start) }

func (g *group) note(format string, args ...any) {
	if g.now() >= 0 {
		g.trace = append(g.trace, fmt.Sprintf("%6.1f  ", g.now().Seconds())+fmt.Sprintf(format, args...))
	}
}

// step advances the group by one tick.
func (g *group) step() {
	now := g.now()
	if now == 0 {
		g.moves, g.rounds = 0, 0
	}
	for _, e := range g.events {
		if e.at == now {
			e.apply(g)
		}
	}
	for shard := range g.backlog {
		if now >= -2*g.record-20*time.Second && g.busy.has(shard) {
			g.backlog[shard] += shardRate * tick.Seconds()
		}
	}
	for _, p := range slices.Concat(g.starting, g.members) {
		p.step()
	}
	g.coordinate()
	if !g.plain && now%g.exchangeTime() == 0 {
		g.exchangeReports()
	}
	for shard, records := range g.backlog {
		if records > shardRate*(time.Second+2*g.record).Seconds() && !g.isBroken(shard) {
			g.behindUntil = now
		}
	}
	for _, since := range g.failingSince {
		g.longestFailure = max(g.longestFailure, now-since)
	}
}

// exchangeTime is that of the claims log for partitions, and that of Cassandra's polls for shards.
func (g *group) exchangeTime() time.Duration {
	if g.kind == Shards {
		return time.Second
	}
	return 3 * tick
}

// exchangeReports delivers the reports of the last exchange, and collects the next ones. A crashed member's report stays.
func (g *group) exchangeReports() {
	for _, p := range g.live() {
		var others []Report
		for _, other := range g.members {
			if other != p && !g.reports[other].Normal() {
				others = append(others, g.reports[other])
			}
		}
		if len(others) > 0 || p.hasPeers {
			p.supervisor.Observe(others, g.shards)
		}
		p.hasPeers = len(others) > 0
	}
	for _, p := range g.live() {
		g.reports[p] = p.supervisor.Report()
	}
}

func (g *group) live() []*process {
	return slices.DeleteFunc(slices.Clone(g.members), func(p *process) bool { return p.crashed })
}

func (g *group) requestRound(delay time.Duration) {
	g.roundAt = cmp.Or(g.roundAt, time.Now().Add(delay))
}

// coordinate expires sessions and completes a round. A round waits for crashed members, and for flushes.
func (g *group) coordinate() {
	for _, p := range slices.Clone(g.members) {
		if p.crashed && time.Since(p.crashedAt) >= sessionTTL {
			g.remove(p)
		}
	}
	if g.roundAt.IsZero() || time.Now().Before(g.roundAt) || len(g.live()) < len(g.members) || slices.ContainsFunc(g.members, (*process).isUnloading) {
		return
	}
	g.roundAt = time.Time{}
	g.rounds++
	candidates := make([]plan.Member, len(g.members))
	for i, p := range g.members {
		candidates[i] = plan.Member{Weight: 1, Cap: g.shards}
		if !g.plain {
			candidates[i] = p.supervisor.Refusals().Candidate(candidates[i], g.shards)
		}
	}
	owners := make([]int, g.shards)
	for shard, p := range g.owners {
		owners[shard] = slices.Index(g.members, p)
	}
	assigned := map[*process][]int{}
	for _, move := range plan.New(candidates, owners).Moves {
		if from := g.owners[move.Shard]; from != nil {
			if !from.beginUnload(move.Shard) {
				g.revoke(move.Shard)
			}
			continue
		}
		to := g.members[move.To]
		g.owners[move.Shard] = to
		g.moves++
		assigned[to] = append(assigned[to], move.Shard)
	}
	for _, p := range g.members {
		if shards := assigned[p]; shards != nil {
			g.note("%s gets %s", p.name, strings.Trim(fmt.Sprint(shards), "[]"))
		}
	}
}

func (g *group) revoke(shard int) {
	g.owners[shard].stopTask(shard)
	g.owners[shard] = nil
	g.requestRound(roundGap + roundTime)
}

func (g *group) remove(p *process) {
	isIt := func(other *process) bool { return other == p }
	g.starting = slices.DeleteFunc(g.starting, isIt)
	if !slices.Contains(g.members, p) {
		return
	}
	g.members = slices.DeleteFunc(g.members, isIt)
	for shard, owner := range g.owners {
		if owner == p {
			g.owners[shard] = nil
		}
	}
	g.requestRound(roundTime)
}

// join starts a process with a new name.
func (g *group) join() {
	g.names++
	g.launch(fmt.Sprint("m", g.names), release{build: "good"}, 0)
}

// find returns the process of a name, or nil if the scenario has stopped it.
func (g *group) find(name string) *process {
	for _, p := range slices.Concat(g.starting, g.live()) {
		if p.name == name {
			return p
		}
	}
	return nil
}

// spread returns the difference between the largest and the smallest share.
func (g *group) spread() int {
	counts := []int{}
	for _, p := range slices.Concat(g.members, g.starting) {
		counts = append(counts, len(p.tasks))
	}
	return slices.Max(counts) - slices.Min(counts)
}

// isBroken reports whether a shard can succeed on no member, until the end.
func (g *group) isBroken(shard int) bool {
	return slices.ContainsFunc(g.faults, func(f fault) bool {
		return f.member == "" && f.to > g.length && f.shards.has(shard)
	})
}

// faultOf returns the fault that hits a call that begins now, or nil.
func (g *group) faultOf(p *process, shard int) *fault {
	now := g.now()
	for i := range g.faults {
		f := &g.faults[i]
		hit := f.from <= now && now < f.to && f.shards.has(shard) && (f.member == "" || f.member == p.name)
		if !hit || g.random.IntN(100) >= f.percent {
			continue
		}
		if _, known := g.failingSince[shard]; !known && f.member != "" && !g.isBroken(shard) {
			g.failingSince[shard] = now
		}
		return f
	}
	if g.rareErrors > 0 && now >= g.sparedUntil[shard] && g.random.IntN(g.rareErrors) == 0 {
		if g.kind == Shards { // Work that fails twice within a minute of running cannot be told from work that fails slowly.
			g.sparedUntil[shard] = now + g.loadTime + time.Minute
		}
		return &fault{takes: tick}
	}
	return nil
}

// longestMove separates the pauses of a shard that moves from those of a shard that waits.
const longestMove = 5 * time.Second

func (g *group) succeeded(shard int) {
	now := g.now()
	if now-max(0, g.succeededAt[shard]) > longestMove+g.record {
		g.stoppedTo[shard] = now
	}
	g.succeededAt[shard] = now
	delete(g.failingSince, shard)
	if now > g.repairedAt {
		g.resumedAt[shard] = cmp.Or(g.resumedAt[shard], now)
	}
}

// latest returns the latest of the busy shards' times. It is the scenario's end if one of them does not run.
func (g *group) latest(times []time.Duration) (latest time.Duration) {
	for shard, at := range times {
		switch {
		case !g.busy.has(shard) || g.isBroken(shard):
		case g.length-g.succeededAt[shard] > longestMove+g.record && g.resumedAt[shard] == 0:
			return g.length
		default:
			latest = max(latest, at)
		}
	}
	return latest
}
