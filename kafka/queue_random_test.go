package kafka

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tenure-go/tenure/internal/adapter/ctxutil"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka/internal/kafkatest"
	"github.com/tenure-go/tenure/ownership"
)

// Processes contend for two names through cuts, impatient callers, copies of requests and compaction. No two tenures of
// a name overlap, tokens rise, and every process gets both names once the faults have stopped.
func TestQueueUnderRandomFaults(t *testing.T) {
	testutil.SkipIfShort(t)
	seeds := uint64(2)
	if testutil.Full() {
		seeds = 200
	}
	for seed := range seeds {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			inQueueWorld(t, func(t *testing.T, w *world) { runQueueFaults(t, w, seed) })
		})
	}
}

func runQueueFaults(t *testing.T, w *world, seed uint64) {
	overlaps := kafkatest.NewOverlapChecker(t)
	ctx, stop := testCancel(w)
	var callers sync.WaitGroup
	defer callers.Wait()
	defer stop()
	var nodes []*node
	var turns [8]atomic.Int64
	for i := range turns {
		if i%2 == 0 {
			nodes = append(nodes, w.start(fmt.Sprint("p", i/2), watchedBy(overlaps)))
		}
		n := nodes[i/2]
		random := rand.New(rand.NewPCG(seed, uint64(i)))
		callers.Go(func() { contend(ctx, n, fmt.Sprint("name-", i%2), random, &turns[i]) })
	}

	random := rand.New(rand.NewPCG(seed, 99))
	for range 20 {
		n := nodes[random.IntN(len(nodes))]
		switch random.IntN(4) {
		case 0, 1:
			if n.Link.IsDead() {
				n.Link.Heal()
			} else {
				n.Link.Cut()
			}
		case 2:
			if r := w.requestOf(n); r != nil && r.Value != nil {
				w.appendClaim(r.Key, r.Value)
			}
		case 3:
			w.compact()
		}
		time.Sleep(time.Duration(random.IntN(6000)) * time.Millisecond)
	}
	for i, n := range nodes {
		n.Link.Heal()
		turns[2*i].Store(0)
		turns[2*i+1].Store(0)
	}
	for i := range turns {
		w.Until(fmt.Sprint("caller ", i, " has had three turns"), func() bool { return turns[i].Load() >= 3 })
	}
}

func contend(ctx context.Context, n *node, name string, random *rand.Rand, turns *atomic.Int64) {
	for ctx.Err() == nil {
		call, cancel := context.WithTimeout(ctx, time.Duration(random.IntN(20_000))*time.Millisecond)
		acquire := n.Acquire
		if random.IntN(4) == 0 {
			acquire = n.TryAcquire
		}
		t, err := acquire(call, name)
		cancel()
		time.Sleep(time.Duration(1+random.IntN(1000)) * time.Millisecond)
		if err == nil {
			if t.State() == ownership.Held {
				turns.Add(1)
			}
			_ = t.Release(ctxutil.Cancelled)
		}
	}
}
