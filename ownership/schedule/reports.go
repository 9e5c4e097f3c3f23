package schedule

import (
	"fmt"
	"time"

	"github.com/tenure-go/tenure/internal/adapter/hookutil"
	"github.com/tenure-go/tenure/internal/scheduling/jobs"
	"github.com/tenure-go/tenure/ownership"
)

// These errors are reported to OnTrouble. Match them with errors.Is.
var (
	// ErrClock means that this process's clock differs by more than a minute from the server's, or is that far behind
	// the job's record.
	ErrClock = jobs.ErrClock
	// ErrGivenUp means that a tick has not completed and will not run again. The error is a [*RunError].
	ErrGivenUp = jobs.ErrGivenUp
)

// MissedError reports ticks that were never started, because no replica was up or an earlier run took too long. The
// replica that skips them reports it to OnTrouble. After a crash, the next replica can report the same ticks again.
type MissedError struct {
	First  time.Time // The first missed tick.
	Before time.Time // The tick that runs instead. All ticks from First until this one were missed.
	Count  int       // The number of missed ticks, counted up to 10,000.
}

// Error names the ticks.
func (e *MissedError) Error() string {
	count := fmt.Sprint(e.Count)
	switch e.Count {
	case 1:
		return fmt.Sprintf("tick %s was missed, and tick %s runs instead", jobs.Format(e.First), jobs.Format(e.Before))
	case jobs.MaxCounted:
		count = "at least " + count
	}
	return fmt.Sprintf("%s ticks from %s were missed, and tick %s runs instead", count, jobs.Format(e.First), jobs.Format(e.Before))
}

// RunError reports to OnTrouble a tick that was started and has not completed. Err is the error of Job.Run, or the
// reason why the tenure ended. It matches [ownership.ErrUnknown] if a replica crashed during the run, and [ErrGivenUp]
// if the tick will not run again.
type RunError struct {
	Tick    time.Time
	Attempt int // From 1, over all replicas.
	Err     error
}

// Error names the tick and the cause.
func (e *RunError) Error() string {
	return fmt.Sprintf("tick %s, attempt %d: %v", jobs.Format(e.Tick), e.Attempt, e.Err)
}

// Unwrap returns Err.
func (e *RunError) Unwrap() error { return e.Err }

// HookDue is called when a job's due time changes, when it is paused or resumed, and when [Run] returns. Add it to the
// Ownership's hooks.
type HookDue interface {
	OnDue(DueEvent)
}

func init() { hookutil.Register[HookDue]() }

// DueEvent is one replica's view of a job.
type DueEvent struct {
	Name  string
	Owner ownership.Owner // The reporting replica.
	// Due is the time after which the job is overdue. It is the next tick, unless an attempt has failed or was
	// interrupted since the last completed run. It is then the first of those ticks.
	Due time.Time
	// Paused means that the job is never overdue; see [Pause]. Ignore Due then.
	Paused bool
	// Closed means that Run has returned. Due is then zero.
	Closed bool
}

// Missed implements [jobs.Reporter].
func (r *runner) Missed(run jobs.Run) {
	err := &MissedError{First: run.Missed.First, Before: run.Tick, Count: run.Missed.Count}
	r.reportTrouble(ownership.TroubleEvent{Kind: ownership.TroubleJob, Attempt: 1, Err: err})
}

// Incomplete implements [jobs.Reporter].
func (r *runner) Incomplete(run jobs.Run, err error) {
	r.reportTrouble(ownership.TroubleEvent{Kind: ownership.TroubleJob, Attempt: max(run.Attempts, 1), Err: &RunError{Tick: run.Tick, Attempt: run.Attempts, Err: err}})
}

// Warn implements [jobs.Reporter].
func (r *runner) Warn(err error) {
	r.reportTrouble(ownership.TroubleEvent{Kind: ownership.TroubleConfig, Attempt: 1, Err: err})
}

func (r *runner) reportTrouble(e ownership.TroubleEvent) {
	e.Resource = r.job.Name
	e.Owner = r.backend.Owner
	hookutil.Report(r.backend.Hooks, e)
}

// reportDue calls HookDue if the due time or the pause has changed.
func (r *runner) reportDue() {
	r.reportDueAs(DueEvent{Due: r.client.Due(), Paused: r.client.Record().IsPaused()})
}

func (r *runner) reportDueAs(e DueEvent) {
	if !e.Due.Equal(r.due.Due) || e.Paused != r.due.Paused {
		r.due = e
		r.sendDue(e)
	}
}

func (r *runner) sendDue(e DueEvent) {
	e.Name = r.job.Name
	e.Owner = r.backend.Owner
	ownership.Each(r.backend.Hooks, func(h HookDue) { h.OnDue(e) })
}
