// Package schedule runs a job once per tick across replicas. Every replica calls [Run] with the same name and schedule.
//
//   - A tick whose completion is stored never runs again, and runs of one job do not overlap.
//   - A failed or interrupted tick runs again with the same time, on any replica. Use that time as the operation id of a
//     fenced write, and the effect happens once. For effects that cannot be repeated, set Job.AtMostOnce.
//   - After downtime the latest tick runs, and the ticks before it are reported as missed.
//
// [Pause], [Resume], [RunNow] and [Forget] steer a job from any process.
//
// A job holds its lock only during a run. Between ticks, all jobs of an Ownership share one read every 2 s. Errors are
// reported to the Ownership's OnTrouble hook, which logs them by default.
// docs/guides/scheduled-jobs.md in the repository is the guide.
package schedule

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"time"

	"github.com/tenure-go/tenure/internal/adapter/ctxutil"
	"github.com/tenure-go/tenure/internal/scheduling/jobs"
	"github.com/tenure-go/tenure/internal/scheduling/jobstore"
	"github.com/tenure-go/tenure/ownership"
)

// Job is a function and the times at which it runs.
type Job struct {
	// Name identifies the job's record, and is the resource that a run locks. See [ownership.CheckResource]. Each name keeps a record
	// for ever.
	Name string
	// Schedule gives the ticks. All replicas must use the same one.
	Schedule Schedule
	// Run does the work of one tick, whose time is in UTC. The tick is completed if Run returns nil while ctx is alive.
	// An error or a panic is a failure. ctx ends at shutdown and when t is no longer Held. The run then counts as
	// interrupted, whatever it returns. ctx also ends when a fence has failed for 30 s without a success, so that another
	// replica can try the tick.
	Run func(ctx context.Context, t *ownership.Tenure, tick time.Time) error
	// AtMostOnce gives each tick one attempt. A tick that fails or is interrupted is reported, and does not run again.
	AtMostOnce bool
	// ShutdownGrace is how long a run may continue after the context of [Run] has ended, so that a deployment need not
	// interrupt it. Closing the Ownership interrupts it at once. Default 0.
	ShutdownGrace time.Duration
}

// Run takes part in running the job until ctx ends or own is closed. It then waits for a run in progress, records its
// result, and returns the cause of ctx or [ownership.ErrClosed]. own must come from package cassandra, kafka or memory.
//
// A new job or a changed schedule starts with the first tick after this call. An unfinished tick of the old schedule is still
// retried. A failed tick is retried after 1 s, and the delay doubles up to 10 minutes. After three failures it is given up when the
// next tick is due.
//
// Run retries backend errors. It returns [ownership.ErrInvalid] for an invalid job, a schedule without a further tick,
// and a Cassandra keyspace without the table for jobs.
func Run(ctx context.Context, own ownership.Ownership, job Job) error {
	return run(ctx, own, job, time.Now)
}

func run(ctx context.Context, own ownership.Ownership, job Job, now func() time.Time) error {
	backend, err := backendOf(own)
	if ctx == nil {
		err = errors.Join(err, ctxutil.ErrNil)
	}
	if err := errors.Join(err, job.validate()); err != nil {
		return fmt.Errorf("schedule.Run: %w", err)
	}
	ctx, stop := ctxutil.CancelWith(ctx, backend.Closing)
	defer stop()
	changed, unsubscribe := backend.Subscribe(job.Name)
	defer unsubscribe()
	r := &runner{own: own, job: job, backend: backend, changed: changed}
	r.client = jobs.NewClient(jobs.Job{Name: job.Name, Next: job.Schedule.Next, AtMostOnce: job.AtMostOnce, Service: true}, backend, r, now)
	return r.loop(ctx)
}

func backendOf(own Backend) (jobstore.Backend, error) {
	backend := jobstore.BackendOf(own)
	if backend.Store == nil {
		return backend, ownership.Invalid("own", fmt.Sprintf("a %T", own), "must be able to store jobs",
			"pass the result of a successful Open or New of package cassandra, kafka or memory, without a wrapper")
	}
	return backend, nil
}

func (j Job) validate() error {
	errs := []error{ownership.CheckResource(j.Name), checkSchedule(j.Schedule)}
	if j.Run == nil {
		errs = append(errs, ownership.Invalid("Job.Run", "nil", "must be a function", "pass the work of one tick"))
	}
	if j.ShutdownGrace < 0 {
		errs = append(errs, ownership.Invalid("Job.ShutdownGrace", j.ShutdownGrace, "must not be negative", "leave it 0 to interrupt a run at once"))
	}
	return errors.Join(errs...)
}

func checkSchedule(s Schedule) error {
	if v := reflect.ValueOf(s); s == nil || v.Kind() == reflect.Pointer && v.IsNil() {
		return ownership.Invalid("Job.Schedule", "nil", "must be a schedule", "use Every, or check the error of the cron parser")
	}
	switch s := s.(type) {
	case every:
		if time.Duration(s) < MinPeriod {
			return ownership.Invalid("the period of Every", time.Duration(s), fmt.Sprintf("must be at least %v", MinPeriod), "check its unit")
		}
	case wallClock:
		if s.location == nil {
			return ownership.Invalid("the location of WallClock", "nil", "must be a time zone", "check the error of time.LoadLocation")
		}
		return checkSchedule(s.times)
	}
	return nil
}
