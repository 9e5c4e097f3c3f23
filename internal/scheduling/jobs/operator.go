package jobs

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/tenure-go/tenure/internal/base/retry"
	"github.com/tenure-go/tenure/internal/scheduling/jobstore"
	"github.com/tenure-go/tenure/ownership"
)

// An operator changes a job by writing the next revision of its record, without the lock:
//
//  1. Every start replaces one revision too, so no start can overlook the change. The announcement only wakes the replicas early.
//  2. Each change can be applied twice, because a refused write may be the repetition of one that was stored.
//  3. A call writes even if the record needs no change. That refuses a late write of an earlier call.

var (
	// ErrNoJob reports a name without a record.
	ErrNoJob = errors.New("no such job is stored")
	// ErrRunning reports a call that had no effect because of a run in progress.
	ErrRunning = errors.New("a run is in progress")
	// ErrNoReplica reports a manual run that has not started and will not start.
	ErrNoReplica = errors.New("no replica has accepted the run")
)

const (
	// startTimeout is how long a manual run may take to start. With default timings it covers the takeover of a crashed run.
	startTimeout = 20 * time.Second
	startPoll    = 250 * time.Millisecond
)

// Operator steers one job. It needs no schedule and no session. It is not safe for concurrent use.
type Operator struct {
	client *Client
	holder func(context.Context, string) (ownership.Holder, error)
}

// NewOperator sends no request. holder reads the holder of a resource.
func NewOperator(name string, backend jobstore.Backend, holder func(context.Context, string) (ownership.Holder, error)) *Operator {
	return &Operator{client: NewClient(Job{Name: name}, backend, nil, time.Now), holder: holder}
}

// Pause keeps scheduled ticks from starting, withdraws a request that has not started, and ends the retries of one that has.
func (o *Operator) Pause(ctx context.Context) error {
	return o.change(ctx, func(r Record) (Record, error) {
		if !r.IsPaused() {
			r.Paused = o.client.Now()
		}
		r.Requested = time.Time{}
		if r.Run.Manual && r.Run.Result != Completed {
			r.Run.Stopped = true
			if r.Run.Result != Running {
				r = o.client.job.withResult(r, r.Run)
			}
		}
		return r, checkNotForgotten(r)
	})
}

// Resume ends a pause, and skips those of its ticks that no process has skipped yet.
func (o *Operator) Resume(ctx context.Context) error {
	if err := o.client.checkClock(ctx); err != nil {
		return err
	}
	return o.change(ctx, func(r Record) (Record, error) {
		if now := o.client.Now(); r.IsPaused() && !now.Before(r.Next) {
			next := r.NextTick(now)
			if position, exists := r.position(now); exists && !next.IsZero() {
				r.Period = next.Sub(position)
			}
			r.Backlog = r.backlogBeforeSkip(next, now)
			r.Spans = r.skippingTo(now, now)
		}
		r.Paused = time.Time{}
		return r, checkNotForgotten(r)
	})
}

// Forget replaces the record by a marker. Without the marker's revision a late write could restore the job, and without its
// spans a process that still has the job could repeat a tick. LastManual tells a waiting RunNow whether its run has started.
func (o *Operator) Forget(ctx context.Context) error {
	if err := o.client.checkClock(ctx); err != nil {
		return err
	}
	err := o.write(ctx, false, func(r Record) (Record, error) {
		if r.Forgotten {
			return r, nil
		}
		now := o.client.Now()
		return Record{Spans: r.skippingTo(now, now), Forgotten: true, LastManual: r.LastManual}, nil
	})
	if err != nil {
		return err
	}
	// A Kafka log keeps the previous revision until the next write. If this one fails, a repeated call makes up for it.
	_, _ = o.client.replace(ctx, o.client.record)
	o.client.announce(ctx)
	return nil
}

// RunNow requests a manual run, and returns its id when it has started or waits behind a run in progress. Otherwise it
// withdraws the request, so that the job does not run at some unexpected later time.
func (o *Operator) RunNow(ctx context.Context) (time.Time, error) {
	if err := o.client.checkClock(ctx); err != nil {
		return time.Time{}, err
	}
	var id time.Time
	err := o.write(ctx, true, func(r Record) (Record, error) {
		switch {
		case !id.IsZero() && r.hasStarted(id):
		case r.Forgotten:
			return r, ErrNoJob
		case !r.Requested.IsZero():
			id = r.Requested
		case !r.Service:
			return r, fmt.Errorf("%w, because the job runs from cron; start its command by hand without --once-per", ErrNoReplica)
		default:
			id = r.newID(o.client.Now())
			r.Requested = id
		}
		return r, nil
	})
	if !id.IsZero() && o.client.record.hasStarted(id) {
		return id, nil
	}
	if err != nil {
		return time.Time{}, err
	}
	announceErr := o.client.backend.Announce(ctx, o.client.job.Name)
	if o.awaitStart(ctx, id) {
		return id, nil
	}
	withdrawErr := o.withdraw(context.WithoutCancel(ctx), id)
	switch record := o.client.record; {
	case record.hasStarted(id):
		return id, nil
	case withdrawErr != nil:
		return id, fmt.Errorf("run %s has not started, and may still start: %w", Format(id), withdrawErr)
	}
	err = fmt.Errorf("%w, so the request is withdrawn; check that a replica is up, that it may read hints, and that nobody holds the job's lock", ErrNoReplica)
	return time.Time{}, errors.Join(err, announceErr, context.Cause(ctx))
}

// newID returns the id of a manual run. It ends in 1 ms and 1 ns, so it differs from the ticks of ordinary schedules even after
// it is rounded to milliseconds.
func (r Record) newID(now time.Time) time.Time {
	const step = 10 * time.Millisecond
	id := now.Truncate(step).Add(time.Millisecond + time.Nanosecond)
	if !id.After(r.LastManual) && r.LastManual.Sub(id) <= MaxSkew {
		return r.LastManual.Add(step)
	}
	return id
}

func (r Record) hasStarted(id time.Time) bool {
	return r.Run.Tick.Equal(id) || !r.Requested.Equal(id) && !r.LastManual.Before(id)
}

// awaitStart reports whether the requested run has started, or is the next one after a run in progress.
func (o *Operator) awaitStart(ctx context.Context, id time.Time) bool {
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	for o.client.record.Requested.Equal(id) {
		if alive, _ := o.runIsAlive(ctx); alive {
			return true
		}
		if retry.Sleep(ctx, startPoll) != nil {
			return false
		}
		_ = o.client.Load(ctx) // The withdrawal reports a lasting failure.
	}
	return o.client.record.hasStarted(id)
}

// withdraw removes a request, unless it has left the record.
func (o *Operator) withdraw(ctx context.Context, id time.Time) error {
	for o.client.record.Requested.Equal(id) {
		record := o.client.record
		record.Requested = time.Time{}
		if _, err := o.client.replace(ctx, record); err != nil {
			return err
		}
	}
	return nil
}

func checkNotForgotten(r Record) error {
	if r.Forgotten {
		return ErrNoJob
	}
	return nil
}

// change writes a change that a run in progress need not wait for, and announces it.
func (o *Operator) change(ctx context.Context, apply func(Record) (Record, error)) error {
	err := o.write(ctx, true, apply)
	if err == nil {
		o.client.announce(ctx)
	}
	return err
}

// write applies a change to the current record until it is stored. duringRun permits that while an attempt is running.
func (o *Operator) write(ctx context.Context, duringRun bool, apply func(Record) (Record, error)) error {
	c := o.client
	if err := c.Load(ctx); err != nil {
		return err
	}
	for {
		if c.Revision() == 0 {
			return ErrNoJob
		}
		record, err := apply(c.record)
		if err != nil {
			return err
		}
		if c.Running() && !duringRun {
			changed, err := o.awaitEnd(ctx)
			if err != nil {
				return err
			}
			if changed {
				continue
			}
		}
		if stored, err := c.replace(ctx, record); stored || err != nil {
			return err
		}
	}
}

// awaitEnd waits for a running attempt as long as a successor would. It returns false and no error if the attempt has crashed.
func (o *Operator) awaitEnd(ctx context.Context) (changed bool, _ error) {
	if changed, err := o.client.awaitResult(ctx, func() {}); changed || err != nil {
		return changed, err
	}
	alive, err := o.runIsAlive(ctx)
	if !alive {
		return false, err
	}
	return false, fmt.Errorf("%w on %s, so nothing was changed; try again when it has ended", ErrRunning, o.client.record.Run.Owner)
}

// runIsAlive reports whether the cached record shows a running attempt whose process still has the lock.
func (o *Operator) runIsAlive(ctx context.Context) (bool, error) {
	if !o.client.Running() {
		return false, nil
	}
	h, err := o.holder(ctx, o.client.job.Name)
	return err == nil && h.Token == o.client.record.Run.Token, err
}
