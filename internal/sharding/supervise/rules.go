package supervise

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/tenure-go/tenure/internal/base/wake"
	"github.com/tenure-go/tenure/internal/sharding/plan"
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

// The delays between the attempts of a failing shard (rule 1 in doc.go).
const (
	minDelay    = 100 * time.Millisecond
	outageDelay = time.Second
	retryPace   = 50 * time.Millisecond // A member with many failing shards starts about one attempt in this time.
	maxDelay    = 30 * time.Second
)

// durations are the times that the rules in doc.go use. Most of them shrink with a TTL below the default.
type durations struct {
	patience time.Duration // How long a shard may go without a success before it is failing (rule 2).
	// settle is how long a member waits after its question before it refuses a shard (rule 3), because a shorter fault costs less than a
	// move. Members may also enter or leave a shared outage this far apart.
	settle                 time.Duration
	minBackoff, maxBackoff time.Duration // The first and the longest backoff after a refusal (rule 5).
	memory                 time.Duration // How long a backoff, an expired session or a move is remembered.
	// longAttempt caps the duration of a failed attempt in a shard set: work that has run for longer is assumed to have succeeded at
	// first. It is also the gap that ends a series of unanswered calls.
	longAttempt time.Duration
	stop        time.Duration            // How long cancelled work may take to return.
	maxSilence  [callKinds]time.Duration // See calls.go.
}

func newDurations(timing ownership.Timing) durations {
	unit := min(timing.TTL, 15*time.Second)
	return durations{
		patience:    unit / 5,
		settle:      2 * unit / 3,
		minBackoff:  2 * unit,
		maxBackoff:  8 * unit,
		memory:      40 * unit,
		longAttempt: max(2*unit, timing.Stall),
		maxSilence:  [callKinds]time.Duration{StorageCall: MaxStorageSilence, Request: timing.Stall},
		stop:        timing.Drain + unit/15, // The contexts of requests end after Drain.
	}
}

// rules is the state of one member under the rules in doc.go, to which the rule numbers in this file refer. Its methods take the time,
// and neither wait nor read a clock.
type rules struct {
	durations
	kind        Kind
	shards      map[int]*entry
	peers       peers
	peerAskedAt time.Time // The last time at which another member was known to have a question.

	stopped wake.Broadcast // Some work has returned or stalled.

	retrying    int           // How many shards the member was retrying at the last advance.
	took        time.Duration // The duration of the last failed attempt of any shard.
	workedAt    time.Time     // When work last began or succeeded.
	failedAgain bool          // A failing shard has failed since the last advance.
	recovered   bool          // A failing shard has recovered since the last advance.
	callbacks   []func()      // The reports of recoveries and of hung calls that are due.

	silences [callKinds]silence
	answered [callKinds]int64 // For each kind of call, the ID of the newest question at its last success.

	tolerance time.Duration // A shorter silence of the storage moves nothing; see calls.go.
	silentAt  time.Time     // The last time at which the storage was known to be silent for some member.

	question    Question
	askedAt     time.Time
	sick        bool      // No work that began after the question has succeeded.
	steadySince time.Time // When the member last asked a question or recovered; see answersAt.
	answer      int64
	idle        bool

	backoffLength time.Duration
	backoffUntil  time.Time // The end of the current or the last backoff.
	backoff       bool
	slowStartCap  int // 0 outside the slow start that follows a backoff.

	losses int // The number of expired sessions, each within durations.memory of the previous one.
	lostAt time.Time
}

// peers sums up the reports of the other members.
type peers struct {
	seen          int64           // The ID of the newest question that this member knows of, including its own.
	asking        bool            // Another member has a question.
	outage        bool            // Another member has more failures than one bad record explains.
	took          time.Duration   // The longest time to fail that another member's question names.
	answer        int64           // The highest Report.Answer.
	healthyAnswer int64           // The highest Report.Answer of a member without a question.
	idle          bool            // Some member is idle.
	losses        int             // The highest Report.Losses since this member's first lost session.
	hung          [callKinds]bool // The kinds of call that the questions name.
	refused       map[int]bool
	failing       map[int]bool // The shards that fail on another member, which does not refuse them.
	starting      map[int]bool
}

// observe replaces r.peers by a summary of the other members' reports.
func (r *rules) observe(reports []Report, size int, now time.Time) {
	if r.peers.asking {
		r.peerAskedAt = now
	}
	if r.peers.hung[StorageCall] {
		r.silentAt = now
	}
	p := peers{seen: r.peers.seen, refused: map[int]bool{}, failing: map[int]bool{}, starting: map[int]bool{}}
	if r.losses > 0 { // Keep the earlier maximum, because the reports are missing during an outage of the backend.
		p.losses = r.peers.losses
	}
	for _, report := range reports {
		p.losses = max(p.losses, report.Losses)
		p.seen = max(p.seen, report.Question.ID, report.Answer)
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
	// A shard cannot show on its next owner whether it fails until it has loaded its state, so the wait for that result starts again.
	for shard := range r.peers.starting {
		if e := r.shards[shard]; e != nil && !e.probeEndsAt.IsZero() {
			e.probeEndsAt = now.Add(r.margin(e.took))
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

// start records that an attempt begins, or has loaded its state.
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
	e.healthyAt = now.Add(3*max(e.took, r.took)/2 + 2*r.patience)
}

// fail records a failure of work that began at the given time. Once the failures have lasted for r.patience, it marks the shard as
// failing and asks the other members for a success (rule 2).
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

// ask publishes a new question. It keeps the current one if no work has succeeded since that was asked.
func (r *rules) ask(now time.Time) {
	if r.sick {
		return
	}
	r.peers.seen++
	r.question.ID = r.peers.seen
	r.askedAt = now
	r.sick = true
	r.markUnsteady(now)
}

// markUnsteady records that the member's health changed at the given time. It withdraws the member's answer; see answersAt.
func (r *rules) markUnsteady(at time.Time) {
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
		r.markUnsteady(since)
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
		r.markUnsteady(began)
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

// delay returns the wait before a shard's next attempt (rule 1). The limit is outageDelay, or more if many shards are retried. It is
// maxDelay for a single failing shard while other work succeeds and no other member has a question.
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

// decideRefusals decides which shards to refuse after a failing shard has failed again: all that the member retries (rule 3), one as a
// probe (rule 4), or none. It is the only place that moves a shard because its attempts fail.
func (r *rules) decideRefusals(now time.Time) {
	if r.question.ID == 0 || now.Sub(r.askedAt) < r.settle {
		return
	}
	var probing, probeSucceeded bool
	for _, e := range r.shards {
		probing = probing || e.isProbe
		probeSucceeded = probeSucceeded || e.isProbe && e.ranElsewhere
	}
	peerSucceeded := r.sick && r.peers.answer >= r.question.ID
	peersOnlyIdle := r.sick && r.peers.idle && !r.peers.asking && now.Sub(r.peerAskedAt) >= r.margin(r.took)
	refuseAll := probeSucceeded || peerSucceeded && !r.peers.outage
	probe := !probing && (peerSucceeded || peersOnlyIdle || r.peers.healthyAnswer >= r.question.ID)
	for _, shard := range slices.Sorted(maps.Keys(r.shards)) {
		e := r.shards[shard]
		if e.retries() && !e.refused && (refuseAll || probe && e.failing && !r.peers.refused[shard]) {
			r.refuse(e, now)
			e.isProbe = true
			probe = false
		}
	}
}

// refuse gives a shard up, and starts the member's backoff (rule 5).
func (r *rules) refuse(e *entry, now time.Time) {
	if e.refused {
		return
	}
	switch waited := now.Sub(r.backoffUntil); {
	case waited > r.memory:
		r.backoffLength = r.minBackoff
	case waited >= 0:
		r.backoffLength = min(2*r.backoffLength, r.maxBackoff)
	}
	r.backoffUntil = now.Add(r.backoffLength)
	r.backoff = true
	r.slowStartCap = 0
	e.refused = true
	e.refusedAt = now
	e.failing = true
	e.keepUntil = r.backoffUntil.Add(2 * e.took) // By then the next owner reports whether the shard fails there too.
}

// extendBackoff restarts the backoff while the next owner of a refused shard loads it. If the backoff ended meanwhile, the shard could
// return before it has ever run there.
func (r *rules) extendBackoff(e *entry, now time.Time) {
	if r.backoff && e.refused && now.Sub(e.refusedAt) < r.memory {
		r.backoffUntil = now.Add(r.backoffLength)
		e.keepUntil = r.backoffUntil.Add(2 * e.took)
	}
}

// claim records a new tenure.
func (r *rules) claim(e *entry, now time.Time) {
	e.tenures++
	e.loading = r.kind == Shards // A shard counts as Starting from its claim until its work runs.
	e.silences = [callKinds]silence{}
	e.probeEndsAt = time.Time{}
	e.avoidUntil = time.Time{}
	r.workedAt = now
	r.steadySince = cmp.Or(r.steadySince, now)
}

// release records the end of a tenure.
func (r *rules) release(e *entry, now time.Time) {
	e.tenures--
	e.loading = e.loading && e.tenures > 0
	e.probeEndsAt = now.Add(r.margin(e.took)) // Even if not refused yet: a stall ends the tenure before the refusal.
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

// countLostSession records that a tenure has ended with its session. It reports whether this member has lost at least lossLimit more
// sessions than any other member.
func (r *rules) countLostSession(now time.Time) bool {
	if now.Sub(r.lostAt) > r.settle/2 { // Otherwise it is another tenure of the same session.
		r.losses++
	}
	r.lostAt = now
	return r.losses-r.peers.losses >= lossLimit
}
