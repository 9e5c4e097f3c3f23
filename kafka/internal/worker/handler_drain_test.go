package worker_test

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/base/retry"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka"
)

// slowCalls is a Handle that takes a fixed time, and counts its calls.
type slowCalls struct {
	takes            time.Duration
	started, aborted atomic.Int32
}

func (c *slowCalls) handle(ctx context.Context, r *kgo.Record) ([]*kgo.Record, error) {
	c.started.Add(1)
	if err := retry.Sleep(ctx, c.takes); err != nil {
		c.aborted.Add(1)
		return nil, err
	}
	return forward(ctx, r)
}

func TestCloseLetsRunningCallsFinishAndStartsNoMore(t *testing.T) {
	withOutputs(t, 1, func(t *testing.T, w *world) {
		w.Produce(1, 0, 200)
		calls := slowCalls{takes: time.Second}
		a := w.startHandler("a", calls.handle, func(c *kafka.WorkerConfig) { c.Concurrency = 47 })
		w.Until("the calls run", func() bool { return calls.started.Load() == 47 })
		testutil.Must(t, a.Close(w.Ctx()))
		if started, aborted := calls.started.Load(), calls.aborted.Load(); started != 47 || aborted > 0 {
			t.Errorf("%d calls have started, and %d were aborted", started, aborted)
		}
		w.wantCopies("out", offsetsBelow(47)...)
	})
}

func TestCallsCanUseMostOfALongDrain(t *testing.T) {
	withOutputs(t, 1, func(t *testing.T, w *world) {
		w.cfg.Timing.Drain = time.Minute
		w.Produce(1, 0, 2)
		calls := slowCalls{takes: 50 * time.Second}
		a := w.startHandler("a", calls.handle)
		w.Until("the call runs", func() bool { return calls.started.Load() == 1 })
		testutil.Must(t, a.Close(w.Ctx()))
		w.wantCopies("out", 0)
	})
}

func TestRebalanceRepeatsNoCall(t *testing.T) {
	withOutputs(t, 2, func(t *testing.T, w *world) {
		w.Produce(2, 0, 320)
		old, added := slowCalls{takes: time.Second}, slowCalls{takes: time.Second}
		w.startHandler("a", old.handle, concurrently)
		time.Sleep(2500 * time.Millisecond)
		w.startHandler("b", added.handle, concurrently)
		w.untilCommitted(2, 320)
		if a, b := old.started.Load(), added.started.Load(); a+b != 640 || b == 0 || old.aborted.Load() > 0 {
			t.Errorf("%d and %d calls for 640 records, and %d were aborted", a, b, old.aborted.Load())
		}
	})
}

func TestCloseCommitsTheResultsBeforeAFaultyCall(t *testing.T) {
	for name, fault := range map[string]func(context.Context){
		"hangs": func(ctx context.Context) { <-ctx.Done() },
		"fails": func(context.Context) { time.Sleep(500 * time.Millisecond) },
	} {
		t.Run(name, func(t *testing.T) {
			withOutputs(t, 1, func(t *testing.T, w *world) {
				w.Produce(1, 0, 10)
				calls := slowCalls{takes: time.Second}
				a := w.startHandler("a", func(ctx context.Context, r *kgo.Record) ([]*kgo.Record, error) {
					if r.Offset != 5 {
						return calls.handle(ctx, r)
					}
					fault(ctx)
					return nil, errBadRecord // An error that hides the cancellation.
				}, concurrently, func(c *kafka.WorkerConfig) { c.MaxAttempts = 1 })
				w.Until("the calls run", func() bool { return calls.started.Load() == 9 })
				testutil.Must(t, a.Close(w.Ctx()))
				w.wantCopies("out", offsetsBelow(5)...)
				w.wantCopies("dead")
				if n := calls.aborted.Load(); n > 0 {
					t.Errorf("%d calls were aborted", n)
				}
			})
		})
	}
}

func TestSuspectTenureCancelsRunningCallsAtOnce(t *testing.T) {
	withOutputs(t, 1, func(t *testing.T, w *world) {
		w.cfg.Timing.Drain = time.Minute
		w.Produce(1, 0, 1)
		calls := slowCalls{takes: time.Hour}
		a := w.startHandler("a", calls.handle)
		w.Until("the call runs", func() bool { return calls.started.Load() == 1 })
		a.node.Link.Cut()
		time.Sleep(w.cfg.Timing.WithDefaults().Usable())
		if calls.aborted.Load() != 1 {
			t.Error("the call runs after the safe deadline")
		}
	})
}

// slowHandler takes a fixed time for each record, unless its context ends.
func slowHandler(took time.Duration, started *deliveries) func(*kafka.WorkerConfig) {
	return func(c *kafka.WorkerConfig) {
		c.Handle = func(ctx context.Context, r *kgo.Record) ([]*kgo.Record, error) {
			started.add(r)
			return nil, retry.Sleep(ctx, took)
		}
	}
}

// A third member starts a further rebalance, which must wait for the drain without ending the tenures that stay.
func TestWholeDrainApplies(t *testing.T) {
	testutil.SkipIfShort(t)
	for _, how := range []string{"close", "revoke"} {
		t.Run(how, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				const partitions = 6
				w := newWorld(t, partitions)
				w.cfg.Timing.Drain = time.Minute
				w.Produce(partitions, 0, 1)
				started := newDeliveries()
				handler := slowHandler(50*time.Second, started)
				a := w.startWorker("a", handler)
				w.Until("all records have started", func() bool { return started.len() == partitions })
				w.startWorker("b", handler)
				time.Sleep(5 * time.Second)
				w.startWorker("c", handler)
				if how == "close" {
					testutil.Must(t, a.Close(w.Ctx()))
				}
				w.untilCommitted(partitions, 1)
				started.wantOnce(t, partitions)
				if a.node.Heard("→ suspect")+a.node.Heard("→ lost")+a.node.Heard("RebalanceTimeout") > 0 {
					t.Error("a tenure was interrupted, or the start has warned")
				}
			})
		})
	}
}
