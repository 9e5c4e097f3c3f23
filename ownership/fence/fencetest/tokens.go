package fencetest

import (
	"context"
	"errors"
	"maps"
	"math"

	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
	"github.com/tenure-go/tenure/ownership/memory"
)

// Fence 1, 4: whoever comes first is let in, whatever the token, and its writes take
// effect.
func testFirstToken(e *env) {
	for _, token := range []ownership.Token{1, 2, 1 << 40, math.MaxInt64 - 1} {
		p := e.fresh()
		w := p.takeOver(token)
		w.wantRead()
		w.wantRead(w.write("").want(fence.Accepted))
	}
}

// Fence 1, 2: a higher token takes a place over and a lower one is refused, whether or not anything was written there.
func testStrictTakeover(e *env) {
	for _, writes := range []bool{false, true} {
		p := e.fresh()
		var done []*call
		for _, token := range []ownership.Token{10, 11, 1 << 40} {
			w := p.takeOver(token)
			if writes {
				done = append(done, w.write(e.op()).want(fence.Accepted))
			}
			for _, lower := range []ownership.Token{1, token - 1} {
				_, err := p.tryTakeOver(e.ctx(), lower)
				if s := (*fence.StaleError)(nil); !errors.As(err, &s) {
					e.Fatalf("taking over under token %d after %d: %v, want a *StaleError", lower, token, err)
				} else if s.Current != token {
					e.Errorf("the refusal names token %d as the higher one, want %d", s.Current, token)
				}
			}
			w.wantRead(done...)
		}
	}
}

// Fence 2: the same token is let in again, as by a process that does not know whether
// it was before. It reads what the first has written. That one may go on or be
// refused, but never both at once.
func testSameTokenAgain(e *env) {
	p := e.fresh()
	first := p.takeOver(7)
	a := first.write(e.op()).want(fence.Accepted)
	second := p.takeOver(7)
	second.wantRead(a)
	b := second.write(e.op()).want(fence.Accepted)
	if c := first.write(e.op()); c.verdict != fence.Accepted && c.verdict != fence.NotApplied {
		e.Errorf("%v; its token is the highest", c)
	} else if c.verdict == fence.Accepted {
		second.wantRead(a, b, c)
	} else {
		second.wantRead(a, b)
	}
}

// Fence 4: once a higher token is installed, no write under a lower one takes effect. That holds even if nothing was written
// under the higher token, and the former owner does not know of it.
func testLowerTokenRefused(e *env) {
	for _, writes := range []bool{false, true} {
		p := e.fresh()
		old := p.takeOver(3)
		done := []*call{old.write(e.op()).want(fence.Accepted)}
		newer := p.takeOver(8)
		newer.wantRead(done...)
		if writes {
			done = append(done, newer.write(e.op()).want(fence.Accepted))
		}
		late := old.write(e.op()).wantStale(8)
		if late.stale.Ahead {
			e.Errorf("%v; it sets Ahead, which a writer without a tenure cannot know", late)
		}
		newer.wantRead(done...)
		newer.write(e.op()).want(fence.Accepted)
	}
}

// Fence 4: a stale token stays stale, for every writer and every takeover that uses it.
func testStaleIsTerminal(e *env) {
	p := e.fresh()
	old := p.takeOver(3)
	done := []*call{old.write("").want(fence.Accepted)}
	idle := p.takeOver(3)
	newer := p.takeOver(4)
	for range 3 {
		old.write("").wantStale(0)
		idle.write(e.op()).wantStale(0)
		old.write(e.op()).wantStale(0)
		if _, err := p.tryTakeOver(e.ctx(), 3); !errors.Is(err, fence.ErrStale) {
			e.Fatalf("taking over under token 3 after 4: %v, want ErrStale", err)
		}
		done = append(done, newer.write("").want(fence.Accepted))
		newer.wantRead(done...)
	}
}

// Fence 4: the owner of the highest token writes as often as it likes.
func testHolderWritesOn(e *env) {
	p := e.fresh()
	w := p.takeOver(5)
	var done []*call
	for range 10 {
		done = append(done, w.write("").want(fence.Accepted), w.write(e.op()).want(fence.Accepted))
	}
	w.wantRead(done...)
}

// A token that no grant gave is refused as such, and installs nothing.
func testBadTokens(e *env) {
	p := e.fresh()
	for _, token := range []ownership.Token{0, -1, math.MinInt64} {
		if _, err := p.tryTakeOver(e.ctx(), token); !errors.Is(err, ownership.ErrInvalid) || errors.Is(err, fence.ErrStale) {
			e.Errorf("taking over under token %d: %v, want ErrInvalid", token, err)
		}
	}
	w := p.takeOver(1)
	w.write("").want(fence.Accepted)
	if _, err := p.tryTakeOver(e.ctx(), -1); !errors.Is(err, ownership.ErrInvalid) {
		e.Errorf("taking over under token -1: %v, want ErrInvalid", err)
	}
	w.write("").want(fence.Accepted)
}

// What is cancelled before it is sent is not sent, and says so.
func testEndedContext(e *env) {
	why := errors.New("cancelled by the test")
	ended, cancel := context.WithCancelCause(context.Background())
	cancel(why)
	p := e.fresh()
	w := p.takeOver(1)
	c := w.start(ended, e.op()).wait().want(fence.NotApplied)
	if !errors.Is(c.err, why) && !errors.Is(c.err, context.Canceled) {
		e.Errorf("%v; want the end of the context", c)
	}
	if _, err := p.TakeOver(ended, stampOf(9)); err == nil || errors.Is(err, fence.ErrStale) {
		e.Errorf("taking over in an ended context: %v", err)
	}
	w.wantRead(w.write(e.op()).want(fence.Accepted))
}

// Fence 7: places know nothing of each other's tokens, operations and effects.
func testPlacesAreApart(e *env) {
	p, q := e.fresh(), e.fresh()
	w := p.takeOver(9)
	op := e.op()
	a := w.write(op).want(fence.Accepted)
	x := q.takeOver(2)
	b := x.write(op).want(fence.Accepted)
	x.wantRead(b)
	w.wantRead(a)
	w.write("").want(fence.Accepted)
}

// A place that refuses a tenure which is held knows a higher token than its backend
// ever gave: a backup was restored, or tokens were changed by hand. It says so, to
// an owner that comes and to one that is there.
func testAhead(e *env) {
	own, err := memory.New("worker")
	if err != nil {
		e.Fatal(err)
	}
	defer func() {
		if err := own.Close(e.ctx()); err != nil {
			e.Error(err)
		}
	}()
	tenure, err := own.Acquire(e.ctx(), "resource")
	if err != nil {
		e.Fatal(err)
	}
	defer func() { _ = tenure.Release(e.ctx()) }() // or Close would wait for the work
	hold := func(p *place) (*writer, error) {
		w, err := p.Hold(e.ctx(), tenure)
		return &writer{w, p, tenure.Token()}, err
	}
	ahead := func(err error) {
		e.Helper()
		if s := (*fence.StaleError)(nil); !errors.As(err, &s) || !s.Ahead || s.Current != 500 {
			e.Errorf("%v; want a *StaleError that is Ahead, by token 500", err)
		}
	}
	p := e.fresh()
	p.takeOver(500)
	_, err = hold(p)
	ahead(err)

	q := e.fresh()
	w, err := hold(q)
	if err != nil {
		e.Fatalf("taking over by a tenure: %v", err)
	}
	w.write("").want(fence.Accepted)
	q.takeOver(500)
	ahead(w.write("").want(fence.Stale).err)
}

// without returns m without the effects of calls.
func without(m map[string]int, calls ...*call) map[string]int {
	m = maps.Clone(m)
	for _, c := range calls {
		delete(m, c.effect)
	}
	return m
}
