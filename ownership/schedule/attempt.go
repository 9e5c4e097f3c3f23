package schedule

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/tenure-go/tenure/internal/adapter/ctxutil"
	"github.com/tenure-go/tenure/internal/base/access"
	"github.com/tenure-go/tenure/internal/base/retry"
	"github.com/tenure-go/tenure/internal/base/storewatch"
	"github.com/tenure-go/tenure/internal/base/usercode"
	"github.com/tenure-go/tenure/internal/scheduling/jobs"
	"github.com/tenure-go/tenure/ownership"
)

// attemptOnce makes one attempt in the tenure's first period in state Held.
func (r *runner) attemptOnce(ctx context.Context, t *ownership.Tenure, started func()) (err error) {
	once, stop := withGrace(ctx, r.job.ShutdownGrace)
	defer stop()
	once, watch := r.newWatch(once)
	defer watch.close()
	access.Of(t).Run(once, func(work context.Context, t *ownership.Tenure) error {
		defer stop()
		err = r.attempt(ctx, work, t, watch, started)
		return nil
	})
	return err
}

// withGrace returns a context that ends some time after ctx, with its cause.
func withGrace(ctx context.Context, grace time.Duration) (context.Context, func()) {
	if grace == 0 {
		return context.WithCancel(ctx)
	}
	later, cancel := context.WithCancelCause(context.WithoutCancel(ctx))
	unlink := context.AfterFunc(ctx, func() {
		_ = retry.Sleep(later, grace)
		cancel(context.Cause(ctx))
	})
	return later, func() {
		unlink()
		cancel(nil)
	}
}

// attempt starts the tick while ctx lasts, and runs it under work, which also ends when t leaves Held.
func (r *runner) attempt(ctx, work context.Context, t *ownership.Tenure, watch *watch, started func()) error {
	starting, stop := ctxutil.CancelWith(work, ctx)
	run, ok, err := r.client.Begin(starting, t, r.planUnderLock)
	stop()
	started()
	if err != nil {
		r.yield.since = r.client.Now()
	}
	if !ok {
		r.stale = true // The run that this replica has waited for may have kept it from registering.
		return err
	}
	r.reportDue()
	stopFollowing := r.followPause(work)
	stopWatching := watch.start(run)
	err = usercode.Call(func() error { return r.job.Run(work, t, run.Tick) })
	result, cause := resultOf(work, t, err)
	stopWatching()
	stopFollowing() // This waits, and a cancellation meanwhile must not repeat a finished run.
	lostTenure := errors.Is(cause, ownership.ErrNotHeld) && !errors.Is(cause, ownership.ErrClosed)
	failedHere := result == jobs.Failed || lostTenure || errors.Is(cause, storewatch.ErrNoSuccess)
	r.yield.since = time.Time{}
	if failedHere {
		r.yield.since = r.client.Now()
	}
	switch {
	case r.client.GivesUp(result):
		r.Incomplete(run, fmt.Errorf("%w; %w", cause, ErrGivenUp))
	case failedHere:
		r.Incomplete(run, cause)
	}
	return r.client.Finish(ctx, result, cause)
}

// followPause reports a pause or its end during a run, until stop has returned. A long run would otherwise look overdue.
func (r *runner) followPause(ctx context.Context) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var following sync.WaitGroup
	following.Go(func() {
		for {
			select {
			case <-r.changed:
			case <-ctx.Done():
				return
			}
			r.stale = true
			entry, err := r.client.Peek(ctx)
			if err != nil {
				continue // The next step reports a lasting failure.
			}
			if record, err := jobs.Decode(entry); err == nil {
				r.reportDueAs(DueEvent{Due: r.client.Due(), Paused: record.IsPaused()})
			}
		}
	})
	return func() {
		cancel()
		following.Wait()
	}
}

// resultOf judges a run that has returned err. A function that was cancelled can return nil without having done its work.
func resultOf(ctx context.Context, t *ownership.Tenure, err error) (jobs.Result, error) {
	ended := t.Err()
	cancelled := ctx.Err() != nil && !releasedByJob(ended)
	switch {
	case errors.Is(err, usercode.ErrPanicked):
		return jobs.Failed, err
	case errors.Is(ended, ownership.ErrStalled):
		return jobs.Failed, ended
	case cancelled && errors.Is(context.Cause(ctx), storewatch.ErrNoSuccess): // An outage must not use up the tick's attempts.
		return jobs.Interrupted, fmt.Errorf("%s%w", jobs.OutagePrefix, context.Cause(ctx))
	case cancelled:
		return jobs.Interrupted, fmt.Errorf("the run was interrupted: %w", context.Cause(ctx))
	case err != nil:
		return jobs.Failed, err
	}
	return jobs.Completed, nil
}

// releasedByJob reports whether the function has released its own tenure, as with a deferred Release.
func releasedByJob(ended error) bool {
	e, ok := errors.AsType[*ownership.NotHeldError](ended)
	return ok && e.State == ownership.Released && e.Cause == ownership.ErrReleased
}
