package jobs

import (
	"cmp"
	"fmt"
	"time"

	"github.com/tenure-go/tenure/internal/scheduling/jobstore"
)

// A record has no copy of the schedule. A process knows that its schedule is another than the last writer's because they expect
// different ticks after the position. Replicas and commands then follow the same rules:
//
//  1. The process's ticks count from Job.Seen. Earlier ones neither run nor count as missed.
//  2. If the record's next tick was due by then, the job is owed a run. That tick runs, unless one of the process's own is due.
//  3. Until then the record keeps that tick, so that a restart cannot lose it.
//
// A process that started before the change has seen its schedule long ago. So while processes disagree, each runs its own ticks.
//
// The record must not keep the schedule of a process that has left, because a restart would look like a change. So:
//
//  4. A write that replaces another schedule is announced. A replica that finds another schedule stores its own again.
//  5. That replica also reads the record after the other schedule's tick, because it may be unable to read hints.
//  6. A new replica delays the tick of rule 2 until a running replica has had the time to apply rule 4.

const (
	// restoreInterval is the shortest time between two writes of one replica by rule 4.
	restoreInterval = 5 * time.Second
	// formerDelay is the delay of rule 6.
	formerDelay = restoreInterval + 2*jobstore.ChangePoll
	// changeReportInterval is how often a replica reports its writes by rule 4.
	changeReportInterval = 10 * time.Minute
)

// upcoming is the ticks that have not started, as one process sees them.
type upcoming struct {
	from   time.Time // The process's ticks count after this time.
	next   time.Time // The first of them, or zero if the schedule has ended.
	former time.Time // The tick of rule 2, or zero.
}

// first returns the earliest tick that can start.
func (u upcoming) first() time.Time { return cmp.Or(u.former, u.next) }

// upcoming applies rules 1 and 2. The job must exist at now. A forgotten job has no schedule, so any is new to it.
func (j Job) upcoming(r Record, now time.Time) (upcoming, error) {
	position, _ := r.position(now)
	next, err := j.after(position)
	u := upcoming{from: position, next: next}
	if err != nil || !r.Forgotten && !r.expectsOtherThan(next, now) {
		return u, err
	}
	seen := j.Seen
	if seen.After(now) { // The clock has been set back.
		seen = now
	}
	if former := r.NextTick(now); !former.After(seen) {
		u.former = former
	}
	if !next.IsZero() && !next.After(seen) {
		u.from = seen
		u.next, err = j.after(seen)
	}
	return u, err
}

// formerStart applies rule 6. The delay ends at the process's own tick.
func (j Job) formerStart(r Record, u upcoming, now time.Time) time.Time {
	if !r.Service || j.Seen.After(now) {
		return u.former
	}
	start := j.Seen.Add(formerDelay)
	if !u.next.IsZero() && u.next.Before(start) {
		return u.next
	}
	return start
}

// expectsOtherThan reports whether the record is known to have another schedule than one with this tick after the position.
func (r Record) expectsOtherThan(next, now time.Time) bool {
	if _, exists := r.position(now); !exists || !r.ahead(now).IsZero() { // With several clocks, Next can belong to another span.
		return false
	}
	skipped := !r.Next.Equal(r.NextTick(now))
	return !skipped && !next.Equal(r.Next)
}

// FirstSeen returns Job.Seen for a command that started at some time for a tick. A command that cron has started on time was
// in the crontab before its tick. A later start may be by hand, and shows nothing about the past.
func FirstSeen(tick, started time.Time) time.Time {
	if started.Sub(tick) < time.Minute {
		return tick.Add(-time.Nanosecond).UTC()
	}
	return started.UTC()
}

// withSchedule returns the record with this process's schedule, unless rule 3 applies. The job must exist at now.
func (j Job) withSchedule(r Record, now time.Time) (Record, error) {
	u, err := j.upcoming(r, now)
	if err != nil || !u.former.IsZero() {
		return r, err
	}
	r.Spans = r.skippingTo(u.from, now)
	r.Next = u.next
	r.Forgotten = false
	return r, nil
}

// withTick returns the record with this process's schedule, and with its position at or after a new tick.
func (j Job) withTick(r Record, tick time.Time, missed Missed, now time.Time) (Record, error) {
	var u upcoming
	var err error
	if _, exists := r.position(now); exists {
		if u, err = j.upcoming(r, now); err != nil {
			return r, err
		}
	}
	if u.from.Before(tick) {
		r.Spans = r.skippingTo(u.from, now)
	}
	r.Spans = r.covering(tick, missed.Count > 0, now)
	r.Spans = r.skippingTo(u.from, now)
	position, _ := r.position(now)
	r.Next, err = j.after(position)
	r.Forgotten = false
	return r, err
}

// scheduleChange returns an error if the record's writer has another schedule than this process.
func (j Job) scheduleChange(r Record, now time.Time) error {
	position, exists := r.position(now)
	if !exists || r.Forgotten {
		return nil
	}
	next, err := j.after(position)
	if err != nil || !r.expectsOtherThan(next, now) {
		return nil
	}
	u, _ := j.upcoming(r, now) // Plan returns the error.
	return fmt.Errorf("the tick after %s is %s here, but %s in the job's record, so this schedule counts from its tick %s; "+
		"unless the schedule has just changed, use the same schedule and time zone everywhere",
		Format(position), Format(next), Format(r.Next), Format(u.next))
}
