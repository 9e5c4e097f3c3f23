package shard

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/tenure-go/tenure/internal/adapter/ctxutil"
	"github.com/tenure-go/tenure/internal/base/retry"
	"github.com/tenure-go/tenure/internal/base/storewatch"
	"github.com/tenure-go/tenure/internal/base/wake"
	"github.com/tenure-go/tenure/internal/sharding/supervise"
	"github.com/tenure-go/tenure/ownership"
)

// UntilMove is for a stream, a long poll or another request that does not end by itself. ctx is the context that Do or DoKey has
// passed to it. The result also ends as soon as the shard stops accepting requests, because it moves, is in doubt or reloads its
// state. The request should then return, so that its client reconnects. Otherwise the whole shard waits for it.
//
// From this call on, the request does not count as hung. Keep ctx for writes, which may finish during a move. Outside a request,
// UntilMove is [context.WithCancel].
func UntilMove(ctx context.Context) (context.Context, context.CancelFunc) {
	if ctx == nil {
		ended, cancel := context.WithCancelCause(context.Background())
		cancel(ctxutil.ErrNil)
		return ended, func() {}
	}
	r, ok := ctx.Value(requestKey{}).(*request)
	if !ok {
		return context.WithCancel(ctx)
	}
	r.longLived.Store(true)
	return ctxutil.CancelWith(ctx, r.scope.ctx)
}

// requestScope is what the requests of one tenure, or of one loaded state, have in common.
type requestScope struct {
	member  *Member
	shard   int
	tenure  *ownership.Tenure
	ctx     context.Context // Ends when the shard stops accepting requests.
	expired context.Context // Ends when the running ones have had their time.
	end     func()          // Call it when they have returned.
}

var (
	errHung       = errors.New("the shard moves to another member, because its requests or writes hang here")
	errMustUnload = errors.New("the request has not returned in time for Unload; if it is a stream, run it under shard.UntilMove")
)

// newRequestScope takes the contexts of the work and of the state. unloads is set if Unload follows the requests.
func (m *Member) newRequestScope(held, accepting context.Context, shard int, t *ownership.Tenure, unloads bool) *requestScope {
	expired, expire := context.WithCancelCause(context.Background())
	stopReload := context.AfterFunc(accepting, func() {
		if held.Err() == nil { // The state is discarded, so the end of the tenure does not bound the wait.
			_ = retry.Sleep(expired, m.timing.Drain)
			expire(ErrReload)
		}
	})
	stopMove := context.AfterFunc(held, func() {
		if m.health.Hangs(shard) {
			expire(errHung)
		} else if unloads { // One hung request must not cost the flush of the whole shard.
			_ = retry.Sleep(expired, m.timing.Drain*2/3)
			expire(errMustUnload)
		}
	})
	end := func() {
		stopReload()
		stopMove()
		expire(nil)
	}
	return &requestScope{member: m, shard: shard, tenure: t, ctx: accepting, expired: expired, end: end}
}

// request is one running function of Do or DoKey.
type request struct {
	scope     *requestScope
	key       *string
	began     time.Time
	longLived atomic.Bool
	warnAt    time.Time // Only check uses it.
}

type requestKey struct{}

// supervise runs a request, and tells the supervisor and the hooks if it hangs.
func (s *requestScope) supervise(ctx context.Context, key *string, f func(context.Context) error) error {
	ctx, stop := ctxutil.CancelWith(ctx, s.tenure.CommitContext())
	defer stop()
	ctx, stop = ctxutil.CancelWith(ctx, s.expired)
	defer stop()
	m := s.member
	r := &request{scope: s, key: key, began: time.Now()}
	defer wake.Every(supervise.LongCall(m.timing), time.Second, r.check)()

	err := f(m.watchStorage(context.WithValue(ctx, requestKey{}, r), s.shard))
	switch {
	case m.timing.Stall == 0, r.longLived.Load():
	case err == nil:
		m.health.Answered(s.shard, supervise.Request)
	case ctx.Err() != nil, errors.Is(err, context.DeadlineExceeded): // A timeout below Stall must not hide that all requests hang.
		m.health.Unanswered(s.shard, supervise.Request, r.began)
	}
	return err
}

// check is called each second once the request has run for long.
func (r *request) check() {
	if r.longLived.Load() {
		return
	}
	s, m := r.scope, r.scope.member
	age := time.Since(r.began)
	if m.timing.Stall > 0 && age >= m.timing.Stall {
		m.health.Unanswered(s.shard, supervise.Request, r.began)
	}
	if time.Now().Before(r.warnAt) {
		return
	}
	r.warnAt = time.Now().Add(supervise.LongCall(m.timing))
	err := errors.New("a request has not returned; give its calls a timeout or, if it is a stream, run it under shard.UntilMove")
	if r.key != nil {
		err = fmt.Errorf("the request for key %.80q has not returned, and blocks that key; give its calls a timeout", *r.key)
	}
	m.report(ownership.TroubleEvent{Kind: ownership.TroubleWaiting, Resource: s.tenure.Resource(), Owner: s.tenure.Owner(), Attempt: 1, Waited: age, Err: err})
}

// watchStorage returns a context under which the fences report to the shard's supervisor.
func (m *Member) watchStorage(ctx context.Context, shard int) context.Context {
	return storewatch.With(ctx, func(answered bool) {
		if answered {
			m.health.Answered(shard, supervise.StorageCall)
		} else {
			m.health.Unanswered(shard, supervise.StorageCall, time.Now())
		}
	})
}
