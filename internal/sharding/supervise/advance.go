package supervise

import "time"

// deadlines compares deadlines with now, and collects in next the earliest one that has not passed. advance must run again then.
type deadlines struct{ now, next time.Time }

// reached reports whether t has passed. If not, t becomes a candidate for d.next.
func (d *deadlines) reached(t time.Time) bool {
	if !d.now.Before(t) {
		return true
	}
	if d.next.IsZero() || t.Before(d.next) {
		d.next = t
	}
	return false
}

// expired reports whether a deadline is set and has passed, and then clears it.
func (d *deadlines) expired(t *time.Time) bool {
	if t.IsZero() || !d.reached(*t) {
		return false
	}
	*t = time.Time{}
	return true
}

// advance applies the events since its last call and the passage of time. It returns the next deadline, or zero.
func (r *rules) advance(now time.Time) time.Time {
	d := &deadlines{now: now}
	var running *entry // Of the healthy shards, the one with the earliest entry.since.
	for shard, e := range r.shards {
		r.advanceShard(shard, e, d)
		if e.healthy && (running == nil || e.since.Before(running.since)) {
			running = e
		}
	}
	succeeding := r.kind == Shards && running != nil
	if succeeding {
		r.succeed(r.peers.seen, running.since, now)
	}
	r.adjustTolerance(d)
	if r.failedAgain {
		r.failedAgain = false
		r.decideRefusals(now)
	}
	r.summarize(d)
	if succeeding && r.peers.asking {
		d.reached(r.answersAt())
	}
	if d.reached(r.lostAt.Add(r.memory)) {
		r.losses = 0
	}
	if !r.peers.asking {
		r.answer = 0
	}
	return d.next
}

func (r *rules) advanceShard(shard int, e *entry, d *deadlines) {
	if d.expired(&e.healthyAt) {
		e.healthy = !e.loading
		e.progressed = e.progressed || r.kind == Shards
		r.recover(e, e.since)
	}
	if !e.stallAt.IsZero() && d.reached(e.stallAt) && e.awaitsVerdict != nil && e.awaitsVerdict() {
		e.stallAt = d.now.Add(r.patience)
	}
	if d.expired(&e.stallAt) {
		r.fail(e, d.now.Add(-e.took), d.now, errIgnoresCancellation)
		r.refuse(e, d.now)
		e.stalled = true
		r.stopped.Notify()
	}
	if d.expired(&e.slowAt) {
		e.slow = true
	}
	d.expired(&e.claimAt)
	d.expired(&e.blockedUntil)
	d.expired(&e.avoidUntil)
	if r.peers.starting[shard] {
		r.extendBackoff(e, d.now)
	} else if d.expired(&e.probeEndsAt) {
		e.ranElsewhere = e.refused && !r.peers.failing[shard]
	}
	if e.tenures == 0 && e.failures > 0 && r.mayForgetFailures(shard, e, d) {
		e.forgetFailures()
	}
	if e.forgettable() {
		delete(r.shards, shard)
	}
}

// mayForgetFailures reports whether the member may forget the failures of a shard that it no longer owns, which also ends its refusal.
func (r *rules) mayForgetFailures(shard int, e *entry, d *deadlines) bool {
	if e.refused && r.peers.failing[shard] { // It fails on another member too, so the shard itself is at fault.
		return false
	}
	healthyAgain := e.refused && !r.backoff && !e.isProbe && e.probeEndsAt.IsZero()
	return healthyAgain || d.reached(e.keepUntil)
}

// summarize updates the state that depends on all shards: the member's question, whether it is idle, the number of shards that it retries
// (rule 1 in doc.go), and the end of its backoff and slow start (rule 5).
func (r *rules) summarize(d *deadlines) {
	var busy, failing, undecided bool
	var took time.Duration
	owned := 0
	r.retrying = 0
	r.question.Hung = noCall
	for _, e := range r.shards {
		if e.tenures > 0 && !e.stalled {
			owned++
			busy = busy || e.busy || r.kind == Shards
			undecided = undecided || e.loading || e.failures > 0 || !e.healthyAt.IsZero()
		}
		if !e.retries() {
			continue
		}
		r.retrying++
		failing = failing || e.failing
		took = max(took, e.took)
		r.question.Hung = max(r.question.Hung, e.hung)
		if r.recovered {
			e.retryNow.Notify()
		}
	}
	r.recovered = false
	r.idle = r.peers.asking && (!busy || r.lacksCalls(d)) && r.retrying == 0 && d.reached(r.workedAt.Add(r.settle))
	r.question.Seconds = int(took / time.Second)
	if !failing || r.question.ID == 0 {
		r.question = Question{}
		r.sick = false
		for _, e := range r.shards {
			e.isProbe = false
		}
	}
	if r.backoff && d.reached(r.backoffUntil) {
		r.backoff = false
		r.slowStartCap = owned + 1
	}
	// The shards of the slow start have neither failed nor had input for a while, so no success would ever lift the cap.
	if r.slowStartCap > 0 && owned >= r.slowStartCap && !undecided && d.reached(r.workedAt.Add(r.minBackoff)) {
		r.slowStartCap = 0
	}
}
