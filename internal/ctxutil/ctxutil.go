// Package ctxutil combines contexts.
package ctxutil

import "context"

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
