package shardtest

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/tenure-go/tenure/internal/base/retry"
	"github.com/tenure-go/tenure/internal/base/storewatch"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/shard"
)

// flushing returns a lifecycle whose Unload takes the given time, and the number of those that have finished in time.
func (e *env) flushing(took time.Duration) (shard.Lifecycle[*counter], *atomic.Int32) {
	flushes := new(atomic.Int32)
	return shard.Lifecycle[*counter]{
		Load: func(_ context.Context, _ int, t *ownership.Tenure) (*counter, error) { return &counter{tenure: t}, nil },
		Work: func(ctx context.Context, n int, c *counter) error { return e.ledger.Work(ctx, n, c.tenure) },
		Unload: func(ctx context.Context, _ int, _ *counter) error {
			if retry.Sleep(ctx, took) == nil {
				flushes.Add(1)
			}
			return nil
		},
	}, flushes
}

// shutDown does what the guide's program does.
func (e *env) shutDown(m *shard.Member) {
	e.Helper()
	ctx, cancel := context.WithTimeout(e.Context(), 20*time.Second)
	defer cancel()
	testutil.Must(e, errors.Join(m.Drain(ctx), m.Close(ctx)))
}

func slowFlushesMeetTheDeadline(e *env) {
	lifecycle, flushes := e.flushing(3 * time.Second)
	join := func(owner string) *shard.Member {
		m, err := shard.JoinStateful(e.Context(), e.open(owner, nil), shard.Config{Name: e.set, Size: 128, Address: owner + ":80"}, lifecycle)
		testutil.Must(e, err)
		e.Cleanup(func() { _ = m.Close(context.Background()) })
		return m.Member
	}
	a := join("a")
	join("b")
	e.await("even shares", func() bool { return e.ledger.Counts()["a"] == 64 && e.ledger.Counts()["b"] == 64 })
	flushes.Store(0)
	e.shutDown(a)
	if n := flushes.Load(); n != 64 {
		e.Errorf("%d of 64 shards have flushed", n)
	}
	e.await("the handover", func() bool { return e.ledger.Counts()["b"] == 128 })
}

// startRequest returns when f runs. wait returns its error.
func (e *env) startRequest(m *shard.Stateful[*counter], n int, f func(context.Context) error) (wait func() error) {
	running := make(chan struct{})
	result := make(chan error, 1)
	go func() {
		result <- m.Do(e.Context(), n, func(ctx context.Context, _ *counter) error {
			close(running)
			return f(ctx)
		})
	}()
	select {
	case <-running:
	case err := <-result:
		e.Fatalf("the request has ended early: %v", err)
	}
	return func() error { return <-result }
}

func streamsEndWithTheMove(e *env) {
	lifecycle, _ := e.flushing(0)
	a := e.joinStateful("a", lifecycle)
	e.awaitEven("a")
	stream := e.startRequest(a, 0, func(ctx context.Context) error {
		streaming, cancel := shard.UntilMove(ctx)
		defer cancel()
		<-streaming.Done()
		return retry.Sleep(ctx, time.Second) // The request itself keeps its drain.
	})
	e.shutDown(a.Member)
	testutil.Must(e, stream())
}

func hungRequestLeavesTimeToFlush(e *env) {
	lifecycle, flushes := e.flushing(3 * time.Second)
	a := e.joinStateful("a", lifecycle)
	e.awaitEven("a")
	hung := e.startRequest(a, 0, func(ctx context.Context) error { return retry.Sleep(ctx, time.Hour) })
	slow := e.startRequest(a, 1, func(ctx context.Context) error { return retry.Sleep(ctx, 9*time.Second) })
	e.shutDown(a.Member)
	testutil.Must(e, slow())
	if err := hung(); err == nil || flushes.Load() != size {
		e.Errorf("%d of %d shards have flushed, and the hung request returned %v", flushes.Load(), size, err)
	}
}

func lastMemberRefusesRequests(e *env) {
	lifecycle, _ := e.flushing(0)
	a := e.joinStateful("a", lifecycle)
	e.awaitEven("a")
	testutil.Must(e, a.Drain(e.Context()))
	ctx, cancel := context.WithTimeout(e.Context(), 15*time.Second)
	defer cancel()
	err := a.DoKey(ctx, "key", func(context.Context, *counter) error { return nil })
	if !errors.Is(err, shard.ErrUnavailable) || ctx.Err() != nil {
		e.Errorf("got %v, want ErrUnavailable before the timeout", err)
	}
}

// One write hangs on a, and b has no requests at all.
func silentStorageMovesTheShards(e *env) {
	var cut atomic.Bool
	write := func(ctx context.Context, t *ownership.Tenure) error {
		defer storewatch.Wait(ctx)()
		if cut.Load() && t.Owner().Name == "a" {
			return retry.Sleep(ctx, time.Hour)
		}
		storewatch.Answered(ctx)
		return nil
	}
	lifecycle, _ := e.flushing(0)
	lifecycle.Load = func(ctx context.Context, _ int, t *ownership.Tenure) (*counter, error) {
		return &counter{tenure: t}, write(ctx, t)
	}
	a := e.joinStateful("a", lifecycle)
	b := e.joinStateful("b", lifecycle)
	e.awaitEven("a", "b")
	cut.Store(true)
	last := size - 1
	for e.ledger.Running(last).Owner() != a.Owner() {
		last--
	}
	held := e.ledger.Running(last)
	hung := e.startRequest(a, last, func(ctx context.Context) error { return write(ctx, held) })
	e.await("the status", func() bool { return b.Statuses()[last].State == shard.Failing })
	e.awaitEven("b")
	if hung() == nil {
		e.Error("the hung request has succeeded")
	}
}
