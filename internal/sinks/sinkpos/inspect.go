package sinkpos

import (
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/base/access"
)

// Inspect compares the position with the log and stores it, with a block if there is a change.
func (r *Reader) Inspect(ctx context.Context) (change *Change, err error) {
	r.log, err = r.observe(ctx)
	if err != nil {
		return nil, err
	}
	r.at.note(r.log)
	if r.at.Moved() {
		r.at.followMove(r.log)
		return r.Inspect(ctx)
	}
	change = r.at.firstChange(r.log)
	if change != nil && (change.Kind == Missing || change.Kind == OtherGroup) {
		return change, nil
	}
	if change == nil {
		r.at.Block = Block{}
	} else {
		r.at.Block.Kind = change.Kind
		if change.Kind == OtherCluster {
			r.at.Block.Kind = Recreated
		}
		r.remember()
	}
	if r.at.identity() != r.stored {
		if err := r.store(ctx); err != nil {
			return nil, err
		}
	}
	r.t.unsaved.Delete(r.name())
	return change, nil
}

// observe reads the topic id last, so that a recreated topic is not taken for a truncated one.
func (r *Reader) observe(ctx context.Context) (log observation, err error) {
	var common kgo.EpochOffset
	if r.at.TopicID == FormatID(r.p.TopicID()) {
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
	source := Source{Topic: r.p.Topic(), Partition: r.p.ID(), TopicID: FormatID(log.TopicID)}
	if r.t.StoredCount != nil {
		source.Partitions = log.Partitions
		r.t.firstCounts.LoadOrStore(source.Topic, log.Partitions)
	}
	cluster, mirrored := access.Of(r.p).SinkControl().Cluster()
	return observation{source: source, start: log.Start, end: log.End, cluster: Hash(cluster), groupOffset: r.p.Start(), mirrored: mirrored}, nil
}

func (r *Reader) remember() { r.t.unsaved.Store(r.name(), unsavedBlock{r.stored, r.at}) }

func (r *Reader) store(ctx context.Context) error {
	if err := r.save(ctx, r.at); err != nil {
		return fmt.Errorf("storing the position: %w", err)
	}
	r.stored = r.at.identity()
	return nil
}

// Accept removes the change that Inspect has returned. The next Inspect stores the result.
func (r *Reader) Accept(c Change) { r.at.accept(c, r.log.epoch) }
