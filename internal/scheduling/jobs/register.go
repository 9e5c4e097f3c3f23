package jobs

import (
	"context"
	"time"
)

// Register makes the changes to the record that need no lock, and leaves a running attempt alone. It creates a job that the
// cached record does not have, and skips the due ticks of a paused one. It also replaces another schedule, at a bounded rate.
func (c *Client) Register(ctx context.Context) error {
	for {
		now := c.Now()
		if !now.Before(c.recheckAt) {
			c.recheckAt = time.Time{}
		}
		if _, exists := c.record.position(now); !exists {
			return c.create(ctx, now)
		}
		if c.Running() {
			return nil
		}
		if done, err := c.update(ctx, now); done || err != nil {
			return err
		}
	}
}

// RegisterAt returns when a replica must call Load and Register even if no step is due. It is zero while all schedules agree.
func (c *Client) RegisterAt() time.Time {
	now := c.Now()
	u, err := c.job.upcoming(c.record, now)
	if err != nil || !u.former.IsZero() || c.job.scheduleChange(c.record, now) == nil {
		return c.recheckAt
	}
	if isRecent(c.restoredAt, restoreInterval, now) {
		return c.restoredAt.Add(restoreInterval)
	}
	return now
}

// isRecent is false after the clock has been set back.
func isRecent(t time.Time, interval time.Duration, now time.Time) bool {
	return !t.After(now) && now.Sub(t) < interval
}

// noteReplaced applies rule 5 of a schedule change, and reports whether a write needs an announcement by rule 4.
func (c *Client) noteReplaced(before, written Record, now time.Time) bool {
	if c.job.scheduleChange(before, now) == nil || written.Next.Equal(before.Next) {
		return false
	}
	c.recheckAt = now.Add(restoreInterval)
	if before.Next.After(now) {
		c.recheckAt = before.Next.Add(restoreInterval)
	}
	return written.Service
}

// announce ignores a failure, because the replicas read the record at the next tick anyway.
func (c *Client) announce(ctx context.Context) {
	_ = c.backend.Announce(ctx, c.job.Name)
}

// create starts the job with the first tick after NewClient.
func (c *Client) create(ctx context.Context, now time.Time) (err error) {
	if c.since.After(now.Add(MaxSkew)) { // The clock has been set back.
		c.since = now
	}
	record := c.record
	record.Spans = record.covering(c.since, true, now)
	record.Service = record.Service || c.job.Service
	record.Forgotten = false
	position, _ := record.position(now)
	if record.Next, err = c.job.after(position); err != nil {
		return err
	}
	if record.Next.IsZero() {
		return errNoTick(position)
	}
	_, err = c.replaceByClock(ctx, record)
	return err
}

// update returns false if another process has changed the record first.
func (c *Client) update(ctx context.Context, now time.Time) (bool, error) {
	before := c.record
	u, err := c.job.upcoming(before, now)
	if err != nil {
		return false, err
	}
	var change error
	if u.former.IsZero() && !isRecent(c.restoredAt, restoreInterval, now) { // Otherwise a later call or start reports it.
		change = c.job.scheduleChange(before, now)
	}
	record := before
	skip := before.IsPaused() && !u.first().IsZero() && !now.Before(u.first())
	lacksNext := before.NextTick(now).IsZero() && !u.next.IsZero() && before.ahead(now).IsZero()
	unannounced := c.job.Service && !before.Service
	switch {
	case change != nil && u.next.IsZero():
		return false, errNoTick(u.from)
	case skip:
		record, err = c.job.withDueTicksSkipped(before, u, now)
		record.Backlog = before.backlogBeforeSkip(u.first(), now)
	case change != nil || lacksNext || before.Forgotten:
		record, err = c.job.withSchedule(before, now)
	case !unannounced:
		return true, nil
	}
	if err != nil {
		return false, err
	}
	record.Service = record.Service || c.job.Service
	if stored, err := c.replaceByClock(ctx, record); !stored || err != nil {
		return false, err
	}
	if change != nil {
		c.restoredAt = now
	}
	if change != nil && !isRecent(c.reportedAt, changeReportInterval, now) {
		c.reportedAt = now
		c.reporter.Warn(change)
	}
	if c.noteReplaced(before, record, now) {
		c.announce(context.WithoutCancel(ctx))
	}
	return true, nil
}

// withDueTicksSkipped returns the record as if the latest due tick had started, but counts no tick as missed.
func (j Job) withDueTicksSkipped(r Record, u upcoming, now time.Time) (Record, error) {
	if u.next.IsZero() || now.Before(u.next) {
		return j.withTick(r, u.former, Missed{}, now)
	}
	tick, missed, err := j.latest(u.next, now)
	if err != nil {
		return r, err
	}
	return j.withTick(r, tick, missed, now)
}

// replaceByClock is replace for a record that depends on this process's clock.
func (c *Client) replaceByClock(ctx context.Context, record Record) (bool, error) {
	if err := c.checkClock(ctx); err != nil {
		return false, err
	}
	return c.replace(ctx, record)
}
