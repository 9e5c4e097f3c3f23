package jobs

import (
	"cmp"
	"time"
)

// Plan is a job's next step.
type Plan struct {
	At     time.Time // When the step is due; zero means at once.
	Tick   time.Time // What to run. It is zero if there is nothing yet; plan again at At.
	Retry  bool      // Tick is that of the record's run.
	Manual bool      // Tick is the id of the record's request.
	Owed   bool      // Tick is from the record's backlog.
	Missed Missed    // The ticks that a new Tick skips.
}

// Ready reports whether the tick may start.
func (p Plan) Ready(now time.Time) bool { return !p.Tick.IsZero() && !now.Before(p.At) }

const (
	// MinFailures is how often a tick must fail before a later tick may replace it. A manual run is then given up.
	MinFailures = 3

	firstRetry      = time.Second
	firstCrashRetry = time.Minute
	lastRetry       = 10 * time.Minute
)

// plan returns the next step of a process that keeps running. The job must exist at now. A requested run goes first, except:
//
//  1. It waits for an earlier manual run, and for a tick that was interrupted. A failed tick may fail for long, so it is postponed.
//  2. A tick that is due goes between two manual runs, so that requests cannot block the schedule.
func (j Job) plan(r Record, now time.Time) (Plan, error) {
	if r.Run.Manual && j.mayRetry(r.Run, now) {
		return Plan{At: r.Run.retryAt(now), Tick: r.Run.Tick, Retry: true}, nil
	}
	p, err := j.planTick(r, now)
	if err != nil || r.Requested.IsZero() {
		return p, err
	}
	interrupted := p.Retry && r.Run.Result != Failed
	if p.Ready(now) && (interrupted || r.Run.Manual) {
		return p, nil
	}
	return Plan{Tick: r.Requested, Manual: true}, nil
}

// planTick returns the next step of the schedule.
//
//  1. A tick that has not completed runs again before any later one, because its effects may be incomplete.
//  2. After MinFailures it does so only until the next tick is due, so that one bad tick cannot block the job.
//  3. Otherwise the latest due tick runs.
//
// A paused job has a step without a tick at each of its ticks, in which [Client.Register] skips that tick.
func (j Job) planTick(r Record, now time.Time) (Plan, error) {
	u, err := j.upcoming(r, now)
	if err != nil {
		return Plan{}, err
	}
	backlog, err := j.owed(r, now)
	if err != nil {
		return Plan{}, err
	}
	next := cmp.Or(backlog.first, u.first())
	if j.mayRetry(r.Run, now) && !r.IsPaused() {
		at := r.Run.retryAt(now)
		replaced := r.Run.Failures >= MinFailures && !next.IsZero() && (!now.Before(next) || !at.Before(next))
		if !replaced {
			return Plan{At: at, Tick: r.Run.Tick, Retry: true}, nil
		}
	}
	if next.IsZero() {
		return Plan{}, errNoTick(u.from)
	}
	p, err := j.planUpcoming(r, u, now)
	return backlog.addTo(p, now), err
}

// planUpcoming returns the step for the ticks after the position.
func (j Job) planUpcoming(r Record, u upcoming, now time.Time) (Plan, error) {
	next := u.first()
	if next.IsZero() || now.Before(next) || r.IsPaused() {
		return Plan{At: next}, nil
	}
	if u.next.IsZero() || now.Before(u.next) {
		return Plan{At: j.formerStart(r, u, now), Tick: u.former}, nil
	}
	tick, missed, err := j.latest(u.next, now)
	return Plan{At: next, Tick: tick, Missed: missed}, err
}

// planOnce returns the only step of a command that was started for a tick, which is not after now. The command runs only
// once, so it takes an unfinished or former tick only if its own cannot start.
func (j Job) planOnce(r Record, tick, now time.Time) (Plan, error) {
	if r.IsPaused() {
		return Plan{}, nil
	}
	backlog, err := j.owed(r, now)
	if err != nil {
		return Plan{}, err
	}
	first := tick
	if position, exists := r.position(now); exists && (!r.Forgotten || !position.Before(tick)) {
		u, err := j.upcoming(r, now)
		switch {
		case err != nil:
			return Plan{}, err
		case u.from.Before(tick):
			first = u.next
		case j.mayRetry(r.Run, now):
			return Plan{Tick: r.Run.Tick, Retry: true}, nil
		default:
			return backlog.addTo(Plan{Tick: u.former}, now), nil
		}
	}
	latest, missed, err := j.latest(first, now)
	return backlog.addTo(Plan{Tick: latest, Missed: missed}, now), err
}

// mayRetry reports whether this process may attempt the run's tick again.
func (j Job) mayRetry(run Run, now time.Time) bool {
	return j.unfinished(run) && !run.Tick.After(now.Add(MaxSkew))
}

// unfinished reports whether the run's tick needs another attempt.
func (j Job) unfinished(run Run) bool {
	if run.Tick.IsZero() || run.Result == Completed {
		return false
	}
	if run.Stopped || run.Manual && run.Failures >= MinFailures {
		return false
	}
	atMostOnce := j.AtMostOnce || run.AtMostOnce
	return !atMostOnce || run.Attempts == 0
}

// retryAt returns when the next attempt is due, or zero. All processes share the backoff. A crash is retried at
// once until the tick has failed MinFailures times. Its backoff is then longer, because the tick may be what kills its processes.
func (run Run) retryAt(now time.Time) time.Time {
	switch {
	case run.Ended.After(now.Add(MaxSkew)):
	case run.Result == Failed:
		return run.Ended.Add(doubled(firstRetry, run.Failures-1))
	case run.Result == Unknown && run.Failures >= MinFailures:
		return run.Ended.Add(doubled(firstCrashRetry, run.Failures-MinFailures))
	}
	return time.Time{}
}

func doubled(backoff time.Duration, times int) time.Duration {
	for i := 0; i < times && backoff < lastRetry; i++ {
		backoff *= 2
	}
	return min(backoff, lastRetry)
}
