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
//  1. A shard that some member refuses moves only if its owner cannot keep it, or refuses it while a member that is not sick does
//     not. So a shard that fails everywhere stops moving.
//  2. The other shards are shared evenly. A shard that has failed counts towards the share of a member on which it has failed, so
//     no other shard moves in exchange.
//  3. A member in backoff gets no shard, and a member in a slow start gets shards up to its SlowStartCap, unless the others cannot take them.
//
// Unlike a plan without refusals, planning again can change the receiver of a move that has not happened yet.

func hasRefusals(m Member) bool { return len(m.Refuses) > 0 || m.isLimited() }

func (m Member) isLimited() bool { return m.Backoff || m.SlowStartCap > 0 }

// planWithRefusals sets the targets and moves of p, whose counts are set.
func (p *Plan) planWithRefusals(members []Member, owners []int) {
	refused := map[int]Refusal{} // by shard; Failed if it has failed on any member
	for _, m := range members {
		for shard, refusal := range m.Refuses {
			if refused[shard] != Failed {
				refused[shard] = refusal
			}
		}
	}
	planned := slices.Clone(p.Counts)
	kept := make([]int, len(members))
	extra := make([]int, len(members)) // by member: the failed shards that it owns, less those that count towards its share
	size := len(owners)
	var failed []int
	for _, shard := range slices.Sorted(maps.Keys(refused)) {
		switch to := p.place(members, planned, kept, shard, owners[shard]); {
		case to == None:
			size--
		case refused[shard] == Failed:
			extra[to]++
			failed = append(failed, shard)
		}
	}
	for _, shard := range failed {
		least := None
		for m, member := range members {
			if member.Refuses[shard] == Failed && (least == None || planned[m]-extra[m] < planned[least]-extra[least]) {
				least = m
			}
		}
		extra[least]--
	}
	p.Targets = shares(members, planned, extra, size)
	for m := range members {
		p.Targets[m] = max(p.Targets[m]+extra[m], kept[m])
	}
	p.balance(owners, planned, kept, refused)
	slices.SortFunc(p.Moves, func(a, b Move) int { return a.Shard - b.Shard })
}

// place applies rule 1, and returns the shard's next owner.
func (p *Plan) place(members []Member, planned, kept []int, shard, from int) (to int) {
	to = from
	switch best := receiver(members, planned, shard, from); {
	case from == None || kept[from] >= members[from].Cap || members[from].Refuses[shard] == Blocked:
		to = best
	case members[from].Refuses[shard] == Failed && best != None && members[best].objection(shard) < objectionSick:
		to = best
	}
	if to != from {
		p.Moves = append(p.Moves, Move{shard, from, to})
	}
	if from != None {
		planned[from]--
	}
	if to != None {
		planned[to]++
		kept[to]++
	}
	return to
}

// objection orders the reasons not to give a shard to a member.
type objection int

const (
	objectionNone objection = iota
	objectionAvoided
	objectionLimited
	objectionSick
	objectionFailed
)

func (m Member) objection(shard int) objection {
	switch {
	case m.Refuses[shard] >= Failed:
		return objectionFailed
	case m.Sick:
		return objectionSick
	case m.isLimited():
		return objectionLimited
	case m.Refuses[shard] == Avoided:
		return objectionAvoided
	}
	return objectionNone
}

// receiver returns the best member for a shard other than its owner, or None.
func receiver(members []Member, planned []int, shard, owner int) int {
	best := None
	for m, member := range members {
		if m == owner || planned[m] >= member.Cap || member.Refuses[shard] == Blocked {
			continue
		}
		if best == None {
			best = m
		}
		load := cmp.Compare(planned[m]*members[best].Weight, planned[best]*member.Weight)
		if cmp.Or(cmp.Compare(member.objection(shard), members[best].objection(shard)), load) < 0 {
			best = m
		}
	}
	return best
}

// shares applies rules 2 and 3 to size shards.
func shares(members []Member, planned, extra []int, size int) []int {
	counts := make([]int, len(members))
	unlimited := slices.Clone(members)
	limited := slices.Clone(members)
	capacity := 0
	for m, member := range members {
		counts[m] = planned[m] - extra[m]
		unlimited[m].Cap -= extra[m]
		limited[m].Cap = unlimited[m].Cap
		if member.isLimited() {
			limited[m].Cap = min(limited[m].Cap, max(counts[m], member.SlowStartCap-extra[m]))
		}
		capacity += limited[m].Cap
	}
	if capacity < size {
		return Targets(unlimited, counts, size)
	}
	return Targets(limited, counts, size)
}
