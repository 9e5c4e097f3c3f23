package ctxutil

import (
	"context"
	"fmt"
	"time"
)

// NoAnswer is the error of a request that has been unanswered for that long.
type NoAnswer time.Duration

func (n NoAnswer) Error() string {
	return fmt.Sprintf("the store did not answer within %v", time.Duration(n).Round(time.Millisecond))
}

// requestContext remembers the arguments of WithRequestTimeout, for NextRequest.
type requestContext struct {
	context.Context
	caller  context.Context
	timeout time.Duration
}

// WithRequestTimeout bounds one request, with a cause that distinguishes its timeout from the caller's deadline.
func WithRequestTimeout(ctx context.Context, timeout time.Duration) (context.Context, context.CancelFunc) {
	request, cancel := context.WithTimeoutCause(ctx, timeout, NoAnswer(timeout))
	return &requestContext{Context: request, caller: ctx, timeout: timeout}, cancel
}

// NextRequest returns the context for a further request in one call of a store, after the earlier ones were answered. If they all
// shared one timeout, every attempt at that call would fail on a slow server.
//
// If ctx is a result of WithRequestTimeout, the request gets the whole timeout again, and still ends with the caller's context.
// Any other context is returned as it is.
func NextRequest(ctx context.Context) (context.Context, context.CancelFunc) {
	previous, ok := ctx.(*requestContext)
	if !ok {
		return ctx, func() {}
	}
	return WithRequestTimeout(previous.caller, previous.timeout)
}
