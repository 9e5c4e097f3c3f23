package ownership

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/tenure-go/tenure/internal/base/lockcall"
)

// lockReleaseTimeout bounds how long a request waits for its release. After that the release continues in the background.
const lockReleaseTimeout = 2 * time.Second

// lockRequest is one call of WithLock, TryWithLock or WithLocks.
type lockRequest struct {
	own       Ownership
	resources []string // sorted and distinct; because all requests acquire in this order, none can wait for another in a cycle
	once      bool     // one attempt
	several   bool     // the call is of WithLocks
	maxWait   time.Duration
	body      func(context.Context, []*Tenure) error // gets the tenures in the order of resources

	call *lockcall.Call
}

func (l *lockRequest) run(ctx context.Context) (LockResult, error) {
	var waiting context.Context
	waiting, l.call = lockcall.Begin(ctx, l.several)
	if l.maxWait > 0 {
		var cancel context.CancelFunc
		waiting, cancel = context.WithTimeout(waiting, l.maxWait)
		defer cancel()
	}
	for _, resource := range l.resources {
		if err := refuseNesting(waiting, l.own, resource); err != nil {
			return NotRun, l.notRun(waiting, err)
		}
	}
	for backoff := newRunBackoff(); ; {
		tenures, err := l.acquire(waiting)
		if err != nil {
			err = l.notRun(waiting, err)
			releaseWithin(ctx, lockReleaseTimeout, tenures...)
			return NotRun, err
		}
		result, err := l.serveOnce(ctx, waiting, tenures)
		if result != NotRun {
			return result, err
		}
		if l.once || backoff.Wait(waiting) != nil { // A tenure has ended before body could start.
			return NotRun, l.notRun(waiting, err)
		}
	}
}

// acquire returns the tenures that it has got, also with an error.
func (l *lockRequest) acquire(ctx context.Context) (tenures []*Tenure, _ error) {
	acquire := l.own.Acquire
	if l.once {
		acquire = l.own.TryAcquire
	}
	began := time.Now()
	var busy error // about the last resource that the call has had to wait for
	for _, resource := range l.resources {
		spent := time.Since(began)
		t, err := acquire(ctx, resource)
		if err != nil && ctx.Err() != nil && busy != nil && spent > time.Since(began)/2 && !errors.Is(err, ErrHeld) {
			return tenures, fmt.Errorf("%w; most of the wait was for earlier names: %w", err, busy)
		}
		if err != nil {
			return tenures, err
		}
		if l.call.TakeBusy() {
			busy = &HeldError{Holder: Holder{Resource: resource}}
		}
		t.setUnused(true) // The wait for the next resource is no stall.
		tenures = append(tenures, t)
	}
	for _, t := range tenures {
		t.setUnused(false)
	}
	return tenures, nil
}

// notRun reports the end of a wait that has failed, and returns the call's error.
func (l *lockRequest) notRun(waiting context.Context, err error) error {
	if waiting.Err() != nil {
		err = endedBy(waiting, err)
	}
	switch {
	case errors.Is(err, ErrHeld) || errors.Is(err, ErrQueueFull):
		l.call.Waited(lockcall.Busy)
	case errors.Is(waiting.Err(), context.Canceled) || errors.Is(err, ErrClosed):
		l.call.Waited(lockcall.Cancelled)
	default:
		l.call.Waited(lockcall.Failed)
	}
	return fmt.Errorf("the work has not run: %w", err)
}

// serveOnce calls body as soon as all tenures are Held, unless one of them or waiting ends first. It then releases the tenures.
func (l *lockRequest) serveOnce(ctx, waiting context.Context, tenures []*Tenure) (LockResult, error) {
	defer releaseWithin(ctx, lockReleaseTimeout, tenures...)
	for {
		exclusive := make([]context.Context, len(tenures))
		for i, t := range tenures {
			if err := t.awaitHeld(waiting); err != nil {
				return NotRun, err
			}
			exclusive[i] = t.CommitContext() // It outlasts Close, during which no other process can acquire the resource.
		}
		if doubtOfAny(exclusive) != nil { // It arose during the wait for a later tenure.
			continue
		}
		var began time.Time
		err := serveAll(ctx, tenures, func(ctx context.Context) error {
			l.call.Waited(lockcall.Acquired)
			began = time.Now()
			return l.body(ctx, tenures)
		})
		if began.IsZero() {
			continue
		}
		doubt := doubtOfAny(exclusive)
		l.call.Held(doubt != nil, time.Since(began))
		if doubt != nil {
			return RanInDoubt, errors.Join(fmt.Errorf("the lock was in doubt while its work ran: %w", doubt), err)
		}
		return Ran, err
	}
}

// serveAll calls body as the work of all tenures, unless one of them is not Held.
func serveAll(ctx context.Context, tenures []*Tenure, body func(context.Context) error) error {
	if len(tenures) == 0 {
		return body(ctx)
	}
	_, err := servePeriod(ctx, tenures[0], func(ctx context.Context, _ *Tenure) error {
		return serveAll(ctx, tenures[1:], body)
	})
	return err
}

// doubtOfAny returns why the CommitContext of a tenure has ended. It returns nil if all are alive, apart from those that the owner
// has released while they were Held, as a body with "defer t.Release(ctx)" does.
func doubtOfAny(exclusive []context.Context) error {
	for _, ctx := range exclusive {
		if ctx.Err() == nil {
			continue
		}
		cause := context.Cause(ctx)
		ended, ok := errors.AsType[*NotHeldError](cause)
		if !ok || ended.State != Released || ended.Cause != ErrReleased {
			return cause
		}
	}
	return nil
}
