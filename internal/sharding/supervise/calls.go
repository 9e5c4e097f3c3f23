package supervise

import (
	"cmp"
	"errors"
	"time"

	"github.com/tenure-go/tenure/ownership"
)

// A call that hangs returns no error, so its shard would count as healthy. These rules turn such calls into failures:
//
//  1. A shard fails while its calls go unanswered for too long: those to its storage for [MaxStorageSilence], and its
//     requests for Timing.Stall.
//  2. If no call of that kind is answered for that long on the whole member, all the member's shards fail. Otherwise its idle shards
//     would count as proof that the member is healthy.
//  3. The member's question then names the kind of call. Another member answers it only when a call of that kind has succeeded. Without
//     such calls, it replies that it is idle, because it may share the outage.
//  4. A slow storage is silent too, and a move only repeats its calls. So if a shard that was refused for silence also fails at its next
//     owner, the member lets later silences last longer before they move anything: 90 s, and four times as long after each further such
//     move. It forgets that when it has seen no silence for 10 minutes.

// Call is a kind of call that can hang. The values are stored.
type Call uint8

const (
	noCall Call = iota
	// StorageCall is a takeover, write or read through a fence.
	StorageCall
	// Request is a function that was passed to Do or DoKey.
	Request
	callKinds
)

// ErrNoResponse is the failure of a shard or partition whose calls to its storage hang.
var ErrNoResponse = errors.New("the database does not respond")

// maxLongCall is the upper limit of LongCall. It is also the time after which the load of a shard is reported as slow. A load may outlast
// Timing.Stall if it reports progress.
const maxLongCall = time.Minute

// LongCall is how long a call of the user's code may run before it is reported. The report precedes the end of Timing.Stall.
func LongCall(timing ownership.Timing) time.Duration {
	return min(maxLongCall, cmp.Or(timing.Stall*3/4, maxLongCall))
}

var hangErrors = [callKinds]error{
	StorageCall: ErrNoResponse,
	Request:     errors.New("requests on this member hang or time out for longer than Timing.Stall; if one is a stream, run it under shard.UntilMove"),
}

// silence is a series of unanswered calls.
type silence struct {
	answeredAt  time.Time
	first, last time.Time // The start of the series, and when a call was last reported as unanswered. Both are zero after an answer.
	failedAt    time.Time // When the series last counted as a failure.
}

// extend adds a call that has waited since began. It starts a new series if no call was reported for longer than gap.
func (s *silence) extend(began, now time.Time, gap time.Duration) {
	if now.Sub(s.last) > gap {
		s.first = began
		s.failedAt = time.Time{}
		if s.answeredAt.After(began) {
			s.first = s.answeredAt
		}
	}
	s.last = now
}

// nextFailure counts at most one failure in each outageDelay, and returns the time since the last one.
func (s *silence) nextFailure(now time.Time) (took time.Duration, due bool) {
	if now.Sub(s.failedAt) < outageDelay {
		return 0, false
	}
	took = now.Sub(cmp.Or(s.failedAt, now))
	s.failedAt = now
	return took, true
}

// MaxStorageSilence is how long the storage of a shard or partition may show no progress before that counts as a failure. It does not
// follow the TTL, because the storage can be another system than that of the leases, and a slow one must not count as failing.
const MaxStorageSilence = 7 * time.Second

// The growth of rules.tolerance (rule 4 above). It is steep, because each step costs a move and a load.
const (
	minTolerance    = 90 * time.Second
	toleranceGrowth = 4
)

// Answered records that a call has succeeded. It is cheap enough to follow every call.
func (s *Supervisor) Answered(shard int, call Call) {
	s.mu.Lock()
	defer s.mu.Unlock()
	r := &s.rules
	r.silences[call] = silence{answeredAt: time.Now()}
	if e := r.shards[shard]; e != nil {
		e.silences[call] = r.silences[call]
	}
	if r.answered[call] < r.peers.seen {
		r.answered[call] = r.peers.seen
		s.changed.Notify()
	}
}

// Unanswered records that a call has had no result since began.
func (s *Supervisor) Unanswered(shard int, call Call, began time.Time) {
	s.update(shard, func(e *entry, now time.Time) {
		if e.isActive() {
			s.rules.unanswered(e, call, began, now)
		}
	})
}

// Silent records that a partition's storage has shown no progress since first. The part of that silence from began counts as one failure.
func (s *Supervisor) Silent(shard int, first, began time.Time) {
	s.update(shard, func(e *entry, now time.Time) {
		if e.since.After(began) { // A concurrent step has succeeded.
			began = e.since
		}
		s.rules.failSilent(e, now.Sub(first), began, now)
		s.rules.awaitRecovery(e, now)
	})
}

// Hangs reports whether the member gives a shard up because the shard's calls hang. Waiting for those calls would only delay the move.
func (s *Supervisor) Hangs(shard int) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	e := s.rules.shards[shard]
	return e != nil && e.refused && e.hung != noCall
}

// unanswered records a call without a result. If the silence has lasted too long, it records a failure of this shard (rule 1 above) or of
// all the member's shards (rule 2 above).
func (r *rules) unanswered(e *entry, call Call, began, now time.Time) {
	limit := r.maxSilence[call]
	own, all := &e.silences[call], &r.silences[call]
	own.extend(began, now, r.longAttempt)
	all.extend(began, now, r.longAttempt)
	switch {
	case now.Sub(all.first) >= limit:
		if took, due := all.nextFailure(now); due {
			for _, e := range r.shards {
				r.failHung(e, call, all.first, took, now)
			}
		}
	case now.Sub(own.first) >= limit, now.Sub(began) >= limit:
		if took, due := own.nextFailure(now); due {
			r.failHung(e, call, own.first, took, now)
		}
	}
}

// failHung records a failure that does not end the attempt.
func (r *rules) failHung(e *entry, call Call, first time.Time, took time.Duration, now time.Time) {
	if !e.isActive() {
		return
	}
	if report := e.onHang; e.hung == noCall && report != nil {
		r.callbacks = append(r.callbacks, func() { report(hangErrors[call]) })
	}
	if e.hung != StorageCall { // Hung storage also explains hung requests, so it remains the cause.
		e.hung = call
	}
	loading := e.loading
	began := now.Add(-max(took, e.took, r.patience))
	if e.hung == StorageCall {
		r.failSilent(e, now.Sub(first), began, now)
	} else {
		r.fail(e, began, now, hangErrors[e.hung])
	}
	e.loading = loading
	r.awaitRecovery(e, now)
}

// failSilent is fail for a storage that has been silent for the given time. A tolerated silence is reported like any failure, but causes
// no refusal (rule 4 above).
func (r *rules) failSilent(e *entry, silence time.Duration, began, now time.Time) {
	r.silentAt = now
	failedAgain := r.failedAgain
	r.fail(e, began, now, ErrNoResponse)
	if silence < r.tolerance {
		r.failedAgain = failedAgain
	} else if !e.refused {
		e.nextTolerance = max(minTolerance, toleranceGrowth*r.tolerance)
	}
}

// adjustTolerance applies rule 4 above.
func (r *rules) adjustTolerance(d *deadlines) {
	for shard := range r.peers.failing {
		if e := r.shards[shard]; e != nil && e.refused && e.tenures == 0 {
			r.tolerance = max(r.tolerance, e.nextTolerance)
		}
	}
	if r.tolerance > 0 && !r.peers.hung[StorageCall] && d.reached(r.silentAt.Add(r.memory)) {
		r.tolerance = 0
	}
}

// answerable takes the ID of the newest question that a success would answer. If other members ask about hung calls, it lowers the ID to
// the newest question that was known when a call of that kind last succeeded here (rule 3 above).
func (r *rules) answerable(seen int64) int64 {
	for call, asked := range r.peers.hung {
		if asked {
			seen = min(seen, r.answered[call])
		}
	}
	return seen
}

// lacksCalls reports whether another member asks about a kind of call of which this member has had no success since the question, and no
// recent unanswered call either. Such a member replies that it is idle (rule 3 above).
func (r *rules) lacksCalls(d *deadlines) bool {
	for call, asked := range r.peers.hung {
		if asked && r.answered[call] < r.peers.seen && d.reached(r.silences[call].last.Add(r.longAttempt)) {
			return true
		}
	}
	return false
}
