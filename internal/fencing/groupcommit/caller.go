package groupcommit

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
)

// admission is a caller waiting for room in the queue.
type admission struct {
	size    Size
	granted chan struct{}
}

// Submit queues a call and waits for its verdict. If the queue is full and rebuild is not nil, Submit discards c while
// it waits for room and then calls rebuild, so that blocked callers hold no copy of their values.
func (q *Queue[T]) Submit(ctx context.Context, c *Call[T], rebuild func() (*Call[T], error)) (fence.Verdict, error) {
	tenure := context.Background()
	if q.cfg.Tenure != nil {
		tenure = q.cfg.Tenure.CommitContext()
	}
	q.mu.Lock()
	if !q.fits(c.Size) || len(q.blocked) > 0 {
		a, stop := &admission{c.Size, make(chan struct{})}, q.addWaiter()
		q.blocked = append(q.blocked, a)
		q.mu.Unlock()
		var err error
		if rebuild != nil {
			c = nil
		}
		if reason := q.wait(ctx, tenure, stop, a.granted); reason != nil {
			err = fmt.Errorf("waiting for room in the queue: %w", reason)
		} else if rebuild != nil {
			c, err = rebuild()
		}
		q.mu.Lock()
		if q.withdraw(a); err != nil {
			defer q.mu.Unlock()
			q.admit()
			q.cancelIfUnwanted()
			return fence.NotApplied, err
		}
	}
	c.done, c.waiters = make(chan struct{}), 1
	q.calls, q.size = append(q.calls, c), q.size.plus(c.Size)
	stop := q.addWaiter()
	q.dropIfBroken()
	q.mu.Unlock()
	return q.await(ctx, tenure, stop, c)
}

// Settle waits for the verdict of the call that returned Unknown with err.
func (q *Queue[T]) Settle(ctx context.Context, err error) (fence.Verdict, error) {
	c := q.CallOf(err)
	if c == nil {
		return fence.Unknown, fmt.Errorf("%w: %w", ownership.ErrUnknown, ownership.Invalid("error", fmt.Sprintf("%.200v", err),
			"must be one that this writer returned with Unknown", "other writes need no settling"))
	}
	return q.await(ctx, context.Background(), q.rejoin(c), c)
}

// CallOf returns the call of this queue that returned Unknown with err, or nil.
func (q *Queue[T]) CallOf(err error) *Call[T] {
	if u, ok := errors.AsType[*unknownError[T]](err); ok && u.queue == q {
		return u.call
	}
	return nil
}

// Await keeps the sender working on a sent call whose caller has left, even after the tenure has ended. It returns nil when the
// call has a verdict, or else the error of ctx or of Resolve.
func (q *Queue[T]) Await(ctx context.Context, c *Call[T]) error {
	reason := q.wait(ctx, context.Background(), q.rejoin(c), c.done)
	_, _ = q.leave(c, reason)
	select {
	case <-c.done:
		return nil
	default:
		return reason
	}
}

// rejoin counts a further waiter of a sent call.
func (q *Queue[T]) rejoin(c *Call[T]) *interrupt {
	q.mu.Lock()
	defer q.mu.Unlock()
	if c.state != finished {
		c.waiters++
		q.addWaiter()
	}
	return q.interrupt
}

// unknownError accompanies an Unknown verdict and identifies the call for Settle.
type unknownError[T any] struct {
	error
	queue *Queue[T]
	call  *Call[T]
}

func (e *unknownError[T]) Unwrap() error { return e.error }

// wait returns nil when done is closed, or else the reason to stop waiting.
func (q *Queue[T]) wait(ctx, tenure context.Context, stop *interrupt, done <-chan struct{}) error {
	select {
	case <-done:
		return nil
	case <-ctx.Done():
		if cause := context.Cause(ctx); !errors.Is(cause, ctx.Err()) {
			return fmt.Errorf("%w: %w", ctx.Err(), cause)
		}
		return context.Cause(ctx)
	case <-tenure.Done():
		return cmp.Or(q.cfg.Tenure.CanCommit(), context.Cause(tenure)) // the tenure may be held again by now
	case <-stop.done:
		return stop.err
	case <-q.cfg.Lifetime.Done():
		return ownership.ErrClosed
	}
}

// await returns the verdict of a call. The end of the tenure drops a queued call, but a sent one is still awaited.
func (q *Queue[T]) await(ctx, tenure context.Context, stop *interrupt, c *Call[T]) (fence.Verdict, error) {
	reason := q.wait(ctx, tenure, stop, c.done)
	if reason != nil && !q.dropIfQueued(c, reason) {
		reason = q.wait(ctx, context.Background(), stop, c.done)
		if q.cfg.Grace > 0 && errors.Is(reason, ownership.ErrNotHeld) {
			grace, cancel := context.WithTimeout(context.Background(), q.cfg.Grace)
			_ = q.wait(grace, context.Background(), stop, c.done)
			cancel()
		}
	}
	v, err := q.leave(c, reason)
	if v == fence.Unknown {
		err = &unknownError[T]{err, q, c}
	}
	return v, err
}

// leave ends one caller's wait. A verdict that has arrived meanwhile takes precedence over reason.
func (q *Queue[T]) leave(c *Call[T], reason error) (fence.Verdict, error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	switch c.state {
	case queued:
		q.drop(c, reason)
	case sent:
		c.abandoned = reason
		c.waiters--
		q.waiters--
		q.cancelIfUnwanted()
		if q.cfg.Leave != nil {
			if v, err := q.cfg.Leave(c); v != fence.Unknown {
				return v, err
			}
		}
		if q.lastErr != nil && !errors.Is(reason, q.lastErr) {
			reason = fmt.Errorf("%w: %w", reason, q.lastErr)
		}
		return fence.Unknown, fmt.Errorf("%w: %w", ownership.ErrUnknown, reason)
	}
	return c.verdict, c.err
}

func (q *Queue[T]) dropIfQueued(c *Call[T], reason error) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	if c.state != queued {
		return false
	}
	if q.lastErr != nil && !errors.Is(reason, q.lastErr) {
		reason = fmt.Errorf("%w; last failure: %v", reason, q.lastErr) // not wrapped: another call may have caused it
	}
	q.drop(c, reason)
	return true
}

// The methods below require q.mu.

func (q *Queue[T]) drop(c *Call[T], reason error) {
	if i := slices.Index(q.calls, c); i >= 0 {
		q.calls = slices.Delete(q.calls, i, i+1)
	}
	q.finish(c, Unsent(reason), reason)
	q.cancelIfUnwanted()
}

// addWaiter counts a waiting caller and starts or wakes the sender.
func (q *Queue[T]) addWaiter() *interrupt {
	q.waiters++
	if !q.sending {
		q.sending = q.cfg.Spawn(q.send)
	} else if q.batchReady() {
		q.flush.Notify()
	}
	return q.interrupt
}

func (q *Queue[T]) cancelIfUnwanted() {
	if q.waiters == 0 && q.cancel != nil {
		q.cancel()
	}
}

func (q *Queue[T]) fits(s Size) bool {
	return q.size.Rows == 0 || q.size.plus(s).within(q.cfg.MaxQueued)
}

// admit reserves room for blocked callers, in order.
func (q *Queue[T]) admit() {
	for len(q.blocked) > 0 && q.fits(q.blocked[0].size) {
		a := q.blocked[0]
		q.blocked, q.size = q.blocked[1:], q.size.plus(a.size)
		q.waiters--
		close(a.granted)
	}
}

// withdraw removes a blocked caller, or frees the room reserved for it.
func (q *Queue[T]) withdraw(a *admission) {
	if i := slices.Index(q.blocked, a); i >= 0 {
		q.blocked = slices.Delete(q.blocked, i, i+1)
		q.waiters--
	} else {
		q.size = q.size.minus(a.size)
	}
}
