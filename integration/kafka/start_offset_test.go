//go:build linux

package kafka_test

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka"
)

func TestStartAtTheEndReadsAPartitionAddedDuringAStop(t *testing.T) {
	testutil.FullOnly(t)
	t.Parallel()
	b := newBed(t, 1)
	var handled sync.Map // by partition
	cfg := kafka.WorkerConfig{Config: b.cfg}
	cfg.Handle = func(_ context.Context, r *kgo.Record) ([]*kgo.Record, error) {
		handled.Store(r.Partition, true)
		return nil, nil
	}
	isHandledAfterAStart := func(partition int32) bool {
		record := &kgo.Record{Topic: b.topic(), Partition: partition}
		testutil.Until(t, time.Minute, "the partition accepts a record", func() bool {
			producer := b.client(t, kgo.RecordPartitioner(kgo.ManualPartitioner()))
			return producer.ProduceSync(minute(t), record).FirstErr() == nil
		})
		w, err := kafka.NewWorker(minute(t), cfg, append(reach(b.cluster), kgo.ConsumeStartOffset(kgo.NewOffset().AtEnd()))...)
		testutil.Must(t, err)
		defer w.Close(t.Context())
		testutil.Until(t, 2*time.Minute, "the group's offset is past the record", func() bool {
			offsets, _ := b.admin.FetchOffsets(t.Context(), cfg.Group)
			return offsets[b.topic()][partition].At > record.Offset
		})
		_, found := handled.Load(partition)
		return found
	}

	if isHandledAfterAStart(0) {
		t.Error("the new group has not started at the end")
	}
	added, err := b.admin.UpdatePartitions(minute(t), 2, b.topic())
	testutil.Must(t, err)
	testutil.Must(t, added.Error())
	if !isHandledAfterAStart(1) {
		t.Error("the record of the added partition was skipped")
	}
}
