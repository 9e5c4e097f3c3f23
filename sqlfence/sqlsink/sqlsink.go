// Package sqlsink writes Kafka records to a SQL database exactly once. Each batch commits in one fenced transaction together
// with its offset. It is separate from package sqlfence so that sqlfence does not import the Kafka client.
package sqlsink

import (
	"context"
	"database/sql"
	"fmt"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/ctxutil"
	"github.com/tenure-go/tenure/internal/sinkpos"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/sqlfence"
)

// Config names the source and the target.
type Config struct {
	// Kafka names the group and its topics. Its hooks receive the errors that block a partition.
	Kafka kafka.Config
	// Client says how to reach the brokers.
	Client []kgo.Opt
	// Fence guards the database. Each partition uses the fence name GROUP/TOPIC/PARTITION.
	Fence *sqlfence.Fence
	// Accept decides whether to continue after a [Change]. By default the partition stays blocked.
	Accept func(Change) bool
}

// Apply writes consecutive records of one partition. The rules of [sqlfence.Func] apply. An error rolls the batch back and
// blocks its partition, which is retried with backoff. Partitions run concurrently.
type Apply func(ctx context.Context, tx *sql.Tx, records []*kgo.Record) error

// Run consumes until ctx ends, and then lets the batches in progress commit. A partition without a checkpoint starts at the
// group's offset, or else at the start of the log.
func Run(ctx context.Context, cfg Config, apply Apply) error {
	if cfg.Fence == nil || apply == nil {
		return fmt.Errorf("sqlsink.Run: %w", ownership.Invalid("Fence or apply", "nil", "must not be nil", "pass a fence from sqlfence.New, and a function"))
	}
	positions := &sinkpos.Tracker{Decide: cfg.decide}
	work := func(ctx context.Context, p *kafka.Partition) error { return cfg.consume(ctx, positions, p, apply) }
	worker, err := kafka.NewWorker(ctx, kafka.WorkerConfig{Config: cfg.Kafka, Work: work, ExternalOffsets: true}, cfg.Client...)
	if err != nil {
		return fmt.Errorf("sqlsink.Run: %w", err)
	}
	<-ctx.Done()
	return worker.Close(context.WithoutCancel(ctx))
}

// consume writes one partition. After any error the worker calls it again, and the takeover rereads the checkpoint. That also
// settles a commit whose outcome was unknown.
func (c Config) consume(ctx context.Context, positions *sinkpos.Tracker, p *kafka.Partition, apply Apply) error {
	w, err := c.Fence.TakeOver(ctx, p.Tenure(), fmt.Sprintf("%s/%s/%d", c.Kafka.Group, p.Topic(), p.ID()))
	if err != nil {
		return err
	}
	reader, err := openReader(ctx, positions, p, w)
	if err != nil {
		return err
	}
	draining, stop := ctxutil.CancelWith(context.WithoutCancel(ctx), p.Tenure().CommitContext())
	defer stop()
	commit := func(records []*kgo.Record) error {
		_, err := w.WriteCheckpoint(draining, reader.Position().JSON(), func(ctx context.Context, tx *sql.Tx) error {
			if len(records) == 0 {
				return nil
			}
			return apply(ctx, tx, records)
		})
		return err
	}
	for {
		if _, err := p.CommitOffset(draining, reader.Position().Next); err != nil { // for lag monitoring
			return err
		}
		records, err := reader.Next(ctx)
		if err != nil {
			return err
		}
		if err := commit(records); err != nil {
			return err
		}
	}
}
