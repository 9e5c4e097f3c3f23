package worker_test

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/kafka/internal/kafkatest"
	"github.com/tenure-go/tenure/kafka/internal/txn"
)

func TestBatchesFollowTheQuota(t *testing.T) {
	testutil.SkipIfShort(t)
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 4)
		if _, err := w.Admin().CreateTopic(w.Ctx(), 1, 1, nil, "out"); err != nil {
			t.Fatal(err)
		}
		w.Produce(4, 0, 3000)
		q := &kafkatest.Quota{Timeout: txn.ErrTimeout}
		q.Rate.Store(40_000)
		var lastBatch atomic.Int64
		y := newDeliveries()
		w.startWorker("a", func(c *kafka.WorkerConfig) {
			c.Transactions = &kafka.FenceConfig{}
			c.Work = func(ctx context.Context, p *kafka.Partition) error {
				for {
					batch, err := p.Next(ctx)
					if err != nil {
						return err
					}
					if _, err := p.CommitWith(ctx, batch[len(batch)-1], kafkatest.Kilobytes(len(batch))...); err != nil {
						return err
					}
					y.add(batch...)
					if batch[len(batch)-1].Offset < 2999 {
						lastBatch.Store(int64(len(batch)))
					}
				}
			}
		}, q.Dialer(w.Net.DialContext))
		time.Sleep(70 * time.Second)
		if n := lastBatch.Load(); n < 1 || n > 40 {
			t.Errorf("a batch has %d records, want at most a second's quota of 40", n)
		}
		q.Rate.Store(0)
		w.untilCommitted(4, 3000)
		if n := lastBatch.Load(); n != 500 {
			t.Errorf("a batch has %d records without the quota, want 500", n)
		}
		y.wantOnce(t, 12_000)
		q.WantNoWaste(t, 12_000_000)
	})
}
