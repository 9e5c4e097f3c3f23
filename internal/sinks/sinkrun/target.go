package sinkrun

import (
	"context"

	"github.com/tenure-go/tenure/internal/base/access"
	"github.com/tenure-go/tenure/internal/records/partition"
	"github.com/tenure-go/tenure/internal/records/sinkctl"
	"github.com/tenure-go/tenure/internal/sinks/sinkpos"
	"github.com/tenure-go/tenure/kafka"
)

// target is the partition.Target of a sink.
type target struct {
	*Sink
	p       *kafka.Partition
	control sinkctl.Partition
	loop    *partition.Loop

	loaded         bool             // the tenure has read the position before
	reportedBehind bool             // since the last call of Run
	unfenced       bool             // as in Store.WasUnfenced, until the block is stored
	reportedFormer bool             // as in reportFormerGroup
	groups         lookup           // the last one that the partition has needed
	ahead          map[string]int64 // the groups of findGroupsAhead with their offsets, until the block is stored
	store          Store
	reader         *sinkpos.Reader
	change         *sinkpos.Change // of the last inspection
}

func (s *Sink) newTarget(p *kafka.Partition, loop *partition.Loop) partition.Target {
	return &target{Sink: s, p: p, control: access.Of(p).SinkControl(), loop: loop}
}

// Load implements partition.Target. It also settles a write whose outcome was unknown.
func (t *target) Load(ctx context.Context) error {
	stored, refusal, err := t.takeOver(ctx)
	if err != nil {
		return err
	}
	lostOffset, err := t.compareWithGroup(ctx, stored)
	if err != nil {
		return err
	}
	t.loaded = true
	if err := t.openReader(ctx, stored, refusal, lostOffset); err != nil {
		return err
	}
	if err := t.publishDecision(ctx); err != nil {
		return err
	}
	return t.inspect(ctx)
}

// takeOver fences out the previous owner, and returns the stored position. If there is none, the database can still have the
// refusal of an operator's request.
func (t *target) takeOver(ctx context.Context) (stored *sinkpos.Position, refusal sinkpos.Decision, err error) {
	if t.store, err = t.Database.TakeOver(ctx, t.p); err != nil {
		return nil, refusal, err
	}
	if stored, err = t.store.Position(); err != nil {
		return nil, refusal, err
	}
	if stored != nil && stored.Block.Kind == sinkpos.OtherGroup {
		return nil, stored.Decision, nil
	}
	return stored, refusal, nil
}

func (t *target) Kind() sinkctl.Kind { return sinkctl.Kind{Keyed: t.Keyed} }

func (t *target) Describe(err error) string { return t.Database.Describe(err) }

func (t *target) name() string { return t.p.Tenure().Resource() }
