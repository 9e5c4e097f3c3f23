//go:build linux

package safety_test

import (
	"cmp"
	"fmt"
	"slices"
	"testing"

	"github.com/tenure-go/tenure/ownership"
)

// turn is one tenure of a fleet's lock. From is read after Acquire has returned, and To before a check that found the
// tenure Held. So no other tenure may be Held between them, wherever the worker paused.
type turn struct {
	Worker   int
	Token    ownership.Token
	From, To int64
	Long     bool // the parent asked for a long turn
}

// turns is the history of one lock.
type turns []turn

// record adds a turn, or extends one that the worker has reported before.
func (h *turns) record(t turn) {
	for i, known := range slices.Backward(*h) {
		if known.Worker == t.Worker && known.From == t.From {
			(*h)[i] = t
			return
		}
	}
	*h = append(*h, t)
}

// since returns the turns that a worker began after an instant.
func (h turns) since(instant int64, worker int) turns {
	return slices.DeleteFunc(slices.Clone(h), func(t turn) bool { return t.Worker != worker || t.From < instant })
}

// check verifies that the turns followed one another, with strictly increasing tokens.
func (h turns) check() error {
	var last turn
	for _, t := range slices.SortedFunc(slices.Values(h), func(a, b turn) int { return cmp.Compare(a.From, b.From) }) {
		if t.From < last.To {
			return fmt.Errorf("two tenures of the lock overlap:\n%+v\n%+v", last, t)
		}
		if t.Token <= last.Token {
			return fmt.Errorf("the lock's token did not increase:\n%+v\n%+v", last, t)
		}
		last = t
	}
	return nil
}

func TestLockHistory(t *testing.T) {
	first := turn{Worker: 1, Token: 5, From: 10, To: 20}
	second := turn{Worker: 2, Token: 6, From: 30, To: 40}
	for name, c := range map[string]struct {
		legal   bool
		reports []turn
	}{
		"one after the other":     {true, []turn{first, second}},
		"reported out of order":   {true, []turn{second, first}},
		"extended in time":        {true, []turn{first, second, {Worker: 1, Token: 5, From: 10, To: 25}}},
		"still held after a thaw": {false, []turn{first, second, {Worker: 1, Token: 5, From: 10, To: 50}}},
		"token granted again":     {false, []turn{first, {Worker: 1, Token: 5, From: 30, To: 40}}},
		"token falls":             {false, []turn{first, {Worker: 2, Token: 4, From: 30, To: 40}}},
	} {
		var h turns
		for _, r := range c.reports {
			h.record(r)
		}
		if err := h.check(); (err == nil) != c.legal {
			t.Errorf("%s: the check returned %v, want legal = %v", name, err, c.legal)
		}
	}
}
