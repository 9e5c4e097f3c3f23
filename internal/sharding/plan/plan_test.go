package plan

import (
	"math"
	"math/rand/v2"
	"slices"
	"testing"
)

func forRandomSets(t *testing.T, holds func(r *rand.Rand, members []Member, owners []int) bool) {
	t.Helper()
	for seed := range uint64(2000) {
		r := rand.New(rand.NewPCG(seed, 0))
		members, owners := make([]Member, r.IntN(7)), make([]int, 1+r.IntN(80))
		for i := range members {
			members[i] = Member{Weight: 1 + r.IntN(2)*r.IntN(9), Cap: []int{len(owners), len(owners), r.IntN(30), 0}[r.IntN(4)]}
		}
		for s := range owners {
			owners[s] = r.IntN(1+r.IntN(len(members)+1)) - 1
		}
		if !holds(r, members, slices.Clone(owners)) {
			t.Fatalf("seed %d: members %v, owners %v, plan %+v", seed, members, owners, New(members, owners))
		}
	}
}

// exactShares finds the fair shares by bisection, independently of Targets.
func exactShares(members []Member, size int) (shares []float64, total float64) {
	low, high := 0.0, float64(size)
	for range 60 {
		level := (low + high) / 2
		shares, total = nil, 0
		for i, m := range members {
			shares = append(shares, min(float64(m.Cap), level*float64(m.Weight)))
			total += shares[i]
		}
		if total < float64(size) {
			low = level
		} else {
			high = level
		}
	}
	return shares, total
}

func TestPlanIsFair(t *testing.T) {
	forRandomSets(t, func(_ *rand.Rand, members []Member, owners []int) bool {
		for _, m := range New(members, owners).Moves {
			owners[m.Shard] = m.To
		}
		after := New(members, owners)
		shares, total := exactShares(members, len(owners))
		for i, n := range after.Counts {
			if total -= float64(n); n > members[i].Cap || math.Abs(float64(n)-shares[i]) > 0.999 {
				return false
			}
		}
		return len(after.Moves) == 0 && math.Abs(total) < 0.001
	})
}

// No other rounding of the shares needs fewer claims.
func TestPlanIsMinimal(t *testing.T) {
	forRandomSets(t, func(_ *rand.Rand, members []Member, owners []int) bool {
		p := New(members, owners)
		shares, total := exactShares(members, len(owners))
		best := math.MaxInt
		for up := range 1 << len(members) {
			sum, claims := 0, 0
			for i, share := range shares {
				n := int(share + 1e-6 + float64(up>>i&1)*(1-2e-6))
				sum, claims = sum+n, claims+max(0, n-p.Counts[i])
			}
			if sum == int(math.Round(total)) {
				best = min(best, claims)
			}
		}
		return best == len(slices.DeleteFunc(p.Moves, func(m Move) bool { return m.To == None }))
	})
}

func TestPlanIsStableWhileItIsCarriedOut(t *testing.T) {
	forRandomSets(t, func(r *rand.Rand, members []Member, owners []int) bool {
		var remaining []Move
		for _, m := range New(members, owners).Moves {
			m.From = []int{m.From, None, m.To}[r.IntN(3)] // not started, released, or claimed
			if owners[m.Shard] = m.From; m.From != m.To {
				remaining = append(remaining, m)
			}
		}
		return slices.Equal(New(members, owners).Moves, remaining)
	})
}
