package shardtest

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/shard"
)

// counter is the cached state of one shard.
type counter struct {
	tenure *ownership.Tenure
	value  int64
}

func (e *env) joinStateful(owner string, lifecycle shard.Lifecycle[*counter]) *shard.Stateful[*counter] {
	e.Helper()
	m, err := shard.JoinStateful(e.Context(), e.open(owner, nil), shard.Config{Name: e.set, Size: size, Address: owner + ":80"}, lifecycle)
	testutil.Must(e, err)
	e.Cleanup(func() { testutil.Must(e, m.Close(context.Background())) })
	return m
}

// Shards with a slow load go from a to b and back under load. No request fails or sees an old value.
func requestsWaitForState(e *env) {
	var stored [size]atomic.Int64
	lifecycle := shard.Lifecycle[*counter]{
		Load: func(_ context.Context, n int, t *ownership.Tenure) (*counter, error) {
			time.Sleep(300 * time.Millisecond)
			return &counter{t, stored[n].Load()}, nil
		},
		Work: func(ctx context.Context, n int, c *counter) error { return e.ledger.Work(ctx, n, c.tenure) },
		Unload: func(ctx context.Context, n int, c *counter) error {
			stored[n].Store(c.value)
			if ctx.Err() != nil {
				e.Errorf("Unload of shard %d cannot commit: %v", n, context.Cause(ctx))
			}
			return nil
		},
	}
	a := e.joinStateful("a", lifecycle)
	e.awaitEven("a")
	b := e.joinStateful("b", lifecycle)

	ctx, stop := context.WithCancel(e.Context())
	var clients sync.WaitGroup
	defer clients.Wait()
	defer stop()
	for n := range size {
		clients.Go(func() {
			for want, m := int64(0), a; ctx.Err() == nil; time.Sleep(20 * time.Millisecond) {
				err := m.Do(ctx, n, func(_ context.Context, c *counter) error {
					if c.value != want {
						e.Errorf("shard %d has the value %d after %d was acknowledged", n, c.value, want)
					}
					c.value++
					want = c.value
					return nil
				})
				if other, ok := errors.AsType[*shard.NotOwnerError](err); ok && other.Token.Valid() {
					m = map[string]*shard.Stateful[*counter]{"a:80": a, "b:80": b}[other.Address]
				} else if err != nil && ctx.Err() == nil {
					e.Errorf("shard %d: %v", n, err)
				}
			}
		})
	}
	e.awaitEven("a", "b")
	testutil.Must(e, e.drain(b.Member))
	e.awaitEven("a")
}

// When Drain returns, no router names the member any more.
func drainOutlastsRoutes(e *env) {
	a := e.join("a", e.ledger.Work)
	b := e.join("b", e.ledger.Work)
	e.awaitEven("a", "b")
	router := e.router()
	e.awaitStates(router, shard.Running)
	testutil.Must(e, e.drain(a))
	for n := range size {
		for _, r := range []*shard.Router{router, &b.Router} {
			if route, _ := r.Lookup(n); route.Owner == a.Owner() {
				e.Errorf("shard %d is still routed to the drained member", n)
			}
		}
		ctx, cancel := context.WithTimeout(e.Context(), time.Minute)
		route, err := router.Await(ctx, n, 0)
		cancel()
		if err != nil || route.Owner != b.Owner() {
			e.Errorf("Await(%d): %v, %v", n, route, err)
		}
	}
}

// Drain fails in the same way on every backend while work runs, even after the tenure is gone.
func drainErrors(e *env) {
	hung, unblock := context.WithCancel(e.Context())
	defer unblock()
	a, err := shard.Join(e.Context(), e.open("a", nil), shard.Config{Name: e.set, Size: size}, func(ctx context.Context, n int, t *ownership.Tenure) error {
		if n == 0 {
			ctx = hung
		}
		return e.ledger.Work(ctx, n, t)
	})
	testutil.Must(e, err)
	defer a.Close(context.Background())
	e.awaitEven("a")

	ctx, cancel := context.WithTimeout(e.Context(), time.Second)
	defer cancel()
	if err := a.Drain(ctx); !errors.Is(err, ownership.ErrDraining) || !errors.Is(err, context.DeadlineExceeded) {
		e.Errorf("Drain with a short deadline: %v", err)
	}
	for range 2 {
		if err := e.drain(a); !errors.Is(err, ownership.ErrDraining) || errors.Is(err, context.DeadlineExceeded) {
			e.Errorf("Drain with hung work: %v", err)
		}
	}
	unblock()
	e.await("a successful Drain", func() bool { return e.drain(a) == nil })
	e.awaitEven()
}

func routerWaitsForItsSet(e *env) {
	ctx, cancel := context.WithTimeout(e.Context(), 3*time.Second)
	defer cancel()
	if _, err := shard.AwaitRouter(ctx, e.open("", nil), e.set); !errors.Is(err, context.DeadlineExceeded) {
		e.Errorf("AwaitRouter without a member: %v", err)
	}
	backend := e.open("", nil)
	routed := make(chan error, 1)
	go func() {
		ctx, cancel := context.WithTimeout(e.Context(), time.Minute)
		defer cancel()
		router, err := shard.AwaitRouter(ctx, backend, e.set)
		if err == nil {
			_, err = router.Await(ctx, size-1, 0)
			err = errors.Join(err, router.Close(ctx))
		}
		routed <- err
	}()
	e.join("a", e.ledger.Work)
	testutil.Must(e, <-routed)
}
