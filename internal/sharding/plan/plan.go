// Package plan decides which member should own which shard. It is pure, and each member runs it on its own view.
//
// A plan is stable: after any subset of its releases and claims, planning again gives exactly the remaining moves. So
// members whose views differ in age still agree, and no leader is needed.
package plan

import (
	"cmp"
	"slices"
)

// None stands for no member.
const None = -1

// Member is a candidate owner. All planners must list the members in the same order.
type Member struct {
	Weight int // at least 1
	Cap    int // the most shards it accepts

	Refuses      map[int]Refusal // by shard
	Sick         bool            // None of its work succeeds, so it is no better owner for a failing shard.
	Backoff      bool            // It has refused a shard, and gets no other one for now.
	SlowStartCap int             // the most shards that it gets in the slow start after a backoff; 0 outside one
}

// Move transfers a shard. From is None for an unowned shard, and To is None if every member is at its cap.
type Move struct{ Shard, From, To int }

// Plan is the fewest moves that give each member its target.
type Plan struct {
	Counts, Targets []int // by member
	Moves           []Move
}

// New plans a set. owners holds each shard's index in members, or None.
func New(members []Member, owners []int) Plan {
	p := Plan{Counts: count(owners, len(members))}
	if slices.ContainsFunc(members, hasRefusals) {
		p.planWithRefusals(members, owners)
		return p
	}
	p.Targets = Targets(members, p.Counts, len(owners))
	p.balance(owners, slices.Clone(p.Counts), make([]int, len(members)), nil)
	return p
}

func count(owners []int, members int) []int {
	counts := make([]int, members)
	for _, m := range owners {
		if m != None {
			counts[m]++
		}
	}
	return counts
}

// balance adds the moves that take the members from their planned counts to their targets. It moves no placed shard; kept counts
// those.
//
// Each member keeps its lowest shards. The others fill the members' deficits in order, so that a receiver gets adjacent shards and
// claims them in few requests.
func (p *Plan) balance(owners, planned, kept []int, placed map[int]Refusal) {
	to := 0
	for shard, from := range owners {
		if placed[shard] != Accepted {
			continue
		}
		if from != None && kept[from] < p.Targets[from] {
			kept[from]++
			continue
		}
		for to < len(planned) && planned[to] >= p.Targets[to] {
			to++
		}
		if to < len(planned) {
			planned[to]++
			p.Moves = append(p.Moves, Move{shard, from, to})
		} else if from != None {
			p.Moves = append(p.Moves, Move{shard, from, None})
		}
	}
}

// Targets divides size shards by weight, within the caps. Each target is the member's exact share rounded up or down. It
// rounds up first for members that already own that many, which avoids moves.
func Targets(members []Member, counts []int, size int) []int {
	targets, uncapped := make([]int, len(members)), make([]int, len(members))
	weight := 0
	for i, m := range members {
		uncapped[i] = i
		weight += m.Weight
	}
	slices.SortFunc(uncapped, func(a, b int) int {
		return cmp.Compare(members[a].Cap*members[b].Weight, members[b].Cap*members[a].Weight)
	})
	for ; len(uncapped) > 0; uncapped = uncapped[1:] {
		m := members[uncapped[0]]
		if size*m.Weight/weight < m.Cap {
			break
		}
		targets[uncapped[0]] = m.Cap
		size, weight = size-m.Cap, weight-m.Weight
	}
	slices.Sort(uncapped)
	var preferred, others []int
	left := size
	for _, i := range uncapped {
		share := size * members[i].Weight
		targets[i] = share / weight
		left -= targets[i]
		switch {
		case share%weight == 0:
		case counts[i] > targets[i]:
			preferred = append(preferred, i)
		default:
			others = append(others, i)
		}
	}
	for rank, i := range append(preferred, others...) {
		if rank < left {
			targets[i]++
		}
	}
	return targets
}
