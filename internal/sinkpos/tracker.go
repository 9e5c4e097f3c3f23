package sinkpos

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"sync"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/kafka"
)

// Tracker opens the partitions of one running sink, whose worker must set ExternalOffsets.
//
//  1. A block is stored before Decide is asked, because a truncated log can look intact a moment later.
//  2. A block ends when Decide accepts it, or when an operator moves the offset.
//  3. No record is read until the position without the block is stored.
type Tracker struct {
	// Decide returns nil to accept a change, or else the error that blocks the partition.
	Decide func(Change) error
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

// Open compares the stored position with the log, has each change decided, and starts fetching. If stored is nil, the
// partition starts at the group's offset, or else at the start of the log.
func (t *Tracker) Open(ctx context.Context, p *kafka.Partition, stored *Position, save Save) (*Reader, error) {
	r := &Reader{t: t, p: p, save: save}
	if err := r.load(ctx, stored); err != nil {
		return nil, err
	}
	for {
		change, epoch, err := r.inspect(ctx)
		if err != nil {
			return nil, err
		}
		if change == nil {
			return r, p.StartAtEpoch(ctx, kgo.EpochOffset{Epoch: epoch, Offset: r.at.Next})
		}
		if err := t.Decide(*change); err != nil {
			return nil, err
		}
		r.at.accept(*change, epoch)
	}
}

func (r *Reader) load(ctx context.Context, stored *Position) (err error) {
	if stored != nil {
		r.at = *stored
		r.stored = stored.identity()
	}
	if unsaved, ok := r.t.unsaved.Load(r.name()); ok && unsaved.(unsavedBlock).stored == r.stored {
		r.at = unsaved.(unsavedBlock).blocked
	} else if stored == nil {
		r.at, err = r.initial(ctx)
	}
	if len(r.at.Epochs) == 0 {
		r.at.seek(r.at.Next)
		if r.at.Next == r.p.Start() {
			r.at.Epochs[0].Epoch = r.p.StartEpoch()
		}
	}
	return err
}

// initial returns the position of a partition that has none. It has the partition count that the sink knew before, which
// tells an added partition from the sink's first start. Partition 0 always exists, so its position remembers the count.
func (r *Reader) initial(ctx context.Context) (Position, error) {
	log, err := r.describe(ctx)
	if err != nil {
		return Position{}, err
	}
	at := Position{Source: log.source, Next: r.p.Start()}
	if at.Next < 0 {
		at.Next = log.start
	}
	if r.t.StoredCount == nil {
		return at, nil
	}
	if first, _ := r.t.firstCounts.Load(at.Topic); first.(int) < at.Partitions {
		at.Partitions = first.(int)
		return at, nil
	}
	count, err := r.t.StoredCount(ctx, at.Topic)
	if count > 0 {
		at.Partitions = count
	}
	return at, err
}

// inspect compares the position with the log and stores it, with a block if there is a change. epoch is that of
// the observation.
func (r *Reader) inspect(ctx context.Context) (change *Change, epoch int32, err error) {
	log, err := r.observe(ctx)
	if err != nil {
		return nil, 0, err
	}
	r.at.note(log)
	if r.at.moved() {
		r.at.followMove(log)
		return r.inspect(ctx)
	}
	change = r.at.firstChange(log)
	if change == nil {
		r.at.Block = Block{}
	} else {
		r.at.Block.Kind = change.Kind
		r.remember()
	}
	if r.at.identity() != r.stored {
		if err := r.save(ctx, r.at); err != nil {
			return nil, 0, fmt.Errorf("storing the position: %w", err)
		}
		r.stored = r.at.identity()
	}
	r.t.unsaved.Delete(r.name())
	return change, log.epoch, nil
}

func (r *Reader) remember() { r.t.unsaved.Store(r.name(), unsavedBlock{r.stored, r.at}) }

func (r *Reader) name() string { return r.p.Tenure().Resource() }

// observe reads the topic id last, so that a recreated topic is not taken for a truncated one.
func (r *Reader) observe(ctx context.Context) (log observation, err error) {
	var common kgo.EpochOffset
	if r.at.TopicID == formatID(r.p.TopicID()) {
		if common, err = r.p.Verify(ctx, r.at.Epochs...); err != nil {
			return log, err
		}
	}
	log, err = r.describe(ctx)
	log.common = common.Offset
	log.epoch = common.Epoch
	return log, err
}

func (r *Reader) describe(ctx context.Context) (observation, error) {
	log, err := r.p.Log(ctx)
	if err != nil {
		return observation{}, err
	}
	if log.TopicID != r.p.TopicID() {
		return observation{}, errors.New("the topic was recreated; restarting")
	}
	source := Source{Topic: r.p.Topic(), Partition: r.p.ID(), TopicID: formatID(log.TopicID)}
	if r.t.StoredCount != nil {
		source.Partitions = log.Partitions
		r.t.firstCounts.LoadOrStore(source.Topic, log.Partitions)
	}
	return observation{source: source, start: log.Start, end: log.End}, nil
}

func formatID(id [16]byte) string { return hex.EncodeToString(id[:]) }
