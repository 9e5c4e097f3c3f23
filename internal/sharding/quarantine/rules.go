// Package quarantine finds a shard or partition whose work crashes its process, and holds it back. A crashing process reports
// nothing, so each process keeps a hint that says what the next owners must assume if it crashes now.
//
//  1. A crash counts against every shard that the process had started recently. A shard is a candidate after three such
//     crashes in a row, so that two unrelated failures delay nothing.
//  2. Candidates first wait for longer than the crash took. If the process crashes meanwhile, the shards that it had started
//     recently become candidates too. If there are none, the candidates are cleared.
//  3. Candidates then start in groups, one trial at a time. A crash counts only against the running trial, so each crash makes
//     the group smaller. The shards with the fewest failed trials go first, and those that outlast their trial keep running. If trials
//     are long, those that were still waiting are excused, but only once, because one of them may be fatal too.
//  4. A shard is quarantined after three failed trials, if it was alone in the last one and the crashes do not follow every
//     shard. It gets another trial after a delay that doubles, in another build of the program, or when an operator asks.
//  5. A deploy may be the repair, so it ends a search. A new build ignores the crashes of other builds, and a process that exits
//     cleanly clears the candidates.
//  6. A start waits for a read of the evidence and a write of the hint, unless the last owner has released the shard and knew of no
//     crash. If such a shard crashes the process before the write, that crash does not count. The next one does, because it
//     follows a takeover.
//
// Hints are advice. If they are lost, a crash loop costs time but never safety.
//
// Starts that coincide share one read and one write. A process sends nothing once its shards have run for 32 s, by
// default.
//
// The owner keeps a quarantined shard and does not run it. So the planner needs no rule for such a shard, and there is a
// process that can report it and take an operator's requests.
package quarantine

import (
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/tenure-go/tenure/internal/base/wake"
)

// Durations, in ticks. A tick is a second, or less if the TTL is below its default.
const (
	ticksPerTTL  = 15
	recent       = 32 // Rule 1.
	allTrials    = 10 // The usual time for the trials of all groups.
	minDelay     = 300
	beforeExpiry = 9 // No session expires this soon after a crash.
	maxDelay     = 3600
)

const (
	crashesInARow = 3 // Rule 1.
	failedTrials  = 3 // Rule 4.
	// earlyDelays is how many short quarantines take as long as a search in which each crash costs a TTL.
	earlyDelays = 3
	// immunity is how many further crashes a cleared shard needs to be a candidate again. It prevents most false convictions in
	// a process that crashes at random.
	immunity = 2
	// fewCandidates is how many shards may have failed a trial, if no running shard shows that other work is harmless.
	fewCandidates = 2
)

type phase uint8

// The work may run in the phases from onTrial on, as soon as the hint has the phase or rule 6 allows it.
const (
	stopped phase = iota
	loading       // The hints of the other processes have not been read yet.
	quarantined
	waiting // Rule 2, and then for its trial.
	onTrial
	young
	settled
)

// entry is one shard in this process.
type entry struct {
	evidence  // Without the effect of a crash now.
	phase     phase
	since     time.Time // The start of the phase.
	admitted  bool      // The work may run.
	settlesAt time.Time // From then on, a crash does not count against the admitted work.
	sawCrash  bool      // The shard arrived with evidence of a crash.
	lifted    bool      // An operator has asked for a trial.
	changed   wake.Signal

	groupSize int
	alone     bool
	batches   int    // Delivered during the trial.
	current   Record // What the trial is processing.
}

func (e *entry) enter(p phase, now time.Time) {
	e.phase = p
	e.since = now
}

// isCandidate also covers a stored conviction that has only two crashes.
func (v evidence) isCandidate() bool { return v.Crashes >= crashesInARow || v.isConvicted() }

func (v evidence) isConvicted() bool { return v.Alone && v.Trials >= failedTrials }

// trialTime exceeds the time that the crashes took. It is also the wait of rule 2.
func (g *Guard) trialTime(e *entry) time.Duration {
	return max(g.cfg.MinTrial, g.ticks(min(max(e.Within, 1), recent))*3/2)
}

func (g *Guard) ticks(n int) time.Duration {
	return time.Duration(n) * min(g.timing.TTL/ticksPerTTL, time.Second)
}

// inherit applies the newest evidence to a shard that is about to start.
func (g *Guard) inherit(e *entry, v evidence, now time.Time) {
	e.evidence = v
	e.Seq++
	e.sawCrash = v.Crashes != 0
	otherBuild := v.Builds != "" && !strings.Contains(v.Builds, g.cfg.Build)
	switch {
	case !v.isConvicted() && otherBuild:
		e.evidence = e.withCrashes(0)
		e.Builds = withBuild(v.Builds, g.cfg.Build) // The list lets a fleet with several builds search.
	case !v.isConvicted():
	case e.lifted || otherBuild:
		e.Until = now.UnixMilli()
	case e.Until == 0:
		e.Until = now.Add(g.nextDelay(e, now)).UnixMilli()
	}
	e.lifted = false
	e.groupSize = 0
	switch {
	case now.UnixMilli() < e.Until:
		e.enter(quarantined, now)
	case e.isCandidate():
		e.enter(waiting, now)
	default:
		e.enter(young, now)
	}
}

// nextDelay counts a quarantine and returns its length. If crashes are proven by a session file, the search takes seconds instead
// of minutes, and can blame a shard for a passing fault. The first quarantines are then short.
func (g *Guard) nextDelay(e *entry, now time.Time) time.Duration {
	if now.Sub(time.UnixMilli(e.Began)) < g.ticks(beforeExpiry) && e.Early < earlyDelays && e.Delays == 0 {
		e.Early++
		return g.ticks(ticksPerTTL << (e.Early - 1))
	}
	e.Delays++
	return g.ticks(min(minDelay<<min(e.Delays-1, 8), maxDelay))
}

// advance applies the passage of time. The caller holds mu.
func (g *Guard) advance(now time.Time) {
	for shard, e := range g.shards {
		switch {
		case e.phase == quarantined && now.UnixMilli() >= e.Until:
			e.enter(waiting, now)
		case e.admitted && !now.Before(e.settlesAt):
			e.evidence = e.withCrashes(0)
			e.phase = settled
		case e.phase == stopped && e.expired(now):
			delete(g.shards, shard)
		}
	}
	if counts := g.countPhases(); counts[waiting] > 0 && counts[onTrial] == 0 {
		g.startTrial(now, counts[young]+counts[settled] > 0)
	}
}

type phaseCounts [settled + 1]int

func (g *Guard) countPhases() (counts phaseCounts) {
	for _, e := range g.shards {
		counts[e.phase]++
	}
	return counts
}

// startTrial applies rule 3.
func (g *Guard) startTrial(now time.Time, othersRun bool) {
	candidates := g.withFewestTrials()
	for _, e := range candidates {
		if now.Sub(e.since) < g.trialTime(e) {
			return
		}
		groups := max(2<<min(e.Trials, 1), int(g.ticks(allTrials)/g.trialTime(e)))
		e.groupSize = max(e.groupSize, (len(candidates)+groups-1)/groups) // It stays while the other groups pass.
	}
	group := candidates[:min(candidates[0].groupSize, len(candidates))]
	for _, e := range group {
		e.enter(onTrial, now)
		e.alone = len(group) == 1 && (othersRun || g.tried <= fewCandidates)
		e.batches = 0
		e.current = Record{}
	}
}

// withFewestTrials returns the waiting shards with the fewest failed trials, in order.
func (g *Guard) withFewestTrials() (least []*entry) {
	for _, shard := range slices.Sorted(maps.Keys(g.shards)) {
		switch e := g.shards[shard]; {
		case e.phase != waiting:
		case len(least) == 0 || e.Trials < least[0].Trials:
			least = []*entry{e}
		case e.Trials == least[0].Trials:
			least = append(least, e)
		}
	}
	return least
}

// afterCrash returns what the next owner of a shard must assume if this process crashes now.
func (g *Guard) afterCrash(e *entry, counts phaseCounts, now time.Time) evidence {
	v := e.evidence
	switch {
	case e.phase == onTrial:
		v.Trials++
		v.Began = e.since.UnixMilli()
		v.Alone = e.alone
		v.Record = e.current
		v.Until = 0
		v.Builds = withBuild(v.Builds, g.cfg.Build)
	case counts[onTrial] > 0 && e.phase == waiting && v.Within > 2 && !v.Alone && !v.Excused:
		v = v.withCrashes(1)
		v.Excused = true
	case counts[onTrial] > 0:
	case e.phase == young:
		v.Crashes++
		if counts[waiting] > 0 {
			v.Crashes = crashesInARow
		}
		if v.Crashes > 1 { // Each change of the age costs a write, so ordinary starts leave it out.
			v.Within = 1 + int(max(0, now.Sub(e.since))/g.ticks(1))
			v.Builds = withBuild(v.Builds, g.cfg.Build)
		}
	case e.phase != waiting && e.phase != quarantined, counts[young] > 0:
	case v.isConvicted(): // The crash may be unrelated, so one more trial decides.
		v.Alone = false
		v.Until = 0
	default:
		v = v.withCrashes(-immunity)
	}
	return v
}
