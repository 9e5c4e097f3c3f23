package schedule

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/tenure-go/tenure/internal/adapter/ctxutil"
	"github.com/tenure-go/tenure/internal/scheduling/jobs"
	"github.com/tenure-go/tenure/ownership"
)

// Backend is where jobs are stored: an Ownership of package cassandra, kafka or memory, or an Observer of the first two. An
// Observer joins no group and opens no session, but needs the permission to write for the calls that take a Backend.
//
// If such a call returns [ownership.ErrUnknown], it may have taken effect.
type Backend interface {
	Holder(ctx context.Context, resource string) (ownership.Holder, error)
}

// These errors mean that a call has had no effect. Match them with errors.Is.
var (
	// ErrNoJob means that no process has stored a job of that name, or that it was forgotten.
	ErrNoJob = jobs.ErrNoJob
	// ErrRunning means that [Forget] has waited for a run, which did not end within half of Timing.TTL.
	ErrRunning = jobs.ErrRunning
	// ErrNoReplica means that no replica has started the run that [RunNow] requested.
	ErrNoReplica = jobs.ErrNoReplica
)

// Pause keeps a job's ticks from starting until [Resume], on every replica and from cron. It takes effect before it returns. A run in
// progress continues, and a run that [RunNow] has queued is withdrawn. One that it has started gets no further attempt. A paused job
// is never overdue. To stop a run, also revoke its lock.
func Pause(ctx context.Context, b Backend, name string) error {
	return steer(ctx, b, "pausing", name, (*jobs.Operator).Pause)
}

// Resume ends a pause, if there is one. The job continues with a tick that is unfinished or was due before the pause, and then
// with its next one. The ticks that passed during the pause neither run nor count as missed.
func Resume(ctx context.Context, b Backend, name string) error {
	return steer(ctx, b, "resuming", name, (*jobs.Operator).Resume)
}

// RunNow makes one replica run a job once, even if it is paused. It returns the id that Job.Run gets in place of a tick: the time of
// the request, ending in one nanosecond. Keep that fraction in an operation id. The run is retried like a tick, until it has failed
// three times or [Pause] is called.
//
// RunNow returns when the run has started, which takes about 2 s, or when it is queued behind a run in progress. Calls share a
// run that has not started. If none starts within 20 s or before ctx ends, RunNow withdraws the request and returns
// [ErrNoReplica]. The withdrawal can outlast ctx by 10 s.
func RunNow(ctx context.Context, b Backend, name string) (id time.Time, _ error) {
	err := steer(ctx, b, "running", name, func(o *jobs.Operator, ctx context.Context) (err error) {
		id, err = o.RunNow(ctx)
		return err
	})
	return id, err
}

// Forget removes a retired job's results, its pause and any unfinished tick, so that it is no longer listed or overdue. A
// small marker stays, which keeps past ticks from running again.
//
// Forget stops no replica. A process that still has the job stores it again, and runs its next tick.
func Forget(ctx context.Context, b Backend, name string) error {
	return steer(ctx, b, "forgetting", name, (*jobs.Operator).Forget)
}

func steer(ctx context.Context, b Backend, verb, name string, call func(*jobs.Operator, context.Context) error) error {
	backend, err := backendOf(b)
	if ctx == nil {
		err = errors.Join(err, ctxutil.ErrNil)
	}
	err = errors.Join(err, ownership.CheckResource(name))
	if err == nil && backend.Closing.Err() != nil {
		err = ownership.ErrClosed
	}
	if err == nil {
		err = context.Cause(ctx)
	}
	if err == nil {
		ctx, stop := ctxutil.CancelWith(ctx, backend.Closing)
		defer stop()
		err = call(jobs.NewOperator(name, backend, b.Holder), ctx)
	}
	if err != nil {
		return fmt.Errorf("%s job %.60q: %w", verb, name, err)
	}
	return nil
}
