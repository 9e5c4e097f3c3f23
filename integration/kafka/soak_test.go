//go:build linux

package kafka_test

import (
	"context"
	"encoding/json"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
)

const (
	soakSlots   = 12
	soakMembers = 4 // of each group, each a process
)

// TestSoak freezes, kills and restarts workers and brokers at random, in several groups
// at once, for 15 minutes. The judge watches all the time that no
// slot has two owners and that its tokens rise; after each round every slot is owned
// again. TENURE_SEED replays who is hit, how and for how long.
//
//	TENURE_SIZE=full go test -timeout 30m -run TestSoak ./kafka
func TestSoak(t *testing.T) {
	testutil.Soak(t)
	c := three.ForTest(t) // brokers of somebody else's are left alone
	const length = 15 * time.Minute
	seed := testutil.Seed(t, rand.Uint64()>>1)
	random := rand.New(rand.NewPCG(seed, 0))

	groups := make([]*soakGroup, testutil.Sized(2, 3))
	for i := range groups {
		groups[i] = newSoakGroup(t)
	}
	for _, g := range groups {
		g.j.shared(t, soakSlots, soakMembers)
	}
	var again []time.Duration // until every slot of a group was owned again
	began, rounds, brokers := time.Now(), 0, 0
	for ; rounds < 3 || time.Since(began) < length; rounds++ {
		var faults sync.WaitGroup
		node, silent := c.Node(random.IntN(len(c.Nodes()))), between(random, 500*time.Millisecond, 2*three.BrokerSession)
		if hit := []func() error{node.Freeze, node.Kill, nil}[rounds%3]; hit != nil && c.CanFault() {
			brokers++
			faults.Go(func() {
				testutil.Must(t, hit())
				time.Sleep(silent)
			})
		}
		for _, g := range groups {
			for _, i := range random.Perm(soakMembers)[:1+random.IntN(2)] {
				before, long := between(random, 0, 2*time.Second), between(random, short.TTL/4, 2*short.TTL)
				hit := []func(int, time.Duration){g.freeze, g.crash, g.freezeAndCrash}[random.IntN(3)]
				faults.Go(func() {
					time.Sleep(before)
					hit(i, long)
				})
			}
		}
		faults.Wait()
		testutil.Must(t, c.Heal(t.Context()))
		healed := boot()
		for _, g := range groups {
			g.j.shared(t, soakSlots, soakMembers)
			again = append(again, g.j.vacant(healed))
		}
		if t.Failed() {
			return
		}
	}

	var sum struct{ claims, held, rebalances, unknown, left int }
	var written int64
	var takeovers []time.Duration
	for _, g := range groups {
		n, left := g.settle()
		written, sum.left = written+n, sum.left+left
		sum.claims, sum.rebalances = sum.claims+g.claims, sum.rebalances+g.generation
		g.j.mu.Lock()
		sum.held += g.j.claims
		g.j.mu.Unlock()
		for _, k := range g.all {
			for _, l := range k.told("renewal") {
				if l.Text == ownership.Unknown.String() {
					sum.unknown++
				}
			}
		}
		takeovers = append(takeovers, g.j.takeovers()...)
	}
	slices.Sort(again)
	slices.Sort(takeovers)
	testutil.Figure(t, "seed %d, %v: %d rounds of faults in %d groups, %d of brokers; %d rebalances, %d claims, %d of them ghosts, %d proofs of unknown outcome; compaction has left %d of %d records",
		seed, time.Since(began).Round(time.Second), rounds, len(groups), brokers, sum.rebalances, sum.claims, sum.claims-sum.held, sum.unknown, sum.left, written)
	if len(takeovers) < rounds*len(groups) || sum.rebalances < rounds*len(groups) {
		t.Fatalf("%d takeovers in %d rebalances are too few to show anything", len(takeovers), sum.rebalances)
	}
	testutil.Figure(t, "%d slots of frozen and dead workers were taken over %v after they had last been held at p50, %v at p99; all slots of a group were owned again %v after healing at p50, %v at most; session %v",
		len(takeovers), quantile(takeovers, 0.5), quantile(takeovers, 0.99), quantile(again, 0.5), quantile(again, 1), short.TTL)
	// A small machine that does other things too can be late without any fault of ours.
	if limit := short.TTL + 5*time.Second; quantile(again, 1) > limit {
		t.Errorf("a slot was owned again only %v after healing, more than %v", quantile(again, 1), limit)
	}
}

func between(r *rand.Rand, least, most time.Duration) time.Duration {
	return least + time.Duration(r.Int64N(int64(most-least)))
}

func quantile(sorted []time.Duration, q float64) time.Duration {
	return sorted[int(q*float64(len(sorted)-1))].Round(10 * time.Millisecond)
}

// soakGroup is one group with its worker processes.
type soakGroup struct {
	*bed
	t *testing.T
	j *judge

	mu      sync.Mutex
	members [soakMembers]*kin
	all     []*kin

	claims, generation int
	read               int64 // offset of the claims log
}

func newSoakGroup(t *testing.T) *soakGroup {
	g := &soakGroup{bed: newBed(t, soakSlots), t: t, j: newJudge(t)}
	// Processes that start read a log that is being compacted.
	segment, dirty := "2000", "0.01"
	_, err := g.admin.AlterTopicConfigs(minute(t), []kadm.AlterConfig{{Name: "segment.ms", Value: &segment}, {Name: "min.cleanable.dirty.ratio", Value: &dirty}}, g.claimsTopic())
	testutil.Must(t, err)
	go g.follow(t.Context(), math.MaxInt64, g.count)
	var starting sync.WaitGroup
	for i := range g.members {
		starting.Go(func() { g.start(i) })
	}
	starting.Wait()
	return g
}

// start starts a worker, as often as it takes: one that begins while brokers are silent
// may end with an error.
func (g *soakGroup) start(i int) {
	for range 10 {
		g.mu.Lock()
		k := g.child(g.t, fmt.Sprint("worker-", len(g.all)), g.j, nil, nil)
		g.members[i], g.all = k, append(g.all, k)
		g.mu.Unlock()
		testutil.Until(g.t, 2*time.Minute, k.name+" has begun", func() bool { return len(k.told("ready"))+len(k.told("failed")) > 0 })
		failed := k.told("failed")
		if len(failed) == 0 {
			return
		}
		g.t.Logf("%s: %s", k.name, failed[0].Text)
	}
	g.t.Errorf("worker %d does not begin", i)
}

func (g *soakGroup) member(i int) *kin {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.members[i]
}

func (g *soakGroup) freeze(i int, long time.Duration) {
	k := g.member(i)
	k.Freeze()
	time.Sleep(long)
	k.Thaw()
}

func (g *soakGroup) crash(i int, long time.Duration) {
	g.member(i).crash()
	time.Sleep(long / 4)
	g.start(i)
}

func (g *soakGroup) freezeAndCrash(i int, long time.Duration) {
	k := g.member(i)
	k.Freeze()
	time.Sleep(long)
	k.crash()
	g.start(i)
}

// follow reads the claims log from its beginning, and calls each with every record, until
// ctx ends or there is no more before the offset.
func (g *soakGroup) follow(ctx context.Context, before int64, each func(*kgo.Record)) {
	cl, err := kgo.NewClient(append(append([]kgo.Opt{}, g.opts...), kgo.ConsumeTopics(g.claimsTopic()), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))...)
	testutil.Must(g.t, err)
	defer cl.Close()
	for next := int64(0); next < before && ctx.Err() == nil; {
		for _, r := range cl.PollFetches(ctx).Records() {
			each(r)
			next = r.Offset + 1
		}
	}
}

// count takes a claim in. The generation of the last one is how many rebalances there
// were.
func (g *soakGroup) count(r *kgo.Record) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.read = r.Offset + 1
	var v struct{ Generation int }
	if strings.HasPrefix(string(r.Key), "claim/") && json.Unmarshal(r.Value, &v) == nil {
		g.claims, g.generation = g.claims+1, max(g.generation, v.Generation)
	}
}

// settle waits until all of the claims log was counted, and returns how many records
// were written to it, and how many of them compaction has left.
func (g *soakGroup) settle() (written int64, left int) {
	g.t.Helper()
	ends, err := g.admin.ListEndOffsets(minute(g.t), g.claimsTopic())
	testutil.Must(g.t, err)
	end, _ := ends.Lookup(g.claimsTopic(), 0)
	testutil.Until(g.t, time.Minute, "the claims are counted", func() bool {
		g.mu.Lock()
		defer g.mu.Unlock()
		return g.read >= end.Offset
	})
	g.follow(minute(g.t), end.Offset, func(*kgo.Record) { left++ })
	return end.Offset, left
}

// OnRenewal tells the parent until when the process may hold anything.
func (c *childSide) OnRenewal(e ownership.RenewalEvent) {
	c.Say(childLine{Kind: "renewal", At: boot(), Remaining: e.Remaining, Text: e.Outcome.String()})
}

// crash kills the process, frozen or not. What it held it held until the last deadline
// that it had, at most: it cannot say so any more.
func (k *kin) crash() {
	k.Kill()
	var deadline time.Duration
	for _, l := range k.told("renewal") {
		deadline = max(deadline, l.At+l.Remaining)
	}
	k.mu.Lock()
	owner := k.owner
	k.mu.Unlock()
	k.judge.died(owner, min(boot(), deadline))
}

// vacant returns how long after a moment the last slot was held that was not held then.
func (j *judge) vacant(since time.Duration) (longest time.Duration) {
	j.mu.Lock()
	defer j.mu.Unlock()
	for _, periods := range j.periods {
		first := time.Duration(-1)
		for _, p := range periods {
			if p.ended == 0 || p.ended > since {
				if began := max(0, p.began-since); first < 0 || began < first {
					first = began
				}
			}
		}
		longest = max(longest, first)
	}
	return longest
}

// takeovers returns, for all slots whose owner did not give them back, how long it took
// until another one held them.
func (j *judge) takeovers() (list []time.Duration) {
	j.mu.Lock()
	defer j.mu.Unlock()
	for _, periods := range j.periods {
		periods := slices.Clone(periods)
		slices.SortFunc(periods, func(a, b *period) int { return int(a.began - b.began) })
		for i, p := range periods[min(1, len(periods)):] {
			if before := periods[i]; before.key.owner != p.key.owner && !slices.Contains(j.states[before.key], ownership.Released) {
				list = append(list, p.began-before.ended)
			}
		}
	}
	return list
}
