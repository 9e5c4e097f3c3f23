package slotgroup

import (
	"context"
	"strconv"
	"time"

	"github.com/tenure-go/tenure/internal/adapter/hint"
	"github.com/tenure-go/tenure/kafka/internal/claimlog"
)

// A moving shard is out of service until every member has rejoined the group. Two rules keep that time short:
//
//  1. A member learns of a rebalance only from its next heartbeat. So the member that starts one also appends a hint with
//     the generation that is ending, and the others rejoin when they read it.
//  2. A rebalance waits for the session of a crashed member to expire. So a draining member first completes a rebalance
//     while its work still runs, and leaves only then.

const rebalanceScope = "rebalance"

// shardState is what a member of a shard set knows about rebalances. Member.mu guards it.
type shardState struct {
	generation  int32         // Of the last assignment, even before it is applied.
	announced   string        // The generation in the last hint.
	leaving     chan struct{} // Set by PrepareToLeave. Closed when a JoinGroup that said so has led to an assignment.
	sentLeaving bool          // The last JoinGroup said that the member is leaving.
}

// announceRebalance applies rule 1. If the append fails, the heartbeats remain.
func (m *Member) announceRebalance(ctx context.Context, generation int32) {
	ctx, cancel := m.Timeout().Request(ctx)
	defer cancel()
	_ = claimlog.CurrentHints(m.Log).PutHint(ctx, RebalanceHint(generation))
}

// RebalanceHint returns the hint that makes the members of a generation rejoin, in any role.
func RebalanceHint(generation int32) hint.Hint {
	return hint.Hint{Scope: rebalanceScope, Key: "last", Value: strconv.Itoa(int(generation)), TTL: time.Hour}
}

// followRebalanceHint makes the member rejoin if the last hint names its generation, unless it has already begun to. The
// hint can arrive before that generation's assignment. The caller holds mu.
func (m *Member) followRebalanceHint() {
	s := &m.shards
	if m.session.assigned && s.announced == strconv.Itoa(int(s.generation)) {
		m.cl.ForceRebalance()
		m.rebalanceBegan.Notify()
	}
}

// awaitMoreMembers keeps the work running while more members join, so that one round serves them all and no shard moves
// twice. It ends when another member has stopped its shards, because those are out until this member rejoins.
func (m *Member) awaitMoreMembers() {
	select {
	case <-m.Closing().Done():
	case <-m.rebalanceBegan:
	case <-time.After(min(m.timing.RenewEvery/2, 2*time.Second)):
	}
}

// PrepareToLeave applies rule 2, until ctx ends or the sessions of crashed members must have expired. The member claims
// nothing from now on.
func (m *Member) PrepareToLeave(ctx context.Context) {
	rebalanced := make(chan struct{})
	m.mu.Lock()
	s := &m.shards
	s.leaving = rebalanced
	generation := s.generation
	needed := len(m.grants()) > 0 && m.session.proofErr == nil
	m.mu.Unlock()
	if !needed || ctx.Err() != nil {
		return
	}
	m.cl.ForceRebalance()
	m.announceRebalance(ctx, generation)
	select {
	case <-rebalanced:
	case <-ctx.Done():
	case <-time.After(m.timing.TTL + m.timing.RequestTimeout):
	}
}
