package slotgroup

import (
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/kafka/internal/txnclient"
)

// A Probe lets the tests of package kafka read a Member's state and force rare interleavings. Nothing else uses it.
type Probe struct{ m *Member }

// Probe returns the Member's Probe.
func (m *Member) Probe() Probe { return Probe{m} }

// SlotState is a snapshot of a slot as a resource.
type SlotState struct {
	Assigned bool
	Claiming bool
	Released bool   // The user has released the slot in some assignment.
	Grant    *Grant // Nil if there is none.
	WasHeld  bool   // Grant has been Held.
	Current  bool   // Grant belongs to the slot's current assignment.
}

// Slots returns the slots in use, by name.
func (p Probe) Slots() map[string]SlotState {
	p.m.mu.Lock()
	defer p.m.mu.Unlock()
	states := map[string]SlotState{}
	for name, s := range p.m.slots {
		states[name] = SlotState{
			Assigned: s.assignment != 0,
			Claiming: s.claiming,
			Released: s.releasedIn != 0,
			Grant:    s.grant,
			WasHeld:  s.grant != nil && s.grant.wasHeld(),
			Current:  s.grant != nil && s.grant.assignment == s.assignment,
		}
	}
	return states
}

// Proven reports whether the membership is proven now.
func (p Probe) Proven() bool {
	p.m.mu.Lock()
	defer p.m.mu.Unlock()
	safe, _ := p.m.deadlines()
	return p.m.clock.Now().Before(safe)
}

// Client returns the group's client.
func (p Probe) Client() *kgo.Client { return p.m.cl }

// Balancer returns a balancer like that of the group's client.
func (p Probe) Balancer() kgo.GroupBalancer { return balancer{kgo.CooperativeStickyBalancer(), p.m} }

// NotAssignedError returns the error for a slot of another member.
func (p Probe) NotAssignedError() error { return p.m.notAssignedError() }

// Renew asks for a proof now.
func (p Probe) Renew() { p.m.heartbeatNow.Notify() }

// Reconcile asks for a pass over all resources now.
func (p Probe) Reconcile() { p.m.reconcileNow.Notify() }

// Doubt makes a tenure Suspect until the next proof.
func (Probe) Doubt(g *Grant, cause error) { g.driver.Doubt(cause) }

// Captured returns a grant's member id and generation, even if its tenure has ended.
func (Probe) Captured(g *Grant) txnclient.GroupMeta { return *g.metadata.Load() }

// MissGeneration makes the next JoinGroup response look as if the one before it was lost.
func (p Probe) MissGeneration() {
	p.m.mu.Lock()
	defer p.m.mu.Unlock()
	p.m.session.joinedGeneration--
}

// RebalanceFrom applies the last assignment again, as if the grants belonged to an earlier member id.
func (p Probe) RebalanceFrom(earlier txnclient.GroupMeta) {
	p.m.mu.Lock()
	for _, g := range p.m.grants() {
		g.metadata.Store(&earlier)
	}
	p.m.session.member = earlier.Member
	p.m.mu.Unlock()
	p.m.rebalanced(p.m.cl)
}
