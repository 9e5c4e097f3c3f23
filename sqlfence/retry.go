package sqlfence

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/tenure-go/tenure/internal/base/retry"
	"github.com/tenure-go/tenure/internal/base/storewatch"
	"github.com/tenure-go/tenure/ownership"
)

// retrier paces and reports the attempts of one call.
type retrier struct {
	w             *Writer
	backoff       retry.Backoff
	began         time.Time
	failures      int
	timeouts      int
	last          error
	commitTimeout time.Duration
	minTimeout    time.Duration // of internal transactions
	suspects      int           // the pooled connections that may be tried without a backoff
}

func (w *Writer) newRetrier() *retrier {
	return &retrier{w: w, backoff: retry.Backoff{Min: 5 * time.Millisecond, Max: 500 * time.Millisecond}, began: time.Now(), commitTimeout: time.Second}
}

// timeout grows with each one that has fired, so that a slow login, pool or statement fits in some attempt.
func (r *retrier) timeout() time.Duration {
	return r.w.f.cfg.Timeout + time.Duration(r.timeouts)*time.Second
}

// transact runs one attempt of a transaction without a user's function. Its timeout starts at a second, so that a wait
// for the lock is reported early, and grows for a slow database. The commit's timeout grows further, because on MySQL each
// abandoned commit keeps a connection until the replica answers.
func (r *retrier) transact(ctx context.Context, body func(*transaction) error, opening ...string) result {
	f := r.w.f
	timeout := min(time.Duration(r.failures+1)*time.Second, r.timeout())
	timeout = max(timeout, f.shortestTimeout(), r.minTimeout)
	opts := txOptions{isolation: f.sql.lockIsolation, timeout: timeout, commitTimeout: max(timeout, r.commitTimeout), internal: true, opening: opening}
	res := r.w.transact(ctx, opts, body)
	if res.mayHaveCommitted && errors.Is(res.err, errTimeout) {
		r.commitTimeout = min(2*r.commitTimeout, time.Minute)
	}
	return res
}

// shortestTimeout lets a distant database accept a connection, or prepare and run a statement. BEGIN waits for no lock, so its
// duration shows the distance.
func (f *Fence) shortestTimeout() time.Duration {
	const roundTrips = 5
	return min(roundTrips*time.Duration(f.roundTrip.Load()), f.cfg.Timeout)
}

// retryInternal repeats a transaction without a user's function until it commits, or body returns errRollback.
func (w *Writer) retryInternal(ctx context.Context, body func(*transaction) error) error {
	for r := w.newRetrier(); ; {
		res := r.transact(ctx, body)
		if res.err == nil || errors.Is(res.err, errRollback) {
			return nil
		}
		if err := r.wait(ctx, res.err, isTransient(res.err)); err != nil {
			return err
		}
	}
}

// wait takes an attempt's error. It returns nil after a backoff if the caller should retry, and otherwise the final error.
//
// After a failover every idle connection may lead to the former primary, and the pool opens a new one only when it has no other.
// So after one useless connection, the others are tried and discarded without a backoff.
func (r *retrier) wait(ctx context.Context, err error, retryable bool) error {
	if ctx.Err() != nil {
		return errors.Join(context.Cause(ctx), r.last)
	}
	if !retryable {
		return err
	}
	r.last = err
	if errors.Is(err, errTimeout) {
		r.timeouts++
	}
	if errors.Is(err, errReadOnly) || errors.Is(err, errBrokenConnection) {
		if r.suspects > 0 {
			r.suspects--
			return nil
		}
		r.suspects = r.w.f.db.Stats().Idle
	}
	r.report(err)
	r.recordFailure(ctx, err)
	storewatch.Unanswered(ctx)
	if r.backoff.Wait(ctx) != nil {
		return errors.Join(context.Cause(ctx), r.last)
	}
	return nil
}

func (r *retrier) report(err error) {
	r.failures++
	e := ownership.TroubleEvent{
		Kind:     ownership.TroubleOutage,
		Resource: r.w.stamp.Resource, Owner: ownership.ParseOwner(r.w.stamp.Owner),
		Attempt: r.failures, Waited: time.Since(r.began), Err: fmt.Errorf("%s: %w", r.w.location(), err),
	}
	r.w.outage.Failed(r.w.f.cfg.Hooks, e)
}

// recordFailure tells the monitors of leaders and jobs. An error of the server, such as a refused connection, says nothing about a statement
// that is running, so it counts only for the work that gets it.
func (r *retrier) recordFailure(ctx context.Context, err error) {
	located := fmt.Errorf("%s: %w", r.w.location(), err)
	switch f := r.w.f; {
	case isWait(err):
	case isServerError(err):
		f.refusals.Failed(time.Now(), located)
		storewatch.MonitorOf(ctx).Check(&f.refusals, r.began)
	default:
		f.server.Failed(time.Now(), located)
	}
}
