package fencetest

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
)

// env is what one test works with.
type env struct {
	testing.TB
	h      Harness
	places []*place

	mu    sync.Mutex
	names int
}

func (e *env) can(c Capability) bool { return !slices.Contains(e.h.Declines, c) }

// bound is longer than anything that a sound fence needs.
const bound = 2 * time.Minute

func (e *env) ctx() context.Context {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(e.Context()), bound)
	e.Cleanup(cancel)
	return ctx
}

// name returns one that the test has not used.
func (e *env) name(prefix string) string {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.names++
	return fmt.Sprintf("%s-%d", prefix, e.names)
}

// op returns the id of a new operation, or none where there are none.
func (e *env) op() string {
	if e.can(Operations) {
		return e.name("op")
	}
	return ""
}

// place is a place, and the ledger of what was done to it.
type place struct {
	*Place
	e       *env
	highest ownership.Token

	mu      sync.Mutex
	calls   []*call
	strikes []*Strike
}

func (e *env) fresh() *place {
	e.Helper()
	p := &place{Place: e.h.New(e.TB), e: e}
	if p.Place == nil || p.TakeOver == nil || p.Hold == nil && e.can(Tenures) || p.Strike == nil && e.can(Faults) {
		e.Fatalf("Harness.New returned %+v: it must have TakeOver, and Hold and Strike unless Tenures and Faults are declined", p.Place)
	}
	e.places = append(e.places, p)
	return p
}

func stampOf(token ownership.Token) fence.Stamp {
	return fence.Stamp{Resource: "fencetest", Owner: fmt.Sprintf("owner-%d", token), Token: token}
}

// tryTakeOver takes over, or not, and looks at the error's form.
func (p *place) tryTakeOver(ctx context.Context, token ownership.Token) (*writer, error) {
	p.e.Helper()
	w, err := p.TakeOver(ctx, stampOf(token))
	if err != nil {
		p.stale(err, token)
		return nil, err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.highest = max(p.highest, token)
	return &writer{w, p, token}, nil
}

// takeOver must succeed.
func (p *place) takeOver(token ownership.Token) *writer {
	p.e.Helper()
	w, err := p.tryTakeOver(p.e.ctx(), token)
	if err != nil {
		p.e.Fatalf("taking over under token %d, the highest: %v", token, err)
	}
	return w
}

// stale checks a refusal's form, if err is one.
func (p *place) stale(err error, token ownership.Token) *fence.StaleError {
	p.e.Helper()
	var s *fence.StaleError
	if errors.As(err, &s) != errors.Is(err, fence.ErrStale) {
		p.e.Errorf("%v is a *StaleError or an ErrStale, and not both", err)
	}
	if s != nil && (s.Token != token || s.Current != 0 && s.Current <= token || s.Resource == "") {
		p.e.Errorf("the refusal of token %d is %+v: it must name the resource, that token and the higher one", token, s)
	}
	return s
}

// strike puts a failure on the place. It ends with the test at the latest.
func (p *place) strike(nth, times int, how Failure) *Strike {
	s := p.Strike(nth, times, how)
	p.mu.Lock()
	defer p.mu.Unlock()
	p.strikes = append(p.strikes, s)
	return s
}

// release ends all failures.
func (e *env) release() {
	for _, p := range e.places {
		p.mu.Lock()
		strikes := p.strikes
		p.mu.Unlock()
		for _, s := range strikes {
			s.Release()
		}
	}
}

// writer is one that keeps the ledger.
type writer struct {
	Writer
	p     *place
	token ownership.Token
}

// call is one line of the ledger.
type call struct {
	w          *writer
	op, effect string
	done       chan struct{}
	verdict    fence.Verdict
	err        error
	stale      *fence.StaleError
}

func (c *call) String() string {
	return fmt.Sprintf("effect %s (operation %q) under token %d: %v, %v", c.effect, c.op, c.w.token, c.verdict, c.err)
}

// start makes a write on its way.
func (w *writer) start(ctx context.Context, op string) *call {
	c := &call{w: w, op: op, effect: w.p.e.name("effect"), done: make(chan struct{})}
	w.p.mu.Lock()
	w.p.calls = append(w.p.calls, c)
	w.p.mu.Unlock()
	go func() {
		defer close(c.done)
		v, err := w.Write(ctx, op, c.effect)
		c.told(v, err)
	}()
	return c
}

// wait waits for the verdict.
func (c *call) wait() *call {
	<-c.done
	return c
}

func (w *writer) write(op string) *call { return w.start(w.p.e.ctx(), op).wait() }

// settle finds out what became of a call.
func (c *call) settle(ctx context.Context) {
	if c.verdict == fence.Unknown {
		v, err := c.w.Settle(ctx, c.err)
		c.told(v, err)
	}
}

// told notes a verdict and checks its form: an error is nil if and only if the write
// took effect, or had before, and says of which kind the verdict is.
func (c *call) told(v fence.Verdict, err error) {
	e := c.w.p.e
	c.verdict, c.err = v, err
	good := v == fence.Accepted || v == fence.Duplicate
	switch {
	case v > fence.NotApplied:
		e.Errorf("%v: there is no such verdict", c)
	case good != (err == nil):
		e.Errorf("%v: the error must be nil exactly when the verdict is Accepted or Duplicate", c)
	case errors.Is(err, ownership.ErrUnknown) != (v == fence.Unknown):
		e.Errorf("%v: ErrUnknown must come with Unknown, and nothing else", c)
	case errors.Is(err, fence.ErrStale) != (v == fence.Stale) && v != fence.Unknown:
		e.Errorf("%v: ErrStale must come with Stale, and nothing else", c)
	case v == fence.Duplicate && c.op == "":
		e.Errorf("%v: a write without an operation id cannot be a Duplicate", c)
	}
	if v == fence.Stale {
		c.stale = c.w.p.stale(err, c.w.token)
	}
}

// want compares a verdict.
func (c *call) want(v fence.Verdict) *call {
	e := c.w.p.e
	e.Helper()
	if c.verdict != v {
		e.Fatalf("%v; want %v", c, v)
	}
	return c
}

// wantStale wants to hear of a refusal in favour of a token; 0: any.
func (c *call) wantStale(current ownership.Token) *call {
	e := c.w.p.e
	e.Helper()
	c.want(fence.Stale)
	if c.stale == nil {
		e.Fatalf("%v; want a *StaleError", c)
	}
	if current != 0 && c.stale.Current != current {
		e.Fatalf("%v; it names token %d as the higher one, want %d", c, c.stale.Current, current)
	}
	return c
}

// read reads the effects of the place.
func (w *writer) read() map[string]int {
	e := w.p.e
	e.Helper()
	m, err := w.Read(e.ctx())
	if err != nil {
		e.Fatalf("reading the effects: %v", err)
	}
	for name, n := range m {
		if n == 0 {
			delete(m, name)
		}
	}
	return m
}

// wantRead compares what a writer reads with the calls whose effects must be there.
func (w *writer) wantRead(calls ...*call) {
	e := w.p.e
	e.Helper()
	want := map[string]int{}
	for _, c := range calls {
		want[c.effect] = 1
	}
	if got := w.read(); !maps.Equal(got, want) {
		e.Fatalf("the owner of token %d reads the effects %v, want %v", w.token, got, want)
	}
}

// agree compares the ledger of every place with what is there in the end.
func (e *env) agree() {
	e.Helper()
	e.release()
	for _, p := range e.places {
		p.agree()
	}
}

func (p *place) agree() {
	e := p.e
	e.Helper()
	if len(p.calls) == 0 {
		return
	}
	for _, c := range p.calls {
		if c.wait(); c.verdict != fence.Unknown {
			continue
		}
		ctx := e.ctx()
		if c.settle(ctx); ctx.Err() != nil {
			e.Errorf("%v: it cannot be settled", c)
		}
	}
	effects := p.takeOver(p.highest + 1).read()
	byOp := map[string]int{}
	left := maps.Clone(effects)
	for _, c := range p.calls {
		n := effects[c.effect]
		delete(left, c.effect)
		if c.op != "" {
			byOp[c.op] += n
		}
		switch {
		case n > 1:
			e.Errorf("%v; it took effect %d times", c, n)
		case c.verdict == fence.Accepted && n != 1:
			e.Errorf("%v; it has no effect", c)
		case c.verdict != fence.Accepted && c.verdict != fence.Unknown && n != 0:
			e.Errorf("%v; it took effect", c)
		}
	}
	for _, c := range p.calls {
		n := byOp[c.op]
		switch {
		case c.op != "" && n > 1:
			e.Errorf("%v; the operation took effect %d times", c, n)
		case c.verdict == fence.Duplicate && n == 0,
			c.stale != nil && c.stale.Applied == ownership.Applied && n == 0:
			e.Errorf("%v; the operation has not taken effect", c)
		}
	}
	if len(left) > 0 {
		e.Errorf("effects that no write of the test applied: %v", slices.Sorted(maps.Keys(left)))
	}
}
