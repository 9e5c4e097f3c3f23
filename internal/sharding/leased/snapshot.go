package leased

import (
	"maps"
	"slices"

	"github.com/tenure-go/tenure/internal/sharding/plan"
	"github.com/tenure-go/tenure/internal/sharding/shardset"
	"github.com/tenure-go/tenure/internal/sharding/supervise"
	"github.com/tenure-go/tenure/ownership"
)

// snapshot is a set's state and plan, derived from one read of its records. It is immutable.
type snapshot struct {
	source     map[string]string
	members    []ownership.Owner // sorted by key
	records    []record          // by member
	candidates []plan.Member     // by member
	owners     []int             // by shard: an index in members, or plan.None
	tokens     []ownership.Token // by shard
	loading    map[int]bool      // the shards that their owners report as starting
	requests   []shardset.Request
	plan       plan.Plan
}

func newSnapshot(size int, source map[string]string) *snapshot {
	s := &snapshot{source: source, owners: slices.Repeat([]int{plan.None}, size), tokens: make([]ownership.Token, size)}
	for _, key := range slices.Sorted(maps.Keys(source)) {
		if r, ok := decodeRecord(source[key], size); ok {
			s.add(ownership.ParseOwner(key), r)
		} else if request, ok := shardset.DecodeRequest(source[key], size); ok {
			s.requests = append(s.requests, request)
		}
	}
	s.loading = map[int]bool{}
	for i, r := range s.records {
		for shard, c := range r.Health.Conditions(size) {
			if c.State == supervise.Starting && s.owners[shard] == i {
				s.loading[shard] = true
			}
		}
	}
	s.plan = plan.New(s.candidates, s.owners)
	return s
}

func (s *snapshot) add(member ownership.Owner, r record) {
	held := 0
	for _, run := range r.Holds {
		for shard, token := run[0], ownership.Token(run[2]); shard <= run[1]; shard++ {
			held++
			if token > s.tokens[shard] { // the previous owner's record may still list the shard
				s.owners[shard], s.tokens[shard] = len(s.members), token
			}
		}
	}
	candidate := r.Health.Candidate(plan.Member{Weight: r.Weight, Cap: r.Cap}, len(s.owners))
	if r.Draining {
		candidate.Cap = 0
	} else if r.Paused {
		candidate.Cap = min(r.Cap, held)
	}
	s.members = append(s.members, member)
	s.records = append(s.records, r)
	s.candidates = append(s.candidates, candidate)
}

// takers returns the members that are neither draining nor on probation.
func (s *snapshot) takers() (members []ownership.Owner) {
	for i, r := range s.records {
		if !r.Draining {
			members = append(members, s.members[i])
		}
	}
	return members
}

// planWithout returns a plan in which some members receive nothing.
func (s *snapshot) planWithout(members []int) plan.Plan {
	candidates := slices.Clone(s.candidates)
	for _, i := range members {
		candidates[i].Cap = min(candidates[i].Cap, s.plan.Counts[i])
	}
	return plan.New(candidates, s.owners)
}

// reportsWithout returns the reports of all members but one.
func (s *snapshot) reportsWithout(member ownership.Owner) (reports []supervise.Report) {
	for i, r := range s.records {
		if s.members[i] != member {
			reports = append(reports, r.Health)
		}
	}
	return reports
}
