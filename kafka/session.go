package kafka

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tenure-go/tenure/ownership"
)

// session is this process's membership of the group: what all its tenures live by.
// One goroutine proves it; see [membership] for what counts. Its fields are guarded
// by Ownership.mu.
type session struct {
	member     string // pinned: every tenure is of this member id; "": none
	meta       groupMeta
	client     *kgo.Client // that meta is of; nil before the first assignment
	m          membership
	joining    time.Time       // when the last JoinGroup was made up
	unassigned bool            // since then no assignment has come
	plan       map[string]bool // The slots in the last SyncGroup response.
	lastProven time.Time       // the last good proof's, of its heartbeat
	failed     error           // why the last proof was none
	out        outage
}

// pin makes member the one that tenures are of, and reports whether it is another
// than before. The caller holds mu.
func (o *Ownership) pin(member string) (fresh bool) {
	s := &o.session
	if s.member == member {
		return false
	}
	s.member, s.lastProven, s.failed = member, time.Time{}, nil
	s.m = membership{session: o.timing.TTL, rebalance: o.cfg.RebalanceTimeout}
	return true
}

// deadlines returns what the membership permits: until when a tenure is safe, and
// when it is over. The caller holds mu.
func (o *Ownership) deadlines() (safe, end time.Time) {
	d := o.session.m.deadline()
	if d.IsZero() {
		return d, d
	}
	return d.Add(-o.timing.Granularity - o.timing.Skew - o.timing.Margin), d.Add(o.timing.Grace)
}

// prove keeps the membership proven until ctx ends: every RenewEvery, at once when
// the bell rings, and sooner after a failure. One proof is in flight at a time.
func (o *Ownership) prove(ctx context.Context) {
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-o.proofBell:
		case <-timer.C:
		}
		timer.Reset(o.proveOnce(ctx))
	}
}

// proveOnce makes one proof, if there is something to prove, and returns when the
// next is due.
func (o *Ownership) proveOnce(ctx context.Context) time.Duration {
	o.mu.Lock()
	member, id, log := o.session.member, o.topicID, o.log
	o.mu.Unlock()
	if member == "" {
		return o.timing.RenewEvery // until a callback pins one
	}
	offset, reap := int64(0), func() {}
	if log != nil {
		offset, reap = log.position(), o.findDeadHolders(log)
	}
	began := o.clock.Now()
	p, err := o.attempt(ctx, member, id, offset)
	if ctx.Err() != nil {
		return o.timing.RenewEvery
	}
	return o.answered(member, p, err, began, reap)
}

// attempt sends a Heartbeat and an OffsetCommit in the pinned member's name, with
// the live generation: a tenure that stays is proven through a rebalance. That is
// safe, for the group moves a partition only after our callback has let go of it, or
// when the member id is gone.
//
// The commit is of the claims topic's partition, never of work: a proof must not
// move anybody's progress.
func (o *Ownership) attempt(ctx context.Context, member string, id [16]byte, offset int64) (proof, error) {
	ctx, cancel := context.WithTimeout(ctx, o.timing.RequestTimeout)
	defer cancel()
	p := proof{heartbeatBroker: -1, commitBroker: -1}
	live, generation := o.cl.GroupMetadata()
	if live != member { // a JoinGroup was told that the group does not know it
		p.heartbeatBroker, p.heartbeatCode = 0, kerr.UnknownMemberID.Code
		return p, errors.New("the coordinator does not know the member any more")
	}
	heartbeat := kmsg.NewPtrHeartbeatRequest()
	heartbeat.Group, heartbeat.MemberID, heartbeat.Generation = o.cfg.Group, member, generation
	p.heartbeatSent = o.clock.Now()
	shard := o.cl.RequestSharded(ctx, heartbeat)[0]
	if shard.Err != nil {
		return p, fmt.Errorf("heartbeat: %w", explain(shard.Err))
	}
	p.heartbeatBroker, p.heartbeatCode = shard.Meta.NodeID, shard.Resp.(*kmsg.HeartbeatResponse).ErrorCode
	if out(p.heartbeatCode) {
		return p, fmt.Errorf("heartbeat: %w", kerr.ErrorForCode(p.heartbeatCode))
	}

	commit := kmsg.NewPtrOffsetCommitRequest()
	commit.Group, commit.MemberID, commit.Generation = o.cfg.Group, member, generation
	topic := kmsg.NewOffsetCommitRequestTopic()
	topic.Topic, topic.TopicID = o.cfg.ClaimsTopic, id
	partition := kmsg.NewOffsetCommitRequestTopicPartition()
	partition.Offset = offset
	topic.Partitions = append(topic.Partitions, partition)
	commit.Topics = append(commit.Topics, topic)
	p.commitSent = o.clock.Now()
	shard = o.cl.RequestSharded(ctx, commit)[0]
	if shard.Err != nil {
		return p, fmt.Errorf("offset commit: %w", explain(shard.Err))
	}
	resp := shard.Resp.(*kmsg.OffsetCommitResponse)
	if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
		return p, errors.New("offset commit: the answer names no partition")
	}
	p.commitBroker, p.commitCode = shard.Meta.NodeID, resp.Topics[0].Partitions[0].ErrorCode
	if p.commitCode != 0 {
		return p, fmt.Errorf("offset commit: %w", explain(kerr.ErrorForCode(p.commitCode)))
	}
	return p, nil
}

// answered takes in what a proof came to, tells tenures and hooks, and returns when
// the next one is due.
func (o *Ownership) answered(member string, p proof, err error, began time.Time, onProven func()) time.Duration {
	// Held over from choosing the tenures to confirming them: a doubt about the log
	// must not come between, or its tenures would be Held again (doubt).
	o.confirming.Lock()
	o.mu.Lock()
	if o.session.member != member { // pinned anew meanwhile
		o.mu.Unlock()
		o.confirming.Unlock()
		return 0
	}
	p.unassigned = o.session.unassigned
	v := o.session.m.answered(p)
	// The first proof of a member id counts, too: the one before was put out.
	troubled := o.session.failed != nil || o.session.lastProven.IsZero()
	if v == proven {
		o.session.lastProven = later(o.session.lastProven, p.heartbeatSent)
		o.session.failed, err = nil, nil
	} else {
		if err == nil {
			err = errors.New("heartbeat and commit were answered by two brokers, or by a heartbeat that counts for nothing")
		}
		o.session.failed = err
	}
	safe, end := o.deadlines()
	left := o.clock.Until(safe)
	grants := o.grants()
	tenures := len(grants)
	grants = slices.DeleteFunc(grants, func(g *grant) bool { return !o.speaksFor(g) })
	o.mu.Unlock()
	if v == proven {
		for _, g := range grants {
			o.confirm(g, safe, end)
		}
	}
	o.confirming.Unlock()
	if v == proven {
		o.prepareAnew()
		onProven()
	}

	outcome := ownership.Applied
	switch v {
	case expelled:
		outcome = ownership.NotApplied
		o.expel(member, fmt.Errorf("%w: the group put this member out: %w", ownership.ErrRefused, err))
	case unproven:
		outcome = ownership.Unknown
	}
	e := ownership.RenewalEvent{Session: member, Owner: o.owner, Outcome: outcome, Latency: o.clock.Now().Sub(began), Remaining: left, Tenures: tenures, Err: err}
	ownership.Each(o.hooks, func(h ownership.HookRenewal) { h.OnRenewal(e) })
	o.tendBell.ring()
	if v != proven || troubled {
		o.wakeWatchers() // watchers say so, or go on
	}
	if v == proven {
		return max(0, o.clock.Until(p.heartbeatSent.Add(o.timing.RenewEvery)))
	}
	// Half of what the lease has left, so that brokers which come back in time are
	// asked in time.
	next := o.timing.RenewEvery / 4
	if left > 0 {
		next = min(next, max(left/2, o.timing.RequestTimeout/8))
	}
	return next
}

// expel ends every tenure of a member id that the group does not know any more. The
// client joins again under another; what it is assigned then is claimed anew.
func (o *Ownership) expel(member string, cause error) {
	o.mu.Lock()
	if o.session.member != member {
		o.mu.Unlock()
		return
	}
	o.session.member, o.session.failed = "", cause
	for _, s := range o.slots {
		s.assignment = 0
		s.wake()
	}
	lost := o.grants()
	o.mu.Unlock()
	for _, g := range lost {
		o.lose(g, cause)
	}
	o.tell(ownership.SessionEvent{Session: member, Cause: cause})
	o.cl.ForceRebalance() // if the client does not know yet
}
