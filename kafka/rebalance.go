package kafka

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/wake"
	"github.com/tenure-go/tenure/kafka/internal/txnclient"
	"github.com/tenure-go/tenure/ownership"
)

// rebalanced applies the assignment of a new generation. kgo does not rejoin until it returns, so the
// generation is stable and no other member can get a revoked slot while its work drains.
func (o *Ownership) rebalanced(cl *kgo.Client) {
	member, generation := cl.GroupMetadata()
	moved := o.loseMovedSlots(generation)
	o.mu.Lock()
	// Revoked slots get the new generation too, so that their work can commit while it drains.
	// The cooperative assignor leaves them unassigned in this generation.
	o.captureGeneration(member, generation)
	o.session.generation = generation
	o.followRebalanceHint()
	if o.session.sentLeaving && !wake.IsClosed(o.session.leaving) {
		close(o.session.leaving)
	}
	o.mu.Unlock()
	plan := o.acceptedPlan(cl, member)
	o.mu.Lock()
	sameMember := member == o.session.member
	keep := plan
	if o.session.lapsed { // Another member may have owned any slot meanwhile, so each needs a new token.
		sameMember = false
		keep = nil
	}
	revoking := false
	for _, s := range o.slots {
		revoking = revoking || s.listed && !plan[s.name]
	}
	yielding := o.finishYields(plan)
	o.mu.Unlock()
	if revoking && sameMember && o.cfg.shardSet {
		o.awaitMoreMembers()
	}
	if grants := o.unassignExcept(keep); sameMember {
		o.revoke(grants)
	} else {
		o.evicted(grants) // Another member may own these slots already.
	}
	o.awaitWork(moved)
	o.assign(cl, txnclient.GroupMeta{Member: member, Generation: generation}, plan)
	o.membersChanged.Notify()
	if revoking || yielding {
		cl.ForceRebalance() // The second round of a cooperative rebalance hands the slots over.
	}
	if revoking && o.cfg.shardSet {
		o.goroutines.Go(func() { o.announceRebalance(o.closing, generation) })
	}
}

// loseMovedSlots ends the tenures of revoked slots that another member may own already, and returns their grants.
//
// A member that has missed a JoinGroup response lists its slots under an old generation. A Java leader before 3.4 ignores such
// a list, and assigns those slots to others in the same round. Their work must not commit under the new generation, which the
// coordinator would accept.
func (o *Ownership) loseMovedSlots(generation int32) (grants []*grant) {
	o.mu.Lock()
	o.session.observeGeneration(generation)
	if o.session.missedGeneration && !o.session.marked {
		for _, s := range o.slots {
			if s.listed && !o.session.plan[s.name] {
				s.assignment = 0
				grants = s.appendGrants(grants)
			}
		}
	}
	o.session.missedGeneration = false
	o.mu.Unlock()
	for _, g := range grants {
		o.lose(g, fmt.Errorf("%w: this process missed a rebalance, so another client's leader may have moved the slot", ownership.ErrRefused))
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
func (o *Ownership) unassignExcept(keep map[string]bool) (grants []*grant) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.session.lapsed = false // After a lapse, no slot is kept.
	for _, s := range o.slots {
		if s.listed && !keep[s.name] {
			s.listed, s.assignment = false, 0
			grants = s.appendGrants(grants)
			s.wake()
			o.prune(s, s.name)
		}
	}
	return grants
}

// revoke drains tenures and waits for their work.
func (o *Ownership) revoke(grants []*grant) {
	for _, g := range grants {
		o.drain(g, ErrReassigned)
	}
	o.awaitWork(grants)
}

// evicted ends tenures after a fatal group error. It waits for their work, because the group may still
// have this member and will reassign the slots as soon as it rejoins.
func (o *Ownership) evicted(grants []*grant) {
	for _, g := range grants {
		o.lose(g, fmt.Errorf("%w: this process is no longer a member of the group", ownership.ErrRefused))
	}
	o.awaitWork(grants)
}

// awaitWork waits until each grant's work has ended or its safe deadline has passed. It returns early
// once Close has stopped the client, which then never rejoins.
func (o *Ownership) awaitWork(grants []*grant) {
	for _, g := range grants {
		select {
		case <-g.workEnded:
		case <-o.clientStopped:
			return
		}
	}
}

// assign starts an assignment for each new slot in plan. Under a new member id every slot is new.
func (o *Ownership) assign(cl *kgo.Client, meta txnclient.GroupMeta, plan map[string]bool) {
	o.mu.Lock()
	old := o.session.member
	fresh := o.setMember(meta.Member)
	o.session.client, o.session.joinFailure = cl, joinFailure{}
	o.session.tracker.Joined(o.session.joinSent)
	var lost []*grant
	for name := range plan {
		if s := o.slotAt(name); fresh || s.assignment == 0 {
			o.assignments++
			s.listed, s.assignment = true, o.assignments
			lost = s.appendGrants(lost)
			s.wake()
		}
	}
	o.captureGeneration(meta.Member, meta.Generation)
	o.mu.Unlock()
	for _, g := range lost {
		o.lose(g, fmt.Errorf("%w: the slot was assigned again, to member %s", ownership.ErrRefused, meta.Member))
	}
	if fresh {
		if old != "" {
			o.reportSession(ownership.SessionEvent{Session: old, Cause: fmt.Errorf("%w: this process rejoined as member %s", ownership.ErrRefused, meta.Member)})
		}
		o.reportSession(ownership.SessionEvent{Session: meta.Member, Open: true})
	}
	o.reconcileNow.Notify()
	o.heartbeatNow.Notify()
}

// captureGeneration sets the generation that commits carry from now on. Only a rebalance may call it, after
// SyncGroup. Tenures of an earlier member id keep their metadata, because other members may have owned
// their slots since. The caller holds mu.
func (o *Ownership) captureGeneration(member string, generation int32) {
	if member != o.session.member {
		return
	}
	o.session.meta = txnclient.GroupMeta{Member: member, Generation: generation}
	for _, g := range o.grants() {
		if g.assignment == g.slot.assignment {
			g.metadata.Store(&txnclient.GroupMeta{Member: member, Generation: generation})
		}
	}
}
