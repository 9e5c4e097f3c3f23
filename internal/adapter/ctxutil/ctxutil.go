// Package ctxutil has the context helpers that the adapters and fences share.
package ctxutil

import (
	"context"
	"errors"
	"fmt"

	"github.com/tenure-go/tenure/ownership"
)

// ErrNil is the error for a nil context.
var ErrNil = ownership.Invalid("ctx", "nil", "must not be nil", "pass context.Background() if there is no other")

// CauseOr returns the cause of ctx if ctx has ended, and err otherwise.
func CauseOr(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return err
}

// WithCause adds the cause of ctx to err, if ctx has ended and err does not have that cause. err may be nil.
func WithCause(ctx context.Context, err error) error {
	cause := context.Cause(ctx)
	switch {
	case err == nil:
		return cause
	case cause == nil, errors.Is(err, cause):
		return err
	}
	return fmt.Errorf("%w: %w", cause, err)
}

// Cancelled is a context that has ended, for a Release that must not block.
var Cancelled = func() context.Context {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	return ctx
}()

// CancelWith returns a child of parent that also ends with other, with other's cause. Call stop when done.
func CancelWith(parent, other context.Context) (_ context.Context, stop func()) {
	ctx, cancel := context.WithCancelCause(parent)
	propagate := func() { cancel(context.Cause(other)) }
	if other.Err() != nil { // AfterFunc would cancel asynchronously
		propagate()
	}
	unlink := context.AfterFunc(other, propagate)
	return ctx, func() {
		unlink()
		cancel(nil)
	}
}

// WithValues returns ctx with the values of another context added.
func WithValues(ctx, values context.Context) context.Context { return withValues{ctx, values} }

type withValues struct {
	context.Context
	values context.Context
}

func (c withValues) Value(key any) any {
	if v := c.Context.Value(key); v != nil {
		return v
	}
	return c.values.Value(key)
}
