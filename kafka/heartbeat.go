package kafka

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/tenure-go/tenure/kafka/internal/kclient"
	"github.com/tenure-go/tenure/kafka/internal/membership"
	"github.com/tenure-go/tenure/ownership"
)

// heartbeatLoop proves membership every RenewEvery, on demand, and sooner after a failure. One proof is in
// flight at a time.
func (o *Ownership) heartbeatLoop(ctx context.Context) {
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-o.heartbeatNow:
		case <-timer.C:
		}
		timer.Reset(o.renew(ctx))
	}
}

// renew sends one proof and returns the delay until the next.
func (o *Ownership) renew(ctx context.Context) time.Duration {
	o.mu.Lock()
	member, log := o.session.member, o.log
	o.mu.Unlock()
	if member == "" {
		return o.timing.RenewEvery // Not a member yet.
	}
	reap := func() {}
	if log != nil {
		reap = o.findDeadHolders(log)
	}
	began := o.clock.Now()
	p, err := o.sendProof(ctx, member)
	if ctx.Err() != nil {
		return o.timing.RenewEvery
	}
	return o.applyProof(member, p, err, began, reap)
}

// sendProof sends a Heartbeat and an OffsetCommit with the session's member id and the live generation, so
// that retained tenures survive a rebalance. That is safe because the group moves a slot only after this
// process has revoked it or been evicted.
func (o *Ownership) sendProof(ctx context.Context, member string) (membership.Proof, error) {
	ctx, cancel := context.WithTimeout(ctx, o.timing.RequestTimeout)
	defer cancel()
	p := membership.Proof{HeartbeatBroker: -1, CommitBroker: -1}
	live, generation := o.cl.GroupMetadata()
	if live != member { // A JoinGroup failed with UNKNOWN_MEMBER_ID.
		p.HeartbeatBroker, p.HeartbeatCode = 0, kerr.UnknownMemberID.Code
		return p, errors.New("the coordinator no longer knows the member id")
	}
	self := membership.Member{Group: o.cfg.Group, ID: member, Generation: generation}
	return membership.Prove(ctx, o.cl, o.clock, self, o.claimsOffset())
}

// claimsOffset returns the offset that proofs commit. It is the reader's position, so that the group shows no lag.
func (o *Ownership) claimsOffset() membership.Offset {
	o.mu.Lock()
	at, log := membership.Offset{Topic: o.cfg.ClaimsTopic, TopicID: o.topicID}, o.log
	o.mu.Unlock()
	if log != nil {
		at.Offset = log.Position()
	}
	return at
}

// applyProof passes the result of a proof to tenures and hooks, and returns the delay until the next.
func (o *Ownership) applyProof(member string, p membership.Proof, err error, began time.Time, onProven func()) time.Duration {
	o.confirmMu.Lock()
	o.mu.Lock()
	if o.session.member != member { // The process has rejoined meanwhile.
		o.mu.Unlock()
		o.confirmMu.Unlock()
		return 0
	}
	p.Syncing = o.session.syncing
	o.checkLapse()
	v := o.session.tracker.Apply(p)
	if v == membership.Proven && o.session.lapsed {
		v = membership.Unproven
		err = errors.New("the session may have expired during a rebalance that has not ended yet")
	}
	// A member id's first proof may follow an eviction, so it counts as a recovery too.
	recovering := o.session.proofErr != nil || o.session.lastProven.IsZero()
	var failingFor time.Duration
	if v == membership.Proven {
		o.session.lastProven = p.HeartbeatSent
		o.session.proofErr, err = nil, nil
		o.session.failedProofs = kclient.Failures{}
	} else {
		if err == nil {
			err = errors.New("the heartbeat failed, or the coordinator changed before the commit")
		}
		o.session.proofErr = err
		failingFor = o.session.failedProofs.Since(o.clock.Now())
	}
	safe, end := o.deadlines()
	left := o.clock.Until(safe)
	grants := o.grants()
	tenures := len(grants)
	grants = slices.DeleteFunc(grants, func(g *grant) bool { return !o.proofCovers(g) })
	o.mu.Unlock()
	if v == membership.Proven {
		if o.callbacks.proven != nil {
			o.callbacks.proven(p.CommitBroker)
		}
		for _, g := range grants {
			o.confirm(g, safe, end)
		}
	}
	o.confirmMu.Unlock()
	if v == membership.Proven {
		o.prepareRevalidated()
		onProven()
	}

	outcome := ownership.Applied
	switch v {
	case membership.Evicted:
		outcome = ownership.NotApplied
		o.endSession(member, fmt.Errorf("%w: the group evicted this member: %w", ownership.ErrRefused, err))
	case membership.Unproven:
		outcome = ownership.Unknown
	}
	e := ownership.RenewalEvent{Session: member, Owner: o.owner, Outcome: outcome, Latency: o.clock.Now().Sub(began), Remaining: left, Tenures: tenures, Err: err}
	if !kclient.IsRoutineRenewal(e, failingFor, o.timing) {
		ownership.Each(o.hooks, func(h ownership.HookRenewal) { h.OnRenewal(e) })
	}
	o.reconcileNow.Notify()
	if v != membership.Proven || recovering {
		o.wakeWatchers()
	}
	if v == membership.Proven {
		return max(0, o.clock.Until(p.HeartbeatSent.Add(o.timing.RenewEvery)))
	}
	return membership.RetryDelay(o.timing, left)
}
