package supervise

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/tenure-go/tenure/internal/quarantine"
	"github.com/tenure-go/tenure/internal/retry"
	"github.com/tenure-go/tenure/internal/shardset/plan"
	"github.com/tenure-go/tenure/internal/wake"
	"github.com/tenure-go/tenure/ownership"
)

// A member decides by these rules which shards it refuses:
//
//  1. It refuses a shard whose work keeps failing, stalls, or releases the tenure. It also refuses the shards that it loses
//     when its session keeps expiring, as in repeated freezes. A refusal ends if the work recovers.
//  2. It blocks a shard while cancelled work has not returned, because it could not start that shard.
//  3. A refusal period after its last new refusal, it forgets the shards that have left it and starts a trial, in which it
//     accepts one more shard. A new refusal in or soon after the trial doubles the period.
//  4. It is sick while nearly all its work fails, and then for as long as a retry can take on the other members. Otherwise
//     the first member to recover from a common outage would get the shards of all the others.
//  5. It keeps a partition that comes back and fails at the position at which it left, unless it is sick. The record there has
//     failed on the other members too.

// The longest delays between attempts. That of a sick member is shorter, because rule 4 makes the others wait for it.
const (
	maxBackoff     = 30 * time.Second
	maxSickBackoff = 10 * time.Second
)

// durations are those of the rules. They shrink with a TTL below the default.
type durations struct {
	patience                 time.Duration // how long work fails before it is refused
	minRecovery, maxRecovery time.Duration // how long restarted work must run to have recovered
	minPeriod, maxPeriod     time.Duration // of rule 3
	trial                    time.Duration
	stop                     time.Duration // how long cancelled work may take to return
	move                     time.Duration // how long a moved shard stays blocked after its work has returned
}

func newDurations(timing ownership.Timing) durations {
	unit := min(timing.TTL, 15*time.Second)
	return durations{
		patience:    unit / 5,
		minRecovery: unit / 3,
		maxRecovery: 2 * unit,
		minPeriod:   4 * unit,
		maxPeriod:   40 * unit,
		trial:       max(2*unit, timing.Stall+unit),
		stop:        timing.Drain + unit/15, // The contexts of requests end after Drain.
		move:        unit / 3,
	}
}

// Supervisor follows the work of one member. It is safe for concurrent use, and calls nothing while it holds its mutex.
type Supervisor struct {
	// Quarantine admits the work. The backend starts it.
	Quarantine *quarantine.Guard

	durations
	changed wake.Signal

	mu      sync.Mutex
	shards  map[int]*entry
	report  *Report // nil after a change
	stopped wake.Broadcast

	sickSince time.Time // zero unless the member is sick
	sickUntil time.Time // zero unless it has recovered

	losses int // of the session, each within maxPeriod of the previous one
	lostAt time.Time

	period      time.Duration
	refuseUntil time.Time // zero outside a refusal period
	trialUntil  time.Time // of the current or the last trial
	trialCap    int       // 0 outside a trial
	trialClaims int       // since the trial started; the first one restarts its time
}

// New returns a Supervisor. The backend must call [Supervisor.Run].
func New(timing ownership.Timing) *Supervisor {
	return &Supervisor{Quarantine: quarantine.New(timing), durations: newDurations(timing), changed: wake.NewSignal(), shards: map[int]*entry{}}
}

// coalesceTime is the least time between two calls of Run's onChange.
const coalesceTime = 50 * time.Millisecond

// Run applies the passage of time until ctx ends. It calls onChange when the Report or MayClaim may have changed.
func (t *Supervisor) Run(ctx context.Context, onChange func()) {
	var due <-chan time.Time
	for {
		select {
		case <-ctx.Done():
			return
		case <-t.changed:
		case <-due:
		}
		due = nil
		if next := t.advance(time.Now()); !next.IsZero() {
			due = time.After(time.Until(next))
		}
		onChange()
		_ = retry.Sleep(ctx, coalesceTime)
	}
}

// advance applies the deadlines that have passed, and returns the next one or zero.
func (t *Supervisor) advance(now time.Time) (next time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.report = nil
	passed := func(deadline *time.Time) bool {
		switch {
		case deadline.IsZero():
		case !now.Before(*deadline):
			*deadline = time.Time{}
			return true
		case next.IsZero() || deadline.Before(next):
			next = *deadline
		}
		return false
	}
	if passed(&t.refuseUntil) {
		t.startTrial(now)
	}
	undecided := t.trialCap == 1 && t.trialClaims == 0 // A trial without any shard proves nothing.
	for shard, e := range t.shards {
		if passed(&e.recoverAt) {
			e.recover()
		}
		if passed(&e.stallAt) {
			t.fail(e, now, now, errIgnoresCancellation)
			t.refuse(e, now)
			t.stall(e)
			t.changed.Notify() // The refusal has a deadline.
		}
		passed(&e.claimAt)
		passed(&e.blockedUntil)
		passed(&e.avoidUntil)
		undecided = undecided || e.working && !e.refused && !e.kept && (e.loading || e.failures > 0)
		if e.forgettable() {
			delete(t.shards, shard)
		}
	}
	t.updateSickness(now)
	if passed(&t.sickUntil) {
		t.sickSince = time.Time{}
	}
	if until := t.trialUntil; t.trialCap > 0 && passed(&until) && !undecided {
		t.trialCap = 0
	}
	return next
}

// updateSickness applies rule 4. The caller holds mu.
func (t *Supervisor) updateSickness(now time.Time) {
	running := 0
	failing := 0
	for _, e := range t.shards {
		switch {
		case !e.working:
		case e.failures > 0:
			failing++
		default:
			running++
		}
	}
	switch {
	case failing > 1 && failing > plan.SickRatio*running:
		t.sickSince = cmp.Or(t.sickSince, now)
		t.sickUntil = time.Time{}
	case !t.sickSince.IsZero() && t.sickUntil.IsZero():
		t.sickUntil = now.Add(min(2*now.Sub(t.sickSince), maxSickBackoff) + t.minRecovery)
	}
}

// refuse applies rule 1 to e. The caller holds mu.
func (t *Supervisor) refuse(e *entry, now time.Time) {
	if e.refused {
		return
	}
	e.refused = true
	switch {
	case !t.refuseUntil.IsZero():
	case now.Sub(t.trialUntil) < t.maxPeriod:
		t.period = min(2*t.period, t.maxPeriod)
	default:
		t.period = t.minPeriod
	}
	t.refuseUntil = now.Add(t.period)
	t.trialCap = 0
}

// startTrial applies rule 3. The caller holds mu.
func (t *Supervisor) startTrial(now time.Time) {
	owned := 0
	refusing := false
	for _, e := range t.shards {
		refusing = refusing || e.refused
		switch {
		case e.tenures == 0:
			e.recover()
		case !e.stalled:
			owned++
		}
	}
	if !refusing { // All work has recovered.
		return
	}
	t.trialCap = owned + 1
	t.trialClaims = 0
	t.trialUntil = now.Add(t.trial)
	for _, e := range t.shards {
		if e.refused { // The shard still fails here, so another trial must follow.
			t.period = min(2*t.period, t.maxPeriod)
			t.refuseUntil = t.trialUntil.Add(t.period)
			t.changed.Notify()
			break
		}
	}
}

// Report returns the current report. The caller must not modify its groups.
func (t *Supervisor) Report() Report {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.report == nil {
		report := t.describe(func(c Condition) Condition { return c })
		t.report = &report
	}
	return *t.report
}

// Refusals returns only the part of the report that a plan depends on.
func (t *Supervisor) Refusals() Report {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.describe(func(c Condition) Condition { return Condition{Refusal: c.Refusal} })
}

// describe reports the parts of the conditions that filter returns. The caller holds mu.
func (t *Supervisor) describe(filter func(Condition) Condition) Report {
	listed := map[int]Condition{}
	for shard, e := range t.shards {
		if c := filter(e.condition()); c != (Condition{}) {
			listed[shard] = c
		}
	}
	r := newReport(func(yield func(int, Condition) bool) {
		for _, shard := range slices.Sorted(maps.Keys(listed)) {
			if !yield(shard, listed[shard]) {
				return
			}
		}
	})
	r.TrialCap = t.trialCap
	r.Sick = !t.sickSince.IsZero()
	return r
}

// MayClaim reports whether the member could start a shard now.
func (t *Supervisor) MayClaim(shard int) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	e := t.shards[shard]
	return e == nil || e.tenures == 0 && e.claimAt.IsZero() && e.condition().Refusal != plan.Blocked
}

// Activity counts the shards whose work has not returned.
type Activity struct {
	Working int
	Stalled int             // A part of Working.
	Changed <-chan struct{} // Closed when some work has returned or stalled.
}

// Activity returns the current counts.
func (t *Supervisor) Activity() Activity {
	t.mu.Lock()
	defer t.mu.Unlock()
	a := Activity{Changed: t.stopped.Next()}
	for _, e := range t.shards {
		if e.working {
			a.Working++
		}
		if e.stalled {
			a.Stalled++
		}
	}
	return a
}
