package leased

import (
	"slices"
	"time"

	"github.com/tenure-go/tenure/internal/sharding/plan"
	"github.com/tenure-go/tenure/ownership"
)

// A shard is out of service from the cancellation of its work until its next owner has loaded it. These rules limit that:
//
//  1. For all that time, the shard counts towards the maxMoves of both members. Any other load counts for its own member.
//  2. A shard is not moved for balance alone while it loads, nor until it has run for as long as the load took.
//  3. A failover waits for no load. That covers unowned shards, and those that their owner refuses.
//  4. A drain that must hurry has no limit.
//
// The rules only delay the moves of the plan, so members of different releases still agree on it.

// maxLoadTime is how long a load counts, so that one that hangs does not stop a rebalance or an operator's drain for ever.
const maxLoadTime = 10 * time.Minute

// loads has the recent loads of all members by shard, as this member has seen them.
type loads map[int]load

type load struct {
	token        ownership.Token
	began, ended time.Time
}

func (l loads) observe(s *snapshot) {
	now := time.Now()
	for shard, known := range l {
		switch {
		case known.token != s.tokens[shard]:
			delete(l, shard)
		case known.ended.IsZero() && !s.loading[shard]:
			known.ended = now
			l[shard] = known
		case !known.ended.IsZero() && !l.inCooldown(shard):
			delete(l, shard)
		}
	}
	for shard := range s.loading {
		if _, known := l[shard]; !known {
			l[shard] = load{token: s.tokens[shard], began: now}
		}
	}
}

func (l loads) isLoading(shard int) bool {
	known, found := l[shard]
	return found && known.ended.IsZero() && time.Since(known.began) < maxLoadTime
}

// inCooldown applies rule 2.
func (l loads) inCooldown(shard int) bool {
	known := l[shard]
	if known.ended.IsZero() {
		return l.isLoading(shard)
	}
	return time.Since(known.ended) < min(known.ended.Sub(known.began), maxLoadTime)
}

func (s *snapshot) isRefused(move plan.Move) bool {
	return move.From != plan.None && s.candidates[move.From].Refuses[move.Shard] >= plan.Failed
}

func (s *snapshot) isForBalance(move plan.Move) bool {
	return move.From != plan.None && !s.records[move.From].Draining && !s.isRefused(move)
}

// hasRoom applies rules 1 and 3 to one more move.
func (b *balancer) hasRoom(s *snapshot, move plan.Move, moving int) bool {
	return moving < b.maxMoves || s.isRefused(move)
}

// want returns the shards to ask for. It withdraws no request for the sake of maxMoves, because the owner may already be
// stopping that shard. The caller holds mu.
func (b *balancer) want(s *snapshot, self int, incoming []plan.Move, claims []int) (wanted []int) {
	asked := func(shard int) bool {
		_, found := slices.BinarySearch(b.record.Wants, shard)
		return found
	}
	loading := 0
	for shard := range b.loads {
		if s.owners[shard] == self && b.loads.isLoading(shard) {
			loading++
		}
	}
	for _, shard := range claims {
		if asked(shard) {
			loading++
		}
	}
	for _, move := range incoming {
		if asked(move.Shard) {
			wanted = append(wanted, move.Shard)
		}
	}
	for _, move := range incoming {
		if !asked(move.Shard) && b.hasRoom(s, move, len(wanted)+loading) {
			wanted = append(wanted, move.Shard)
		}
	}
	slices.Sort(wanted)
	return wanted
}

// give hands over the shards whose receiver is ready. It reports whether to expect more requests soon. The caller holds mu.
func (b *balancer) give(s *snapshot, moves []plan.Move) bool {
	progressed := b.followGiven(s)
	var workers []*worker
	for _, move := range moves {
		w := b.running[move.Shard]
		if w == nil || w.isMoving() {
			continue
		}
		unlimited := move.To == plan.None || b.hurried
		if unlimited || b.hasRoom(s, move, len(b.given)) && (b.skipHandshake || slices.Contains(s.records[move.To].Wants, move.Shard)) {
			workers = append(workers, w)
			b.given[move.Shard] = time.Now()
		}
	}
	b.handOver(workers)
	if progressed || len(workers) > 0 || len(moves) == 0 {
		b.progressAt = time.Now()
	}
	// A frozen receiver must not block a shutdown.
	stalled := time.Since(b.progressAt) > 2*b.settleTime(len(s.members))
	b.skipHandshake = b.skipHandshake || stalled && b.record.Draining && len(b.given) == 0
	return len(moves) > 0 && !stalled
}

// followGiven forgets the shards whose move has ended. It reports whether there was one, or whether work is still stopping.
func (b *balancer) followGiven(s *snapshot) (progressed bool) {
	for shard, heldAt := range b.given {
		w := b.running[shard]
		wants := func(r record) bool { return slices.Contains(r.Wants, shard) }
		switch {
		case w != nil && w.isMoving() && b.tokens[shard] != 0:
			b.given[shard] = time.Now()
			progressed = true
		case b.loads.isLoading(shard):
		case slices.ContainsFunc(s.records, wants) && time.Since(heldAt) < b.settleTime(len(s.members)): // The claim is not visible yet.
		default:
			delete(b.given, shard)
			progressed = true
		}
	}
	return progressed
}
