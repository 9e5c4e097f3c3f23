package lease_test

import (
	"testing"
	"time"

	"github.com/tenure-go/tenure/ownership/memory"
)

func TestNameThatMovesBetweenProcessesCostsNoRefusedClaim(t *testing.T) {
	scenario(t, func(w *world) {
		procs := []*process{w.process("p", defaults), w.process("q", defaults), w.process("r", defaults)}
		takeTurns := func() {
			for _, p := range procs {
				w.release(p.acquire("a"))
				time.Sleep(200 * time.Millisecond)
			}
		}
		takeTurns()
		takeTurns()
		p := procs[0]
		before := requests(p) - p.count(memory.OpRenew)
		claims := p.count(memory.OpClaim)
		takeTurns()
		all := requests(p) - p.count(memory.OpRenew) - before
		if claims = p.count(memory.OpClaim) - claims; claims != 1 || all != 4 {
			w.Errorf("a turn took %d claims and %d requests, want 1 and 4", claims, all)
		}
	})
}

func TestNameThatStaysWithAProcessNeedsNoReadAgain(t *testing.T) {
	scenario(t, func(w *world) {
		p, q := w.process("p", defaults), w.process("q", defaults)
		for _, next := range []*process{q, p, p} {
			w.release(next.acquire("a"))
		}
		before := p.count(reads...)
		w.release(p.acquire("a"))
		if n := p.count(reads...) - before; n != 0 {
			w.Errorf("the third turn in a row took %d reads, want none", n)
		}
	})
}
