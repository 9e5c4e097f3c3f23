package plan

import (
	"math/rand/v2"
	"slices"
	"testing"
)

func equalMembers(n, size int) []Member {
	members := make([]Member, n)
	for i := range members {
		members[i] = Member{Weight: 1, Cap: size, Refuses: map[int]Refusal{}}
	}
	return members
}

// settle applies plans until one is empty, and returns the shards that moved. With twoRounds, an owned shard is only
// released, and the next plan places it, as in a Kafka group.
func settle(t *testing.T, members []Member, owners []int, twoRounds bool) (moved []int) {
	t.Helper()
	for range 20 {
		moves := New(members, owners).Moves
		if len(moves) == 0 {
			return moved
		}
		for _, m := range moves {
			moved = append(moved, m.Shard)
			owners[m.Shard] = m.To
			if twoRounds && m.From != None {
				owners[m.Shard] = None
			}
		}
	}
	t.Fatalf("the plan does not settle: members %+v, owners %v, plan %+v", members, owners, New(members, owners))
	return nil
}

func balanced(t *testing.T, n, size int) ([]Member, []int) {
	members := equalMembers(n, size)
	owners := slices.Repeat([]int{None}, size)
	settle(t, members, owners, false)
	return members, owners
}

// failOwned makes a member fail every shard that it owns.
func failOwned(members []Member, owners []int, m int) {
	members[m].Sick = true
	members[m].Backoff = true
	for shard, owner := range owners {
		if owner == m {
			members[m].Refuses[shard] = Failed
		}
	}
}

func TestRandomRefusalsSettle(t *testing.T) {
	for seed := range uint64(3000) {
		r := rand.New(rand.NewPCG(seed, 0))
		size := 1 + r.IntN(30)
		members := equalMembers(1+r.IntN(5), size)
		owners := make([]int, size)
		for shard := range owners {
			owners[shard] = r.IntN(len(members)+1) - 1
		}
		for i := 1; i < len(members); i++ { // Member 0 is healthy.
			members[i].SlowStartCap = r.IntN(2) * r.IntN(size+1)
			members[i].Sick = r.IntN(2) == 0
			members[i].Backoff = r.IntN(2) == 0
			members[i].Cap = []int{size, size, r.IntN(size + 1)}[r.IntN(3)]
			for range r.IntN(size + 1) {
				members[i].Refuses[r.IntN(size)] = Avoided + Refusal(r.IntN(3))
			}
		}
		settle(t, members, owners, seed%2 == 0)
		counts := New(members, owners).Counts
		for shard, m := range owners {
			if m == None || members[m].Refuses[shard] >= Failed || counts[m] > members[m].Cap {
				t.Fatalf("seed %d: shard %d stays on member %d of %+v", seed, shard, m, members)
			}
		}
	}
}

func TestAShardThatFailsEverywhereMovesNoOther(t *testing.T) {
	for n := 2; n <= 5; n++ {
		for size := 2 * n; size <= 20; size++ {
			for broken := range size {
				members, owners := balanced(t, n, size)
				for range n {
					members[owners[broken]].Refuses[broken] = Failed
					moved := settle(t, members, owners, size%2 == 0)
					if slices.ContainsFunc(moved, func(shard int) bool { return shard != broken }) {
						t.Fatalf("%d members, %d shards: shard %d moved %v", n, size, broken, moved)
					}
				}
			}
		}
	}
}

func TestAnOutageEverywhereMovesNothing(t *testing.T) {
	members, owners := balanced(t, 4, 40)
	for m := range members {
		failOwned(members, owners, m)
	}
	if moved := settle(t, members, owners, false); len(moved) > 0 {
		t.Errorf("moved %v", moved)
	}
}

func TestAFailingMemberGetsNothingInExchange(t *testing.T) {
	members, owners := balanced(t, 2, 8)
	failOwned(members, owners, 1)
	want := func(step string, counts ...int) {
		t.Helper()
		settle(t, members, owners, false)
		if got := New(members, owners).Counts; !slices.Equal(got, counts) {
			t.Fatalf("%s: counts %v, want %v", step, got, counts)
		}
	}
	want("failure", 8, 0)
	members[1].Refuses = nil
	members = append(members, equalMembers(1, 8)...)
	want("new member", 4, 0, 4)
	members[1].Backoff = false
	members[1].SlowStartCap = 1
	want("slow start", 4, 1, 3)
}

func TestMembersInBackoffShareWhatNobodyElseCanTake(t *testing.T) {
	members := equalMembers(2, 8)
	members[0].Backoff = true
	members[1].SlowStartCap = 1
	owners := slices.Repeat([]int{None}, 8)
	settle(t, members, owners, false)
	if counts := New(members, owners).Counts; !slices.Equal(counts, []int{4, 4}) {
		t.Errorf("counts %v", counts)
	}
}

func TestABlockedShardStaysUnowned(t *testing.T) {
	members, owners := balanced(t, 1, 2)
	members[0].Refuses[1] = Blocked
	settle(t, members, owners, false)
	if !slices.Equal(owners, []int{0, None}) {
		t.Errorf("owners %v", owners)
	}
}
