package schedule

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/tenure-go/tenure/internal/adapter/hookutil"
	"github.com/tenure-go/tenure/internal/base/retry"
	"github.com/tenure-go/tenure/internal/scheduling/jobs"
	"github.com/tenure-go/tenure/internal/scheduling/jobstore"
	"github.com/tenure-go/tenure/ownership"
)

// runner is one call of Run.
type runner struct {
	own     ownership.Ownership
	job     Job
	backend jobstore.Backend
	client  *jobs.Client

	changed <-chan struct{} // Receives after an operator's call or a changed schedule.
	stale   bool            // The next step reads the record without waiting.

	due   DueEvent // As last reported.
	yield yield
}

const (
	// maxSleep is how often a waiting job reads the wall clock. Timers ignore a step of that clock and a system suspend.
	maxSleep = 10 * time.Second
	// maxJitter spreads the replicas' claims, so that they rarely contend and each replica wins some.
	maxJitter = 200 * time.Millisecond

	releaseTimeout = 10 * time.Second
)

func (r *runner) loop(ctx context.Context) error {
	defer r.sendDue(DueEvent{Closed: true})
	backoff := retry.Backoff{Min: 100 * time.Millisecond, Max: 5 * time.Second}
	failures := 0
	var firstFailure time.Time
	var retries hookutil.Retries
	for {
		err := r.step(ctx)
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		if err == nil {
			retries.Succeeded(r.backend.Hooks)
			failures = 0
			backoff.Reset()
			continue
		}
		if failures == 0 {
			firstFailure = time.Now()
		}
		failures++
		waited := time.Since(firstFailure)
		if r.isFinal(err, waited) {
			return fmt.Errorf("job %q: %w", r.job.Name, err)
		}
		if !errors.Is(err, ownership.ErrClosed) { // ctx is about to end.
			e := ownership.TroubleEvent{Kind: ownership.TroubleOutage, Resource: r.job.Name, Owner: r.backend.Owner, Attempt: failures, Waited: waited, Err: err}
			retries.Failed(r.backend.Hooks, e)
		}
		if r.client.Unrecorded() { // Another replica waits only briefly for the result.
			backoff.Reset()
		}
		if err := backoff.Wait(ctx); err != nil {
			return err
		}
	}
}

// isFinal reports whether a retry cannot help.
func (r *runner) isFinal(err error, waited time.Duration) bool {
	if errors.Is(err, jobstore.ErrNoTable) {
		// A node may not know yet of a table that was just created. A job that has been running waits for a repair.
		return r.client.Revision() == 0 && waited >= r.backend.Timing.RequestTimeout
	}
	return errors.Is(err, ownership.ErrInvalid) && !errors.Is(err, ownership.ErrQueueFull)
}

// step waits until the cached record has something due, and then makes at most one attempt. Other replicas only advance
// the record, and an announcement ends the wait, so waiting by an old copy is safe.
func (r *runner) step(ctx context.Context) error {
	if err := r.awaitDue(ctx); err != nil {
		return err
	}
	started, err := r.enter(ctx)
	if err != nil {
		return err
	}
	defer started()
	if err := r.client.Load(ctx); err != nil {
		return err
	}
	r.stale = false
	r.yield.observe(r.client.Record(), r.client.Now())
	if err := r.client.Register(ctx); err != nil {
		return err
	}
	r.reportDue()
	plan, err := r.client.Plan()
	if err != nil || !r.client.Running() && (!plan.Ready(r.client.Now()) || r.yielding(plan)) {
		return err
	}
	t, err := r.lock(ctx, started)
	if t == nil {
		return err
	}
	defer func() {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), releaseTimeout)
		defer cancel()
		_ = t.Release(ctx) // It continues in the background.
	}()
	return r.attemptOnce(ctx, t, started)
}

func (r *runner) awaitDue(ctx context.Context) error {
	period := r.client.Period()
	jitter := rand.N(min(maxJitter, period/10) + 1)
	for {
		r.reportDue()
		plan, err := r.client.Plan()
		if err != nil || r.stale || r.client.Running() || r.client.Unrecorded() {
			return err
		}
		wait := r.startTime(plan).Add(jitter).Sub(r.client.Now())
		if at := r.client.RegisterAt(); !at.IsZero() {
			wait = min(wait, at.Sub(r.client.Now()))
		}
		if wait <= 0 {
			return nil
		}
		select {
		case <-time.After(min(wait, maxSleep)):
		case <-r.changed:
			r.stale = true
			return nil
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// startTime returns when this replica may start a step.
func (r *runner) startTime(plan jobs.Plan) time.Time {
	at := plan.At
	if at.Before(r.yield.since) && !r.yield.since.After(r.client.Now()) { // The clock can have been set back.
		at = r.yield.since
	}
	return at.Add(r.yield.delay(r.client.Period()))
}

// yielding reports whether the step is left to the other replicas for now.
func (r *runner) yielding(plan jobs.Plan) bool { return r.startTime(plan).After(r.client.Now()) }

// planUnderLock returns no step while this replica yields. It can get the lock then by waiting for another one's run.
func (r *runner) planUnderLock() (jobs.Plan, error) {
	r.yield.observe(r.client.Record(), r.client.Now())
	plan, err := r.client.Plan()
	if r.yielding(plan) {
		return jobs.Plan{}, err
	}
	return plan, err
}

// enter waits for a place among the jobs that are being started. The result frees it, and can be called again.
func (r *runner) enter(ctx context.Context) (func(), error) {
	select {
	case r.backend.Starts <- struct{}{}:
		return sync.OnceFunc(func() { <-r.backend.Starts }), nil
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
}
