package shardhttp

import (
	"context"
	"errors"
	"math"
	"net/http"
	"sync"
	"time"

	"github.com/tenure-go/tenure/internal/adapter/ctxutil"
	"github.com/tenure-go/tenure/internal/base/retry"
	"github.com/tenure-go/tenure/internal/sharding/shardset"
)

// A server's Shutdown waits for the requests that it forwards to other owners, and no move ends those. So during Shutdown:
//
//  1. Forwarded server-sent events end after flushedGrace. Any other response without a length may be finite, so only the time
//     counts in which it waits for its owner.
//  2. All other requests end shortly before the deadline of the member's Drain.

var errShutdown = errors.New("this server is shutting down")

// shutdowns follows the servers that use a handler. The zero value is ready to use.
type shutdowns struct{ byServer sync.Map }

// of returns a context that ends when the request's server begins to shut down.
func (s *shutdowns) of(r *http.Request) context.Context {
	server, ok := r.Context().Value(http.ServerContextKey).(*http.Server)
	if !ok {
		return context.Background()
	}
	register, found := s.byServer.Load(server)
	if !found {
		register, _ = s.byServer.LoadOrStore(server, sync.OnceValue(func() context.Context {
			ctx, cancel := context.WithCancel(context.Background())
			server.RegisterOnShutdown(cancel)
			return ctx
		}))
	}
	return register.(func() context.Context)()
}

// endStream applies rule 1 until ctx ends.
func (f *forward) endStream(ctx context.Context, cancel context.CancelCauseFunc) {
	for waited := time.Duration(0); waited < flushedGrace; {
		if retry.Sleep(ctx, watchInterval) != nil {
			return
		}
		if f.events.Load() || f.unsized.Load() && f.silence.isWaiting() {
			waited += watchInterval
		}
	}
	f.x.interrupt(ctx, cancel)
}

// endAtDeadline applies rule 2 until ctx ends. It starts to count when the member stops waiting for shards. A receiver then still
// gets the time to refuse the request, so that the client can repeat it.
func (h *handler) endAtDeadline(ctx context.Context, x *exchange, cancel context.CancelCauseFunc) {
	for late := time.Duration(0); late < answerGrace; {
		if retry.Sleep(ctx, watchInterval) != nil {
			return
		}
		if _, err := h.routes.Await(ctxutil.Cancelled, x.shard, math.MaxInt64); errors.Is(err, shardset.ErrShuttingDown) {
			late += watchInterval
		}
	}
	x.interrupt(ctx, cancel)
}

// interrupt cancels a request, and then stops waiting for its client.
func (x *exchange) interrupt(ctx context.Context, cancel context.CancelCauseFunc) {
	cancel(errShutdown)
	if retry.Sleep(ctx, closeGrace) == nil {
		failIO(x.w)
	}
}
