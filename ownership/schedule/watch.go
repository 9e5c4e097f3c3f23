package schedule

import (
	"context"
	"fmt"
	"time"

	"github.com/tenure-go/tenure/internal/base/storewatch"
	"github.com/tenure-go/tenure/internal/base/wake"
	"github.com/tenure-go/tenure/internal/scheduling/jobs"
	"github.com/tenure-go/tenure/internal/sharding/supervise"
	"github.com/tenure-go/tenure/ownership"
)

// watch cancels a run whose fence keeps failing, and reports a run that hangs. A fence retries an outage without returning, so the run
// would keep the lock from a replica that can reach the database.
type watch struct {
	r       *runner
	monitor *storewatch.Monitor
	cancel  context.CancelCauseFunc

	// Set by start.
	nextTick  time.Time     // After the run's tick, or zero if there is none.
	tolerance time.Duration // Shorter errors do not cancel the run.
}

// newWatch returns the context for one attempt. The caller must call close.
func (r *runner) newWatch(ctx context.Context) (context.Context, *watch) {
	w := &watch{r: r}
	ctx, w.cancel = context.WithCancelCause(ctx)
	ctx, w.monitor = storewatch.NewMonitor(ctx, storewatch.Callbacks{OnLimit: w.onLimit, OnWait: w.reportWait})
	return ctx, w
}

func (w *watch) close() {
	w.monitor.Close()
	w.cancel(nil)
}

// onLimit cancels the run. A tick with AtMostOnce would then be lost, so it may wait for its database until the next tick is due.
func (w *watch) onLimit(f storewatch.Failure) {
	if f.Lasted < w.tolerance || w.r.job.AtMostOnce && !w.isNextTickDue() {
		return
	}
	w.cancel(fmt.Errorf("%w for %v, so another replica may try: %w", storewatch.ErrNoSuccess, f.Lasted.Truncate(storewatch.Limit), f.Err))
}

func (w *watch) reportWait(waited time.Duration, err error) {
	w.r.reportTrouble(ownership.TroubleEvent{Kind: ownership.TroubleWaiting, Attempt: 1, Waited: waited, Err: err})
}

func (w *watch) isNextTickDue() bool {
	return !w.nextTick.IsZero() && !w.r.client.Now().Before(w.nextTick)
}

// start is called before the job's function, and stop after it. In between, a run is reported if it shows no progress and delays
// the next tick. Before that tick, a long run is no sign of a hang.
func (w *watch) start(run jobs.Run) (stop func()) {
	w.nextTick = w.r.client.TickAfter(run.Tick)
	w.tolerance = w.r.client.Tolerance()
	w.monitor.Started()
	longCall := supervise.LongCall(w.r.backend.Timing)
	return wake.Every(longCall, longCall/3, func() {
		if idle := w.monitor.Idle(); idle >= longCall && w.isNextTickDue() {
			err := fmt.Errorf("the run for tick %s has not returned, and the next tick is overdue; give the run a timeout, "+
				"or call Tenure.Progress if it is only slow", jobs.Format(run.Tick))
			w.reportWait(idle, err)
		}
	})
}
