package lease_test

import (
	"testing"
	"time"
)

// expectingNewNames returns a process whose last names had never been granted.
func expectingNewNames(w *world) *process {
	p := w.process("p", defaults)
	for _, name := range numbered("new", 3) {
		w.release(p.acquire(name))
	}
	time.Sleep(time.Millisecond) // The reads beside the releases end.
	return p
}

func TestNewNameCostsAClaimAndARelease(t *testing.T) {
	scenario(t, func(w *world) {
		p := expectingNewNames(w)
		before := requests(p)
		w.release(p.acquire("another"))
		if n := requests(p) - before; n != 2 {
			w.Errorf("%d requests, want 2", n)
		}
	})
}

func TestWrongGuessOfANewNameIsRefused(t *testing.T) {
	scenario(t, func(w *world) {
		_, held := w.hold()
		p := expectingNewNames(w)
		if h := p.refused("a"); h.Token != held.Token() {
			w.Errorf("the holder is %v, want token %v", h, held.Token())
		}

		before := p.count(changes...)
		w.process("q", defaults).acquire("b")
		p.refused("b")
		if n := p.count(changes...) - before; n != 0 {
			w.Errorf("the process guessed again, with %d claims", n)
		}
	})
}

func TestWrongGuessOfANewNameOvertakesNobody(t *testing.T) {
	scenario(t, func(w *world) {
		_, held := w.hold()
		c := w.contest()
		c.join("waiter")
		p := expectingNewNames(w)
		time.Sleep(5 * time.Second) // The waiter polls rarely, so the name stays vacant for a moment.
		w.release(held)
		c.call(p, "p")
		c.wantOrder(2*time.Second, "waiter", "p")
	})
}

func TestHolderOfANewNameGoesToTheBack(t *testing.T) {
	scenario(t, func(w *world) {
		p := expectingNewNames(w)
		held := p.acquire("a")
		c := w.contest()
		c.join("waiter")
		time.Sleep(5 * time.Second)
		w.release(held)
		c.call(p, "p")
		c.wantOrder(2*time.Second, "waiter", "p")
	})
}
