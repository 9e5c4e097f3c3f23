package supervise

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/tenure-go/tenure/internal/shardset/plan"
	"github.com/tenure-go/tenure/internal/wake"
	"github.com/tenure-go/tenure/ownership"
)

// Kind says what counts as a success.
type Kind uint8

const (
	// Partitions report each success.
	Partitions Kind = iota
	// Shards run until they fail. An attempt succeeds while it runs, once it has outlasted the failed ones.
	Shards
)

// The delays of rule 1.
const (
	minDelay    = 100 * time.Millisecond
	outageDelay = time.Second
	retryPace   = 50 * time.Millisecond // A member with many failing shards starts about one attempt in this time.
	maxDelay    = 30 * time.Second
)

// durations are those of the rules. They shrink with a TTL below the default.
type durations struct {
	patience             time.Duration            // Rule 2.
	settle               time.Duration            // A shorter fault costs less than a move. Members may also enter or leave a shared outage this far apart.
	minPeriod, maxPeriod time.Duration            // Rule 5.
	memory               time.Duration            // Of a backoff, an expired session and an operator's move.
	longAttempt          time.Duration            // Shards that have run for longer are assumed to have succeeded before that.
	stop                 time.Duration            // How long cancelled work may take to return.
	maxSilence           [callKinds]time.Duration // See calls.go.
}

func newDurations(timing ownership.Timing) durations {
	unit := min(timing.TTL, 15*time.Second)
	return durations{
		patience:    unit / 5,
		settle:      2 * unit / 3,
		minPeriod:   2 * unit,
		maxPeriod:   8 * unit,
		memory:      40 * unit,
		longAttempt: max(2*unit, timing.Stall),
		maxSilence:  [callKinds]time.Duration{StorageCall: 7 * unit / 15, Request: timing.Stall},
		stop:        timing.Drain + unit/15, // The contexts of requests end after Drain.
	}
}

// rules is the state of one member. Its methods take the time, and neither wait nor read a clock.
type rules struct {
	durations
	kind       Kind
	shards     map[int]*entry
	peers      peers
	aloneSince time.Time // No other member has had a question since then.

	stopped wake.Broadcast // Some work has returned or stalled.

	retrying    int           // The shards that had failed at the last advance.
	took        time.Duration // By the last failed attempt.
	workedAt    time.Time     // When work last began or succeeded.
	failedAgain bool          // A failing shard has failed since the last advance.
	recovered   bool          // A failing shard has succeeded since then.
	callbacks   []func()      // The reports of recoveries and of hung calls that are due.

	silences [callKinds]silence
	answered [callKinds]int64 // The newest question at the last success of such a call.

	question    Question
	askedAt     time.Time
	sick        bool      // No work that began after the question has succeeded.
	steadySince time.Time // No shard has begun or ceased to be failing since then.
	answer      int64
	idle        bool

	period       time.Duration
	backoffUntil time.Time // Of the current or the last backoff.
	backoff      bool
	slowStartCap int // 0 outside the slow start that follows a backoff.

	losses int // Of the session, each within memory of the previous one.
	lostAt time.Time
}

// peers sums up the reports of the other members.
type peers struct {
	seen          int64           // The newest question that this member knows of, including its own.
	asking        bool            // Some member has a question.
	outage        bool            // One bad record cannot explain that.
	took          time.Duration   // The longest of those questions.
	answer        int64           // The newest.
	healthyAnswer int64           // The newest of a member without a question.
	idle          bool            // Some member is idle.
	losses        int             // The most that another member has reported since this member's first one.
	hung          [callKinds]bool // The kinds of call that the questions name.
	refused       map[int]bool
	failing       map[int]bool // On a member that keeps the shard.
	starting      map[int]bool
}

func (r *rules) observe(reports []Report, size int, now time.Time) {
	if r.peers.asking {
		r.aloneSince = now
	}
	p := peers{seen: r.peers.seen, refused: map[int]bool{}, failing: map[int]bool{}, starting: map[int]bool{}}
	if r.losses > 0 { // The reports are missing during an outage of the backend.
		p.losses = r.peers.losses
	}
	for _, report := range reports {
		p.losses = max(p.losses, report.Losses)
		p.seen = max(p.seen, report.Question.ID, report.Answer)
		if report.HasEarlierRules() && !report.hasFailures() { // Such a member offers no better evidence.
			report.Answer = math.MaxInt64
		}
		p.asking = p.asking || report.Question.ID != 0
		if call := report.Question.Hung; call > noCall && call < callKinds {
			p.hung[call] = true
		}
		p.idle = p.idle || report.Idle
		p.took = max(p.took, time.Duration(report.Question.Seconds)*time.Second)
		p.answer = max(p.answer, report.Answer)
		if report.Question.ID == 0 {
			p.healthyAnswer = max(p.healthyAnswer, report.Answer)
		}
		failing := 0
		for shard, c := range report.Conditions(size) {
			if c.Refusal >= plan.Failed {
				p.refused[shard] = true
			} else if c.State == Failing {
				p.failing[shard] = true
				failing++
			} else if c.State == Starting {
				p.starting[shard] = true
			}
		}
		p.outage = p.outage || report.Question.ID != 0 && (failing > 1 || report.Answer < report.Question.ID)
	}
	for shard := range r.peers.starting { // A probe has shown nothing while it has loaded its state.
		if e := r.shards[shard]; e != nil && !e.provedAt.IsZero() {
			e.provedAt = now.Add(r.margin(e.took))
			r.extendBackoff(e, now)
		}
	}
	r.peers = p
}

// begin records that an attempt or its next piece of work begins.
func (r *rules) begin(e *entry, now time.Time) {
	e.since = now
	e.seen = r.peers.seen
	e.busy = false
	r.workedAt = now
}

// start records that an attempt can work.
func (r *rules) start(e *entry, now time.Time) {
	r.begin(e, now)
	e.endLoad()
	e.quarantine = ""
	if r.kind == Shards || e.failures > 0 {
		r.awaitRecovery(e, now)
	}
}

// awaitRecovery sets when a running attempt counts as healthy: it must outlast the last failed attempt by a margin. In a shard set,
// that takes at most 51 s by default, so work that fails more slowly counts as healthy in each attempt.
func (r *rules) awaitRecovery(e *entry, now time.Time) {
	e.runsAt = now.Add(3*max(e.took, r.took)/2 + 2*r.patience)
}

// fail applies rule 2 to a failure of work that began at the given time.
func (r *rules) fail(e *entry, began, now time.Time, err error) {
	if r.kind == Shards && e.failing && now.Sub(began) > e.took+r.patience { // The work may have succeeded meanwhile.
		e.failing = false
		r.sick = false
	}
	e.took = now.Sub(began)
	if r.kind == Shards {
		e.took = min(e.took, r.longAttempt)
	}
	r.took = e.took
	if e.failures == 0 {
		e.failedAt = now.Add(-e.took)
	}
	e.failures++
	e.err = errorText(err)
	e.endLoad()
	e.interrupt()
	if e.failing {
		r.failedAgain = true
	} else if now.Sub(e.failedAt) >= r.patience {
		e.failing = true
		r.ask(now)
	}
}

// ask replaces the question, unless nothing has succeeded since the last one.
func (r *rules) ask(now time.Time) {
	if r.sick {
		return
	}
	r.peers.seen++
	r.question.ID = r.peers.seen
	r.askedAt = now
	r.sick = true
	r.unsettle(now)
}

func (r *rules) unsettle(at time.Time) {
	if at.After(r.steadySince) {
		r.steadySince = at
	}
	r.answer = 0
}

// recover forgets the failures of a shard whose work has succeeded, or has had no reason to fail, since the given time.
func (r *rules) recover(e *entry, since time.Time) {
	if e.failures > 0 && e.onRecovery != nil {
		r.callbacks = append(r.callbacks, e.onRecovery)
	}
	if e.failing {
		r.recovered = true
		r.unsettle(since)
	}
	e.forgetFailures()
	e.took = 0
}

// succeed records a success of work that began at the given time, when seen was the newest question.
func (r *rules) succeed(seen int64, began, now time.Time) {
	if seen < r.question.ID {
		return
	}
	if r.sick {
		r.unsettle(began)
	}
	r.sick = false
	r.backoff = false
	r.slowStartCap = 0
	if r.peers.asking && !now.Before(r.answersAt()) {
		r.answer = r.answerable(seen)
	}
}

// answersAt returns the time from which a success is an answer. The asking member's attempt may have begun in an outage that has
// ended since, so this member must have been steady for longer than that attempt.
func (r *rules) answersAt() time.Time {
	return r.steadySince.Add(r.margin(r.peers.took))
}

// margin returns how long another member can take to show a failure or a recovery, if its attempts take the given time.
func (r *rules) margin(took time.Duration) time.Duration { return max(r.settle, took+2*r.patience) }

// delay applies rule 1.
func (r *rules) delay(shard int, e *entry) time.Duration {
	limit := min(max(outageDelay, time.Duration(r.retrying)*retryPace), maxDelay)
	if r.retrying <= 1 && e.failing && !r.sick && !r.peers.asking {
		limit = maxDelay
	}
	return backoff(shard, e.failures, limit)
}

// backoff returns a delay in the upper half of its ceiling. The golden ratio spreads the shards over that half.
func backoff(shard, failures int, limit time.Duration) time.Duration {
	ceiling := min(minDelay<<min(failures-1, 16), limit)
	_, jitter := math.Modf(float64(shard+failures) * math.Phi)
	return time.Duration(float64(ceiling) * (1 + jitter) / 2)
}

// judge applies rules 3 and 4 after a further failure. It is the only place that moves a shard because its attempts fail.
func (r *rules) judge(now time.Time) {
	if r.question.ID == 0 || now.Sub(r.askedAt) < r.settle {
		return
	}
	var probing, proved bool
	for _, e := range r.shards {
		probing = probing || e.isProbe
		proved = proved || e.isProbe && e.ranElsewhere
	}
	outdone := r.sick && r.peers.answer >= r.question.ID
	alone := r.sick && r.peers.idle && !r.peers.asking && now.Sub(r.aloneSince) >= r.margin(r.took)
	all := proved || outdone && !r.peers.outage
	probe := !probing && (outdone || alone || r.peers.healthyAnswer >= r.question.ID)
	for _, shard := range slices.Sorted(maps.Keys(r.shards)) {
		e := r.shards[shard]
		if e.retries() && !e.refused && (all || probe && e.failing && !r.peers.refused[shard]) {
			r.refuse(e, now)
			e.isProbe = true
			probe = false
		}
	}
}

// refuse applies rule 5.
func (r *rules) refuse(e *entry, now time.Time) {
	if e.refused {
		return
	}
	switch waited := now.Sub(r.backoffUntil); {
	case waited > r.memory:
		r.period = r.minPeriod
	case waited >= 0:
		r.period = min(2*r.period, r.maxPeriod)
	}
	r.backoffUntil = now.Add(r.period)
	r.backoff = true
	r.slowStartCap = 0
	e.refused = true
	e.refusedAt = now
	e.failing = true
	e.keepUntil = r.backoffUntil.Add(2 * e.took) // By then the next owner reports whether the shard fails there too.
}

// extendBackoff is for a shard that its next owner is loading. If the backoff ended meanwhile, the shard could return before it has
// ever run.
func (r *rules) extendBackoff(e *entry, now time.Time) {
	if r.backoff && e.refused && now.Sub(e.refusedAt) < r.memory {
		r.backoffUntil = now.Add(r.period)
		e.keepUntil = r.backoffUntil.Add(2 * e.took)
	}
}

// claim records a new tenure.
func (r *rules) claim(e *entry, now time.Time) {
	e.tenures++
	e.loading = r.kind == Shards // A move lasts until the shard runs.
	e.silences = [callKinds]silence{}
	e.provedAt = time.Time{}
	e.avoidUntil = time.Time{}
	r.workedAt = now
	r.steadySince = cmp.Or(r.steadySince, now)
}

// release records the end of a tenure.
func (r *rules) release(e *entry, now time.Time) {
	e.tenures--
	e.loading = e.loading && e.tenures > 0
	e.provedAt = now.Add(r.margin(e.took)) // A stall ends the tenure before the shard is refused.
	if e.moving {
		e.moving = false
		e.blockedUntil = now.Add(r.settle / 2)
		e.avoidUntil = now.Add(r.memory)
	}
}

// abandon records a failure that has ended the tenure. The member claims the shard again after the delay.
func (r *rules) abandon(e *entry, delay time.Duration, now time.Time) {
	e.claimAt = now.Add(delay)
	if kept := e.claimAt.Add(r.settle); kept.After(e.keepUntil) {
		e.keepUntil = kept
	}
}

// lossLimit is how many more sessions than any other member a member must have lost to refuse its shards. An outage of the backend
// ends the sessions of all members.
const lossLimit = 3

// lose records that a tenure has ended with its session. It reports whether that keeps happening.
func (r *rules) lose(now time.Time) bool {
	if now.Sub(r.lostAt) > r.settle/2 { // Otherwise it is another tenure of the same session.
		r.losses++
	}
	r.lostAt = now
	return r.losses-r.peers.losses >= lossLimit
}
