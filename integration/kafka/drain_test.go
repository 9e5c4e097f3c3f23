//go:build linux

package kafka_test

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/internal/base/retry"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/ownership"
)

// Each record takes longer than the TTL. None may run again because its Worker closes or its partition moves.
func TestWholeDrainApplies(t *testing.T) {
	cluster.FullOnly(t)
	t.Parallel()
	for _, how := range []string{"close", "rebalance"} {
		t.Run(how, func(t *testing.T) {
			t.Parallel()
			const partitions = 6
			b := newBed(t, partitions)
			b.cfg.Timing = ownership.Timing{Drain: time.Minute}
			producer := b.client(t, kgo.RecordPartitioner(kgo.ManualPartitioner()))
			for i := range int32(partitions) {
				testutil.Must(t, producer.ProduceSync(minute(t), &kgo.Record{Topic: b.topic(), Partition: i}).FirstErr())
			}
			var calls atomic.Int32
			start := func(owner string) *kafka.Worker {
				cfg := kafka.WorkerConfig{Config: b.cfg}
				cfg.Owner = owner
				cfg.Handle = func(ctx context.Context, _ *kgo.Record) ([]*kgo.Record, error) {
					calls.Add(1)
					return nil, retry.Sleep(ctx, 25*time.Second)
				}
				w, err := kafka.NewWorker(minute(t), cfg, b.opts...)
				testutil.Must(t, err)
				t.Cleanup(func() { testutil.Must(t, w.Close(context.Background())) })
				return w
			}
			first := start("first")
			testutil.Until(t, time.Minute, "all records have started", func() bool { return calls.Load() == partitions })
			if how == "close" {
				testutil.Must(t, first.Close(minute(t)))
			}
			second := start("second")
			testutil.Until(t, time.Minute, "all records are committed, and a partition has moved", func() bool {
				offsets, err := b.admin.FetchOffsets(minute(t), b.cfg.Group)
				committed, moved := 0, false
				for i, offset := range offsets[b.topic()] {
					committed += int(max(0, offset.At))
					holder, _ := second.Ownership().Holder(minute(t), b.slot(int(i)))
					moved = moved || holder.Owner.Name == "second"
				}
				return err == nil && committed == partitions && moved
			})
			if n := calls.Load(); n != partitions {
				t.Errorf("%d calls for %d records", n, partitions)
			}
		})
	}
}
