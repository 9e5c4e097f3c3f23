package groupinfo

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tenure-go/tenure/kafka/internal/claimlog"
	"github.com/tenure-go/tenure/kafka/internal/slotname"
)

// ErrConverted is exported and documented as kafka.ErrGroupConverted.
var ErrConverted = errors.New("the group uses the KIP-848 protocol, so Tenure's members take no new slots")

// copyOffsets is part of each remedy that moves a consumer to a new group, which would otherwise repeat or skip records.
const copyOffsets = `copy the offsets first; see "Two services in one group" in docs/operations/changes.md`

// ForeignMemberRemedy says what to do about a member that does not use Tenure. In another group, a consumer that is
// being replaced would process every record a second time. hasSlots means that Config.Slots is set.
func ForeignMemberRemedy(hasSlots bool) string {
	if hasSlots {
		return "stop it or give it another group (" + copyOffsets + ")"
	}
	return "this is expected while Workers replace the group's consumers; otherwise it misses the partitions that Tenure's members have, so stop it or give the newer service its own group (" + copyOffsets + ")"
}

// ForeignMembers names the members of a stable classic group that have no known owner.
func (g Description) ForeignMembers() []string {
	return g.MemberNames(func(m Member) bool { return g.Stable && m.Owner == "" })
}

// MemberNames describes the included members for an error message.
func (g Description) MemberNames(include func(Member) bool) (names []string) {
	for _, id := range slices.Sorted(maps.Keys(g.Members)) {
		if m := g.Members[id]; include(m) {
			names = append(names, fmt.Sprintf("member %.100q (client %.60q at %.60q)", id, m.client, m.Host))
		}
	}
	return names
}

// ConversionError returns ErrConverted with its remedy, or nil for a classic group.
func (g Description) ConversionError() error {
	if !g.Converted {
		return nil
	}
	return fmt.Errorf("%w; %s", ErrConverted, g.ConversionRemedy())
}

// ConversionRemedy says how to make a converted group classic again.
func (g Description) ConversionRemedy() string {
	const remedy = "stop the KIP-848 consumers or give them another group (" + copyOffsets + ")"
	const maxNamed = 3
	names := g.MemberNames(func(m Member) bool { return m.kip848 })
	switch {
	case g.Hidden:
		return remedy + "; to see them, grant the ACL " + HiddenMembersACL
	case len(names) == 0:
		return "no KIP-848 consumer is left, but group.consumer.migration.policy forbids a downgrade, so stop all members and then start them"
	case len(names) > maxNamed:
		names = append(names[:maxNamed], fmt.Sprint("and ", len(names)-maxNamed, " more"))
	}
	return remedy + ": " + strings.Join(names, ", ")
}

// ExclusiveSlots returns the slots that a stable classic group assigns to a member, except those that another
// member listed as owned. A group that was converted back can be stable with the brokers' assignment.
func (g Description) ExclusiveSlots(member string) map[string]bool {
	if !g.Stable {
		return nil
	}
	slots := maps.Clone(g.Members[member].assigned)
	for id, other := range g.Members {
		if id == member {
			continue
		}
		for _, topic := range other.owned {
			for _, p := range topic.Partitions {
				delete(slots, slotname.Join(topic.Topic, p))
			}
		}
	}
	return slots
}

// AssignedSlots returns the names of the slots in an assignment.
func AssignedSlots(assignment *kmsg.ConsumerMemberAssignment) map[string]bool {
	slots := map[string]bool{}
	for _, topic := range assignment.Topics {
		for _, p := range topic.Partitions {
			slots[slotname.Join(topic.Topic, p)] = true
		}
	}
	return slots
}

// Includes reports whether a holder may still be a member. readTo is the log's position before the group was described.
func (g Description) Includes(h claimlog.Holding, readTo int64) bool {
	if _, listed := g.Members[h.Member]; listed || h.Offset >= readTo { // It may have joined after the snapshot.
		return true
	}
	for _, m := range g.Members {
		if h.Member == "" && m.Owner == h.Owner.String() {
			return true
		}
	}
	return false
}
