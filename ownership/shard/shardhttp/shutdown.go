package shardhttp

import (
	"context"
	"errors"
	"math"
	"net/http"
	"sync"
	"time"

	"github.com/tenure-go/tenure/internal/retry"
	"github.com/tenure-go/tenure/ownership"
)

// A server's Shutdown waits for the requests that it forwards to other owners, and no move ends those. So during Shutdown:
//
//  1. A forwarded response without a length ends once it has waited for its owner for flushedGrace in all. The time that a slow
//     client takes does not count.
//  2. Any other forward ends when the member stops waiting for shards, shortly before the deadline of its Drain.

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

// endForShutdown applies the rules until ctx ends.
func (f *forward) endForShutdown(ctx context.Context, cancel context.CancelCauseFunc) {
	for waited := time.Duration(0); waited < flushedGrace; {
		if retry.Sleep(ctx, watchInterval) != nil {
			return
		}
		if f.unsized.Load() && f.silence.isWaiting() {
			waited += watchInterval
		}
		if f.isOutOfTime(ctx) {
			break
		}
	}
	cancel(errShutdown)
}

// isOutOfTime asks for a route that never comes. A receiver that will refuse the request gets the time for that, because the
// client may then repeat the request.
func (f *forward) isOutOfTime(ctx context.Context) bool {
	brief, cancel := context.WithTimeout(ctx, time.Millisecond)
	defer cancel()
	_, err := f.routes.Await(brief, f.x.shard, math.MaxInt64)
	if brief.Err() != nil || errors.Is(err, ownership.ErrClosed) {
		return false
	}
	return retry.Sleep(ctx, answerGrace) == nil
}
