package sinkpos

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/base/access"
	"github.com/tenure-go/tenure/kafka"
)

var logStart = kgo.NewOffset().AtStart()

// ConfiguredStart returns the value for Tracker.Start. It leaves invalid options to the worker, which explains them.
func ConfiguredStart(opts []kgo.Opt) kgo.Offset {
	// Without the user's hooks, this client is not mistaken for one that consumes. It never connects.
	consumerOpts := slices.DeleteFunc(slices.Clone(opts), func(o kgo.Opt) bool {
		_, ok := o.(kgo.ConsumerOpt)
		return !ok
	})
	// kgo would refuse a large fetch size without the user's kgo.BrokerMaxReadBytes.
	cl, err := kgo.NewClient(append(consumerOpts, kgo.FetchMaxBytes(1), kgo.DisableClientMetrics())...)
	if err != nil {
		return logStart
	}
	defer cl.Close()
	offset, _ := cl.OptValue(kgo.ConsumeStartOffset).(kgo.Offset)
	return offset
}

// RecordTopic must precede a Load, so that the topic's partition count is known before partitions are added.
func (t *Tracker) RecordTopic(ctx context.Context, p *kafka.Partition) error {
	_, err := t.startAppliesTo(ctx, p)
	return err
}

// firstOffset returns the offset of a partition that has no position and no group offset. added means that StoredCount shows the
// partition to be newer than the sink.
func (t *Tracker) firstOffset(ctx context.Context, p *kafka.Partition, added bool) (int64, error) {
	applies, err := t.startAppliesTo(ctx, p)
	if err != nil {
		return 0, err
	}
	if added || !applies {
		return access.Of(p).SinkControl().Resolve(ctx, logStart)
	}
	return access.Of(p).SinkControl().Resolve(ctx, t.Start)
}

// startAppliesTo reports whether p starts at the configured offset. It also stores the topic's partition count if that is missing,
// unless the sink always starts at the start of the log.
func (t *Tracker) startAppliesTo(ctx context.Context, p *kafka.Partition) (bool, error) {
	if t.Start == logStart {
		return true, nil
	}
	added, err := access.Of(p).SinkControl().IsAdded(ctx)
	return !added, err
}
