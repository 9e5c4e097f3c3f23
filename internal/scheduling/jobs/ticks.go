package jobs

import (
	"time"

	"github.com/tenure-go/tenure/internal/base/usercode"
	"github.com/tenure-go/tenure/ownership"
)

// Job is the part of a job that decides its ticks.
type Job struct {
	Name       string
	Next       func(time.Time) time.Time
	AtMostOnce bool
	// Seen is when this process first had the schedule; see [Job.upcoming]. NewClient sets it if it is zero.
	Seen time.Time
	// Service means that the process keeps running, and so can start manual runs.
	Service bool
}

// Format returns a tick as errors and commands show it.
func Format(tick time.Time) string { return tick.UTC().Format(time.RFC3339Nano) }

// lastYear is the last one that the stored format can express.
const lastYear = 9999

// after returns the first tick after t, or zero if there is none. The schedule always gets UTC, so that its ticks do not
// depend on the process's time zone.
func (j Job) after(t time.Time) (time.Time, error) {
	var tick time.Time
	err := usercode.Recover(func() error {
		tick = j.Next(t.UTC()).UTC()
		return nil
	})
	switch {
	case err != nil:
		return tick, ownership.Invalid("Schedule.Next("+Format(t)+")", "a panic", "must return a time", err.Error())
	case tick.IsZero() || tick.Year() > lastYear:
		return time.Time{}, nil
	case !tick.After(t):
		return tick, ownership.Invalid("Schedule.Next("+Format(t)+")", Format(tick), "must be later than its argument", "correct the schedule")
	}
	return tick, nil
}

func errNoTick(after time.Time) error {
	return ownership.Invalid("Schedule.Next("+Format(after)+")", "the zero time", "must be a tick", "check that the schedule names a date that exists and has not passed")
}

// MaxCounted bounds the missed ticks that are counted at once.
const MaxCounted = 10_000

// latest returns the last tick up to now, and the ticks that it skips. first is the first tick that is due.
func (j Job) latest(first, now time.Time) (time.Time, Missed, error) {
	tick := first
	var missed Missed
	for missed.Count < MaxCounted {
		next, err := j.after(tick)
		if err != nil || next.IsZero() || next.After(now) {
			return tick, missed, err
		}
		missed = Missed{First: first, Count: missed.Count + 1}
		tick = next
	}
	last, err := j.lastBetween(tick, now)
	if last.IsZero() {
		return tick, missed, err
	}
	return last, missed, err
}

// lastBetween returns the last tick that is after from and not after to, or zero. It uses a binary search.
func (j Job) lastBetween(from, to time.Time) (time.Time, error) {
	last, err := j.after(from)
	if err != nil || last.IsZero() || last.After(to) { // A schedule without ticks can need seconds for each call.
		return time.Time{}, err
	}
	for low, high := last, to; low.Before(high); {
		middle := low.Add(high.Sub(low) / 2)
		tick, err := j.after(middle)
		switch {
		case err != nil:
			return time.Time{}, err
		case tick.IsZero() || tick.After(to):
			high = middle
		default:
			last = tick
			low = tick
		}
	}
	return last, nil
}

// Tolerance is how early a command may start and still belong to the coming tick.
const Tolerance = 5 * time.Second

// TickOf returns the tick that a command which started at the given time belongs to: the last one, unless the next one is
// nearer and within Tolerance. It returns zero if the schedule has none.
func (j Job) TickOf(started time.Time) (time.Time, error) {
	const longestGap = 40 // In years, between two 29 Februaries on the same weekday.
	last, err := j.lastBetween(started.AddDate(-longestGap, 0, -1), started)
	if err != nil {
		return last, err
	}
	next, err := j.after(started)
	if err != nil || next.IsZero() {
		return last, err
	}
	if early := next.Sub(started); early <= Tolerance && early < started.Sub(last) {
		return next, nil
	}
	return last, nil
}

// period returns the time between the next two ticks after t. It is a hint for timers.
func (j Job) period(t time.Time) time.Duration {
	first, _ := j.after(t)
	if first.IsZero() {
		return time.Hour
	}
	second, _ := j.after(first)
	if !second.After(first) {
		return time.Hour
	}
	return second.Sub(first)
}
