package worker_test

import (
	"cmp"
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/base/retry"
	"github.com/tenure-go/tenure/internal/records/sinkctl"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka"
)

// lastTry makes a worker store the Try of each failure, which restarts after a success.
func lastTry(c *kafka.WorkerConfig, try *atomic.Int64) {
	c.OnFailure = func(f kafka.Failure) kafka.Decision {
		try.Store(int64(f.Try))
		return kafka.Retry
	}
}

func TestCommitOfMarkersIsNoSuccess(t *testing.T) {
	withOutputs(t, 1, func(t *testing.T, w *world) {
		w.Produce(1, 0, 1)
		var try atomic.Int64
		w.startWorker("a", func(c *kafka.WorkerConfig) {
			lastTry(c, &try)
			c.Work = func(ctx context.Context, p *kafka.Partition) error {
				ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
				defer cancel()
				return eachBatch(func([]*kgo.Record) error { return nil })(ctx, p)
			}
		})
		send := w.transactionalProducer()
		for range 20 {
			send(1, kgo.TryAbort)
			time.Sleep(time.Second)
		}
		if offset := w.offsets()[0]; offset < 20 || try.Load() < 4 {
			t.Errorf("the offset is %d, and the last failure was try %d", offset, try.Load())
		}
	})
}

func TestWorkWithOwnOffsetsSucceedsByPolling(t *testing.T) {
	withOutputs(t, 1, func(t *testing.T, w *world) {
		w.Produce(1, 0, 2)
		var try, calls atomic.Int64
		w.startWorker("a", func(c *kafka.WorkerConfig) {
			lastTry(c, &try)
			c.ExternalOffsets = true
			c.MaxBatch = 1
			c.Work = func(ctx context.Context, p *kafka.Partition) error {
				calls.Add(1)
				err := startAt(ctx, p, 0)
				_, first := p.Next(ctx)
				_, second := p.Next(ctx)
				return cmp.Or(err, first, second, errBadRecord)
			}
		})
		w.Until("Work has failed often", func() bool { return calls.Load() > 3 })
		if try.Load() != 1 {
			t.Errorf("the last failure was try %d", try.Load())
		}
	})
}

func TestBusyWorkWithOwnOffsetsCeasesToBeFailing(t *testing.T) {
	withOutputs(t, 1, func(t *testing.T, w *world) {
		w.Produce(1, 0, 1000)
		var repaired atomic.Bool
		w.startWorker("a", func(c *kafka.WorkerConfig) {
			c.ExternalOffsets = true
			c.MaxBatch = 1
			c.Work = func(ctx context.Context, p *kafka.Partition) error {
				err := startAt(ctx, p, 0)
				for err == nil && repaired.Load() {
					_, err = p.Next(ctx)
					time.Sleep(time.Second)
				}
				return cmp.Or(err, errBadRecord)
			}
		})
		o := w.operator()
		o.await("the partition fails", func(s *sinkctl.Status) bool { return s.State == sinkctl.Failing })
		repaired.Store(true)
		o.await("the partition runs", func(s *sinkctl.Status) bool { return s.State == sinkctl.Running })
	})
}

func TestRepeatedCallsCountAsFailures(t *testing.T) {
	testutil.SkipIfShort(t)
	withOutputs(t, 2, func(t *testing.T, w *world) {
		w.startHandler("sick", func(ctx context.Context, _ *kgo.Record) ([]*kgo.Record, error) {
			return nil, cmp.Or(retry.Sleep(ctx, 10*time.Second), context.DeadlineExceeded)
		}, func(c *kafka.WorkerConfig) { c.MaxAttempts = 1000 })
		w.startHandler("healthy", forward)
		time.Sleep(10 * time.Second)
		for i := range 50 {
			w.Produce(2, i, 1)
			time.Sleep(time.Second)
		}
		if got := w.offsets(); got[0] != 50 || got[1] != 50 {
			t.Errorf("the offsets are %v", got)
		}
	})
}
