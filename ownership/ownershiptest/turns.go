package ownershiptest

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// maxSpread is by how many turns the callers of a fair lock may differ.
const maxSpread = 2

// Holders that ask again at once get equal numbers of turns.
func testNobodyStarves(e *env) {
	turns := e.takeTurns(e.numbered("client", 5), 8)
	if spread(turns) > maxSpread {
		e.Errorf("the processes got %v turns, which differ by more than %d", turns, maxSpread)
	}
}

// A process with many goroutines starves neither other processes nor its own goroutines. The adapter may give a turn
// to each goroutine, or to each process.
func testNobodyStarvesBesideManyGoroutines(e *env) {
	singles := e.numbered("single", 2)
	crowd := slices.Repeat([]*proc{e.process("crowd")}, 6)
	turns := e.takeTurns(slices.Concat(singles, crowd), 8)
	ofSingles := turns[:len(singles)]
	ofCrowd := turns[len(singles):]
	if spread(ofSingles) > maxSpread || spread(ofCrowd) > maxSpread || slices.Min(ofSingles) < slices.Max(ofCrowd)-maxSpread {
		e.Errorf("processes with one goroutine got %v turns, and the goroutines of another got %v", ofSingles, ofCrowd)
	}
}

func spread(turns []int) int { return slices.Max(turns) - slices.Min(turns) }

// takeTurns runs one goroutine for each caller, which locks one resource again and again. It returns the turns of each
// when they have had the given number on average.
func (e *env) takeTurns(callers []*proc, average int) []int {
	gate := e.process("gate")
	first := gate.take(e.name())
	c := &contest{env: e, resource: first.Resource(), callers: int64(len(callers))}
	c.left.Store(int64(average * len(callers)))
	ctx, cancel := context.WithCancel(e.ctx())
	turns := make([]int, len(callers))
	var wg sync.WaitGroup
	defer wg.Wait()
	defer cancel()
	for i, p := range callers {
		wg.Go(func() {
			defer cancel()
			turns[i] = c.compete(ctx, p)
		})
	}
	for _, p := range slices.Compact(slices.Clone(callers)) {
		p.awaitQueued(c.resource)
	}
	gate.release(first)
	wg.Wait()
	if left := c.left.Load(); left > 0 {
		e.Fatalf("%d turns were not taken; the callers got %v", left, turns)
	}
	return turns
}

// contest is what the callers of takeTurns share.
type contest struct {
	*env
	resource string
	callers  int64
	asking   atomic.Int64 // callers inside Acquire
	left     atomic.Int64 // turns still to take
}

// compete takes turns until none is left or ctx ends, and returns how many it took.
func (c *contest) compete(ctx context.Context, p *proc) (turns int) {
	for c.left.Load() > 0 {
		c.asking.Add(1)
		t, err := p.Acquire(ctx, c.resource)
		c.asking.Add(-1)
		if err != nil {
			if ctx.Err() == nil {
				c.Errorf("%s: Acquire: %v", p.owner, err)
			}
			return turns
		}
		if c.left.Add(-1) >= 0 {
			turns++
		}
		c.hold(ctx)
		if err := t.Release(c.ctx()); err != nil {
			c.Errorf("%s: Release: %v", p.owner, err)
			return turns
		}
	}
	return turns
}

// hold lasts until all other callers ask again, so that a busy machine costs none of them a turn.
func (c *contest) hold(ctx context.Context) {
	for c.asking.Load() < c.callers-1 && ctx.Err() == nil {
		time.Sleep(time.Millisecond)
	}
	time.Sleep(20 * time.Millisecond)
}
