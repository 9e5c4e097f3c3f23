package slotgroup

import (
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/adapter/hookutil"
	"github.com/tenure-go/tenure/kafka/internal/kclient"
	"github.com/tenure-go/tenure/kafka/internal/membership"
	"github.com/tenure-go/tenure/kafka/internal/mode"
	"github.com/tenure-go/tenure/kafka/internal/txnclient"
	"github.com/tenure-go/tenure/ownership"
)

// session is this process's group membership, on which all its tenures depend. Member.mu guards it.
type session struct {
	member       string // The member id of every current tenure, or "".
	meta         txnclient.GroupMeta
	client       *kgo.Client // Nil before the first assignment.
	tracker      membership.Tracker
	joinSent     time.Time       // Just before the last JoinGroup was sent.
	syncing      bool            // No assignment has arrived since then.
	assigned     bool            // The member has an assignment, and has not begun to rejoin since.
	excluded     bool            // The coordinator has refused the assignor in that JoinGroup.
	stopping     bool            // Close allows no further JoinGroup.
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
	joinRetries  hookutil.Retries // It calls the hooks, so use it without the lock.

	// For loseMovedSlots.
	joinedGeneration int32 // Of the last JoinGroup response.
	missedGeneration bool  // A generation has passed without a response since the last assignment.
}

// setMember starts a new session if the member id has changed, and reports whether it did. The caller
// holds mu.
func (m *Member) setMember(member string) (fresh bool) {
	s := &m.session
	if s.member == member {
		return false
	}
	s.member, s.lastProven, s.proofErr = member, time.Time{}, nil
	s.failedProofs = kclient.Failures{}
	s.tracker = membership.Tracker{SessionTimeout: m.timing.TTL, RebalanceTimeout: m.cfg.RebalanceTimeout}
	return true
}

// listMember lists the client's member id in the session file.
func (m *Member) listMember(cl *kgo.Client) {
	if member, generation := cl.GroupMetadata(); member != "" {
		m.ListMember(membership.Member{Group: m.cfg.Group, ID: member, Generation: generation})
	}
}

// deadlines returns the safe deadline of all tenures, and the time at which they are lost. The caller
// holds mu.
func (m *Member) deadlines() (safe, end time.Time) {
	d := m.session.tracker.Deadline()
	if d.IsZero() {
		return d, d
	}
	return mode.Deadlines(m.timing, d)
}

// endSession ends every tenure of an evicted member id. The client then rejoins under a new one.
func (m *Member) endSession(member string, cause error) {
	m.mu.Lock()
	if m.session.member != member {
		m.mu.Unlock()
		return
	}
	m.session.member, m.session.proofErr = "", cause
	for _, s := range m.slots {
		s.assignment = 0
		s.wake()
	}
	lost := m.grants()
	m.mu.Unlock()
	for _, g := range lost {
		m.lose(g, cause)
	}
	m.ReportSession(ownership.SessionEvent{Session: member, Cause: cause})
	m.cl.ForceRebalance() // kgo may not have noticed yet.
}
