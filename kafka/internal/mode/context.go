package mode

import (
	"context"

	"github.com/tenure-go/tenure/internal/adapter/ctxutil"
	"github.com/tenure-go/tenure/ownership"
)

// UntilClosed validates a caller's context, and derives one that ends with ErrClosed when closing ends.
func UntilClosed(ctx, closing context.Context) (_ context.Context, leave func(), _ error) {
	if ctx == nil {
		return nil, nil, ctxutil.ErrNil
	}
	if ctx.Err() != nil {
		return nil, nil, context.Cause(ctx)
	}
	if closing.Err() != nil {
		return nil, nil, ownership.ErrClosed
	}
	ctx, cancel := context.WithCancelCause(ctx)
	stop := context.AfterFunc(closing, func() { cancel(ownership.ErrClosed) })
	return ctx, func() {
		stop()
		cancel(nil)
	}, nil
}
