package sinkrun

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/tenure-go/tenure/internal/base/access"
	"github.com/tenure-go/tenure/internal/records/partition"
	"github.com/tenure-go/tenure/internal/records/sinkctl"
	"github.com/tenure-go/tenure/internal/sinks/sinkpos"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/ownership"
)

// ErrGroupReset is exported and described by packages sink and sqlsink.
var ErrGroupReset = errors.New("the sink ignores the group's offsets")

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

func (t *target) Kind() sinkctl.Kind { return sinkctl.Kind{Keyed: t.Keyed} }

func (t *target) Describe(err error) string { return t.Sink.Describe(err) }

// Load also settles a write whose outcome was unknown.
func (t *target) Load(ctx context.Context) (err error) {
	if t.store, err = t.TakeOver(ctx, t.p); err != nil {
		return err
	}
	stored, err := t.store.Position()
	if err != nil {
		return err
	}
	var refusal sinkpos.Decision
	if stored != nil && stored.Block.Kind == sinkpos.OtherGroup { // It stores no position, but only a refused request.
		refusal = stored.Decision
		stored = nil
	}
	if err := t.blockUnfenced(ctx, stored); err != nil {
		return err
	}
	if stored != nil && t.mayHaveReturned(*stored) {
		if err := t.findGroupsAhead(ctx, *stored, time.Now().Add(-lookupReuse)); err != nil {
			return err
		}
	}
	if stored != nil && !t.loaded {
		t.reportReset(*stored)
	}
	if stored != nil {
		t.reportBehind(ctx, *stored)
		t.loop.Loaded(t.change.Summary(), stored.Summary()) // for the status, if the next steps fail
	}
	if _, mirrored := t.control.Cluster(); mirrored && stored == nil && !t.loaded { // A mirror can rename the topic.
		t.Report(t.p.Tenure(), ownership.TroubleConfig, sinkctl.MoveWarning(t.name(), t.p.Start()))
	}
	t.loaded = true
	if _, err := t.start.appliesTo(ctx, t.p); err != nil { // the topic must be recorded before partitions are added
		return err
	}
	if t.reader, err = t.newReader(ctx, stored); err != nil {
		return err
	}
	if stored == nil {
		t.reader.KeepDecision(refusal)
	}
	if len(t.ahead) > 0 {
		t.reader.BlockReturn(t.reached())
	}
	if err := t.publishDecision(ctx); err != nil {
		return err
	}
	return t.inspect(ctx)
}

func (t *target) newReader(ctx context.Context, stored *sinkpos.Position) (*sinkpos.Reader, error) {
	if stored != nil {
		return t.positions.Load(ctx, t.p, stored, t.save)
	}
	if reached := t.missingOffset(); reached > 0 {
		t.reportFormerGroup(ctx)
		return t.positions.LoadMissing(ctx, t.p, reached, t.save)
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

// publishDecision copies an unpublished decision to the claims log. It may be that of a previous owner.
func (t *target) publishDecision(ctx context.Context) error {
	at := t.reader.Position()
	if at.Decision.Outcome == "" {
		return nil
	}
	publish := func() error { return t.loop.PublishResult(ctx, 0, at.Decision.Request, at.Decision.Outcome, at.Next) }
	if err := t.loop.AwaitBrokers(publish); err != nil {
		return err
	}
	if at.Decision.Outcome == sinkctl.Applied {
		t.loop.SetReset(nil)
	}
	return t.reader.Published(ctx)
}

func (t *target) inspect(ctx context.Context) error {
	change, err := t.reader.Inspect(ctx)
	if err != nil {
		return err
	}
	if change != nil && change.Kind == sinkpos.OtherGroup {
		change.Groups = t.groups.offsetsOf(t.name())
	}
	if change != nil && change.Kind == sinkpos.Returned {
		change.Groups = t.ahead
	}
	t.ahead = nil
	t.change = change
	t.loop.Loaded(change.Summary(), t.reader.Position().Summary())
	return nil
}

func (t *target) Decide(ctx context.Context, request sinkctl.Request, outcome sinkctl.Outcome, logStart int64) error {
	accepts := outcome == sinkctl.Applied && request.Action == sinkctl.Accept
	switch {
	case accepts && t.change.Kind == sinkpos.OtherGroup:
		return t.acceptOtherGroup(ctx, request, logStart)
	case accepts && t.change.Kind == sinkpos.Returned:
		return t.acceptReturn(ctx, request, logStart)
	}
	return t.reader.Decide(ctx, request, outcome, logStart, t.change)
}

// acceptOtherGroup stores the group's first position. The former group may have run since the last lookup.
func (t *target) acceptOtherGroup(ctx context.Context, request sinkctl.Request, logStart int64) (err error) {
	if t.groups, err = t.lookUpSince(ctx, time.Now()); err != nil {
		return err
	}
	reader, err := t.firstReader(ctx, request.Former)
	if err != nil {
		return err
	}
	return reader.Decide(ctx, request, sinkctl.Applied, logStart, nil)
}

// startReading fails if a change blocks the partition. The Reader detects one that has occurred since the last inspection.
func (t *target) startReading(ctx context.Context) error {
	for t.change != nil {
		if err := t.accept(*t.change); err != nil {
			return fmt.Errorf("%w; %s", err, t.change.Summary().Instructions(t.Kafka.Group, t.name()))
		}
		t.reader.Accept(*t.change)
		if err := t.inspect(ctx); err != nil {
			return err
		}
	}
	return t.reader.Start(ctx)
}

// accept keeps the changes of the database from Config.Accept, because a program that accepts every change would lose or repeat records.
func (t *target) accept(c sinkpos.Change) error {
	switch c.Kind {
	case sinkpos.Missing:
		return fmt.Errorf("the database has no position for %s, although a sink has committed offset %d", t.name(), c.Stored)
	case sinkpos.OtherGroup, sinkpos.Returned:
		return errors.New(c.Summary().Cause())
	}
	if c.Kind == sinkpos.Recreated && t.Kafka.TopicPattern != "" && !t.HasAccept { // Under a pattern, it is a new topic like any other.
		const text = "the topic of %s was recreated, so the sink reads it from its first record; any records of the deleted topic from offset %d on are lost"
		t.Report(t.p.Tenure(), ownership.TroubleDataLoss, fmt.Errorf(text, t.name(), c.Stored))
		return nil
	}
	return t.Accept(c)
}

// reportReset tells an operator who has reset or deleted the group's offsets that this has no effect.
func (t *target) reportReset(stored sinkpos.Position) {
	offset := t.p.Start()
	var event string
	switch {
	case stored.TopicID != sinkpos.FormatID(t.p.TopicID()), len(t.ahead) > 0: // That blocks the partition.
		return
	case t.control.StartIsForeign() && offset != stored.Next:
		event = fmt.Sprint("was reset to ", offset)
	case offset < 0 && stored.Next > 0:
		event = "was deleted or has expired"
	default:
		t.keepReset(stored)
		return
	}
	t.loop.SetReset(&sinkctl.Reset{Offset: offset, Time: time.Now().UTC().Truncate(time.Second)})
	t.Report(t.p.Tenure(), ownership.TroubleConfig, fmt.Errorf("%w: the group's offset of %s %s, but the sink continues at its stored offset %d; no action is needed, unless you meant to move it with: %s",
		ErrGroupReset, t.name(), event, stored.Next, sinkctl.SeekCommand(t.Kafka.Group, t.name(), offset)))
}

// keepReset takes over the reset that a previous owner has reported, unless an operator has acted since.
func (t *target) keepReset(stored sinkpos.Position) {
	previous := sinkctl.StatusOf(t.control, t.name())
	if previous != nil && previous.Reset.IsRecent() && previous.Position != nil && previous.Position.Request == stored.Decision.Request {
		t.loop.SetReset(previous.Reset)
	}
}

func (t *target) name() string { return t.p.Tenure().Resource() }
