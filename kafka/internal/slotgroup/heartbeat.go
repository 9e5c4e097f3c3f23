package slotgroup

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/adapter/readyprobe"
	"github.com/tenure-go/tenure/kafka/internal/kclient"
	"github.com/tenure-go/tenure/kafka/internal/membership"
	"github.com/tenure-go/tenure/ownership"
)

// heartbeatLoop proves membership every RenewEvery, on demand, and sooner after a failure.
func (m *Member) heartbeatLoop(ctx context.Context) {
	timer := time.NewTimer(0)
	defer timer.Stop()
	for ctx.Err() == nil {
		select {
		case <-ctx.Done():
			return
		case <-m.heartbeatNow:
		case <-timer.C:
		}
		timer.Reset(m.renew(ctx))
	}
}

// renew makes one renewal and returns the delay until the next.
func (m *Member) renew(ctx context.Context) time.Duration {
	m.mu.Lock()
	member, log := m.session.member, m.log
	m.mu.Unlock()
	if member == "" {
		return m.timing.RenewEvery // Not a member yet.
	}
	reap := func() {}
	if log != nil {
		reap = m.findDeadHolders(log)
	}
	send := func(ctx context.Context, cl *kgo.Client) attempt {
		a := attempt{member: member, began: m.clock.Now()}
		a.proof, a.err = m.sendProof(ctx, cl, member)
		return a
	}
	step := membership.Renew(ctx, m.renewals, send, func(a attempt) membership.Step { return m.applyProof(a, reap) })
	return step.Pause
}

// attempt is a proof, with the error that says why it may not count.
type attempt struct {
	member string
	began  time.Time
	proof  membership.Proof
	err    error
}

// sendProof sends a Heartbeat and an OffsetCommit with the session's member id and the live generation, so
// that retained tenures survive a rebalance. That is safe because the group moves a slot only after this
// process has revoked it or been evicted.
func (m *Member) sendProof(ctx context.Context, cl *kgo.Client, member string) (membership.Proof, error) {
	p := membership.Proof{HeartbeatBroker: -1, CommitBroker: -1}
	live, generation := m.cl.GroupMetadata()
	if live != member { // A JoinGroup failed with UNKNOWN_MEMBER_ID.
		p.HeartbeatBroker, p.HeartbeatCode = 0, kerr.UnknownMemberID.Code
		return p, errors.New("the coordinator no longer knows the member id")
	}
	self := membership.Member{Group: m.cfg.Group, ID: member, Generation: generation}
	return membership.Prove(ctx, cl, m.clock, self, m.claimsOffset())
}

// claimsOffset returns the offset that proofs commit. It is the reader's position, so that the group shows no lag.
func (m *Member) claimsOffset() membership.Offset {
	m.mu.Lock()
	at, log := membership.Offset{Topic: m.cfg.ClaimsTopic, TopicID: m.topicID}, m.log
	m.mu.Unlock()
	if log != nil {
		at.Offset = log.Position()
	}
	return at
}

// applyProof passes the result of a proof to tenures and hooks.
func (m *Member) applyProof(a attempt, onProven func()) membership.Step {
	member, p, err := a.member, a.proof, a.err
	if err != nil && kclient.IsOutage(err) {
		m.cl.ForceMetadataRefresh() // A deposed coordinator answers the group client's heartbeats, and hides the rebalances.
	}
	m.confirmMu.Lock()
	m.mu.Lock()
	if m.session.member != member { // The process has rejoined meanwhile.
		m.mu.Unlock()
		m.confirmMu.Unlock()
		return membership.Step{Stop: true}
	}
	p.Syncing = m.session.syncing
	m.checkLapse()
	v := m.session.tracker.Apply(p)
	if v == membership.Proven && m.session.lapsed {
		v = membership.Unproven
		err = errors.New("the session may have expired during a rebalance that has not ended yet")
	}
	// A member id's first proof may follow an eviction, so it counts as a recovery too.
	recovering := m.session.proofErr != nil || m.session.lastProven.IsZero()
	var failingFor time.Duration
	if v == membership.Proven {
		m.session.lastProven = p.HeartbeatSent
		m.session.proofErr, err = nil, nil
		m.session.failedProofs = kclient.Failures{}
	} else {
		if err == nil {
			err = errors.New("the heartbeat failed, or the coordinator changed before the commit")
		}
		m.session.proofErr = err
		failingFor = m.session.failedProofs.Since(m.clock.Now())
	}
	safe, end := m.deadlines()
	left := m.clock.Until(safe)
	grants := m.grants()
	tenures := len(grants)
	grants = slices.DeleteFunc(grants, func(g *Grant) bool { return !m.proofCovers(g) })
	m.mu.Unlock()
	if v == membership.Proven {
		if m.role.Proven != nil {
			m.role.Proven(p.CommitBroker)
		}
		for _, g := range grants {
			m.confirm(g, safe, end)
		}
	}
	m.confirmMu.Unlock()
	if v == membership.Proven {
		m.prepareRevalidated()
		onProven()
	}

	outcome := ownership.Applied
	switch v {
	case membership.Evicted:
		outcome = ownership.NotApplied
		m.endSession(member, fmt.Errorf("%w: the group evicted this member: %w", ownership.ErrRefused, err))
	case membership.Unproven:
		outcome = ownership.Unknown
	}
	e := ownership.RenewalEvent{Session: member, Outcome: outcome, Latency: m.clock.Now().Sub(a.began), Remaining: left, Tenures: tenures, Err: err}
	m.ReportRenewal(e, failingFor)
	if v == membership.Proven {
		m.setReadiness(readyprobe.Condition{}) // The session decides from now on.
	}
	m.reconcileNow.Notify()
	if v != membership.Proven || recovering {
		m.wakeWatchers()
	}
	if v == membership.Proven {
		return membership.Step{Renewed: true, Pause: max(0, m.clock.Until(p.HeartbeatSent.Add(m.timing.RenewEvery)))}
	}
	return membership.Step{Stop: v == membership.Evicted, Pause: membership.RetryDelay(m.timing, left)}
}
