package fencetest

import (
	"context"

	"github.com/tenure-go/tenure/ownership/fence"
)

// Writes that come at the same time have a verdict each.
func testOwnVerdicts(e *env) {
	p := e.fresh()
	w := p.takeOver(1)
	var ops []string
	for i := range 32 {
		if i%2 == 0 {
			ops = append(ops, e.op())
		} else {
			ops = append(ops, "")
		}
	}
	calls := w.together(nil, nil, ops...)
	for _, c := range calls {
		c.wait().want(fence.Accepted)
	}
	got := w.read()
	for _, c := range calls {
		if got[c.effect] != 1 {
			e.Errorf("%v; it took effect %d times", c, got[c.effect])
		}
	}
	newer := p.takeOver(2)
	for _, c := range w.together(nil, nil, ops[:8]...) {
		c.wait().wantStale(0)
	}
	newer.write("").want(fence.Accepted)
}

// One that was done before does not fail those that it is sent with.
func testDuplicateInAGroup(e *env) {
	p := e.fresh()
	w := p.takeOver(1)
	w.write("op-a").want(fence.Accepted)
	w.write("op-b").want(fence.Accepted)
	for i, c := range w.together(nil, nil, "", "op-a", "op-c", "", "op-b", "op-d", "op-a", "op-e") {
		want := fence.Accepted
		if i == 1 || i == 4 || i == 6 {
			want = fence.Duplicate
		}
		c.wait().want(want)
	}
}

// Of the deliveries of one operation at the same time one takes effect, and those it
// is sent with do.
func testTwinsInAGroup(e *env) {
	p := e.fresh()
	w := p.takeOver(1)
	verdicts := map[string]map[fence.Verdict]int{}
	for _, c := range w.together(nil, nil, "op-a", "", "op-a", "op-b", "op-a", "op-b", "op-c") {
		if verdicts[c.op] == nil {
			verdicts[c.op] = map[fence.Verdict]int{}
		}
		verdicts[c.wait().op][c.verdict]++
	}
	for op, n := range map[string]int{"": 1, "op-a": 3, "op-b": 2, "op-c": 1} {
		if got := verdicts[op]; got[fence.Accepted] != 1 || got[fence.Duplicate] != n-1 {
			e.Errorf("%d deliveries of %q at once: %v; want one accepted, the others duplicates", n, op, got)
		}
	}
}

// sizes are those of groups.
var sizes = []int{1, 2, 16}

// mixes are groups without and with duplicates: those may make a fence send the rest
// once more.
func (e *env) mixes(n int) []bool {
	if n < 3 || !e.can(Operations) {
		return []bool{false}
	}
	return []bool{false, true}
}

// group starts n writes together, of which every third is a duplicate if they are
// mixed, and puts a failure on the request that comes after the one that they gather
// behind. It returns when that is hit, or all of them are over.
func (w *writer) group(n int, mixed bool, how Failure, ctx func(i int) context.Context) ([]*call, *Strike) {
	e := w.p.e
	var ops []string
	done := e.op()
	w.write(done).want(fence.Accepted)
	for i := range n {
		if i%3 == 1 && mixed {
			ops = append(ops, done)
		} else {
			ops = append(ops, e.op())
		}
	}
	var s *Strike
	calls := w.together(func() { s = w.p.strike(1, 1, how) }, ctx, ops...)
	over := make(chan struct{})
	go func() {
		for _, c := range calls {
			c.wait()
		}
		close(over)
	}()
	select {
	case <-s.Hit:
	case <-over:
	}
	return calls, s
}

// Fence 6: if a group's request or response is lost or late, each caller gets the verdict of its own write.
func testGroupUnderFaults(e *env) {
	for _, n := range sizes {
		for _, how := range failures {
			for _, mixed := range e.mixes(n) {
				p := e.fresh()
				w := p.takeOver(1)
				calls, s := w.group(n, mixed, how, nil)
				if how == HoldAnswer {
					s.Release()
				}
				for _, c := range calls {
					if c.wait(); c.verdict == fence.Stale {
						e.Errorf("%s, %d writes: %v; there is no other owner to cause that", how, n, c)
					}
				}
				s.Release()
				w.write(e.op()).want(fence.Accepted)
			}
		}
	}
}

// Fence 3, 4: each caller in a group gets the verdict of its own write, even if a newer owner takes over during the fault.
func testGroupIsTakenOver(e *env) {
	for _, n := range sizes {
		for _, how := range failures {
			for _, mixed := range e.mixes(n) {
				for _, writes := range []int{0, 2} {
					e.groupIsTakenOver(n, how, mixed, writes)
				}
			}
		}
	}
}

func (e *env) groupIsTakenOver(n int, how Failure, mixed bool, writes int) {
	p := e.fresh()
	w := p.takeOver(1)
	calls, s := w.group(n, mixed, how, nil)
	newer := p.takeOver(2)
	before := newer.read()
	var theirs []*call
	for range writes {
		theirs = append(theirs, newer.write(e.op()).want(fence.Accepted))
	}
	if how == HoldAnswer {
		s.Release()
	}
	for _, c := range calls {
		c.wait()
	}
	s.Release()
	p.unchanged(newer, before, theirs...)
	w.write(e.op()).wantStale(0)
}

// A caller who leaves takes nothing away from the others of its group, does not wait
// for them, and is told the truth: not applied if nothing was sent, or else unknown.
func testCancelledInAGroup(e *env) {
	for _, how := range failures {
		for _, mixed := range e.mixes(12) {
			e.cancelledInAGroup(how, mixed)
		}
	}
}

func (e *env) cancelledInAGroup(how Failure, mixed bool) {
	p := e.fresh()
	w := p.takeOver(1)
	leaver, leave := context.WithCancel(e.ctx())
	leaves := func(i int) bool { return i%3 == 2 }
	calls, s := w.group(12, mixed, how, func(i int) context.Context {
		if leaves(i) {
			return leaver
		}
		return e.ctx()
	})
	leave()
	for i, c := range calls {
		if !leaves(i) {
			continue
		}
		if c.wait(); c.verdict == fence.Stale { // though the group may still be held
			e.Errorf("%s: %v; there is no other owner to cause that", how, c)
		}
	}
	if how == HoldAnswer {
		s.Release()
	}
	for i, c := range calls {
		if c.wait(); !leaves(i) && c.verdict != fence.Accepted && c.verdict != fence.Duplicate {
			e.Errorf("%s: %v; only another caller's context was cancelled", how, c)
		}
	}
	s.Release()
	w.write(e.op()).want(fence.Accepted)
}
