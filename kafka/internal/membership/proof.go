// Package membership decides which heartbeats prove membership of a consumer group, and until when.
package membership

import (
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/tenure-go/tenure/ownership"
)

// Proof is a Heartbeat followed by an OffsetCommit, with their send times and responses.
type Proof struct {
	HeartbeatSent, CommitSent     time.Time
	HeartbeatCode, CommitCode     int16 // Error codes.
	HeartbeatBroker, CommitBroker int32 // The broker that responded, or -1.
	Syncing                       bool  // The member is between JoinGroup and the SyncGroup response.
}

// Verdict is what a proof shows.
type Verdict uint8

const (
	Unproven Verdict = iota // Membership is unknown.
	Proven                  // The member is in the group.
	Evicted                 // The member is not in the group.
)

// Tracker computes a member's deadline from its proofs. It does no I/O and reads no clock.
//
// A proof needs both requests. A deposed coordinator still answers a Heartbeat from memory, but cannot
// replicate a commit. A commit alone does not extend the session once a KIP-848 member has converted the
// group. So a heartbeat counts only if the same broker then accepts a commit.
//
// All times are taken before sending, because the coordinator's timer may start at any moment after that.
type Tracker struct {
	SessionTimeout   time.Duration
	RebalanceTimeout time.Duration

	commit    time.Time // The last accepted commit.
	heartbeat time.Time // The last heartbeat that counted.
	stable    time.Time // The last such heartbeat outside a rebalance, or the last JoinGroup.
}

// Joined records that a JoinGroup sent at that time led to an assignment. It does not extend the session.
func (m *Tracker) Joined(sent time.Time) { m.stable = later(m.stable, sent) }

// Apply records a proof.
//
//	code                    Heartbeat                    OffsetCommit
//	0                       member, group is stable      member
//	REBALANCE_IN_PROGRESS   member, if the commit is 0   unknown
//	UNKNOWN_MEMBER_ID       evicted                      evicted
//	FENCED_INSTANCE_ID      evicted                      evicted
//	other, or no response   unknown                      unknown
//
// ILLEGAL_GENERATION is not an eviction: the process may not know its new generation yet. While Syncing,
// code 0 does not count as stable, because the group evicts a member that sends no SyncGroup within the
// rebalance timeout.
func (m *Tracker) Apply(p Proof) Verdict {
	if p.HeartbeatBroker >= 0 && IsEviction(p.HeartbeatCode) || p.CommitBroker >= 0 && IsEviction(p.CommitCode) {
		return Evicted
	}
	if p.CommitBroker < 0 || p.CommitCode != 0 {
		return Unproven
	}
	m.commit = later(m.commit, p.CommitSent)
	if p.HeartbeatBroker != p.CommitBroker || p.CommitSent.Before(p.HeartbeatSent) {
		return Unproven
	}
	switch p.HeartbeatCode {
	case 0:
		if !p.Syncing {
			m.stable = later(m.stable, p.HeartbeatSent)
		}
	case kerr.RebalanceInProgress.Code:
	default:
		return Unproven
	}
	m.heartbeat = later(m.heartbeat, p.HeartbeatSent)
	return Proven
}

// IsEviction reports whether an error code says that the group no longer has the member.
func IsEviction(code int16) bool {
	return code == kerr.UnknownMemberID.Code || code == kerr.FencedInstanceID.Code
}

// Deadline returns the earliest time at which the group can evict the member, or zero before the first
// proof. A member that misses a rebalance is evicted after the rebalance timeout despite its heartbeats,
// so that bounds the deadline too.
func (m *Tracker) Deadline() time.Time {
	if m.commit.IsZero() || m.heartbeat.IsZero() || m.stable.IsZero() {
		return time.Time{}
	}
	d := m.heartbeat
	if m.commit.Before(d) {
		d = m.commit
	}
	d = d.Add(m.SessionTimeout)
	if r := m.stable.Add(m.RebalanceTimeout); r.Before(d) {
		d = r
	}
	return d
}

// Expired reports whether the group may have evicted the member by now. Before the first proof, the session
// counts from the JoinGroup.
func (m *Tracker) Expired(now time.Time) bool {
	deadline := m.Deadline()
	if deadline.IsZero() {
		deadline = m.stable.Add(min(m.SessionTimeout, m.RebalanceTimeout))
	}
	return !now.Before(deadline)
}

// Overdue reports whether a rebalance has lasted so long that proofs no longer extend the deadline. New
// claims are useless until it ends.
func (m *Tracker) Overdue() bool {
	return !m.stable.IsZero() && !m.heartbeat.Before(m.stable.Add(m.RebalanceTimeout))
}

// RetryDelay returns the delay after a failed proof. It is at most half of the remaining lease, to reach brokers that
// recover in time.
func RetryDelay(timing ownership.Timing, left time.Duration) time.Duration {
	next := timing.RenewEvery / 4
	if left > 0 {
		next = min(next, max(left/2, timing.RequestTimeout/8))
	}
	return next
}

func later(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}
