package supervise

import (
	"errors"
	"time"

	"github.com/tenure-go/tenure/internal/retry"
	"github.com/tenure-go/tenure/internal/shardset/plan"
)

var errIgnoresCancellation = errors.New("the work has not returned within Timing.Drain of its cancellation")

// entry is what a member knows about one shard. Supervisor.advance clears each deadline when it has passed.
type entry struct {
	tenures int  // between Claimed and Released
	working bool // between Began and Returned
	loading bool

	failures     int // consecutive
	failingSince time.Time
	recovery     time.Duration // how long the next attempt must run
	recoverAt    time.Time
	backoff      retry.Backoff
	err          string
	refused      bool
	claimAt      time.Time

	position, leftAt string // of the last failure, and of the one before the last refused tenure ended
	kept             bool   // Rule 5 applies.
	quarantine       string // the reason

	cancelled bool // between Cancelled and Returned
	stallAt   time.Time
	stalled   bool

	moving       bool // An operator has asked for a move, and the tenure has not ended.
	blockedUntil time.Time
	avoidUntil   time.Time
}

func (e *entry) condition() Condition {
	var c Condition
	switch {
	case e.stalled:
		c = Condition{State: Stalled, Error: e.err}
	case e.quarantine != "":
		c = Condition{State: Failing, Error: e.quarantine}
	case e.failures > 0:
		c = Condition{State: Failing, Error: e.err}
	case e.loading:
		c.State = Starting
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

func (e *entry) recover() {
	e.failures = 0
	e.refused = false
	e.kept = false
	e.recoverAt = time.Time{}
	e.backoff.Reset()
}

func (e *entry) forgettable() bool {
	return e.tenures == 0 && !e.refused && e.claimAt.IsZero() && e.avoidUntil.IsZero() && e.leftAt == ""
}
