package sinkrun

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/tenure-go/tenure/internal/records/sinkctl"
	"github.com/tenure-go/tenure/internal/sinks/sinkpos"
)

// A sink that returns to one of its earlier names finds that group's outdated positions. So a partition blocks if the sink may have
// reached a later offset under another name:
//
//  1. Both groups are names of one sink: the renames that an operator has accepted lead back to the same original group.
//  2. Or an operator has copied the other group's position to this group's offset.
//
// The other group may still run, as in a rolling deploy. So its position is read again during the block, and for the decision.

// mayHaveReturned reports whether a Load must call findGroupsAhead, which is too costly for every start.
func (t *target) mayHaveReturned(stored sinkpos.Position) bool {
	switch {
	case stored.TopicID != sinkpos.FormatID(t.p.TopicID()):
		return false
	case stored.Block.Kind == sinkpos.Returned:
		return true
	case t.loaded:
		return false
	}
	hasNewClaimsTopic := t.loop.LastPosition() == sinkctl.Position{}
	return hasNewClaimsTopic || sinkctl.WasRenamed(t.control) || t.offsetMayBeCopied(stored)
}

func (t *target) offsetMayBeCopied(stored sinkpos.Position) bool {
	return t.control.StartIsForeign() && t.p.Start() > stored.Next
}

// findGroupsAhead sets t.ahead and t.groups by a lookup that began after since.
func (t *target) findGroupsAhead(ctx context.Context, stored sinkpos.Position, since time.Time) error {
	found, err := t.lookUpSince(ctx, since)
	if err != nil {
		return err
	}
	t.groups = found
	t.ahead = map[string]int64{}
	for group, positions := range found.others {
		next := positions[t.name()].Next
		isCopied := t.offsetMayBeCopied(stored) && next == t.p.Start()
		isSameSink := found.firstName(group) == found.firstName(t.Kafka.Group)
		if next > stored.Next && (isCopied || isSameSink) {
			t.ahead[group] = next
		}
	}
	return nil
}

// reached returns the highest offset of the groups that are ahead, or 0.
func (t *target) reached() int64 {
	offsets := slices.Collect(maps.Values(t.ahead))
	return slices.Max(append(offsets, 0))
}

// firstName returns the hash of the group that a group continues, directly or after several renames, or else its own.
func (l lookup) firstName(group string) string {
	name := sinkpos.Hash(group)
	for range l.formers { // That bounds a cycle.
		former, found := l.formers[name]
		if !found {
			break
		}
		name = former
	}
	return name
}

// formersOf returns the value of lookup.formers.
func formersOf(lists ...map[string]groupPositions) map[string]string {
	formers := map[string]string{}
	for _, groups := range lists {
		for group, positions := range groups {
			for _, stored := range positions {
				if stored.Former != "" {
					formers[sinkpos.Hash(group)] = stored.Former
					break
				}
			}
		}
	}
	return formers
}
