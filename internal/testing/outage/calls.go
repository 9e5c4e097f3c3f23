package outage

import (
	"context"
	"time"

	"github.com/tenure-go/tenure/internal/base/retry"
	"github.com/tenure-go/tenure/internal/base/storewatch"
	"github.com/tenure-go/tenure/internal/fencing/writeguard"
	"github.com/tenure-go/tenure/ownership"
)

// WaitUntilDeadline is a fence's call that waits for a lock on a healthy server.
func WaitUntilDeadline(ctx context.Context, timeout time.Duration) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	defer storewatch.Watch(ctx, &storewatch.Server{}, "the database")()
	<-ctx.Done()
	_ = writeguard.ReportFailure(ctx, ownership.ErrUnknown)
}

// Tenants have one database each.
type Tenants []storewatch.Server

// Serve gives each tenant a time, and calls write for the healthy ones. The first down tenants refuse connections.
func (ts Tenants) Serve(ctx context.Context, down int, each time.Duration, write func(context.Context)) {
	for i := 0; i < len(ts) && ctx.Err() == nil; i++ {
		ctx, cancel := context.WithTimeout(ctx, each)
		if i < down {
			retryUntilDeadline(ctx, &ts[i])
		} else {
			write(ctx)
		}
		cancel()
	}
}

func retryUntilDeadline(ctx context.Context, server *storewatch.Server) {
	defer storewatch.Watch(ctx, server, "the tenant")()
	for retry.Sleep(ctx, 300*time.Millisecond) == nil {
		server.Failed(time.Now(), errUnreachable)
	}
	_ = writeguard.ReportFailure(ctx, ctx.Err())
}
