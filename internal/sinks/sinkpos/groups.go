package sinkpos

import (
	"context"
	"crypto/sha256"
	"fmt"

	"github.com/tenure-go/tenure/internal/records/blame"
	"github.com/tenure-go/tenure/kafka"
)

// Hash returns the form in which a position stores the name of a cluster or group, which can be any text.
func Hash(name string) string { return fmt.Sprintf("%.6x", sha256.Sum256([]byte(name))) }

// LoadUndecided is Load for a group that may be a renamed one. The position is at offset 0, which proves nothing to a later owner.
func (t *Tracker) LoadUndecided(ctx context.Context, p *kafka.Partition, save Save) (*Reader, error) {
	r := &Reader{t: t, p: p, save: save}
	return r, r.blockAt(ctx, OtherGroup, 0)
}

// LoadRenamed is Load for a partition that has no position, in a group that continues a former one. It takes that group's positions by
// TOPIC/NUMBER.
func (t *Tracker) LoadRenamed(ctx context.Context, p *kafka.Partition, former string, positions map[string]Position, save Save) (*Reader, error) {
	r := &Reader{t: t, p: p, save: save}
	stored, found := positions[r.name()]
	first, hasTopic := positions[p.Topic()+"/0"]
	var err error
	switch {
	case found:
		err = r.load(ctx, &stored)
		r.stored = ""
		r.at.Decision = Decision{}
		r.at.Rejections = blame.Count{}
	case hasTopic:
		err = r.loadAdded(ctx, first.Partitions)
	default:
		err = r.load(ctx, nil)
	}
	r.at.Former = Hash(former)
	return r, err
}

// loadAdded starts a partition that the topic did not have for the former group, which knew count partitions.
func (r *Reader) loadAdded(ctx context.Context, count int) error {
	log, err := r.describe(ctx)
	r.at = Position{Source: log.source}
	r.at.Partitions = count
	r.at.seek(log.start)
	return err
}

// KeepDecision takes the decision of a stored position that the Reader replaces.
func (r *Reader) KeepDecision(d Decision) { r.at.Decision = d }

// BlockReturn blocks the position, unless something else does, because another group has reached an offset. The next Inspect stores that.
func (r *Reader) BlockReturn(reached int64) {
	r.at.Block.Reached = reached
	if r.at.Block.Kind == "" {
		r.at.Block.Kind = Returned
	}
}
