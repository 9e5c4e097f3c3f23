package jobs

import (
	"context"
	"fmt"
	"time"

	"github.com/tenure-go/tenure/internal/adapter/sessionfile"
	"github.com/tenure-go/tenure/internal/base/storewatch"
	"github.com/tenure-go/tenure/internal/scheduling/jobstore"
	"github.com/tenure-go/tenure/ownership"
)

// An attempt has three steps, all under the job's lock: store that the tick is running, run it, and store the result.
//
//  1. Each write replaces one revision, so a late one is refused and the record never moves back.
//  2. A process that has the lock and finds a running attempt waits briefly for its result, and then records that as
//     unknown. That refuses the former owner's result.
//  3. A start is stored only if the tenure is still held after the record was read. So a former owner cannot replace
//     what its successor wrote.
//  4. An operator's call changes the record without the lock, but leaves a running attempt in it. So an attempt whose write
//     is refused continues with the stored record, as long as that shows the attempt as running.

// manyInterruptions is how many interruptions of one tick are worth a report. One deployment can cause a few.
const manyInterruptions = 5

// attempt is a start that was sent.
type attempt struct {
	run Run // The start, and then the result.
	// The result is written into record, as this revision. That is the start's own revision, unless the start is known to be stored.
	record    Record
	revision  int64
	tolerance time.Duration
	announce  bool // The start has replaced another schedule. The announcement follows the run, so that it cannot delay it.
}

// rebase applies rule 4. It returns false if the cached record does not show the attempt as running.
func (c *Client) rebase(a *attempt) bool {
	stored := c.record.Run
	if stored.Result != Running || stored.Owner != a.run.Owner || stored.Token != a.run.Token || !stored.Started.Equal(a.run.Started) {
		return false
	}
	a.run.Stopped = stored.Stopped
	a.record = c.record
	a.revision = c.entry.Revision + 1
	return true
}

// Begin stores the start of the step that plan returns for the current record, if that is ready. The caller holds the
// job's lock as t. If Begin returns true, the caller must run the tick and call Finish.
func (c *Client) Begin(ctx context.Context, t *ownership.Tenure, plan func() (Plan, error)) (Run, bool, error) {
	if err := c.Load(ctx); err != nil {
		return Run{}, false, err
	}
	for {
		if err := t.Ensure(0); err != nil {
			return Run{}, false, err
		}
		if c.Running() {
			if err := c.recordUnknown(ctx, t); err != nil {
				return Run{}, false, err
			}
			continue
		}
		p, err := plan()
		if err != nil || !p.Ready(c.Now()) {
			return Run{}, false, err
		}
		if err := c.checkClock(ctx); err != nil {
			return Run{}, false, err
		}
		started, err := c.start(ctx, t, p)
		if err != nil || started {
			return c.record.Run, started, err
		}
	}
}

// awaitResult reports whether the record changes within half a TTL. After an outage, the process of a finished attempt
// may only be slower to reconnect. The wait ends early if that process is known to have exited.
func (c *Client) awaitResult(ctx context.Context, progress func()) (changed bool, _ error) {
	const polls = 15
	for range polls {
		exited := c.awaitExit(ctx, c.backend.Timing.TTL/2/polls)
		if ctx.Err() != nil {
			return false, context.Cause(ctx)
		}
		progress() // Timing.Stall can be shorter than this wait.
		entry, err := c.Peek(ctx)
		if err != nil {
			return false, err
		}
		if entry.Revision != c.entry.Revision {
			return true, c.adopt(entry)
		}
		if exited {
			break
		}
	}
	return false, nil
}

// awaitExit returns true at once if the process of the recorded attempt is known to have exited, and otherwise false after limit.
func (c *Client) awaitExit(ctx context.Context, limit time.Duration) bool {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	if sessionfile.HasExited(ctx, c.backend.Hints, c.record.Run.Owner) {
		return true
	}
	<-ctx.Done()
	return false
}

// recordUnknown applies rule 2. The former owner may have crashed before it reported the missed ticks.
func (c *Client) recordUnknown(ctx context.Context, t *ownership.Tenure) error {
	if changed, err := c.awaitResult(ctx, t.Progress); changed || err != nil {
		return err
	}
	if err := t.Ensure(0); err != nil {
		return err
	}
	record := c.record
	record.Run.Result = Unknown
	record.Run.Failures++
	record.Run.Ended = c.Now()
	record.Crashes++
	if record.Run.Attempts == 1 && record.Run.Missed.Count > 0 {
		c.reporter.Missed(record.Run)
	}
	err := fmt.Errorf("%w, because %s lost the lock before it recorded a result", ownership.ErrUnknown, record.Run.Owner)
	if !c.job.unfinished(record.Run) {
		err = fmt.Errorf("%w; %w", err, ErrGivenUp)
	}
	c.reporter.Incomplete(record.Run, err)
	_, err = c.replace(ctx, c.job.withResult(record, record.Run))
	return err
}

// start returns false if another process has changed the record.
func (c *Client) start(ctx context.Context, t *ownership.Tenure, p Plan) (bool, error) {
	before := c.record
	record, err := c.startedRecord(t, p)
	if err != nil {
		return false, err
	}
	value, err := record.encode()
	if err != nil {
		return false, err
	}
	if !p.Retry && !p.Manual { // Before the write, so that a crash cannot lose the report.
		c.reportReplaced(before, p.Tick)
	}
	a := &attempt{run: record.Run, record: record, revision: c.entry.Revision + 1}
	if before.Run.MetOutage() {
		a.tolerance = toleranceAfter(before.Run, p.Retry)
	}
	_, err = c.save(ctx, jobstore.Entry{Revision: a.revision, Value: value})
	if err == nil && !c.rebase(a) {
		return false, nil
	}
	a.announce = c.noteReplaced(before, record, c.Now())
	c.attempt = a
	if err == nil {
		err = ctx.Err()
	}
	if err != nil {
		// The tick has not run, so even an at-most-once job may attempt it again.
		a.run.Attempts--
		_ = c.Finish(ctx, Interrupted, nil) // Load tries again.
		return false, err
	}
	if err := c.job.scheduleChange(before, c.Now()); err != nil {
		c.reporter.Warn(err)
	}
	if n := before.Run.Attempts - before.Run.Failures; p.Retry && before.Run.Result == Interrupted && !before.Run.MetOutage() && n >= manyInterruptions {
		c.reporter.Incomplete(before.Run, fmt.Errorf("the tick has been interrupted %d times, and starts again; a run must fit between two restarts", n))
	}
	if record.Run.Attempts == 1 && record.Run.Missed.Count > 0 {
		c.reporter.Missed(record.Run)
	}
	return true, nil
}

// reportReplaced reports the unfinished runs that a new tick replaces.
func (c *Client) reportReplaced(before Record, tick time.Time) {
	for _, run := range []Run{before.Postponed, before.Run} {
		if c.job.unfinished(run) {
			c.reporter.Incomplete(run, fmt.Errorf("its result is %s, and %w for tick %s", run.describe(), ErrGivenUp, Format(tick)))
		}
	}
}

// startedRecord returns the record with the plan's attempt running.
func (c *Client) startedRecord(t *ownership.Tenure, p Plan) (Record, error) {
	now := c.Now()
	record := c.record
	var err error
	switch {
	case p.Retry:
		record, err = c.job.withSchedule(record, now)
	case p.Manual:
		record, err = c.job.withSchedule(record, now)
		if !record.Run.Manual && c.job.unfinished(record.Run) {
			record.Postponed = record.Run
		}
		record.Requested = time.Time{}
		record.LastManual = p.Tick
		record.Run = Run{Manual: true}
	default:
		if p.Owed { // The position is past the tick.
			record, err = c.job.withSchedule(record, now)
		} else {
			record, err = c.job.withTick(record, p.Tick, p.Missed, now)
		}
		record.Backlog = nil
		record.Missed += int64(p.Missed.Count)
		record.Postponed = Run{}
		record.Run = Run{Missed: p.Missed}
	}
	if !record.Run.Manual && (record.Behind.IsZero() || record.Behind.After(p.Tick)) {
		record.Behind = p.Tick
	}
	record.Service = record.Service || c.job.Service
	record.Run = Run{
		Tick:       p.Tick,
		Result:     Running,
		Attempts:   record.Run.Attempts + 1,
		Failures:   record.Run.Failures,
		AtMostOnce: c.job.AtMostOnce,
		Owner:      t.Owner().String(),
		Token:      t.Token(),
		Started:    now,
		Error:      record.Run.Error,
		Missed:     record.Run.Missed,
		Manual:     record.Run.Manual,
		Merges:     true,
	}
	return record, err
}

// Finish stores the result of the attempt that Begin started, even if ctx or the tenure has ended. After an error, Load
// tries again.
func (c *Client) Finish(ctx context.Context, result Result, cause error) error {
	run := &c.attempt.run
	*run = run.endedAs(result)
	run.Ended = c.Now()
	run.Error = errorText(cause)
	return c.storeResult(context.WithoutCancel(ctx))
}

// Tolerance returns how long the errors of the attempt that Begin started may last, if an outage has ended the job's last attempt. It
// doubles, so that a run that would finish by itself does so in some attempt, on any replica.
func (c *Client) Tolerance() time.Duration { return c.attempt.tolerance }

// toleranceAfter estimates twice the time of a cancelled attempt's errors, which the record lacks. They have lasted no longer than the
// attempt, or than the limit that doubles with each attempt at its tick.
func toleranceAfter(cancelled Run, sameTick bool) time.Duration {
	tolerance := 2 * cancelled.Ended.Sub(cancelled.Started).Truncate(storewatch.Limit)
	if sameTick {
		const maxDoublings = 20
		tolerance = min(tolerance, storewatch.Limit<<min(max(cancelled.Attempts, 0), maxDoublings))
	}
	return tolerance
}

// GivesUp reports whether a result leaves the attempt that Begin started incomplete for ever.
func (c *Client) GivesUp(result Result) bool {
	return result != Completed && !c.job.unfinished(c.attempt.run.endedAs(result))
}

func (run Run) endedAs(result Result) Run {
	run.Result = result
	if result == Failed {
		run.Failures++
	}
	return run
}

// withResult returns the record with its attempt ended. After a manual run, a postponed tick continues.
func (j Job) withResult(r Record, run Run) Record {
	r.Run = run
	switch {
	case r.Postponed != Run{} && !j.unfinished(run):
		r.Run = r.Postponed
		r.Postponed = Run{}
	case run.Result == Completed:
		r.Behind = time.Time{}
	}
	return r
}

// storeResult writes the result of the last attempt, unless that is done.
func (c *Client) storeResult(ctx context.Context) error {
	for a := c.attempt; a != nil; a = c.attempt {
		value, err := c.job.withResult(a.record, a.run).encode()
		if err != nil {
			return err
		}
		if _, err := c.save(ctx, jobstore.Entry{Revision: a.revision, Value: value}); err != nil {
			return err
		}
		if !c.rebase(a) {
			c.attempt = nil
			if a.announce {
				c.announce(ctx)
			}
		}
	}
	return nil
}

// describe returns the result with its error.
func (run Run) describe() string {
	if run.Error == "" {
		return fmt.Sprintf("%q", run.Result)
	}
	return fmt.Sprintf("%q (%s)", run.Result, run.Error)
}
