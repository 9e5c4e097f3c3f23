package run

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/cmd/tenure/internal/backend"
	"github.com/tenure-go/tenure/cmd/tenure/internal/console"
	"github.com/tenure-go/tenure/cmd/tenure/internal/crontab"
	"github.com/tenure-go/tenure/cmd/tenure/internal/supervisor"
	"github.com/tenure-go/tenure/internal/base/retry"
	"github.com/tenure-go/tenure/internal/scheduling/jobs"
	"github.com/tenure-go/tenure/internal/scheduling/jobstore"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/schedule"
)

// oncePer is a run with --once-per. It belongs to the tick at which it started, however long it waits for the lock.
type oncePer struct {
	env    *backend.Env
	job    jobs.Job
	tick   time.Time
	client *jobs.Client
}

// errNothingToRun ends a run whose tick needs no attempt.
var errNothingToRun = console.ExitError{Status: 0}

func newOncePer(env *backend.Env, resource, text string, atMostOnce bool) (*oncePer, error) {
	zone, err := crontabZone()
	if err != nil {
		return nil, err
	}
	ticks, err := parseSchedule(text, zone)
	if err != nil {
		return nil, err
	}
	if rest := crontab.Ignored(text); rest != "" {
		env.Notice("--once-per is %.60q: like cron, it ignores %.20q; write a range as 9-17, and a list as 9,17", text, rest)
	}
	job := jobs.Job{Name: resource, Next: ticks.Next, AtMostOnce: atMostOnce}
	started := time.Now()
	tick, err := job.TickOf(started)
	if err != nil || tick.IsZero() {
		return nil, console.UsageError("--once-per is %.60q: it must name a date that exists", text)
	}
	job.Seen = jobs.FirstSeen(tick, started)
	return &oncePer{env: env, job: job, tick: tick}, nil
}

func (p *oncePer) untilNextTick() time.Duration {
	return time.Until(p.job.Next(p.tick)).Round(time.Second)
}

// outageLimit is how long a command waits for a backend that is down, unless --timeout is set.
const outageLimit = 10 * time.Minute

// connect waits for the tick, and then for the backend, because cron will not start the command again for this tick.
func (p *oncePer) connect(ctx context.Context) (backend.Backend, error) {
	if err := retry.Sleep(ctx, min(time.Until(p.tick), jobs.Tolerance)); err != nil {
		return nil, err
	}
	limit := cmp.Or(p.env.Timeout, min(outageLimit, max(console.DefaultTimeout, p.untilNextTick())))
	ctx = p.env.Bounded(ctx, limit)
	backoff := retry.Backoff{Min: time.Second, Max: 10 * time.Second}
	for down := false; ; down = true {
		began := time.Now()
		attempt, cancel := context.WithTimeout(ctx, cmp.Or(p.env.Timeout, console.DefaultTimeout))
		b, err := p.env.Connect(attempt)
		cancel()
		_, isExit := errors.AsType[console.ExitError](err)
		if err == nil || isExit || backend.IsDenied(err) || errors.Is(err, ownership.ErrInvalid) {
			return b, err
		}
		if !down && !isOutage(err, time.Since(began)) { // A server that is starting gives all kinds of errors.
			return nil, err
		}
		if !down && ctx.Err() == nil {
			p.Warn(fmt.Errorf("retrying for up to %v: %w", limit, err))
		}
		if backoff.Wait(ctx) != nil {
			return nil, err
		}
	}
}

// isOutage reports whether connecting failed because of the servers. The drivers flatten the errors of their timeouts, so
// a slow failure counts too.
func isOutage(err error, took time.Duration) bool {
	_, network := errors.AsType[*net.OpError](err)
	_, noQuorum := errors.AsType[*gocql.RequestErrUnavailable](err)
	return network || noQuorum || took >= 3*time.Second
}

// check reads the record without the lock, and returns errNothingToRun if the tick is finished.
func (p *oncePer) check(ctx context.Context, own ownership.Ownership) error {
	p.client = jobs.NewClient(p.job, jobstore.BackendOf(own), p, time.Now)
	if err := p.retry(ctx, func() error { return p.client.Load(ctx) }); err != nil {
		return err
	}
	plan, err := p.plan()
	if err != nil || !plan.Tick.IsZero() || p.client.Running() { // A running attempt may have crashed, which must be reported.
		return err
	}
	if err := p.client.Register(ctx); err != nil { // No start will store a new schedule, or skip the tick of a paused job.
		p.Warn(err)
	}
	return p.nothingToRun()
}

func (p *oncePer) plan() (jobs.Plan, error) { return p.client.PlanOnce(p.tick) }

// begin records the start and returns the tick to run, or errNothingToRun.
func (p *oncePer) begin(t *ownership.Tenure) (time.Time, error) {
	ctx, cancel := context.WithTimeout(t.Context(), console.DefaultTimeout+p.env.TTL)
	defer cancel()
	var run jobs.Run
	var started bool
	err := p.retry(ctx, func() (err error) {
		run, started, err = p.client.Begin(ctx, t, p.plan)
		return err
	})
	if err == nil && !started {
		err = p.nothingToRun()
	}
	return run.Tick, err
}

// retry repeats a step that may have met a failed node.
func (p *oncePer) retry(ctx context.Context, step func() error) error {
	backoff := retry.Backoff{Min: 100 * time.Millisecond, Max: time.Second}
	for {
		err := step()
		if err == nil {
			return nil
		}
		permanent := backend.IsDenied(err) || errors.Is(err, ownership.ErrInvalid) || errors.Is(err, jobs.ErrClock) || errors.Is(err, jobs.ErrUnreadable)
		if permanent || backoff.Wait(ctx) != nil {
			return fmt.Errorf("job %q: %w", p.job.Name, err)
		}
	}
}

// nothingToRun says why only on a terminal, because cron mails all output.
func (p *oncePer) nothingToRun() error {
	switch {
	case !console.IsTerminal(p.env.Stderr):
	case p.client.Record().IsPaused():
		p.env.Notice("%q is paused; 'tenure job resume' ends the pause", p.job.Name)
	default:
		p.env.Notice("%q gets no further attempt for tick %s; 'tenure status jobs' shows its result", p.job.Name, jobs.Format(p.tick))
	}
	return errNothingToRun
}

// finish records the command's exit status, or the error that stopped it.
func (p *oncePer) finish(ctx context.Context, ended supervisor.Result, stopped error) {
	result := jobs.Completed
	cause := stopped
	switch {
	case ended.TimedOut:
		result = jobs.Failed
	case stopped != nil:
		result = jobs.Interrupted
	case ended.AskedToStop:
		result = jobs.Interrupted
		cause = fmt.Errorf("exit status %d after a signal", ended.Status)
	case ended.Status != 0:
		result = jobs.Failed
		cause = fmt.Errorf("exit status %d", ended.Status)
	}
	p.record(ctx, result, cause)
}

func (p *oncePer) record(ctx context.Context, result jobs.Result, cause error) {
	if err := p.client.Finish(ctx, result, cause); err != nil {
		p.Warn(fmt.Errorf("the result %q may not be recorded, so another host may repeat the tick: %w", result, err))
	}
}

// Missed implements [jobs.Reporter].
func (p *oncePer) Missed(run jobs.Run) {
	p.Warn(&schedule.MissedError{First: run.Missed.First, Before: run.Tick, Count: run.Missed.Count})
}

// Incomplete implements [jobs.Reporter].
func (p *oncePer) Incomplete(run jobs.Run, err error) {
	p.Warn(&schedule.RunError{Tick: run.Tick, Attempt: run.Attempts, Err: err})
}

// Warn implements [jobs.Reporter].
func (p *oncePer) Warn(err error) { p.env.Notice("job %q: %v", p.job.Name, err) }
