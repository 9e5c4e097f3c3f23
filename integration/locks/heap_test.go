//go:build linux

package locks_test

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/ownership"
)

// Released names leave nothing in the memory of the process that locked them, of its Fence, of another process or of an
// Observer. The test measures the whole heap, so it does not run in parallel.
func TestHeapAfterManyNames(t *testing.T) {
	cluster.FullOnly(t)
	g := newGroup(t, threeBrokers.ForTest(t))
	open := func(owner string) *kafka.Ownership { // without hooks, which would remember the names
		own, err := kafka.New(bounded(t), kafka.Config{Group: g.cfg.Group, Owner: owner}, g.seeds)
		testutil.Must(t, err)
		t.Cleanup(func() { shutDown(own) })
		return own
	}
	c := churn{own: open("locker"), topic: newName("output"), writing: make(chan struct{}, 8)}
	bystander := open("bystander")
	observer, err := kafka.NewObserver(bounded(t), g.cfg, g.seeds)
	testutil.Must(t, err)
	defer observer.Close(t.Context())
	c.fence, err = kafka.NewFence(bounded(t), c.own, kafka.FenceConfig{})
	testutil.Must(t, err)
	defer c.fence.Close()
	g.createOutput(c.topic)

	heapAfter := func(from, to int) int64 {
		ctx, cancel := context.WithTimeout(t.Context(), 15*time.Minute)
		defer cancel()
		testutil.Must(t, c.lockNames(ctx, from, to))
		// Holder reads the log to its end.
		_, err := bystander.Holder(ctx, "any")
		testutil.Must(t, err)
		_, err = observer.Holder(ctx, "any")
		testutil.Must(t, err)
		return liveHeap()
	}
	few := heapAfter(0, 10_000)
	many := heapAfter(10_000, 100_000)
	testutil.Figure(t, "the live heap is %d KiB after 10,000 names and %d KiB after 100,000", few>>10, many>>10)
	// That is 6 bytes for each further name, or 240 bytes for each further takeover.
	const tolerance = 528 << 10
	if many > few+tolerance {
		t.Errorf("the live heap grew by %d KiB, want at most %d KiB", (many-few)>>10, tolerance>>10)
	}
}

// liveHeap returns the lowest of several samples, because buffers in flight come and go.
func liveHeap() int64 {
	var samples []int64
	for range 5 {
		time.Sleep(200 * time.Millisecond)
		runtime.GC()
		var stats runtime.MemStats
		runtime.ReadMemStats(&stats)
		samples = append(samples, int64(stats.HeapAlloc))
	}
	return slices.Min(samples)
}

// churn locks and releases numbered names, and writes through a Fence under every fortieth.
type churn struct {
	own     *kafka.Ownership
	fence   *kafka.Fence
	topic   string
	writing chan struct{} // bounds the transactions in flight, which cost the brokers far more than locks
}

func (c churn) lockNames(ctx context.Context, from, to int) error {
	const goroutines = 199 // a prime, so that all of them share the fenced names
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	var running sync.WaitGroup
	for i := range goroutines {
		running.Go(func() {
			for n := from + i; n < to && ctx.Err() == nil; n += goroutines {
				if err := c.lock(ctx, n); err != nil {
					fail(err)
				}
			}
		})
	}
	running.Wait()
	return context.Cause(ctx)
}

func (c churn) lock(ctx context.Context, n int) error {
	held, err := c.own.Acquire(ctx, fmt.Sprint("name-", n))
	if err != nil {
		return err
	}
	if n%40 == 0 {
		err = c.write(ctx, held)
	}
	return errors.Join(err, held.Release(ctx))
}

func (c churn) write(ctx context.Context, held *ownership.Tenure) error {
	c.writing <- struct{}{}
	defer func() { <-c.writing }()
	w, err := c.fence.TakeOver(ctx, held)
	if err != nil {
		return err
	}
	_, err = w.Write(ctx, &kgo.Record{Topic: c.topic})
	return err
}
