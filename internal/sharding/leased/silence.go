package leased

import (
	"time"

	"github.com/tenure-go/tenure/internal/sharding/plan"
	"github.com/tenure-go/tenure/ownership"
)

// The record of a crashed or frozen member remains for a TTL, and the plan still assigns shards to that member. Two rules
// keep those shards from waiting for it:
//
//  1. A member changes its record regularly while it has a shard to receive.
//  2. If the record of a receiver stays unchanged, the others plan without that member until it changes.
//
// Rule 2 also settles the moves on which the planners of two releases disagree.

// receiverWatch is what a member knows about another one that has a shard to receive.
type receiverWatch struct {
	record string
	since  time.Time
	silent bool
}

// beat applies rule 1. The caller holds mu.
func (b *balancer) beat(s *snapshot, receiving bool) {
	if !receiving {
		b.beatAt = time.Now()
	} else if time.Since(b.beatAt) > b.settleTime(len(s.members))/2 {
		b.beatAt = time.Now()
		b.record.Beats++
	}
}

// planFor returns the snapshot's plan, with rule 2 applied.
func (b *balancer) planFor(s *snapshot) plan.Plan {
	var silent []int
	watches := map[ownership.Owner]receiverWatch{}
	for i, member := range s.members {
		w, watched := b.receivers[member]
		if !watched || w.record != s.source[member.String()] {
			continue
		}
		w.silent = time.Since(w.since) > 2*b.settleTime(len(s.members))
		watches[member] = w
		if w.silent {
			silent = append(silent, i)
		}
	}
	b.receivers = watches
	if len(silent) == 0 {
		return s.plan
	}
	return s.planWithout(silent)
}

// watchReceivers starts to watch the other members that have a move due, and stops watching those that have none.
func (b *balancer) watchReceivers(s *snapshot, due []plan.Move) {
	receiving := make([]bool, len(s.members))
	for _, move := range due {
		if move.To != plan.None {
			receiving[move.To] = true
		}
	}
	for i, member := range s.members {
		w, watched := b.receivers[member]
		switch {
		case !receiving[i] && !w.silent:
			delete(b.receivers, member)
		case !watched && member != b.Self():
			b.receivers[member] = receiverWatch{record: s.source[member.String()], since: time.Now()}
		}
	}
}
