package partition

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/tenure-go/tenure/internal/blame"
	"github.com/tenure-go/tenure/internal/supervise"
)

// outageAfter is how long a takeover or a write may go without a sign of progress. A fence retries an outage without
// returning, so a member that cannot reach its database would otherwise keep its partitions.
const outageAfter = 7 * time.Second

var errNoResponse = errors.New("the database does not respond")

// enter publishes the status while the tenure is held.
func (l *Loop) enter(ctx context.Context) (leave func(), _ error) {
	l.Owner.SetKind(l.Target.Kind())
	draining, release := l.Owner.DrainContext(ctx)
	stop := l.Owner.Monitor(draining, l.observe)
	return func() {
		l.Owner.Stopped()
		stop()
		release()
		l.Owner.Leave()
	}, nil
}

// observe is called about once a second.
func (l *Loop) observe() {
	activity := l.Target.Activity()
	l.Owner.SetCurrentRecord(activity.Record)
	began, working := l.Owner.WorkingSince()
	quiet := latest(began, activity.Progress)
	if !working || time.Since(quiet) < outageAfter {
		return
	}
	l.Retrying(latest(quiet, l.outageReport), errNoResponse)
	l.outageReport = time.Now()
	if l.Owner.SetOutage(began, errNoResponse.Error()) {
		l.Owner.Report(supervise.Failure{Err: errNoResponse, Try: 1}.Trouble(l.Owner.Tenure))
	}
}

func latest(times ...time.Time) time.Time { return slices.MaxFunc(times, time.Time.Compare) }

// fail publishes and reports the failure of an attempt.
func (l *Loop) fail(f supervise.Failure) (giveUp bool) {
	if f.Final { // The hooks learn of it from the tenure.
		return false
	}
	record, bad := l.locate(f)
	l.Owner.Failed(blame.Describe(f.Err, l.Target.Describe(f.Err)), record, bad)
	event := f.Trouble(l.Owner.Tenure)
	if l.hasRun {
		event.Err = fmt.Errorf("processing the partition: %w", f.Err)
	}
	l.Owner.Report(event)
	return l.hasRun && l.OnFailure(f)
}

// locate returns the record at which an attempt has failed, and whether that record is the cause. It names only the next record,
// so that skipping it cannot drop another. If the error names none, a Worker's batches shrink until one record is left.
func (l *Loop) locate(f supervise.Failure) (record *int64, bad bool) {
	pending := l.Pending()
	if !l.hasRun || !pending.Complete || pending.Records == 0 {
		return nil, false
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if offset, bad := blame.RecordOf(f.Err); offset == pending.First {
		l.sizer.Failed(1, f.Err) // Its retries then repeat no later record.
		return &offset, bad
	}
	if kind := l.Target.Kind(); !kind.Worker || kind.External {
		return nil, false
	}
	if f.Try > 1 || l.sizer.IsSearching() { // One failure is often a restart.
		l.sizer.Failed(pending.Records, f.Err)
	}
	if pending.Records > 1 {
		return nil, false
	}
	return &pending.First, false
}
