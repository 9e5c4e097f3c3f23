package leased

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/tenure-go/tenure/internal/base/retry"
	"github.com/tenure-go/tenure/internal/base/wake"
	"github.com/tenure-go/tenure/internal/sharding/plan"
	"github.com/tenure-go/tenure/ownership"
)

// balancer carries out a member's part of the plan. Its fields belong to one goroutine.
type balancer struct {
	*member
	reads, claims *failures
	published     string
	observed      *snapshot

	peers                 []ownership.Owner // the members that are not draining
	unsettledAt, settleAt time.Time
	wantedAt              time.Time // when the wanted shards last changed
	progressAt            time.Time // when this member last had no shard waiting for a receiver
	skipHandshake         bool
	loads                 loads
	given                 map[int]time.Time // the shards that are moving away, and when this member last held each

	known     []ownership.Owner // all members
	receivers map[ownership.Owner]receiverWatch
	beatAt    time.Time
	auditedAt time.Time
}

func newBalancer(m *member) *balancer {
	return &balancer{member: m, reads: m.newFailures(m.set.name, m.Self()), claims: m.newFailures(m.set.name, m.Self()), published: m.encodeRecord(), auditedAt: time.Now(),
		loads: loads{}, given: map[int]time.Time{}}
}

// round is what a member does after one read of the records.
type round struct {
	claim   []int // unowned shards
	want    []int // shards that other members will release
	blocked error // why an unowned shard cannot be claimed
	giving  bool  // a receiver is expected to ask for a shard soon
	drained bool  // the member is draining and holds nothing
}

func (b *balancer) run(ctx context.Context) {
	for fresh := true; ; {
		s := b.latest.Load()
		var r round
		if fresh {
			b.observe(s)
			b.releaseRevived(ctx, s)
			r = b.decide(s)
			b.claimUnowned(ctx, r)
		}
		b.publish()
		if r.drained && !wake.IsClosed(b.drained) && b.publisher.Flush(ctx) == nil {
			b.markDrained()
		}
		b.pause(ctx, r, len(s.members))
		err := b.refresh(ctx, b.member)
		if ctx.Err() != nil {
			return
		}
		b.reads.record(err)
		fresh = err == nil
	}
}

func (b *balancer) observe(s *snapshot) {
	if s != b.observed {
		b.observed = s
		b.health.Observe(s.reportsWithout(b.Self()), b.set.size)
	}
}

func (b *balancer) publish() {
	if current := b.encodeRecord(); current != b.published {
		b.published = current
		b.publisher.Changed()
	}
}

// pause waits until the next read of the records is due. Meanwhile it claims wanted shards as they are released.
func (b *balancer) pause(ctx context.Context, r round, members int) {
	active, idle := b.activePoll(members), retry.Jitter(b.idlePoll(members))
	if len(r.want) > 0 {
		b.receive(ctx, r.want, b.wantedAt, min(idle, max(2*active, time.Since(b.wantedAt))))
		return
	}
	if r.giving {
		idle = active
	} else if untilSettled := time.Until(b.settleAt); untilSettled > 0 {
		idle = min(idle, untilSettled)
	}
	b.awaitPoll(ctx, idle, b.wake)
}

// settled reports whether a rebalance may run. Continuous changes of the membership postpone it by at most five times
// settleTime.
func (b *balancer) settled(s *snapshot) bool {
	peers := s.takers()
	now, settle := time.Now(), b.settleTime(len(s.members))
	if !slices.Equal(peers, b.peers) {
		if !now.Before(b.settleAt) {
			b.unsettledAt = now
		}
		b.peers, b.settleAt = peers, now.Add(settle)
	}
	return !now.Before(b.settleAt) || now.Sub(b.unsettledAt) > 5*settle
}

// decide picks this member's next moves, and starts the outgoing ones.
func (b *balancer) decide(s *snapshot) (r round) {
	self, settled := slices.Index(s.members, b.Self()), b.settled(s)
	var due []plan.Move
	for _, move := range b.planFor(s).Moves {
		if move.From == plan.None || settled || s.records[move.From].Draining {
			due = append(due, move)
		}
	}
	b.watchReceivers(s, due)
	b.noticeNewMembers(s)
	b.loads.observe(s)
	b.mu.Lock()
	defer b.mu.Unlock()
	b.obey(s)
	b.beat(s, slices.ContainsFunc(due, func(move plan.Move) bool { return move.To == self }))
	var outgoing, incoming []plan.Move
	for _, move := range due {
		switch {
		case s.isForBalance(move) && b.loads.inCooldown(move.Shard):
		case move.From == self:
			outgoing = append(outgoing, move)
		case move.To != self || b.record.Draining:
		case b.running[move.Shard] != nil:
			if move.From == plan.None {
				r.blocked = fmt.Errorf("claiming %s again: %w", b.set.resource(move.Shard), ownership.ErrDraining)
			}
		case !b.health.MayClaim(move.Shard):
		case move.From == plan.None:
			r.claim = append(r.claim, move.Shard)
		default:
			incoming = append(incoming, move)
		}
	}
	r.want = b.want(s, self, incoming, r.claim)
	if b.claims.event.Attempt > 0 { // a member that cannot claim must not make others stop their work
		r.want = nil
	}
	if !slices.Equal(r.want, b.record.Wants) {
		b.record.Wants, b.wantedAt = r.want, time.Now()
	}
	r.giving = b.give(s, outgoing)
	r.drained = b.record.Draining && !slices.ContainsFunc(b.tokens, ownership.Token.Valid)
	return r
}

// claimUnowned claims the round's unowned shards. If claims keep failing, the member pauses for a TTL, so that the plan
// assigns those shards to the others.
func (b *balancer) claimUnowned(ctx context.Context, r round) {
	err := b.claimAll(ctx, r.claim)
	if ctx.Err() != nil {
		return
	}
	if err == nil {
		err = r.blocked
	}
	if b.claims.record(err); b.claims.event.Waited > b.cfg.Timing.TTL/4 {
		b.update(func() { b.pausedUntil = time.Now().Add(b.cfg.Timing.TTL) })
	}
}
