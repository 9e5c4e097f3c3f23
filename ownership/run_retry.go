package ownership

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tenure-go/tenure/internal/base/retry"
	"github.com/tenure-go/tenure/internal/base/storewatch"
)

const maxBackoff = 5 * time.Second

func newRunBackoff() retry.Backoff {
	return retry.Backoff{Min: 100 * time.Millisecond, Max: maxBackoff}
}

// canRecover reports whether Run retries an error of Acquire even if it matches ErrInvalid.
func canRecover(err error) bool {
	return errors.Is(err, ErrRecoverable) || errors.Is(err, ErrQueueFull)
}

// withRetried adds the last error to the cause of Run's context, if Run was retrying that error.
func withRetried(cause, last error) error {
	if canRecover(last) {
		return fmt.Errorf("%w; the last attempt failed: %w", cause, last)
	}
	return cause
}

// errNoSuccess is why Run cancels a body that keeps failing. It matches ErrRecoverable, because Run tries again.
var errNoSuccess = Recoverable(storewatch.ErrNoSuccess)

// leader runs the body of one call of Run, and reports its failures and recoveries over all its tenures.
type leader struct {
	body func(context.Context, *Tenure) error

	mu           sync.Mutex
	cancelAfter  time.Duration // see mayInterrupt; 0 after a success
	failures     int           // reported since the last success
	firstFailure time.Time
}

// serve is servePeriods, repeated while body returns a recoverable error. It returns errNoSuccess if the caller should let
// another process try.
//
// serve cancels only the body's context, and the tenure stays Held until body has returned. A release before that would let
// another process start beside the work, without ExitOnLoss. See loseIfIgnored for a body that does not return.
func (l *leader) serve(ctx context.Context, t *Tenure) (finished bool, err error) {
	var publishing sync.WaitGroup
	defer publishing.Wait()
	runCtx := ctx
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var running atomic.Bool
	onLimit := func(f storewatch.Failure) {
		l.giveUp(t, cancel, f, running.Load())
		if publish := backendOf(t).Publish; publish != nil {
			publishing.Go(func() { publish(runCtx, t.resource, t.owner.String()) })
		}
	}
	onSuccess := func() {
		if ctx.Err() == nil { // Work that hangs after its cancellation has no errors either.
			l.succeeded(t)
		}
	}
	onWait := func(waited time.Duration, err error) { l.report(t, TroubleWaiting, waited, err) }
	work, monitor := storewatch.NewMonitor(ctx, storewatch.Callbacks{OnLimit: onLimit, OnWait: onWait, OnSuccess: onSuccess})
	defer monitor.Close()
	monitored := func(ctx context.Context, t *Tenure) error {
		monitor.Started()
		defer monitor.Stopped()
		running.Store(true)
		defer running.Store(false)
		return l.body(ctx, t)
	}
	backoff := newRunBackoff()
	for {
		began := time.Now()
		finished, err = servePeriods(work, t, monitored)
		if !finished || !errors.Is(err, ErrRecoverable) {
			return finished, err
		}
		l.report(t, TroubleWorkFailed, 0, err)
		monitor.Failed(err)
		if time.Since(began) >= maxBackoff { // The attempt itself has paced the retries.
			backoff.Reset()
		}
		select {
		case <-time.After(backoff.Next()):
		case <-t.Done():
			return false, err
		case <-ctx.Done():
			if cause := context.Cause(ctx); errors.Is(cause, errNoSuccess) {
				return false, cause
			}
			return false, err
		}
	}
}

// giveUp cancels work that has had no success for storewatch.Limit, if another process can take it over.
//
// The log hook limits lines whose errors end with the same text. So the report begins with the work's last error and ends with what
// Run does. In the other order, the log would suppress it as one more of the work's errors.
func (l *leader) giveUp(t *Tenure, cancel context.CancelCauseFunc, f storewatch.Failure, running bool) {
	kind := TroubleWorkFailed
	if f.Retried {
		kind = TroubleOutage
	}
	err := fmt.Errorf("%w: %w for %v", f.Err, errNoSuccess, f.Lasted.Truncate(storewatch.Limit))
	switch {
	case backendOf(t).Assigned:
		err = fmt.Errorf("%w, and the slot mode cannot move it to another process", err)
	case running && !l.mayInterrupt(f):
		err = fmt.Errorf("%w, and gets more time because it was cancelled before", err)
	default:
		err = fmt.Errorf("%w, so this process releases the resource and queues again", err)
		cancel(err)
	}
	l.report(t, kind, 0, err)
}

// mayInterrupt reports whether to cancel running work. Each cancellation doubles the time for the next, so work that has a success
// after a fixed time of errors reaches it in some tenure.
func (l *leader) mayInterrupt(f storewatch.Failure) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if f.Lasted < l.cancelAfter {
		return false
	}
	l.cancelAfter = 2 * max(l.cancelAfter, storewatch.Limit)
	return true
}

// backendOf returns the zero value for the tenure of a third party's adapter.
func backendOf(t *Tenure) storewatch.Backend {
	if t.backend == nil {
		return storewatch.Backend{}
	}
	return *t.backend
}

// report calls OnTrouble. waited is how long the trouble has lasted before its first report.
func (l *leader) report(t *Tenure, kind TroubleKind, waited time.Duration, err error) {
	l.mu.Lock()
	if l.failures == 0 {
		l.firstFailure = time.Now().Add(-waited)
	}
	l.failures++
	e := TroubleEvent{Kind: kind, Resource: t.resource, Owner: t.owner, Attempt: l.failures, Waited: time.Since(l.firstFailure), Err: err}
	l.mu.Unlock()
	Each(t.hooks, func(h HookTrouble) { h.OnTrouble(e) })
}

// succeeded calls OnRecovery if a failure was reported since the last success.
func (l *leader) succeeded(t *Tenure) {
	l.mu.Lock()
	failed := l.failures > 0
	l.failures = 0
	l.cancelAfter = 0
	l.mu.Unlock()
	if failed {
		Each(t.hooks, func(h HookRecovery) { h.OnRecovery(RecoveryEvent{Resource: t.resource, Owner: t.owner}) })
	}
}

// successorTime is how long a failing leader leaves its resource vacant. A standby of a release without lock queues only polls,
// and would lose every race against the former leader.
const successorTime = 3 * time.Second

// awaitSuccessor waits until another tenure follows t, for at most successorTime. It also returns when own is closed.
func awaitSuccessor(ctx context.Context, own Ownership, t *Tenure) {
	ctx, cancel := context.WithTimeout(ctx, successorTime)
	defer cancel()
	for holder, err := range own.Watch(ctx, t.resource) {
		if err == nil && !holder.Vacant() && holder.Token > t.token {
			return
		}
	}
}
