package kafka

import (
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/kafka/internal/kclient"
	"github.com/tenure-go/tenure/kafka/internal/membership"
	"github.com/tenure-go/tenure/kafka/internal/txnclient"
	"github.com/tenure-go/tenure/ownership"
)

// session is this process's group membership, on which all its tenures depend. Ownership.mu guards it.
type session struct {
	member       string // The member id of every current tenure, or "".
	meta         txnclient.GroupMeta
	client       *kgo.Client // Nil before the first assignment.
	tracker      membership.Tracker
	joinSent     time.Time       // Just before the last JoinGroup was sent.
	syncing      bool            // No assignment has arrived since then.
	plan         map[string]bool // The slots in the last SyncGroup response.
	marked       bool            // That response has assignmentMark.
	refused      bool            // acceptedPlan refused some of its slots.
	refusals     int             // How many assignments had refused slots.
	lapsed       bool            // The session may have expired during a join whose assignment is not applied yet.
	conversion   error           // Set while the group uses the KIP-848 protocol.
	lastProven   time.Time       // Send time of the last successful proof.
	proofErr     error           // Why the last proof failed.
	failedProofs kclient.Failures
	joinFailure  joinFailure

	// For loseMovedSlots.
	joinedGeneration int32 // Of the last JoinGroup response.
	missedGeneration bool  // A generation has passed without a response since the last assignment.

	// For shard sets; see shards_rebalance.go.
	generation  int32         // Of the last assignment, even before it is applied.
	announced   string        // The generation in the last hint.
	rejoin      bool          // Another member has started a rebalance.
	leaving     chan struct{} // Set by prepareToLeave. Closed when a JoinGroup that said so has led to an assignment.
	sentSick    bool          // The last JoinGroup said that the member is sick.
	sentLeaving bool          // The last JoinGroup said that the member is leaving.
}

// setMember starts a new session if the member id has changed, and reports whether it did. The caller
// holds mu.
func (o *Ownership) setMember(member string) (fresh bool) {
	s := &o.session
	if s.member == member {
		return false
	}
	s.member, s.lastProven, s.proofErr = member, time.Time{}, nil
	s.failedProofs = kclient.Failures{}
	s.tracker = membership.Tracker{SessionTimeout: o.timing.TTL, RebalanceTimeout: o.cfg.RebalanceTimeout}
	return true
}

// deadlines returns the safe deadline of all tenures, and the time at which they are lost. The caller
// holds mu.
func (o *Ownership) deadlines() (safe, end time.Time) {
	d := o.session.tracker.Deadline()
	if d.IsZero() {
		return d, d
	}
	return d.Add(-o.timing.Granularity - o.timing.Skew - o.timing.Margin), d.Add(o.timing.Grace)
}

// endSession ends every tenure of an evicted member id. The client then rejoins under a new one.
func (o *Ownership) endSession(member string, cause error) {
	o.mu.Lock()
	if o.session.member != member {
		o.mu.Unlock()
		return
	}
	o.session.member, o.session.proofErr = "", cause
	for _, s := range o.slots {
		s.assignment = 0
		s.wake()
	}
	lost := o.grants()
	o.mu.Unlock()
	for _, g := range lost {
		o.lose(g, cause)
	}
	o.reportSession(ownership.SessionEvent{Session: member, Cause: cause})
	o.cl.ForceRebalance() // kgo may not have noticed yet.
}
