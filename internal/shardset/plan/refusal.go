package plan

import (
	"cmp"
	"maps"
	"slices"
)

// Refusal says how strongly a member refuses a shard. The values are stored.
type Refusal int

const (
	Accepted Refusal = iota
	Avoided          // An operator moved the shard away. Other members are preferred.
	Failed           // The work failed here. The member owns the shard only if no other member is better.
	Blocked          // The member must not own the shard.
)

// A set with refusals is planned by these rules:
//
//  1. A shard leaves a member that refuses it, if another member refuses it less and is not sick. So a shard that fails
//     everywhere stops moving, and an outage that makes every member sick moves nothing.
//  2. A member receives no running shard while it fails a shard that may run elsewhere, or fails some and runs none,
//     because the next one would probably fail too. A member on trial receives shards up to its TrialCap.
//  3. A member with a surplus first gives up the shards that fail on it or on others. A shard that has failed on every
//     member therefore restores the balance by itself, and no other shard moves for it.
//
// Unlike a plan without refusals, planning again can change the receiver of a move that has not happened yet.

// standing orders the members that could receive a shard.
type standing int

const (
	trusted standing = iota
	suspect          // It fails more shards than it runs, or has reached its TrialCap.
	sick             // It fails nearly every shard.
)

// A member is sick if it fails at least sickMinimum shards, and over SickRatio times as many as it runs.
const (
	sickMinimum = 3
	SickRatio   = 4
)

type refusalPlanner struct {
	members   []Member
	owners    []int
	counts    []int       // by member, after the moves so far
	running   []int       // by member, before the moves
	failures  map[int]int // by shard: on how many members it fails
	standings []standing
	limited   []bool // Rule 2 applies.
	moves     []Move
}

func hasRefusals(m Member) bool { return len(m.Refuses) > 0 || m.TrialCap > 0 }

// planWithRefusals sets the targets and moves of p, whose counts are set.
func (p *Plan) planWithRefusals(members []Member, owners []int) {
	r := refusalPlanner{members: members, owners: owners, counts: slices.Clone(p.Counts)}
	r.assess()
	staying := r.place()
	p.Targets = r.targets(staying)
	r.balance(staying, p.Targets)
	slices.SortFunc(r.moves, func(a, b Move) int { return a.Shard - b.Shard })
	p.Moves = r.moves
}

func (r *refusalPlanner) fails(member, shard int) bool {
	return r.members[member].Refuses[shard] >= Failed
}

// assess sets each member's standing, and whether it is limited.
func (r *refusalPlanner) assess() {
	running := make([]int, len(r.members))
	for shard, m := range r.owners {
		if m != None && !r.fails(m, shard) {
			running[m]++
		}
	}
	r.running = running
	r.failures = map[int]int{}
	for m, member := range r.members {
		for shard := range member.Refuses {
			if r.fails(m, shard) {
				r.failures[shard]++
			}
		}
	}
	r.standings = make([]standing, len(r.members))
	r.limited = make([]bool, len(r.members))
	for m, failed := range r.ownFailures() {
		if r.members[m].Sick || failed >= sickMinimum && failed > SickRatio*running[m] {
			r.standings[m] = sick
		}
	}
	for m, failed := range r.ownFailures() { // Sick members no longer count as places where a shard may run.
		refusals := slices.Collect(maps.Values(r.members[m].Refuses))
		r.limited[m] = failed > 0 || r.standings[m] == sick
		if r.members[m].TrialCap > 0 {
			r.limited[m] = r.limited[m] && slices.Contains(refusals, Failed) // Hung work must not limit its member for ever.
		} else if running[m] == 0 && slices.Contains(refusals, Failed) {
			r.limited[m] = true
			r.standings[m] = max(r.standings[m], suspect)
		}
		if failed > running[m] {
			r.standings[m] = max(r.standings[m], suspect)
		}
	}
}

// ownFailures counts, by member, the shards that fail there and may run on another member.
func (r *refusalPlanner) ownFailures() []int {
	places := 0
	failures := map[int]int{} // by shard: at how many of the places it fails
	for m, member := range r.members {
		if member.Cap == 0 || r.standings[m] == sick {
			continue
		}
		places++
		for shard := range member.Refuses {
			if r.fails(m, shard) {
				failures[shard]++
			}
		}
	}
	counts := make([]int, len(r.members))
	for m, member := range r.members {
		for shard := range member.Refuses {
			if r.fails(m, shard) && failures[shard] < places {
				counts[m]++
			}
		}
	}
	return counts
}

// risksTwice reports whether a shard that has failed on one member would be the trial of another that runs nothing. The
// outages of that shard would add up, so it is used only if there is no other.
func (r *refusalPlanner) risksTwice(m, shard int) bool {
	return r.members[m].TrialCap > 0 && r.running[m] == 0 && r.failures[shard] > 0 && len(r.failures) < len(r.owners)
}

// standing returns that of a member as the receiver of a shard.
func (r *refusalPlanner) standing(m, shard int) standing {
	switch trialCap := r.members[m].TrialCap; {
	case trialCap == 0:
		return r.standings[m]
	case r.counts[m] < trialCap && r.risksTwice(m, shard):
		return suspect
	case r.counts[m] < trialCap:
		return trusted
	case r.running[m] == 0: // Its trial has not begun.
		return sick
	}
	return max(r.standings[m], suspect)
}

// place plans the moves of the shards that are unowned or must leave their owner. It returns the others, by member.
func (r *refusalPlanner) place() (staying [][]int) {
	staying = make([][]int, len(r.members))
	for shard, from := range r.owners {
		to := from
		switch {
		case from == None || r.counts[from] > r.members[from].Cap || r.members[from].Refuses[shard] == Blocked:
			to = r.receiver(shard, from)
		case r.fails(from, shard):
			if best := r.receiver(shard, from); best != None && !r.fails(best, shard) && r.standing(best, shard) != sick {
				to = best
			}
		}
		if to != from {
			r.move(shard, from, to)
		} else if from != None {
			staying[from] = append(staying[from], shard)
		}
	}
	return staying
}

// receiver returns the best member for a shard other than its owner, or None.
func (r *refusalPlanner) receiver(shard, owner int) int {
	best := None
	for m, member := range r.members {
		able := m != owner && r.counts[m] < member.Cap && member.Refuses[shard] != Blocked
		if able && (best == None || r.compare(shard, m, best) < 0) {
			best = m
		}
	}
	return best
}

// compare returns a negative number if a is a better receiver of a shard than b.
func (r *refusalPlanner) compare(shard, a, b int) int {
	refusal := cmp.Compare(r.members[a].Refuses[shard], r.members[b].Refuses[shard])
	if r.fails(a, shard) != r.fails(b, shard) {
		return refusal
	}
	load := cmp.Compare(r.counts[a]*r.members[b].Weight, r.counts[b]*r.members[a].Weight)
	return cmp.Or(cmp.Compare(r.standing(a, shard), r.standing(b, shard)), refusal, load)
}

func (r *refusalPlanner) move(shard, from, to int) {
	r.moves = append(r.moves, Move{shard, from, to})
	if from != None {
		r.counts[from]--
	}
	if to != None {
		r.counts[to]++
	}
}

// targets applies rule 2. Failing shards do not count where a share is rounded up to avoid a move, because of rule 3.
func (r *refusalPlanner) targets(staying [][]int) []int {
	capped := slices.Clone(r.members)
	running := slices.Clone(r.counts)
	owned := 0
	for m, member := range r.members {
		owned += r.counts[m]
		if r.limited[m] {
			capped[m].Cap = min(member.Cap, r.counts[m])
		} else if member.TrialCap > 0 {
			capped[m].Cap = min(member.Cap, max(r.counts[m], member.TrialCap))
		}
		for _, shard := range staying[m] {
			if r.fails(m, shard) {
				running[m]--
			}
		}
	}
	return Targets(capped, running, owned)
}

// balance plans the moves from members above their targets to members below theirs.
func (r *refusalPlanner) balance(staying [][]int, targets []int) {
	for from, shards := range staying {
		refuses := r.members[from].Refuses
		slices.SortFunc(shards, func(a, b int) int {
			return cmp.Or(cmp.Compare(refuses[b], refuses[a]), r.failures[b]-r.failures[a], b-a)
		})
		for _, shard := range shards {
			if r.counts[from] <= targets[from] {
				break
			}
			for to, member := range r.members {
				if r.counts[to] < targets[to] && member.Refuses[shard] <= refuses[shard] && !r.risksTwice(to, shard) {
					r.move(shard, from, to)
					break
				}
			}
		}
	}
}
