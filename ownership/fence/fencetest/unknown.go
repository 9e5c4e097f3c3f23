package fencetest

import (
	"context"
	"errors"
	"testing/synctest"

	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
)

// abandon starts a write whose nth request is struck, and leaves as soon as it is,
// so that the caller cannot know what became of it. nil: the write needs no more
// than n-1 requests.
func (w *writer) abandon(op string, nth int, how Failure) (*call, *Strike) {
	s := w.p.strike(nth, 1, how)
	ctx, cancel := context.WithCancel(w.p.e.ctx())
	defer cancel()
	c := w.start(ctx, op)
	select {
	case <-s.Hit:
		cancel()
		return c.wait(), s
	case <-c.done:
		s.Release()
		return nil, nil
	}
}

// Fence 6: a caller that stops waiting for a lost or late write never gets a guessed verdict. The outcome is resolved
// afterwards, a late arrival does not change it, and the writer can continue.
func testUnknownIsSettled(e *env) {
	for _, how := range failures {
		for _, op := range e.maybe() {
			for n := 1; e.unknownIsSettled(how, op, n); n++ {
			}
		}
	}
}

// maybe returns no id, and one.
func (e *env) maybe() []string {
	if !e.can(Operations) {
		return []string{""}
	}
	return []string{"", e.op()}
}

// unknownIsSettled reports whether the write needs n requests.
func (e *env) unknownIsSettled(how Failure, op string, n int) bool {
	p := e.fresh()
	w := p.takeOver(1)
	w.write(e.op()).want(fence.Accepted)
	c, s := w.abandon(op, n, how)
	if c == nil {
		return false
	}
	c.settle(e.ctx())
	if c.verdict != fence.Accepted && c.verdict != fence.NotApplied {
		e.Fatalf("%s: %v; there is no other owner, so the outcome must be resolved", how, c)
	}
	s.Release()
	w.write(e.op()).want(fence.Accepted)
	return true
}

// Fence 6: a caller who waits gets to know by itself, as far as the fence repeats
// requests, and is never told what is not so.
func testWaitingCaller(e *env) {
	for _, how := range failures {
		for _, op := range e.maybe() {
			p := e.fresh()
			w := p.takeOver(1)
			s := p.strike(1, 1, how)
			c := w.start(e.ctx(), op)
			<-s.Hit
			if how == HoldAnswer {
				s.Release()
			}
			c.wait()
			s.Release()
			c.settle(e.ctx())
			if c.verdict != fence.Accepted && c.verdict != fence.NotApplied {
				e.Fatalf("%s: %v; there is no other owner, so the outcome must be resolved", how, c)
			}
			w.write(e.op()).want(fence.Accepted)
		}
	}
}

// Fence 6: an outcome stays unknown while the store cannot be reached, however often the caller asks.
func testUnknownStaysUnknown(e *env) {
	for _, how := range []Failure{LoseRequest, LoseAnswer} {
		p := e.fresh()
		w := p.takeOver(1)
		s := p.strike(1, -1, how)
		ctx, cancel := context.WithCancel(e.ctx())
		c := w.start(ctx, e.op())
		<-s.Hit
		cancel()
		if c.wait(); c.verdict == fence.NotApplied { // a read comes first, and was lost
			s.Release()
			continue
		}
		for range 3 {
			c.want(fence.Unknown)
			c.settle(ctx)
		}
		s.Release()
		c.settle(e.ctx())
		if c.verdict == fence.Unknown || how == LoseAnswer && c.verdict != fence.Accepted {
			e.Fatalf("%s: %v; it must be settled now", how, c)
		}
		w.write(e.op()).want(fence.Accepted)
	}
}

// Fence 6: an unknown write is settled before the next one is sent: whatever arrives
// late, it changes nothing any more once the next has taken effect.
func testNextWriteWaits(e *env) {
	for _, how := range failures {
		for _, op := range e.maybe() {
			p := e.fresh()
			w := p.takeOver(1)
			c, s := w.abandon(op, 1, how)
			next := w.write(e.op()).want(fence.Accepted)
			before := w.read()
			s.Release()
			if after := w.read(); before[c.effect] != after[c.effect] {
				e.Errorf("%s: %v; it arrived after the next write, %s, had taken effect", how, c, next.effect)
			}
			c.settle(e.ctx())
			if c.verdict == fence.Unknown {
				e.Errorf("%s: %v; it must be settled, for the next write was sent", how, c)
			}
		}
	}
}

// Fence 4, 6: an unknown write is resolved even after a newer owner has taken over. It may stay unknown only if it has no
// operation id and the newer owner has written. It never takes effect after the newer owner has read.
func testUnknownIsTakenOver(e *env) {
	for _, how := range failures {
		for _, writes := range []int{0, 1, 3} {
			for _, op := range e.maybe() {
				p := e.fresh()
				old := p.takeOver(1)
				old.write(e.op()).want(fence.Accepted)
				c, s := old.abandon(op, 1, how)
				newer := p.takeOver(2)
				before := newer.read()
				var theirs []*call
				for range writes {
					theirs = append(theirs, newer.write(e.op()).want(fence.Accepted))
				}
				if how == HoldRequest && writes == 1 {
					s.Release() // it arrives before somebody asks
				}
				ctx := e.ctx()
				c.settle(ctx)
				switch {
				case c.verdict == fence.Accepted || c.verdict == fence.Stale || c.verdict == fence.NotApplied:
				case ctx.Err() == nil && op == "" && writes > 0:
				default:
					e.Errorf("%s, and then %d writes of a newer owner: %v; it must be settled", how, writes, c)
				}
				s.Release()
				p.unchanged(newer, before, theirs...)
				old.write(e.op()).wantStale(0)
				if op != "" {
					want := fence.Accepted
					if before[c.effect] > 0 {
						want = fence.Duplicate
					}
					newer.write(op).want(want)
				}
			}
		}
	}
}

// unchanged wants a writer to read what it read before, and the effects of calls.
func (p *place) unchanged(w *writer, before map[string]int, calls ...*call) {
	e := p.e
	e.Helper()
	if after := without(w.read(), calls...); !same(after, before) {
		e.Errorf("the owner of token %d read %v, and now there are %v", w.token, before, after)
	}
}

// Fence 6: a takeover that got lost is never called off by mistake: when it may have
// installed its token, it is unknown, or done.
func testUnknownTakeover(e *env) {
	for _, how := range failures {
		for n := 1; ; n++ {
			p := e.fresh()
			old := p.takeOver(1)
			old.write("").want(fence.Accepted)
			s := p.strike(n, 1, how)
			ctx, cancel := context.WithCancel(e.ctx())
			returned := make(chan error, 1)
			go func() {
				_, err := p.TakeOver(ctx, stampOf(5))
				returned <- err
			}()
			var err error
			hit := true
			select {
			case <-s.Hit:
				cancel()
				err = <-returned
			case err = <-returned:
				hit = false
			}
			cancel()
			s.Release()
			if !hit {
				if err != nil {
					e.Fatalf("taking over without a fault: %v", err)
				}
				p.takeOver(5)
				break
			}
			if errors.Is(err, fence.ErrStale) {
				e.Errorf("%s, request %d: %v; there is no other owner to cause that", how, n, err)
			}
			late := old.write("")
			if err == nil {
				late.wantStale(5)
			} else if !errors.Is(err, ownership.ErrUnknown) && late.verdict != fence.Accepted {
				e.Errorf("%s, request %d: a failed takeover (%v) made the fence refuse the current owner: %v", how, n, err, late)
			}
			p.takeOver(5).write("").want(fence.Accepted)
			old.write("").wantStale(0)
		}
	}
}

// together starts writes of one writer so that they are under way at the same time,
// as far as it can be done: behind one whose answer is held until all of them are.
// begin, if set, is called before that one is let go.
func (w *writer) together(begin func(), ctx func(i int) context.Context, ops ...string) []*call {
	e := w.p.e
	var first *Strike
	var calls []*call
	if e.can(Faults) {
		first = w.p.strike(1, 1, HoldAnswer)
		c := w.start(e.ctx(), "")
		<-first.Hit
		defer c.wait()
	}
	for i, op := range ops {
		c := e.ctx()
		if ctx != nil {
			c = ctx(i)
		}
		calls = append(calls, w.start(c, op))
		if e.h.VirtualTime {
			synctest.Wait() // so that they come in order
		}
	}
	if begin != nil {
		begin()
	}
	if first != nil {
		first.Release()
	}
	return calls
}
