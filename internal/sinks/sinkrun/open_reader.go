package sinkrun

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/tenure-go/tenure/internal/records/sinkctl"
	"github.com/tenure-go/tenure/internal/sinks/sinkpos"
)

// openReader chooses the position that the partition starts from. Without a stored position, refusal is the refused request
// that the database may hold instead, and lostOffset is the offset that a sink had committed, or 0.
func (t *target) openReader(ctx context.Context, stored *sinkpos.Position, refusal sinkpos.Decision, lostOffset int64) (err error) {
	if err := t.positions.RecordTopic(ctx, t.p); err != nil {
		return err
	}
	if t.reader, err = t.newReader(ctx, stored, lostOffset); err != nil {
		return err
	}
	if stored == nil {
		t.reader.KeepDecision(refusal)
	}
	if len(t.ahead) > 0 {
		t.reader.BlockReturn(t.reached())
	}
	return nil
}

func (t *target) newReader(ctx context.Context, stored *sinkpos.Position, lostOffset int64) (*sinkpos.Reader, error) {
	if stored != nil {
		return t.positions.Load(ctx, t.p, stored, t.save)
	}
	if lostOffset > 0 {
		t.reportFormerGroup(ctx)
		return t.positions.LoadMissing(ctx, t.p, lostOffset, t.save)
	}
	var err error
	if t.groups, err = t.lookUpStart(ctx); err != nil {
		return nil, err
	}
	if t.groups.undecided {
		return t.positions.LoadUndecided(ctx, t.p, t.save)
	}
	return t.firstReader(ctx, t.groups.former)
}

// reportFormerGroup names another group's position for a partition that has lost its own, because the backup may predate a rename.
// The partition is blocked anyway, so a failed look-up is left to the next attempt.
func (t *target) reportFormerGroup(ctx context.Context) {
	if t.reportedFormer {
		return
	}
	found, err := t.lookUpSince(ctx, time.Now().Add(-lookupReuse))
	t.reportedFormer = err == nil
	offsets := found.offsetsOf(t.name())
	maps.DeleteFunc(offsets, func(_ string, offset int64) bool { return offset < 0 })
	if len(offsets) > 0 {
		group := slices.Min(slices.Collect(maps.Keys(offsets)))
		t.reportDisagreement(ctx, t.name(), sinkctl.Disagreement{Stored: -1, Committed: offsets[group], OtherGroup: group})
	}
}

// firstReader starts a partition that has no position. former is the group whose positions this one continues, or "".
func (t *target) firstReader(ctx context.Context, former string) (*sinkpos.Reader, error) {
	if former == "" {
		return t.positions.Load(ctx, t.p, nil, t.save)
	}
	if err := t.checkApplied(former); err != nil {
		return nil, err
	}
	return t.positions.LoadRenamed(ctx, t.p, former, t.groups.others[former], t.save)
}

// checkApplied fails if the partition cannot continue another group yet, because Load would read a state that lacks its last records.
func (t *target) checkApplied(group string) error {
	if t.groups.others[group][t.name()].Unapplied {
		const text = "the journal of %s in group %.100q has a write that is not fully applied; wait, because this process applies it within about an hour"
		return fmt.Errorf(text, t.name(), group)
	}
	return nil
}
