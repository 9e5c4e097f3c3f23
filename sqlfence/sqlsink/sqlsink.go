// Package sqlsink writes Kafka records to a SQL database exactly once. Each batch commits in one fenced transaction together with
// its offset.
package sqlsink

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/adapter/hookutil"
	"github.com/tenure-go/tenure/internal/records/blame"
	"github.com/tenure-go/tenure/internal/sinks/sinkrun"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/sqlfence"
)

// Config names the source and the target.
type Config struct {
	// Kafka names the group and its topics. Its hooks receive the errors that block a partition, and an [ownership.HookLag] the lag.
	Kafka kafka.Config
	// Client says how to reach the brokers. A new sink starts at the group's offset, or else at kgo.ConsumeStartOffset, which
	// is the start of the log by default. If the database has another group's position for its topics, it first waits for an operator,
	// because Group may have been renamed.
	Client []kgo.Opt
	// Fence guards the database. Each partition uses the fence name GROUP/TOPIC/PARTITION.
	Fence *sqlfence.Fence
	// Accept decides whether to continue after a [Change]. By default the partition stays blocked until an operator runs
	// "tenure sink accept" or "tenure sink seek". With Kafka.TopicPattern, the default accepts [Recreated] and reports it to OnTrouble.
	Accept func(Change) bool

	// MaxBatch limits the records in one transaction. Lower it if Apply holds its locks too long. A partition also lowers its
	// own limit for a while after a deadlock or another failure of a whole batch, and so that Apply takes about a second.
	// From 1 to 10,000; default 500.
	MaxBatch int
	// MaxBufferedBytes is the memory budget for fetched records, as in [kafka.WorkerConfig]. Default 256 MiB.
	MaxBufferedBytes int64

	// Reject handles a record that cannot be written: the database refuses its data, or Apply fails on it for a reason that
	// [ErrRetry] does not describe. Outages, conflicts, permissions and mistakes in a statement never reach Reject.
	//
	// Reject runs in a new fenced transaction, which also moves the offset past the record. It can write a dead-letter row to
	// tx, or nothing to skip the record. The rules of [sqlfence.Func] apply. Kafka.Hooks then get [ErrRejected].
	// r is a copy as in [Apply], without the changes of Apply.
	//
	// An error blocks the partition, and the record is retried with backoff. That is also the default.
	Reject func(ctx context.Context, tx *sql.Tx, r *kgo.Record, err error) error
	// MaxConsecutiveRejections limits the loss in an outage that looks like bad records. In each partition, a rejection without
	// [ErrBadRecord] adds one to a count, and three successes take one off. At the limit, the next failing record blocks the
	// partition with [ErrTooManyRejections] and is retried until it succeeds. The count is stored with the offset.
	// Default 10; math.MaxInt means no limit.
	MaxConsecutiveRejections int
}

const (
	defaultBatch = 500
	maxBatch     = 10_000
)

// Apply writes consecutive records of one partition. The rules of [sqlfence.Func] apply. Partitions run concurrently, and each
// batch holds a connection. If you set Timing.Stall, make it ten times a batch's wait for a connection. For pgx's COPY and
// batches, call [sqlfence.Raw].
//
// Each call gets its own slice, with its own copies of the records. It may change both, but must not overwrite the bytes of a key,
// value or header.
//
// An error rolls the batch back. Apply is then called with fewer records, until the records before the failing one are
// committed. That record goes to Config.Reject if it caused the error, and is otherwise retried with backoff.
type Apply func(ctx context.Context, tx *sql.Tx, records []*kgo.Record) error

// Run consumes until ctx ends, and then lets the batches in progress commit.
func Run(ctx context.Context, cfg Config, apply Apply) error {
	cfg.Kafka.Hooks = hookutil.Resolve(cfg.Kafka.Hooks)
	sink := &sinkrun.Sink{
		Kafka:            cfg.Kafka,
		Client:           cfg.Client,
		MaxBatch:         cmp.Or(cfg.MaxBatch, defaultBatch),
		MaxBufferedBytes: cfg.MaxBufferedBytes,
		Limit:            blame.Limit{Enabled: cfg.Reject != nil, Max: cfg.MaxConsecutiveRejections},
		HasAccept:        cfg.Accept != nil,
	}
	sink.Database = &database{cfg: cfg, sink: sink, apply: apply, serial: newSerializer(cfg.Kafka.Group)}
	err := errors.Join(cfg.validate(apply), sink.Validate())
	if err == nil {
		err = sink.Run(ctx)
	}
	if err != nil {
		return fmt.Errorf("sqlsink.Run: %w", err)
	}
	return nil
}

func (c Config) validate(apply Apply) error {
	var faults []error
	if c.Fence == nil || apply == nil {
		faults = append(faults, ownership.Invalid("Fence or apply", "nil", "must not be nil", "pass a fence from sqlfence.New, and a function"))
	}
	if c.MaxBatch < 0 || c.MaxBatch > maxBatch {
		faults = append(faults, ownership.Invalid("MaxBatch", c.MaxBatch, "must be from 1 to 10,000", "leave it 0 for its default"))
	}
	return errors.Join(faults...)
}
