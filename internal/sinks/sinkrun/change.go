package sinkrun

import (
	"context"
	"time"

	"github.com/tenure-go/tenure/internal/records/sinkctl"
	"github.com/tenure-go/tenure/internal/sinks/sinkpos"
)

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

// inspect compares the position with the log, and sets t.change if that blocks the partition.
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

// Decide implements partition.Target. The Loop calls it after Load if an operator has made a request.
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

// acceptOtherGroup stores the first position of a group, after an operator has said whether it continues a former one. It reads the
// former group's positions again, because that group may have consumed more since the last lookup.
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

// acceptReturn continues where the other groups are now.
func (t *target) acceptReturn(ctx context.Context, request sinkctl.Request, logStart int64) error {
	if err := t.findGroupsAhead(ctx, t.reader.Position(), time.Now()); err != nil {
		return err
	}
	for group := range t.ahead {
		if err := t.checkApplied(group); err != nil {
			return err
		}
	}
	change := *t.change
	if len(t.ahead) > 0 {
		change.Next = t.reached()
	}
	t.ahead = nil
	return t.reader.Decide(ctx, request, sinkctl.Applied, logStart, &change)
}
