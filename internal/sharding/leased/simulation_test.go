package leased

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/tenure-go/tenure/internal/sharding/plan"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership/lease"
)

// simulation runs the real planner, bucket rule and move limit in lockstep rounds of one idle poll interval each. It
// derives the requests from the protocol instead of sending them, and assumes no contention.
type simulation struct {
	t       *testing.T
	set     set
	members []plan.Member // a member that is absent has cap 0
	owners  []int

	rounds, moves, minimum, requests, rows int
}

func (s *simulation) converge() {
	live := len(slices.DeleteFunc(slices.Clone(s.members), func(m plan.Member) bool { return m.Cap == 0 }))
	p, fair := plan.New(s.members, s.owners), s.set.size/live
	kept, above := 0, 0
	for i, n := range p.Counts {
		if s.members[i].Cap > 0 {
			kept, above = kept+min(n, fair), above+min(1, max(0, n-fair))
		}
	}
	s.minimum += s.set.size - kept - min(above, s.set.size%live)

	for ; len(p.Moves) > 0; p = plan.New(s.members, s.owners) {
		given, received := map[int][]int{}, map[int][]int{}
		for _, m := range p.Moves {
			if m.From != plan.None {
				if max(len(given[m.From]), len(received[m.To])) >= defaultMaxMoves(s.set.size) {
					continue
				}
				given[m.From] = append(given[m.From], m.Shard)
			}
			received[m.To], s.owners[m.Shard] = append(received[m.To], m.Shard), m.To
			s.moves++
		}
		recordReads, bucketReads := live+len(given)+len(received), 0
		for _, shards := range given {
			s.requests += len(s.set.byBucket(shards)) + 1 // releases, and the record
		}
		for _, shards := range received {
			buckets := len(s.set.byBucket(shards))
			s.requests += buckets + 2 // claims, and the record before and after
			bucketReads += buckets
		}
		s.rounds++
		s.requests += recordReads + bucketReads
		s.rows += recordReads*live + bucketReads*maxBucketSize
	}
	for i, n := range p.Counts {
		if s.members[i].Cap > 0 && n != fair && n != fair+1 {
			s.t.Fatalf("member %d owns %d shards, want %d or one more", i, n, fair)
		}
	}
}

func (s *simulation) report(phase string) {
	testutil.Figure(s.t, "%s: %d rounds, %d moves (minimum %d), %d requests, %d rows read", phase, s.rounds, s.moves, s.minimum, s.requests, s.rows)
	if s.moves != s.minimum {
		s.t.Error("want the minimum of moves")
	}
	s.rounds, s.moves, s.minimum, s.requests, s.rows = 0, 0, 0, 0, 0
}

func TestSimulateThousandMembers(t *testing.T) {
	const members, size = 1000, 65_536
	s := &simulation{t: t, set: set{"set", size}, members: slices.Repeat([]plan.Member{{Weight: 1}}, 2*members), owners: slices.Repeat([]int{plan.None}, size)}
	ids := rand.New(rand.NewPCG(1, 0)).Perm(2 * members)
	before, after := ids[:members], ids[members:]
	setCap := func(ids []int, n int) {
		for _, id := range ids {
			s.members[id].Cap = n
		}
	}
	setCap(before, size)
	s.converge()
	s.report("start")

	for i := 0; i < members; i += 50 {
		setCap(before[i:i+50], 0)
		s.converge()
		setCap(after[i:i+50], size)
		s.converge()
	}
	s.report("rolling deploy, 50 at a time")

	setCap(after[:members/3], 0)
	for shard, owner := range s.owners {
		if s.members[owner].Cap == 0 {
			s.owners[shard] = plan.None
		}
	}
	s.converge()
	s.report("loss of a third")

	b := backend{cfg: lease.Config{PollEvery: lease.DefaultPollEvery}}
	testutil.Figure(t, "idle: each member reads %d rows every %v", members, b.idlePoll(members))
}
