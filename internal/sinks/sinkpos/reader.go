package sinkpos

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/kafka"
)

// Reader reads one partition for one call of the worker's Work.
type Reader struct {
	t    *Tracker
	p    *kafka.Partition
	save Save

	at      Position
	stored  string       // the identity of the stored position, or "" if there is none
	log     observation  // of the last Inspect
	pending *kafka.Batch // the rest of a batch with several leader epochs
}

// Start starts fetching.
func (r *Reader) Start(ctx context.Context) error {
	return r.p.StartAtEpoch(ctx, kgo.EpochOffset{Epoch: r.log.epoch, Offset: r.at.Next})
}

func (r *Reader) name() string { return r.p.Tenure().Resource() }

// Position returns the position after the records that Next has returned.
func (r *Reader) Position() Position { return r.at }

// Next returns records of one leader epoch. The caller must store them with [Reader.Position] before it calls Next again.
// There are none if the position has only passed markers and aborted records. It must be stored then too, or their expiry
// would look like data loss. After an error the caller must return from Work.
func (r *Reader) Next(ctx context.Context) ([]*kgo.Record, error) {
	for r.pending == nil {
		if err := r.poll(ctx); err != nil {
			return nil, err
		}
	}
	records, end := r.takeEpoch()
	if end.Epoch != r.at.lastRead().Epoch {
		// The client's own check compares only offsets. It misses a leader that has other records in an older epoch.
		common, err := r.p.Verify(ctx, r.at.Epochs...)
		if err != nil {
			return nil, err
		}
		if common.Offset < r.at.Next {
			return nil, r.interrupt(ctx, common.Offset)
		}
	}
	r.at.advance(end)
	return records, nil
}

func (r *Reader) poll(ctx context.Context) error {
	batch, err := r.p.Poll(ctx)
	loss, truncated := errors.AsType[*kgo.ErrDataLoss](err)
	switch {
	case truncated:
		return r.interrupt(ctx, loss.ResetTo)
	case errors.Is(err, kerr.OffsetOutOfRange):
		return r.interrupt(ctx, 0)
	case err != nil:
		return err
	case batch.Gap && len(batch.Records) > 0:
		return r.interrupt(ctx, batch.Records[0].Offset)
	case batch.Gap:
		return r.interrupt(ctx, batch.Next)
	case r.t.StoredCount != nil && batch.Partitions > r.at.Partitions:
		return fmt.Errorf("the topic has grown from %d to %d partitions; restarting to ask Config.Accept", r.at.Partitions, batch.Partitions)
	case batch.Next > r.at.Next:
		r.pending = &batch
	}
	return nil
}

// takeEpoch removes the records of the first leader epoch from the pending batch.
func (r *Reader) takeEpoch() (records []*kgo.Record, end kgo.EpochOffset) {
	batch := r.pending
	records = batch.Records
	n := slices.IndexFunc(records, func(record *kgo.Record) bool { return record.LeaderEpoch != records[0].LeaderEpoch })
	if n < 0 {
		n = len(records)
		if n == 0 || records[0].LeaderEpoch == batch.Epoch {
			r.pending = nil
			return records, kgo.EpochOffset{Epoch: batch.Epoch, Offset: batch.Next}
		}
	}
	batch.Records = records[n:]
	return records[:n:n], kgo.EpochOffset{Epoch: records[0].LeaderEpoch, Offset: records[n-1].Offset + 1}
}

// interrupt stores the block for a log that continues at another offset than the position. The next call of Work has it decided.
func (r *Reader) interrupt(ctx context.Context, resumed int64) error {
	r.stored = r.at.identity()
	if resumed < r.at.Next {
		r.at.rewound = &resumed
		r.remember()
	}
	_, err := r.Inspect(ctx)
	return errors.Join(fmt.Errorf("%w: it does not continue at offset %d; restarting", kafka.ErrRecordsLost, r.at.Next), err)
}
