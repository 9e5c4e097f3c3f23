package supervise

import (
	"errors"
	"time"

	"github.com/tenure-go/tenure/internal/base/wake"
	"github.com/tenure-go/tenure/internal/sharding/plan"
)

var errIgnoresCancellation = errors.New("the work has not returned after its cancellation")

// entry is what a member knows about one shard. rules.advance clears each deadline except keepUntil when it has passed. The rule numbers
// refer to doc.go.
type entry struct {
	tenures    int  // Between Claimed and Released.
	working    bool // The tenure is held, and its work has not returned.
	loading    bool
	quarantine string // Why the quarantine holds the work back, or "".
	loads      bool   // See Work.Loads.
	onRecovery func()
	onHang     func(error)
	silences   [callKinds]silence
	hung       Call // The kind of call that has caused a failure.
	// nextTolerance becomes rules.tolerance if the shard is refused, and fails at its next owner too. Only a silence sets it.
	nextTolerance time.Duration

	busy      bool      // The work has input that has not led to a success yet.
	since     time.Time // The latest of: the start of the attempt, the arrival of its input, and its last success.
	seen      int64     // The ID of the newest question that was known when that work began.
	healthyAt time.Time // When the running attempt will have outlasted the failed ones, and so counts as healthy.
	// healthy means that the attempt has had a success, or has reached healthyAt after its load.
	healthy    bool
	progressed bool // The attempt has had a success.
	retryNow   wake.Signal
	failures   int       // The number of consecutive failures.
	failedAt   time.Time // When the first of the consecutive failed attempts began.
	// took is the duration of the last failed attempt, and err is the start of its error.
	took        time.Duration
	err         string
	failing     bool // The shard has had no success for durations.patience (rule 2), or was refused.
	refused     bool
	refusedAt   time.Time
	isProbe     bool      // Rule 3 or 4 has refused the shard during the current question.
	probeEndsAt time.Time // When the shard's next owner will have reported a failure, if there is one.
	// ranElsewhere means that no other member reported the refused shard as failing at probeEndsAt.
	ranElsewhere bool
	keepUntil    time.Time // Until when the member remembers the failures of a shard that has left.
	// claimAt is the earliest time at which the member may claim the shard again.
	claimAt time.Time

	slowAt time.Time // When the running load begins to count as slow.
	slow   bool

	cancelled bool
	// stallAt is when work that was told to stop counts as stalled, unless it has returned.
	stallAt       time.Time
	awaitsVerdict func() bool // See Work.
	stalled       bool

	moving bool // An operator has asked for a move, and the tenure has not ended.
	// After an operator's move, the report has the refusal plan.Blocked until blockedUntil, and then plan.Avoided until avoidUntil.
	blockedUntil time.Time
	avoidUntil   time.Time
}

// condition returns what the member's Report says about the shard. A partition is listed as Failing only once e.failing is set, because
// the partition's own status shows the earlier failures.
func (e *entry) condition(kind Kind) Condition {
	var c Condition
	switch {
	case e.stalled:
		c = Condition{State: Stalled, Error: e.err}
	case e.quarantine != "":
		c = Condition{State: Failing, Error: e.quarantine, Quarantined: kind == Shards}
	case e.failing, e.failures > 0 && kind == Shards:
		c = Condition{State: Failing, Error: e.err}
	case e.loading:
		c.State = Starting
		c.Slow = e.slow && kind == Shards
	}
	if kind == Partitions { // The text can quote a record, and others may read the claims log.
		c.Error = ""
	}
	switch {
	case e.stalled, e.moving, !e.blockedUntil.IsZero():
		c.Refusal = plan.Blocked
	case e.refused:
		c.Refusal = plan.Failed
	case !e.avoidUntil.IsZero():
		c.Refusal = plan.Avoided
	}
	return c
}

// isActive reports whether the work is expected to make progress.
func (e *entry) isActive() bool { return e.working && !e.cancelled && e.quarantine == "" }

// retries reports whether the shard has failed, and this member will try it again.
func (e *entry) retries() bool {
	return e.failures > 0 && !e.stalled && (e.tenures > 0 || !e.refused)
}

// interrupt records that the attempt has ended, or waits for its state.
func (e *entry) interrupt() {
	e.healthy = false
	e.healthyAt = time.Time{}
}

func (e *entry) endLoad() {
	e.loading = false
	e.slow = false
	e.slowAt = time.Time{}
}

// awaitStop records that the work must return by the deadline.
func (e *entry) awaitStop(deadline time.Time) {
	e.interrupt()
	if !e.stalled && e.stallAt.IsZero() {
		e.stallAt = deadline
	}
}

func (e *entry) forgetFailures() {
	e.failures = 0
	e.hung = noCall
	e.nextTolerance = 0
	e.failing = false
	e.refused = false
	e.isProbe = false
	e.ranElsewhere = false
}

func (e *entry) forgettable() bool {
	return e.tenures == 0 && e.failures == 0 && e.claimAt.IsZero() && e.avoidUntil.IsZero()
}
