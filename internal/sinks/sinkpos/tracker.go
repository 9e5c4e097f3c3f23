package sinkpos

import (
	"cmp"
	"context"
	"encoding/hex"
	"sync"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/kafka"
)

// Tracker loads the partitions of one running sink, whose worker must set ExternalOffsets.
//
//  1. A block is stored before anyone is asked about it, because a truncated log can look intact a moment later.
//  2. A block ends when the program or an operator accepts it, or when an operator moves the offset.
//  3. No record is read until the position without the block is stored.
//
// The block of a partition without a position is stored only with an operator's decision. The group and the status keep its evidence, and on
// Cassandra a new position would hide the older one of a snapshot that is still being loaded.
type Tracker struct {
	// Start applies to a partition that has no position and no group offset, if its topic had it when the sink first read that.
	Start kgo.Offset
	// StoredCount returns the partition count in the position of a topic's partition 0, or 0 if there is none. If it is
	// nil, added partitions are no change.
	StoredCount func(ctx context.Context, topic string) (int, error)

	firstCounts sync.Map // topic name to the first partition count seen
	unsaved     sync.Map // resource name to unsavedBlock
}

// unsavedBlock keeps a block through an outage of the database. It is void once another position is stored.
type unsavedBlock struct {
	stored  string
	blocked Position
}

// Save stores a position through the partition's fence.
type Save func(context.Context, Position) error

// Load returns a Reader at the stored position. If stored is nil, the partition starts at the group's offset, or else at
// Tracker.Start. Call [Reader.Inspect] until it finds no change, and then [Reader.Start].
func (t *Tracker) Load(ctx context.Context, p *kafka.Partition, stored *Position, save Save) (*Reader, error) {
	r := &Reader{t: t, p: p, save: save}
	return r, r.load(ctx, stored)
}

// LoadMissing is Load for a partition that has no position, although a sink has reached an offset.
func (t *Tracker) LoadMissing(ctx context.Context, p *kafka.Partition, reached int64, save Save) (*Reader, error) {
	r := &Reader{t: t, p: p, save: save}
	return r, r.blockAt(ctx, Missing, reached)
}

func (r *Reader) blockAt(ctx context.Context, kind Kind, offset int64) (err error) {
	r.at, err = r.initial(ctx, offset)
	r.at.seek(offset)
	r.at.Block.Kind = kind
	return err
}

func (r *Reader) load(ctx context.Context, stored *Position) (err error) {
	if stored != nil {
		r.at = *stored
		r.stored = stored.identity()
	}
	if unsaved, ok := r.t.unsaved.Load(r.name()); ok && unsaved.(unsavedBlock).stored == r.stored {
		r.at = unsaved.(unsavedBlock).blocked
	} else if stored == nil {
		r.at, err = r.initial(ctx, r.p.Start())
	}
	if len(r.at.Epochs) == 0 {
		r.at.seek(r.at.Next)
		if r.at.Next == r.p.Start() {
			r.at.Epochs[0].Epoch = r.p.StartEpoch()
		}
	}
	return err
}

// initial returns the position of a partition that has none. next is negative if the group has no offset either.
func (r *Reader) initial(ctx context.Context, next int64) (Position, error) {
	log, err := r.describe(ctx)
	if err != nil {
		return Position{}, err
	}
	at := Position{Source: log.source, Next: next}
	at.Partitions, err = r.t.knownCount(ctx, log.source)
	if err == nil && at.Next < 0 {
		at.Next, err = r.t.firstOffset(ctx, r.p, at.Partitions < log.source.Partitions)
	}
	return at, err
}

// knownCount returns the partition count that the sink knew before, which tells an added partition from the sink's first
// start. Partition 0 always exists, so its position remembers the count.
func (t *Tracker) knownCount(ctx context.Context, is Source) (int, error) {
	if t.StoredCount == nil {
		return is.Partitions, nil
	}
	if first, _ := t.firstCounts.Load(is.Topic); first.(int) < is.Partitions {
		return first.(int), nil
	}
	count, err := t.StoredCount(ctx, is.Topic)
	return cmp.Or(count, is.Partitions), err
}

// FormatID returns a topic id as positions store it.
func FormatID(id [16]byte) string { return hex.EncodeToString(id[:]) }
