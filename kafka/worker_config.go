package kafka

import (
	"context"
	"errors"
	"fmt"

	"github.com/tenure-go/tenure/internal/hookutil"
	"github.com/tenure-go/tenure/internal/usercode"
	"github.com/tenure-go/tenure/ownership"
)

// WorkerConfig configures a [Worker].
type WorkerConfig struct {
	// Config describes the consumer group, as for [New]. Topics are the topics to consume, and Slots must be 0.
	// Timing.Stall, if set, must exceed the time that Work needs for one batch.
	Config
	// Work runs in its own goroutine for each owned partition. It calls [Partition.Next] in a loop and returns when
	// Next fails. [Worker] describes what the result means.
	Work func(ctx context.Context, p *Partition) error
	// Transactions enables [Partition.CommitWith] and [Partition.Writer]. The worker then takes over a partition's
	// transactional id before it reads the partition. Default: no transactions.
	Transactions *FenceConfig
	// ExternalOffsets is for work that stores its own offset and must not miss a record. Fetching then starts only at
	// [Partition.StartAt], and never resets: Next and Poll fail with kerr.OffsetOutOfRange or a *kgo.ErrDataLoss instead.
	// Default: fetching starts at the group's offset, and continues with the records that remain.
	ExternalOffsets bool
	// MaxBuffered is the number of buffered records at which fetching pauses for a partition, until Work has taken half
	// of them. A fetch in flight can exceed it. From 1 to 10 million; default 10,000.
	MaxBuffered int
	// MaxBufferedBytes is the memory budget for the records of all partitions: those being fetched, those buffered, and
	// the batch that each call of Work received last. It counts decompressed bytes and the kgo.Record structs. A record
	// that exceeds it is still delivered. At least 1 MiB; default 256 MiB.
	MaxBufferedBytes int64
	// MaxBatch limits the records that Next returns at once. From 1 to MaxBuffered; default 500, or MaxBuffered if that
	// is less. Batches are smaller if MaxBufferedBytes or a producer quota requires it.
	MaxBatch int
	// OnFailure decides what happens after a [Failure]. It must not block. Default, and if it panics: Retry.
	OnFailure func(Failure) Decision
}

// Failure describes a call of Work that returned an error, panicked or called runtime.Goexit while its partition was
// owned.
type Failure struct {
	Partition *Partition
	Err       error
	Try       int // counts from 1, and restarts when the committed offset has advanced
}

// ErrPanicked matches the error of a callback that panicked or called runtime.Goexit.
var ErrPanicked = usercode.ErrPanicked

// Decision is the response to a Failure.
type Decision uint8

const (
	// Retry calls Work again from the committed offset, after a backoff that grows from 100 ms to 30 s. A record that
	// always fails blocks its own partition only. To skip the record, commit it, or move it to a dead-letter topic with
	// [Partition.CommitWith].
	Retry Decision = iota
	// Release ends the tenure. The partition stays assigned to this process and is not consumed until the group
	// reassigns it.
	Release
)

func (c WorkerConfig) withDefaults() WorkerConfig {
	c.Hooks = hookutil.Resolve(c.Hooks)
	if c.MaxBuffered == 0 {
		c.MaxBuffered = 10_000
	}
	if c.MaxBufferedBytes == 0 {
		c.MaxBufferedBytes = 256 << 20
	}
	if c.MaxBatch == 0 {
		c.MaxBatch = min(500, c.MaxBuffered)
	}
	if c.OnFailure == nil {
		c.OnFailure = func(Failure) Decision { return Retry }
	}
	return c
}

func (c WorkerConfig) validate() error {
	var errs []error
	if c.Work == nil {
		errs = append(errs, ownership.Invalid("WorkerConfig.Work", "nil", "must be a function", "pass the function that processes a partition"))
	}
	if c.MaxBuffered < 1 || c.MaxBuffered > 10_000_000 {
		errs = append(errs, ownership.Invalid("WorkerConfig.MaxBuffered", c.MaxBuffered, "must be from 1 to 10,000,000", "leave it 0 for its default"))
	} else if c.MaxBatch < 1 || c.MaxBatch > c.MaxBuffered {
		errs = append(errs, ownership.Invalid("WorkerConfig.MaxBatch", c.MaxBatch, fmt.Sprintf("must be from 1 to MaxBuffered = %d", c.MaxBuffered), "leave it 0 for its default"))
	}
	if c.MaxBufferedBytes < 1<<20 {
		errs = append(errs, ownership.Invalid("WorkerConfig.MaxBufferedBytes", c.MaxBufferedBytes, "must be at least 1 MiB", "give it in bytes, or leave it 0 for 256 MiB"))
	}
	if c.Slots != 0 {
		errs = append(errs, ownership.Invalid("Config.Slots", c.Slots, "must be 0 for a Worker", "set Topics instead"))
	}
	if c.queueMode() {
		errs = append(errs, ownership.Invalid("Topics", "empty", "must name at least one topic", "set the topics that the Worker consumes"))
	}
	if c.Transactions != nil {
		errs = append(errs, c.Transactions.withDefaults(c.Config.withDefaults().Timing.TTL).validate())
	}
	return errors.Join(errs...)
}
