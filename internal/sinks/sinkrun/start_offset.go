package sinkrun

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/base/access"
	"github.com/tenure-go/tenure/kafka"
)

// startRule applies kgo.ConsumeStartOffset only to the partitions that a topic had when the sink first read it.
type startRule struct{ offset kgo.Offset }

var logStart = kgo.NewOffset().AtStart()

// configuredStart leaves invalid options to the worker, which explains them.
func configuredStart(opts []kgo.Opt) kgo.Offset {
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
	if offset == kgo.NoResetOffset() { // kgo documents it as the start of the log, but encodes it as the end
		return logStart
	}
	return offset
}

// resolve is sinkpos.Tracker.Start.
func (r *startRule) resolve(ctx context.Context, p *kafka.Partition, added bool) (int64, error) {
	applies, err := r.appliesTo(ctx, p)
	if err != nil {
		return 0, err
	}
	if added || !applies {
		return access.Of(p).SinkControl().Resolve(ctx, logStart)
	}
	return access.Of(p).SinkControl().Resolve(ctx, r.offset)
}

// appliesTo reports whether p starts at the configured offset. It also stores the topic's partition count if that is missing,
// unless the sink always starts at the start of the log.
func (r *startRule) appliesTo(ctx context.Context, p *kafka.Partition) (bool, error) {
	if r.offset == logStart {
		return true, nil
	}
	added, err := access.Of(p).SinkControl().IsAdded(ctx)
	return !added, err
}
