package slotgroup

import (
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/base/wake"
	"github.com/tenure-go/tenure/kafka/internal/mode"
	"github.com/tenure-go/tenure/kafka/internal/txnclient"
	"github.com/tenure-go/tenure/ownership"
)

// rebalanced applies the assignment of a new generation. kgo does not rejoin until it returns, so the
// generation is stable and no other member can get a revoked slot while its work drains.
func (m *Member) rebalanced(cl *kgo.Client) {
	member, generation := cl.GroupMetadata()
	m.listMember(cl)
	moved := m.loseMovedSlots(generation)
	m.mu.Lock()
	// Revoked slots get the new generation too, so that their work can commit while it drains.
	// The cooperative assignor leaves them unassigned in this generation.
	m.captureGeneration(member, generation)
	m.session.assigned = true
	m.shards.generation = generation
	m.followRebalanceHint()
	if m.shards.sentLeaving && !wake.IsClosed(m.shards.leaving) {
		close(m.shards.leaving)
	}
	m.mu.Unlock()
	plan := m.acceptedPlan(cl, member)
	m.mu.Lock()
	sameMember := member == m.session.member
	keep := plan
	cause := errNoMember
	if m.session.lapsed { // Another member may have owned any slot meanwhile, so each needs a new token.
		sameMember = false
		keep = nil
		cause = fmt.Errorf("%w: the session may have expired during a rebalance; if another member was slow to join, raise "+
			"Config.RebalanceTimeout = %v", ownership.ErrRefused, m.cfg.RebalanceTimeout)
	}
	revoking := false
	for _, s := range m.slots {
		revoking = revoking || s.listed && !plan[s.name]
	}
	yielding := m.finishYields(plan)
	m.mu.Unlock()
	if revoking && sameMember && m.role.Shards {
		m.awaitMoreMembers()
	}
	if grants := m.unassignExcept(keep); sameMember {
		m.revoke(grants)
	} else {
		m.evicted(grants, cause) // Another member may own these slots already.
	}
	m.awaitWork(moved)
	m.assign(cl, txnclient.GroupMeta{Member: member, Generation: generation}, plan)
	m.membersChanged.Notify()
	if revoking || yielding {
		cl.ForceRebalance() // The second round of a cooperative rebalance hands the slots over.
	}
	if revoking && m.role.Shards {
		m.Go(func() { m.announceRebalance(m.Closing(), generation) })
	}
}

// beforeRejoin runs just before kgo rejoins. kgo keeps any later ForceRebalance until the next assignment, and then starts a second
// rebalance. To avoid that, check session.assigned and call ForceRebalance without releasing mu.
func (m *Member) beforeRejoin() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.session.assigned = false
}

// loseMovedSlots ends the tenures of revoked slots that another member may own already, and returns their grants.
//
// A member that has missed a JoinGroup response lists its slots under an old generation. A Java leader before 3.4 ignores such
// a list, and assigns those slots to others in the same round. Their work must not commit under the new generation, which the
// coordinator would accept.
func (m *Member) loseMovedSlots(generation int32) (grants []*Grant) {
	m.mu.Lock()
	m.session.observeGeneration(generation)
	if m.session.missedGeneration && !m.session.marked {
		for _, s := range m.slots {
			if s.listed && !m.session.plan[s.name] {
				s.assignment = 0
				grants = s.appendGrants(grants)
			}
		}
	}
	m.session.missedGeneration = false
	m.mu.Unlock()
	for _, g := range grants {
		m.lose(g, fmt.Errorf("%w: this process missed a rebalance, so another client's leader may have moved the slot", ownership.ErrRefused))
	}
	return grants
}

// observeGeneration records the generation of a JoinGroup response. The caller holds mu.
func (s *session) observeGeneration(generation int32) {
	if generation > s.joinedGeneration+1 {
		s.missedGeneration = true
	}
	s.joinedGeneration = generation
}

// unassignExcept marks every slot outside keep as unassigned and returns the grants of those slots.
func (m *Member) unassignExcept(keep map[string]bool) (grants []*Grant) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.session.lapsed = false // After a lapse, no slot is kept.
	for _, s := range m.slots {
		if s.listed && !keep[s.name] {
			s.listed, s.assignment = false, 0
			grants = s.appendGrants(grants)
			s.wake()
			m.prune(s, s.name)
		}
	}
	return grants
}

// revoke drains tenures and waits for their work. Proofs extend their deadlines meanwhile.
func (m *Member) revoke(grants []*Grant) {
	for _, g := range grants {
		m.drain(g, mode.ErrReassigned, RevokeDrain(m.timing, m.cfg.RebalanceTimeout))
	}
	m.mu.Lock()
	for _, g := range grants {
		g.revoked = true
	}
	m.mu.Unlock()
	m.awaitWork(grants)
}

// RevokeDrain returns how long the work of a revoked slot may drain. The group's next rebalance waits for that work. If it came
// close to the rebalance timeout, the deadlines of all members would pass, and the group would evict this one.
func RevokeDrain(timing ownership.Timing, rebalanceTimeout time.Duration) time.Duration {
	return min(timing.Drain, max(timing.TTL, rebalanceTimeout-timing.TTL))
}

var errNoMember = fmt.Errorf("%w: this process is no longer a member of the group", ownership.ErrRefused)

// evicted ends tenures after a fatal group error. It waits for their work, because the group may still
// have this member and will reassign the slots as soon as it rejoins.
func (m *Member) evicted(grants []*Grant, cause error) {
	for _, g := range grants {
		m.lose(g, cause)
	}
	m.awaitWork(grants)
}

// awaitWork waits until each grant's work has ended or its safe deadline has passed. It returns early
// once Close has stopped the client, which then never rejoins.
func (m *Member) awaitWork(grants []*Grant) {
	for _, g := range grants {
		select {
		case <-g.workEnded:
		case <-m.clientStopped:
			return
		}
	}
}

// assign starts an assignment for each new slot in plan. Under a new member id every slot is new.
func (m *Member) assign(cl *kgo.Client, meta txnclient.GroupMeta, plan map[string]bool) {
	m.mu.Lock()
	old := m.session.member
	fresh := m.setMember(meta.Member)
	m.session.client, m.session.joinFailure = cl, joinFailure{}
	m.session.tracker.Joined(m.session.joinSent)
	var lost []*Grant
	for name := range plan {
		if s := m.slotAt(name); fresh || s.assignment == 0 {
			m.assignments++
			s.listed, s.assignment = true, m.assignments
			lost = s.appendGrants(lost)
			s.wake()
		}
	}
	m.captureGeneration(meta.Member, meta.Generation)
	m.mu.Unlock()
	for _, g := range lost {
		m.lose(g, fmt.Errorf("%w: the slot was assigned again, to member %s", ownership.ErrRefused, meta.Member))
	}
	m.session.joinRetries.Succeeded(m.cfg.Hooks)
	if fresh {
		if old != "" {
			m.ReportSession(ownership.SessionEvent{Session: old, Cause: fmt.Errorf("%w: this process rejoined as member %s", ownership.ErrRefused, meta.Member)})
		}
		m.ReportSession(ownership.SessionEvent{Session: meta.Member, Open: true})
	}
	m.reconcileNow.Notify()
	m.heartbeatNow.Notify()
}

// captureGeneration sets the generation that commits carry from now on. Only a rebalance may call it, after
// SyncGroup. Tenures of an earlier member id keep their metadata, because other members may have owned
// their slots since. The caller holds mu.
func (m *Member) captureGeneration(member string, generation int32) {
	if member != m.session.member {
		return
	}
	m.session.meta = txnclient.GroupMeta{Member: member, Generation: generation}
	for _, g := range m.grants() {
		if g.assignment == g.slot.assignment {
			g.metadata.Store(&txnclient.GroupMeta{Member: member, Generation: generation})
		}
	}
}
