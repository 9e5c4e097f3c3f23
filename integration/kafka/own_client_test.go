//go:build linux

package kafka_test

import (
	"context"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka"
)

func TestOpenTakesNoPartitionsFromAConsumer(t *testing.T) {
	const partitions = 6
	b := newBed(t, partitions)
	consumer, err := kgo.NewClient(append(reach(b.cluster), kgo.ConsumerGroup(b.cfg.Group), kgo.ConsumeTopics(b.topic()),
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.HeartbeatInterval(200*time.Millisecond))...)
	testutil.Must(t, err)
	defer consumer.Close()
	testutil.Until(t, time.Minute, "the consumer has joined", func() bool {
		member, _ := consumer.GroupMetadata()
		return member != ""
	})

	client, err := kafka.Open(minute(t), b.cfg, b.opts...)
	if err == nil {
		defer client.Close(minute(t))
	}
	tells(t, err, "must not have other consumers", "of its own")

	client, err = kafka.Open(minute(t), kafka.Config{Group: unique("locks"), Owner: "owner"}, kafka.ConnectionOptions(consumer.Opts())...)
	testutil.Must(t, err)
	defer client.Close(minute(t))
	for p := range int32(partitions) {
		testutil.Must(t, consumer.ProduceSync(minute(t), &kgo.Record{Topic: b.topic(), Partition: p}).FirstErr())
	}
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	defer cancel()
	received := 0
	for received < partitions && ctx.Err() == nil {
		received += consumer.PollFetches(ctx).NumRecords()
	}
	if received != partitions {
		t.Errorf("the consumer got %d of %d records", received, partitions)
	}
}
