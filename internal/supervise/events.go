package supervise

import (
	"errors"
	"fmt"
	"time"

	"github.com/tenure-go/tenure/internal/quarantine"
	"github.com/tenure-go/tenure/internal/retry"
	"github.com/tenure-go/tenure/ownership"
)

// The events of one tenure arrive in this order. Work begins again if a Suspect tenure is confirmed, and it is attempted
// again after a failure.
//
//	Claimed → Began → attempts → Cancelled → Returned → [Lost] → Released
//
// An attempt is Started and then Failed or Succeeded. With a state it is Loading, Started, Discarded and Unloaded.

// update applies an event to a shard's entry.
func (t *Supervisor) update(shard int, apply func(e *entry, now time.Time)) {
	t.mu.Lock()
	defer t.mu.Unlock()
	e := t.shards[shard]
	if e == nil {
		e = &entry{backoff: retry.Backoff{Min: 100 * time.Millisecond, Max: maxBackoff}}
		t.shards[shard] = e
	}
	apply(e, time.Now())
	t.report = nil
	t.changed.Notify()
}

// Claimed records a new tenure. The backend calls it before it starts the goroutine of the work.
func (t *Supervisor) Claimed(shard int) {
	t.update(shard, func(e *entry, now time.Time) {
		e.tenures++
		e.avoidUntil = time.Time{}
		if t.trialCap > 0 && t.trialClaims == 0 {
			t.trialUntil = now.Add(t.trial)
		}
		t.trialClaims++
	})
}

// Released records that the work of a tenure will not begin again. The backend calls it.
func (t *Supervisor) Released(shard int) {
	t.update(shard, func(e *entry, now time.Time) {
		e.tenures--
		if e.refused {
			e.leftAt = e.position
		} else {
			e.recover()
		}
		if e.moving {
			e.moving = false
			e.blockedUntil = now.Add(t.move)
			e.avoidUntil = now.Add(t.maxPeriod)
		}
	})
}

// Move records an operator's request to give a shard to another member. The backend calls it.
func (t *Supervisor) Move(shard int) {
	t.Quarantine.Lift(shard)
	t.update(shard, func(e *entry, _ time.Time) { e.moving = e.tenures > 0 })
}

// Requested records an operator's request that only an owner can carry out, so it ends the wait before the next claim.
func (t *Supervisor) Requested(shard int) {
	t.update(shard, func(e *entry, _ time.Time) { e.claimAt = time.Time{} })
}

// Began records that the tenure is Held and its work runs.
func (t *Supervisor) Began(shard int) {
	t.update(shard, func(e *entry, _ time.Time) { e.working = true })
}

// Held records that the work waits for its admission.
func (t *Supervisor) Held(shard int, hold quarantine.Hold) {
	t.update(shard, func(e *entry, _ time.Time) {
		e.quarantine = ""
		e.loading = hold.Err() == nil
		if !e.loading {
			e.quarantine = errorText(hold.Err())
		}
	})
}

// Loading records that the work loads its state.
func (t *Supervisor) Loading(shard int) {
	t.update(shard, func(e *entry, _ time.Time) {
		e.loading = true
		e.quarantine = ""
	})
}

// Started records that an attempt has its state, if it needs any.
func (t *Supervisor) Started(shard int) {
	t.update(shard, func(e *entry, now time.Time) {
		e.loading = false
		e.quarantine = ""
		if e.failures > 0 {
			e.recoverAt = now.Add(e.recovery)
		}
	})
}

// Succeeded records that the work is complete and can no longer fail.
func (t *Supervisor) Succeeded(shard int) {
	t.update(shard, func(e *entry, _ time.Time) { e.recover() })
}

// Failed records an attempt that began at the given time. It returns the number of consecutive failures, and the delay
// before the next attempt.
func (t *Supervisor) Failed(shard int, began time.Time, err error) (failures int, delay time.Duration) {
	return t.FailedAt(shard, "", began, err)
}

// FailedAt is Failed for a partition. position identifies its next record, or is "" if no record can be the cause.
func (t *Supervisor) FailedAt(shard int, position string, began time.Time, err error) (failures int, delay time.Duration) {
	t.update(shard, func(e *entry, now time.Time) {
		t.fail(e, began, now, err)
		t.failAt(e, position)
		if !e.kept && e.failures > 1 && (now.Sub(e.failingSince) >= t.patience || t.trialCap > 0) {
			t.refuse(e, now)
		}
		failures = e.failures
		delay = e.backoff.Next()
		if !t.sickSince.IsZero() && delay > maxSickBackoff {
			delay = retry.Jitter(2 * maxSickBackoff / 3)
		}
	})
	return failures, delay
}

// GaveUp records that the work is not attempted again after its last failure. The member claims the shard again only after a
// refusal period.
func (t *Supervisor) GaveUp(shard int) {
	t.update(shard, func(e *entry, now time.Time) {
		if !e.kept {
			t.refuse(e, now)
		}
		e.claimAt = now.Add(t.period + t.patience)
	})
}

// reloadLimit is the number of consecutive reloads at which a member refuses a shard.
const reloadLimit = 5

// Reloaded records that a request has found the state unusable. It returns the number of consecutive failures.
func (t *Supervisor) Reloaded(shard int, err error) (failures int) {
	t.update(shard, func(e *entry, now time.Time) {
		t.fail(e, now, now, err)
		if e.failures >= reloadLimit && now.Sub(e.failingSince) >= t.patience {
			t.refuse(e, now)
		}
		failures = e.failures
	})
	return failures
}

// Abandoned records that the work has stalled or released its tenure, so that it cannot be attempted again without a
// new claim. It returns the number of consecutive failures.
func (t *Supervisor) Abandoned(shard int, began time.Time, err error) (failures int) {
	return t.AbandonedAt(shard, "", began, err)
}

// AbandonedAt is Abandoned for a partition. position is that of FailedAt.
func (t *Supervisor) AbandonedAt(shard int, position string, began time.Time, err error) (failures int) {
	t.update(shard, func(e *entry, now time.Time) {
		t.fail(e, began, now, err)
		t.failAt(e, position)
		if !e.kept { // Otherwise the shard is refused only if its work ignores the cancellation.
			t.refuse(e, now)
			if errors.Is(err, ownership.ErrStalled) {
				t.stall(e)
			}
		}
		e.claimAt = now.Add(time.Second + e.backoff.Next())
		failures = e.failures
	})
	return failures
}

func (t *Supervisor) fail(e *entry, began, now time.Time, err error) {
	if e.failures == 0 {
		e.failingSince = now
	}
	e.failures++
	e.err = errorText(err)
	e.loading = false
	e.recoverAt = time.Time{}
	e.recovery = min(max(2*now.Sub(began), t.minRecovery), t.maxRecovery)
}

// failAt applies rule 5.
func (t *Supervisor) failAt(e *entry, position string) {
	e.position = position
	e.kept = position != "" && position == e.leftAt && t.sickSince.IsZero()
}

func (t *Supervisor) stall(e *entry) {
	e.stalled = true
	t.stopped.Notify()
}

// lossLimit is the number of expired sessions at which a member refuses the shards that it has lost.
const lossLimit = 3

// Ended takes the error of a tenure whose work will not begin again.
func (t *Supervisor) Ended(shard int, err error) {
	if cause := errors.Unwrap(err); errors.Is(cause, ownership.ErrExpired) || errors.Is(cause, ownership.ErrRefused) {
		t.Lost(shard, cause)
	}
}

// Lost records that a tenure has ended with its session.
func (t *Supervisor) Lost(shard int, err error) {
	t.update(shard, func(e *entry, now time.Time) {
		switch since := now.Sub(t.lostAt); {
		case since > t.maxPeriod:
			t.losses = 1
		case since > t.minRecovery: // Otherwise it is another tenure of the same session.
			t.losses++
		}
		t.lostAt = now
		if t.losses >= lossLimit {
			t.fail(e, now, now, fmt.Errorf("the member's session has expired %d times: %w", t.losses, err))
			t.refuse(e, now)
		}
	})
}

// Discarded records that a state must be unloaded, so that the next one can load.
func (t *Supervisor) Discarded(shard int) {
	t.update(shard, func(e *entry, now time.Time) {
		e.loading = true
		t.awaitStop(e, now)
	})
}

// Unloaded records that nothing uses a state any more.
func (t *Supervisor) Unloaded(shard int) {
	t.update(shard, func(e *entry, _ time.Time) {
		if !e.cancelled {
			e.stalled = false
			e.stallAt = time.Time{}
		}
	})
}

// Cancelled records that the work must return.
func (t *Supervisor) Cancelled(shard int) {
	t.Quarantine.Cancelled(shard)
	t.update(shard, func(e *entry, now time.Time) {
		e.cancelled = true
		t.awaitStop(e, now)
	})
}

func (t *Supervisor) awaitStop(e *entry, now time.Time) {
	e.recoverAt = time.Time{}
	if !e.stalled {
		e.stallAt = now.Add(t.stop)
	}
}

// Returned records that the work and its requests have returned.
func (t *Supervisor) Returned(shard int) {
	t.update(shard, func(e *entry, _ time.Time) {
		e.working = false
		e.cancelled = false
		e.quarantine = ""
		e.loading = false
		e.stalled = false
		e.stallAt = time.Time{}
		e.recoverAt = time.Time{}
		t.stopped.Notify()
	})
}
