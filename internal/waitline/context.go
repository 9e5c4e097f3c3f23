package waitline

import (
	"context"
	"sync"
)

// attemptContext has the values of the call that started an attempt. It ends with the error and the cause of the call that
// had the attempt last. A context from context.WithCancelCause would report that call's timeout as a cancellation.
type attemptContext struct {
	context.Context // holds the cause
	cancel          context.CancelCauseFunc
	// done is not the channel of the embedded context. Package context therefore gives derived contexts the result of Err.
	done chan struct{}
	once sync.Once
	err  error
}

func newAttemptContext(values context.Context) *attemptContext {
	ctx, cancel := context.WithCancelCause(context.WithoutCancel(values))
	return &attemptContext{Context: ctx, cancel: cancel, done: make(chan struct{})}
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
