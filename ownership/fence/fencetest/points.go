package fencetest

import (
	"maps"
	"sync"
	"sync/atomic"

	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
)

func same(a, b map[string]int) bool { return maps.Equal(a, b) }

// Fence 2, 3: the token check and the write are one atomic step. The older owner pauses at every point of a write, while a
// newer one takes over, reads and writes. The paused write does not change what the newer owner has read.
func testTakeOverAtEveryPoint(e *env) {
	for _, how := range []Failure{HoldRequest, HoldAnswer} {
		for _, writes := range []int{0, 1, 3} {
			for n := 1; ; n++ {
				p := e.fresh()
				old := p.takeOver(1)
				done := old.write(e.op()).want(fence.Accepted)
				s := p.strike(n, 1, how)
				c := old.start(e.ctx(), e.op())
				select {
				case <-s.Hit:
				case <-c.done:
					s.Release()
				}
				newer := p.takeOver(2)
				before := newer.read()
				if before[done.effect] != 1 {
					e.Fatalf("%v; the newer owner does not read it", done)
				}
				var theirs []*call
				for range writes {
					theirs = append(theirs, newer.write(e.op()).want(fence.Accepted))
				}
				hit := closed(s.Hit)
				s.Release()
				c.wait()
				p.unchanged(newer, before, theirs...)
				if before[c.effect] == 1 && c.verdict == fence.Stale {
					e.Errorf("%v; it had taken effect when the newer owner read", c)
				}
				old.write(e.op()).wantStale(0)
				newer.write(e.op()).want(fence.Accepted)
				if !hit {
					break
				}
			}
		}
	}
}

func closed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

// Fence 2: the token is installed before anything is read. A newer owner pauses at every point of its takeover, while the
// older one writes. Each such write is either refused or read by the newer owner, which can then write at once.
func testWriteAtEveryPoint(e *env) {
	for _, how := range []Failure{HoldRequest, HoldAnswer} {
		for _, token := range []ownership.Token{2, 9} {
			for n := 1; ; n++ {
				p := e.fresh()
				old := p.takeOver(1)
				old.write(e.op()).want(fence.Accepted)
				s := p.strike(n, 1, how)
				var newer *writer
				var err error
				returned := make(chan struct{})
				go func() {
					defer close(returned)
					newer, err = p.tryTakeOver(e.ctx(), token)
				}()
				select {
				case <-s.Hit:
				case <-returned:
					s.Release()
				}
				hit := closed(s.Hit)
				c := old.write(e.op())
				d := old.write(e.op())
				if c.verdict != fence.Accepted && c.verdict != fence.Stale {
					e.Errorf("%v; want accepted or stale", c)
				}
				s.Release()
				<-returned
				if err != nil {
					e.Fatalf("taking over under token %d, the highest: %v", token, err)
				}
				before := newer.read()
				for _, c := range []*call{c, d} {
					if c.verdict == fence.Accepted && before[c.effect] != 1 {
						e.Errorf("%v; the newer owner does not read it", c)
					}
				}
				old.write(e.op()).wantStale(token)
				p.unchanged(newer, before)
				mine := newer.write(e.op()).want(fence.Accepted)
				p.unchanged(newer, before, mine)
				if !hit {
					break
				}
			}
		}
	}
}

// Fence 2, 3, 4: owners write as fast as they can while newer ones take over. Each new owner reads every write that is ever
// accepted under an older token.
func testRace(e *env) {
	p := e.fresh()
	writers := 1
	if e.can(Groups) {
		writers = 4
	}
	const owners = 5
	var (
		work  sync.WaitGroup
		saw   [owners + 1]map[string]int
		token = map[string]ownership.Token{} // by effect
		mu    sync.Mutex
		now   atomic.Int64 // the token that is installed for sure
	)
	for i := 1; i <= owners; i++ {
		w := p.takeOver(ownership.Token(i))
		now.Store(int64(i))
		saw[i] = w.read()
		var accepted atomic.Int64
		enough := make(chan struct{})
		var once sync.Once
		for range writers {
			work.Go(func() {
				for ctx := e.ctx(); ctx.Err() == nil; {
					late := now.Load() > int64(i)
					c := w.start(ctx, e.op()).wait()
					mu.Lock()
					token[c.effect] = w.token
					mu.Unlock()
					if c.settle(ctx); c.verdict == fence.Stale {
						return
					}
					if late && c.verdict == fence.Accepted {
						e.Errorf("%v; a higher token was installed before", c)
						return
					}
					if c.verdict == fence.Accepted && accepted.Add(1) >= 6 {
						once.Do(func() { close(enough) })
						if i == owners {
							return
						}
					}
				}
				once.Do(func() { close(enough) })
				e.Errorf("the owner of token %d timed out before enough of its writes were accepted, or one was refused", w.token)
			})
		}
		<-enough
	}
	work.Wait()
	last := p.takeOver(owners + 1)
	end := last.read()
	for i := 1; i <= owners; i++ {
		older := maps.Clone(end)
		maps.DeleteFunc(older, func(effect string, _ int) bool { return token[effect] >= ownership.Token(i) })
		if !same(saw[i], older) {
			e.Errorf("the owner of token %d read %d effects of older owners, and in the end there are %d", i, len(saw[i]), len(older))
		}
	}
}
