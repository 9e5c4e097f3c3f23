package kafka

import (
	"context"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/records/partition"
	"github.com/tenure-go/tenure/internal/sharding/supervise"
	"github.com/tenure-go/tenure/kafka/internal/txn"
	"github.com/tenure-go/tenure/kafka/internal/worker"
)

// engineConfig translates the WorkerConfig for the engine, which cannot name the types of this package. newTarget may be nil.
func (c WorkerConfig) engineConfig(newTarget partition.NewTarget[*Partition]) worker.Config {
	owned, joined := c.splitTopics()
	cfg := worker.Config{
		Group:                    c.Group,
		Topics:                   c.Topics,
		Timing:                   c.Config.withDefaults().Timing,
		Hooks:                    c.Hooks,
		Handle:                   c.Handle,
		OnTimer:                  c.OnTimer,
		Concurrency:              c.Concurrency,
		MaxAttempts:              c.MaxAttempts,
		DeadLetterTopic:          c.DeadLetterTopic,
		MaxConsecutiveRejections: c.MaxConsecutiveRejections,
		StateTopic:               c.StateTopic,
		MaxStateBytes:            c.MaxStateBytes,
		CoPartitioned:            c.CoPartitioned,
		ExternalOffsets:          c.ExternalOffsets,
		MaxBatch:                 c.MaxBatch,

		Pattern: c.pattern(),
		Aligned: c.aligned(),
		Owned:   owned,
		Joined:  joined,

		OnFailure: func(p *worker.Partition, f supervise.Failure) bool {
			return c.OnFailure(Failure{Partition: (*Partition)(p), Err: f.Err, Try: f.Try}) == Release
		},
		NewRecordError: func(r *kgo.Record, err error) error { return &RecordError{Record: r, Err: err} },
		NewWriter:      func(writer *txn.Writer) any { return &Writer{txn: writer} },
	}
	if c.Work != nil {
		cfg.Work = func(ctx context.Context, p *worker.Partition) error { return c.Work(ctx, (*Partition)(p)) }
	}
	if newTarget != nil {
		cfg.NewTarget = func(p *worker.Partition, loop *partition.Loop) partition.Target {
			return newTarget((*Partition)(p), loop)
		}
	}
	return cfg
}
