package ownershiptest

import (
	"fmt"
	"sync"
	"time"
)

// Each process locks one name once and keeps running. All of them get their turn, wherever the name hashes to.
func testAnyProcessGetsFreeName(e *env) {
	processes := e.numbered("replica", 10)
	r := e.name()
	var wg sync.WaitGroup
	for _, p := range processes {
		ctx := e.ctx()
		wg.Go(func() {
			t, err := p.Acquire(ctx, r)
			if err != nil {
				e.Errorf("%s: Acquire: %v", p.owner, err)
				return
			}
			time.Sleep(e.timing.TTL / 200)
			if err := t.Release(ctx); err != nil {
				e.Errorf("%s: Release: %v", p.owner, err)
			}
		})
	}
	wg.Wait()
}

// Release alone hands a name to another process, in both directions. The releasing process keeps its session.
func testReleaseHandsOver(e *env) {
	holder := e.process("alice")
	next := e.process("bob")
	kept := holder.take(e.name())
	t := holder.take(e.name())
	for range 4 {
		w := next.enqueue(t.Resource())
		holder.release(t)
		t = w.grantedWithin(e.handover())
		holder, next = next, holder
	}
	e.wantHeld(kept)
}

// Holding a name, or waiting for it, has no effect on another name, even if one is a prefix of the other.
func testNamesAreIndependent(e *env) {
	a := e.process("alice")
	b := e.process("bob")
	busy := a.take(e.name())
	blocked := b.enqueue(busy.Resource())
	for _, suffix := range []string{"0", "/0", "/"} {
		t := b.ask(busy.Resource() + suffix).grantedWithin(e.handover())
		w := a.enqueue(t.Resource())
		b.release(t)
		w.grantedWithin(e.handover())
	}
	e.wantHeld(busy)
	blocked.wantWaiting()
	a.release(busy)
	blocked.grantedWithin(e.handover())
}

// numbered starts n processes.
func (e *env) numbered(prefix string, n int) []*proc {
	e.Helper()
	processes := make([]*proc, n)
	for i := range processes {
		processes[i] = e.process(fmt.Sprintf("%s-%d", prefix, i))
	}
	return processes
}
