package jobs

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"time"

	"github.com/tenure-go/tenure/internal/adapter/ctxutil"
	"github.com/tenure-go/tenure/internal/base/retry"
	"github.com/tenure-go/tenure/internal/scheduling/jobstore"
	"github.com/tenure-go/tenure/ownership"
)

var (
	// ErrClock reports clocks that differ by more than MaxSkew.
	ErrClock = errors.New("a clock is wrong")
	// ErrGivenUp reports a tick that has not completed and will not run again.
	ErrGivenUp = errors.New("it is given up")
)

// Reporter receives what a job's user should know.
type Reporter interface {
	// Missed reports the ticks before the run's that were never started.
	Missed(run Run)
	// Incomplete reports a run of any process that was given up, or whose result is unknown.
	Incomplete(run Run, err error)
	// Warn reports a wrong clock or schedule.
	Warn(err error)
}

// Client reads and writes the record of one job. It is not safe for concurrent use.
type Client struct {
	job      Job
	backend  jobstore.Backend
	reporter Reporter

	timeout *ctxutil.Timeout
	// Now is the wall clock.
	Now func() time.Time

	entry  jobstore.Entry // As last read or written.
	record Record         // Decoded from entry.
	// since is the position that a missing record gets. It follows the record, so that a process that outlives the
	// backend's data neither repeats nor skips a tick.
	since time.Time

	restoredAt time.Time // When Register last replaced another schedule.
	reportedAt time.Time // When it last reported that.
	recheckAt  time.Time // Shortly after the next tick of the replaced schedule, or zero.

	attempt *attempt // The last attempt, until its result is stored.

	warnedOf time.Time // The last result of Record.ahead that was reported.
	warnedAt time.Time
}

// NewClient sends no request.
func NewClient(job Job, backend jobstore.Backend, reporter Reporter, now func() time.Time) *Client {
	utc := func() time.Time { return now().UTC() }
	created := utc()
	if job.Seen.IsZero() {
		job.Seen = created
	}
	return &Client{job: job, backend: backend, timeout: ctxutil.NewTimeout(backend.Timing.RequestTimeout), reporter: reporter, Now: utc, since: created}
}

// Revision returns that of the cached record.
func (c *Client) Revision() int64 { return c.entry.Revision }

// Record returns the cached record.
func (c *Client) Record() Record { return c.record }

// Running reports whether the cached record shows a run in progress.
func (c *Client) Running() bool { return c.record.Run.Result == Running }

// Unrecorded reports whether the result of an attempt has yet to be stored.
func (c *Client) Unrecorded() bool { return c.attempt != nil }

// Period returns the time between the next two ticks.
func (c *Client) Period() time.Duration { return c.job.period(c.Now()) }

// TickAfter returns the first tick after t, or zero if there is none. Plan returns the error of a schedule that fails.
func (c *Client) TickAfter(t time.Time) time.Time {
	tick, err := c.job.after(t)
	if err != nil {
		return time.Time{}
	}
	return tick
}

// Due is [Record.Due] for the cached record.
func (c *Client) Due() time.Time {
	now := c.Now()
	if _, exists := c.record.position(now); !exists {
		next, _ := c.job.after(c.since) // Register returns the error.
		return c.record.Due(next)
	}
	u, _ := c.job.upcoming(c.record, now) // Plan returns the error.
	return c.record.Due(u.first())
}

// Plan returns the next step by the cached record. If the job does not exist, the step is due and has no tick; see
// [Client.Register].
func (c *Client) Plan() (Plan, error) {
	now := c.Now()
	c.warnOfClock(now)
	if _, exists := c.record.position(now); !exists {
		return Plan{}, nil
	}
	return c.job.plan(c.record, now)
}

// PlanOnce returns the step of a command that was started for a tick, by the cached record.
func (c *Client) PlanOnce(tick time.Time) (Plan, error) {
	now := c.Now()
	if now.Before(tick) {
		now = tick
	}
	c.warnOfClock(now)
	return c.job.planOnce(c.record, tick, now)
}

// warnOfClock reports each recorded time that lies in the future. It repeats that every minute while it blocks the job.
func (c *Client) warnOfClock(now time.Time) {
	ahead := c.record.ahead(now)
	if ahead.IsZero() {
		return
	}
	position, _ := c.record.position(now)
	blocked := position.After(now.Add(MaxSkew))
	if ahead.Equal(c.warnedOf) && (!blocked || now.Sub(c.warnedAt).Abs() < time.Minute) {
		return
	}
	c.warnedOf = ahead
	c.warnedAt = now
	consequence := "this process runs the earlier ticks that were skipped"
	if blocked {
		consequence = "this process runs nothing until " + Format(position)
	}
	c.reporter.Warn(fmt.Errorf("%w: it is %s here, but the job's record has reached %s; %s; check the clock of every host",
		ErrClock, now.Format(time.RFC3339), ahead.Format(time.RFC3339), consequence))
}

// checkClock compares this process's clock with a server's, if the backend has one.
func (c *Client) checkClock(ctx context.Context) error {
	before := c.Now()
	server, err := ctxutil.Patiently(ctx, c.timeout, func(ctx context.Context) (time.Time, error) {
		return c.backend.Store.ServerTime(ctx, c.job.Name)
	})
	if err != nil {
		return fmt.Errorf("reading the server's clock: %w", err)
	}
	if server.IsZero() || server.After(before.Add(-MaxSkew)) && server.Before(c.Now().Add(MaxSkew)) {
		return nil
	}
	return fmt.Errorf("%w: it is %s here and %s on the server, and they must agree within %v; this process runs nothing until they do",
		ErrClock, before.Format(time.RFC3339), server.UTC().Format(time.RFC3339), MaxSkew)
}

// Load reads the record. It first stores a result that [Client.Finish] could not.
func (c *Client) Load(ctx context.Context) error {
	if err := c.storeResult(ctx); err != nil {
		return err
	}
	entry, err := c.Peek(ctx)
	if err != nil {
		return err
	}
	return c.adopt(entry)
}

// Peek reads the entry without caching it. Unlike the other methods, it can be called concurrently.
func (c *Client) Peek(ctx context.Context) (jobstore.Entry, error) {
	entry, err := ctxutil.Patiently(ctx, c.timeout, func(ctx context.Context) (jobstore.Entry, error) {
		return c.backend.Store.LoadJob(ctx, c.job.Name)
	})
	if err != nil {
		return entry, fmt.Errorf("reading its record: %w", err)
	}
	return entry, nil
}

func (c *Client) adopt(entry jobstore.Entry) error {
	record, err := Decode(entry)
	if err != nil {
		return err
	}
	c.entry = entry
	c.record = record
	if position, exists := record.position(c.Now()); exists {
		c.since = position
	}
	return nil
}

// replace writes the next revision. If another process has written it first, it returns false and caches that process's record.
func (c *Client) replace(ctx context.Context, record Record) (bool, error) {
	value, err := record.encode()
	if err != nil {
		return false, err
	}
	next := jobstore.Entry{Revision: c.entry.Revision + 1, Value: value}
	stored, err := c.save(ctx, next)
	return stored == next, err
}

// saveTimeout bounds the retries of one write, so that a process that cannot write does not keep the job's lock. A slow store
// gets time for three requests.
const saveTimeout = 10 * time.Second

// save repeats a write until its outcome is known, and caches and returns the stored entry.
func (c *Client) save(ctx context.Context, next jobstore.Entry) (jobstore.Entry, error) {
	limit := max(saveTimeout, 3*c.timeout.Next()).Round(time.Second)
	ctx, cancel := context.WithTimeoutCause(ctx, limit, fmt.Errorf("timed out after %v", limit))
	defer cancel()
	backoff := retry.Backoff{Min: 20 * time.Millisecond, Max: time.Second}
	contention := c.newContention()
	for {
		began := time.Now()
		request, cancel := c.timeout.Request(ctx)
		stored, err := c.backend.Store.SaveJob(request, c.job.Name, next)
		cancel()
		if err == nil {
			return stored, c.adopt(stored)
		}
		permanent := errors.Is(err, ownership.ErrInvalid) || errors.Is(err, ownership.ErrClosed) || errors.Is(err, fs.ErrPermission)
		contention.Failed(began)
		if permanent || backoff.Wait(ctx) != nil {
			return stored, fmt.Errorf("writing its record: %w: %w", ownership.ErrUnknown, ctxutil.WithCause(ctx, err))
		}
		if written, found := c.pollUntilDue(ctx, contention, next.Revision); found {
			return written, c.adopt(written)
		}
	}
}

// newContention returns the pauses between the attempts of save. All replicas write a new job's record at once, and on Cassandra
// their attempts time each other out. Other stores have no such contention, so an attempt is always due.
func (c *Client) newContention() *retry.Contention {
	if _, usesPaxos := c.backend.Store.(interface{ HasMonotonicReads() bool }); usesPaxos {
		return &retry.Contention{Max: saveTimeout / 2}
	}
	return &retry.Contention{}
}

// pollUntilDue reads the entry until the next attempt is due or ctx ends. It returns early if some process has written the revision.
func (c *Client) pollUntilDue(ctx context.Context, contention *retry.Contention, revision int64) (_ jobstore.Entry, found bool) {
	const pollEvery = 250 * time.Millisecond
	for !contention.Due() && retry.Sleep(ctx, contention.Shorten(pollEvery)) == nil {
		if entry, err := c.Peek(ctx); err == nil && entry.Revision >= revision {
			return entry, true
		}
	}
	return jobstore.Entry{}, false
}
