// Package lockcall connects a call of ownership.WithLock, TryWithLock or WithLocks to the adapter that serves it, and to that
// adapter's metrics. The call travels in the context of Acquire, so it also passes through a user's wrapper of the Ownership.
package lockcall

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/tenure-go/tenure/internal/base/access"
)

// WaitResult says how the wait for a lock has ended.
type WaitResult string

// The values are labels of a metric.
const (
	Acquired  WaitResult = "acquired"
	Busy      WaitResult = "busy"
	Cancelled WaitResult = "cancelled"
	Failed    WaitResult = "failed"
)

// Observer is the internals of a hook that records the times of locks.
type Observer interface {
	LockWaited(result WaitResult, took time.Duration)
	LockHeld(inDoubt bool, took time.Duration)
}

// Call is one call of a lock function.
type Call struct {
	several   bool
	began     time.Time
	busy      atomic.Bool
	observers atomic.Pointer[[]Observer]
}

type callKey struct{}

// Begin returns a call and the context for its requests. several says that the call may need more than one resource.
func Begin(ctx context.Context, several bool) (context.Context, *Call) {
	c := &Call{several: several, began: time.Now()}
	return context.WithValue(ctx, callKey{}, c), c
}

// NeedsSeveral reports whether ctx belongs to a call that may need more than one resource.
func NeedsSeveral(ctx context.Context) bool {
	c, ok := ctx.Value(callKey{}).(*Call)
	return ok && c.several
}

// UseHooks makes the call of ctx, if there is one, report to an adapter's hooks.
func UseHooks[Hook any](ctx context.Context, hooks []Hook) {
	c, ok := ctx.Value(callKey{}).(*Call)
	if !ok {
		return
	}
	var observers []Observer
	for _, hook := range hooks {
		if o, ok := access.As[Observer](hook); ok {
			observers = append(observers, o)
		}
	}
	c.observers.Store(&observers)
}

// NoteBusy records that the call of ctx, if there is one, has waited for another user of its current resource.
func NoteBusy(ctx context.Context) {
	if c, ok := ctx.Value(callKey{}).(*Call); ok {
		c.busy.Store(true)
	}
}

// TakeBusy reports whether NoteBusy was called since the last TakeBusy.
func (c *Call) TakeBusy() bool { return c.busy.Swap(false) }

// Waited reports the time since Begin.
func (c *Call) Waited(result WaitResult) {
	for _, o := range c.observerList() {
		o.LockWaited(result, time.Since(c.began))
	}
}

// Held reports for how long the call's function has run.
func (c *Call) Held(inDoubt bool, took time.Duration) {
	for _, o := range c.observerList() {
		o.LockHeld(inDoubt, took)
	}
}

func (c *Call) observerList() []Observer {
	if list := c.observers.Load(); list != nil {
		return *list
	}
	return nil
}
