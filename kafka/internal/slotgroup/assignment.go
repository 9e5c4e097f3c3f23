package slotgroup

import (
	"maps"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// When a KIP-848 consumer joins, Kafka 4 converts the group and assigns the partitions itself. It starts from the
// last assignment, which an interrupted rebalance has erased, so it can assign a slot whose owner is still working.
// It also readmits an evicted member under its old id. Three rules keep ownership exclusive:
//
//  1. A leader marks its assignments with user data. Brokers refuse to convert a group that has such assignments,
//     and their own assignments have no mark.
//  2. A member takes a new slot from an unmarked assignment only if DescribeGroups shows that assignment in a stable
//     classic group, and no other member has listed the slot as owned.
//  3. If the session may have expired during a join, no proof counts until the assignment arrives. All tenures
//     then end, and every slot counts as new. The group may be classic again by then, so this applies to any group.

// assignmentMark is encoded as the sticky assignor's user data, without partitions, because sarama copies the user
// data of an assignment into its next subscription.
var assignmentMark = (&kmsg.StickyMemberMetadata{
	CurrentAssignment: []kmsg.StickyMemberMetadataCurrentAssignment{{Topic: "tenure/1"}},
}).AppendTo(nil)

// markedPlan adds assignmentMark to each member's assignment.
type markedPlan struct{ plan *kgo.BalancePlan }

func (p markedPlan) IntoSyncAssignment() []kmsg.SyncGroupRequestGroupAssignment {
	members := p.plan.IntoSyncAssignment()
	for i := range members {
		assignment := kmsg.NewConsumerMemberAssignment()
		_ = assignment.ReadFrom(members[i].MemberAssignment) // kgo has just encoded it.
		assignment.UserData = assignmentMark
		members[i].MemberAssignment = assignment.AppendTo(nil)
	}
	return members
}

// acceptedPlan returns the slots of the last assignment that this process may own. If it refuses any,
// monitorGroup asks for a new assignment once the group is classic and stable.
func (m *Member) acceptedPlan(cl *kgo.Client, member string) map[string]bool {
	plan, unverified := m.unverifiedSlots(member)
	if len(unverified) == 0 {
		return plan
	}
	group, _ := m.groupInfo(cl).Describe(m.Closing()) // A failure verifies nothing. monitorGroup reports it.
	verified := group.ExclusiveSlots(member)
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, name := range unverified {
		if !verified[name] {
			delete(plan, name)
			m.session.refused = true
		}
	}
	if m.session.refused {
		m.session.refusals++
	}
	return plan
}

// unverifiedSlots returns a copy of the last assignment and, unless it is marked, its new slots.
func (m *Member) unverifiedSlots(member string) (plan map[string]bool, unverified []string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	plan = maps.Clone(m.session.plan)
	if m.session.marked {
		return plan, nil
	}
	continuous := member == m.session.member && !m.session.lapsed
	for name := range plan {
		if s := m.slots[name]; !continuous || s == nil || s.assignment == 0 {
			unverified = append(unverified, name)
		}
	}
	return plan, unverified
}

// checkLapse records that the session may have expired during the current join. The caller holds mu.
func (m *Member) checkLapse() {
	if s := &m.session; s.syncing && s.tracker.Expired(m.clock.Now()) {
		s.lapsed = true
	}
}
