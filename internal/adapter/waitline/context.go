package waitline

import (
	"context"
	"sync"
	"sync/atomic"
)

// attemptContext has the values of the call that had an attempt last, so that a trace shows the requests of the call that waits. It
// ends with that call's error and cause. A context from context.WithCancelCause would report that call's timeout as a cancellation.
type attemptContext struct {
	context.Context // holds the cause
	cancel          context.CancelCauseFunc
	values          *currentValues
	// done is not the channel of the embedded context. Package context therefore gives derived contexts the result of Err.
	done chan struct{}
	once sync.Once
	err  error
}

// currentValues is a context that never ends, and has the values of another one.
type currentValues struct {
	context.Context
	source atomic.Pointer[context.Context]
}

func (v *currentValues) Value(key any) any {
	if source := v.source.Load(); source != nil {
		return (*source).Value(key)
	}
	return nil
}

func newAttemptContext(a *attempt) *attemptContext {
	values := &currentValues{Context: context.Background()}
	ctx, cancel := context.WithCancelCause(context.WithValue(values, attemptKey{}, a))
	return &attemptContext{Context: ctx, cancel: cancel, values: values, done: make(chan struct{})}
}

func (c *attemptContext) useValuesOf(ctx context.Context) {
	values := context.WithoutCancel(ctx)
	c.values.source.Store(&values)
}

// endLike ends c with the error and the cause of a context that has ended. Only the first call counts.
func (c *attemptContext) endLike(ended context.Context) {
	c.once.Do(func() {
		c.err = ended.Err()
		c.cancel(context.Cause(ended))
		close(c.done)
	})
}

func (c *attemptContext) Done() <-chan struct{} { return c.done }

func (c *attemptContext) Err() error {
	if c.Context.Err() == nil {
		return nil
	}
	<-c.done // endLike is about to close it.
	return c.err
}

// AfterFunc lets package context derive a context without a goroutine.
func (c *attemptContext) AfterFunc(f func()) (stop func() bool) {
	return context.AfterFunc(c.Context, f)
}
