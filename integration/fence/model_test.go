package fence

import (
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/anishathalye/porcupine"

	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
)

// The model is one place: the highest token, the effects, and the ids of operations.
//
// An unknown write may have taken effect at any time, or never. The last read tells
// which, for no effect ever goes: one that shows there is a write that took effect
// and never returned; one that does not is none. The two branches are thus decided
// before the search. So it is with a takeover that ended stale: it may have installed
// its token before a higher one came, and has if anybody was refused in its favour.
//
// Three more conditions only spare the search dead ends, each implied by the model:
// an effect comes after every read that does not show it and before every one that
// does; a takeover comes after every accepted takeover of an older token, and after
// every write that an older token was good for; and reads come in the order of what
// they show.

// event is what somebody did, and was told.
type event struct {
	kind    string // take, write, read
	token   ownership.Token
	op      string
	effect  string
	verdict fence.Verdict
	stale   *fence.StaleError
	saw     map[string]int
	from    int64 // in the order of all calls and returns
	to      int64
	open    bool // it took effect, and never returned
	early   bool // of a takeover that ended stale: it had installed its token, if that was in time
	err     error
}

func (e *event) String() string {
	switch e.kind {
	case "read":
		return fmt.Sprintf("%d-%d: token %d reads %d effects", e.from, e.to, e.token, len(e.saw))
	case "take":
		return fmt.Sprintf("%d-%d: token %d takes over: %v", e.from, e.to, e.token, e.verdict)
	}
	return fmt.Sprintf("%d-%d: token %d writes %s (operation %q): %v, %v", e.from, e.to, e.token, e.effect, e.op, e.verdict, e.err)
}

func (e *event) good() bool {
	return e.kind == "write" && (e.verdict == fence.Accepted || e.verdict == fence.Duplicate)
}

// needsItsToken reports whether the event is impossible after a takeover by a higher token.
func (e *event) needsItsToken() bool {
	return e.good() || e.kind == "take" && e.verdict == fence.Accepted && !e.early
}

const maxTokens = 8

type state struct {
	token ownership.Token
	good  [maxTokens]int16 // by token, the events that needed it
	reads int16
	made  bits // effects
	ops   bits
}

// bits is a set that can be compared.
type bits [16]uint64

func (b bits) has(i int) bool { return b[i/64]&(1<<(i%64)) != 0 }
func (b bits) with(i int) bits {
	b[i/64] |= 1 << (i % 64)
	return b
}

// check says whether a history of one place is linearizable. end is what was there
// in the end.
func check(history []*event, end map[string]int, timeout time.Duration) (porcupine.CheckResult, error) {
	number := map[string]int{}
	index := func(name string) int {
		if _, ok := number[name]; !ok {
			number[name] = len(number)
		}
		return number[name]
	}
	set := func(names map[string]int) (b bits) {
		for name := range names {
			b = b.with(index(name))
		}
		return b
	}
	var last int64
	var events, reads []*event
	written := map[string]bool{}
	named := map[ownership.Token]bool{}
	for _, e := range history {
		if e.stale != nil {
			named[e.stale.Current] = true
		}
	}
	for _, e := range history {
		last = max(last, e.to)
		if e.kind == "take" && e.verdict == fence.Stale && named[e.token] {
			events = append(events, &event{kind: "take", token: e.token, verdict: fence.Accepted, early: true, from: e.from, to: e.to})
		}
		if e.kind == "write" {
			written[e.effect] = true
			index(e.effect)
		}
		if e.kind == "write" && e.verdict == fence.Unknown {
			if end[e.effect] == 0 {
				continue
			}
			o := *e
			e = &o
			e.verdict, e.open = fence.Accepted, true
		}
		if e.kind == "read" {
			reads = append(reads, e)
		}
		events = append(events, e)
	}
	for name, n := range end {
		if n != 1 || !written[name] {
			return porcupine.Illegal, fmt.Errorf("effect %s was made %d times (by somebody we know: %v)", name, n, written[name])
		}
	}
	reads = append(reads, &event{kind: "read", saw: end, from: last + 1, to: last + 2})
	events = append(events, reads[len(reads)-1])
	slices.SortStableFunc(reads, func(a, b *event) int { return len(a.saw) - len(b.saw) })
	after := map[string]int16{} // how many reads an effect comes after
	turn := map[*event][2]int16{}
	for i, r := range reads {
		if i > 0 {
			for name := range reads[i-1].saw {
				if r.saw[name] == 0 {
					return porcupine.Illegal, fmt.Errorf("%v, with %s; and %v, without it", reads[i-1], name, r)
				}
			}
		}
		low := int16(i)
		if i > 0 && len(reads[i-1].saw) == len(r.saw) {
			low = turn[reads[i-1]][0]
		}
		high := int16(i)
		for j := i; j < len(reads) && len(reads[j].saw) == len(r.saw); j++ {
			high = int16(j)
		}
		turn[r] = [2]int16{low, high}
		for name := range r.saw {
			if _, ok := after[name]; !ok {
				after[name] = low
			}
		}
	}
	shows := map[*event]bits{}
	for _, r := range reads {
		shows[r] = set(r.saw)
	}
	var total [maxTokens]int16
	for _, e := range events {
		if e.needsItsToken() {
			total[e.token]++
		}
	}
	ops := map[string]int{"": -1}
	for _, e := range events {
		if _, ok := ops[e.op]; !ok {
			ops[e.op] = len(ops) - 1
		}
	}
	if len(number) > 1024 || len(ops) > 1024 || len(reads) > 1<<14 {
		return porcupine.Unknown, fmt.Errorf("%d effects and %d operations are more than the model holds", len(number), len(ops))
	}
	var list []porcupine.Operation
	for _, e := range events {
		to := e.to
		if e.open {
			to = last + 3
		}
		list = append(list, porcupine.Operation{Input: e, Output: e, Call: e.from, Return: to})
	}
	model := porcupine.Model{
		Init: func() any { return state{} },
		Step: func(s, in, _ any) (bool, any) {
			now, e := s.(state), in.(*event)
			ok := step(&now, e, number[e.effect], ops[e.op], shows[e])
			switch {
			case !ok:
			case e.kind == "read":
				ok = turn[e][0] <= now.reads && now.reads <= turn[e][1]
				now.reads++
			case e.kind == "take" && e.verdict == fence.Accepted && s.(state).token < e.token:
				for token := range min(e.token, maxTokens) {
					ok = ok && now.good[token] == total[token]
				}
			case e.kind == "write" && e.verdict == fence.Accepted:
				n, seen := after[e.effect]
				ok = seen && n == now.reads
			}
			if e.needsItsToken() {
				now.good[e.token]++
			}
			return ok, now
		},
		Equal: func(a, b any) bool { return a == b },
	}
	return porcupine.CheckOperationsTimeout(model, list, timeout), nil
}

// step is the contract: what may be told in a state, and the state after it.
func step(now *state, e *event, effect, op int, shows bits) bool {
	higher := now.token > e.token && (e.stale == nil || e.token < e.stale.Current && e.stale.Current <= now.token)
	switch {
	case e.kind == "read":
		return now.made == shows
	case e.verdict == fence.NotApplied:
		return true
	case e.verdict == fence.Stale:
		return higher && (e.stale == nil || e.stale.Applied != ownership.Applied || op >= 0 && now.ops.has(op))
	case e.kind == "take":
		ok := now.token <= e.token || e.early
		now.token = max(now.token, e.token)
		return ok
	case e.verdict == fence.Duplicate:
		return now.token == e.token && op >= 0 && now.ops.has(op)
	}
	ok := now.token == e.token && !now.made.has(effect) && (op < 0 || !now.ops.has(op))
	now.made = now.made.with(effect)
	if op >= 0 {
		now.ops = now.ops.with(op)
	}
	return ok
}

// The checker lets a good history pass and none of the bad ones.
func TestModel(t *testing.T) {
	at := int64(0)
	put := func(kind string, token ownership.Token, op, effect string, v fence.Verdict, saw ...string) *event {
		at += 10
		e := &event{kind: kind, token: token, op: op, effect: effect, verdict: v, saw: map[string]int{}, from: at, to: at + 5}
		for _, s := range saw {
			e.saw[s] = 1
		}
		return e
	}
	// whenever stretches an event over all others.
	whenever := func(e *event) *event {
		e.from, e.to = 1, 1e6
		return e
	}
	refused := func(e *event, current ownership.Token) *event {
		e.stale = &fence.StaleError{Token: e.token, Current: current}
		return e
	}
	const accepted, duplicate, stale, unknown = fence.Accepted, fence.Duplicate, fence.Stale, fence.Unknown
	base := func() []*event {
		return []*event{put("take", 1, "", "", accepted), put("write", 1, "o", "a", accepted), put("take", 2, "", "", accepted), put("read", 2, "", "", 0, "a")}
	}
	for name, c := range map[string]struct {
		history []*event
		end     string
		want    porcupine.CheckResult
	}{
		"good":                       {append(base(), put("write", 2, "", "b", accepted), put("write", 1, "", "c", stale), put("write", 2, "o", "d", duplicate)), "ab", porcupine.Ok},
		"unknown, and there":         {append(base(), put("write", 2, "", "b", unknown)), "ab", porcupine.Ok},
		"unknown, and not there":     {append(base(), put("write", 2, "", "b", unknown)), "a", porcupine.Ok},
		"unknown, and early":         {append(base(), whenever(put("write", 1, "", "b", unknown)), put("read", 2, "", "", 0, "a")), "a", porcupine.Ok},
		"unknown, and late":          {append(base(), whenever(put("write", 1, "", "b", unknown)), put("read", 2, "", "", 0, "a")), "ab", porcupine.Illegal},
		"a late write":               {append(base(), put("write", 1, "", "b", accepted)), "ab", porcupine.Illegal},
		"lost":                       {append(base(), put("write", 2, "", "b", accepted)), "a", porcupine.Illegal},
		"twice":                      {append(base(), put("write", 2, "o", "b", accepted)), "ab", porcupine.Illegal},
		"stale without a higher one": {append(base(), put("write", 2, "", "b", stale)), "a", porcupine.Illegal},
		"stale, and there":           {append(base(), put("write", 1, "", "b", stale)), "ab", porcupine.Illegal},
		"a duplicate of nothing":     {append(base(), put("write", 2, "p", "b", duplicate)), "a", porcupine.Illegal},
		"a stale duplicate":          {append(base(), put("write", 1, "o", "b", duplicate)), "a", porcupine.Illegal},
		"not applied, and there":     {append(base(), put("write", 2, "", "b", fence.NotApplied)), "ab", porcupine.Illegal},
		"a lower takeover":           {append(base(), put("take", 1, "", "", accepted)), "a", porcupine.Illegal},
		"a read that forgets":        {append(base(), put("read", 2, "", "", 0)), "a", porcupine.Illegal},
		"a read of the future":       {append(base(), put("read", 2, "", "", 0, "a", "b"), put("write", 2, "", "b", accepted)), "ab", porcupine.Illegal},
		"nobody's effect":            {base(), "ab", porcupine.Illegal},
		"installed, and stale since": {append(base(), whenever(refused(put("take", 3, "", "", stale), 5)), refused(put("write", 2, "", "b", stale), 3), put("take", 5, "", "", accepted)), "a", porcupine.Ok},
		"refused for nobody":         {append(base(), refused(put("write", 2, "", "b", stale), 3), put("take", 5, "", "", accepted)), "a", porcupine.Illegal},
	} {
		end := map[string]int{}
		for _, r := range c.end {
			end[string(r)] = 1
		}
		got, err := check(slices.Clone(c.history), maps.Clone(end), time.Minute)
		if got != c.want {
			t.Errorf("%s: %v, %v; want %v", name, got, err, c.want)
		}
	}
}

// Token 1 takes over during token 2's takeover, and never writes. A search that tries token 2 first finds its mistake only
// when token 1's call returns, and then tries every subset of the writes in between.
func TestCheckerDecidesASlowTakeoverWithoutWrites(t *testing.T) {
	history := []*event{
		{kind: "take", token: 2, verdict: fence.Accepted, from: 1, to: 3},
		{kind: "take", token: 1, verdict: fence.Accepted, from: 2, to: 1000},
	}
	end := map[string]int{}
	for i := range int64(writers) {
		effect := fmt.Sprint("e-", i)
		end[effect] = 1
		history = append(history, &event{kind: "write", token: 2, effect: effect, verdict: fence.Accepted, from: 100 + i, to: 200 + i})
	}
	if got, err := check(history, end, 10*time.Second); got != porcupine.Ok {
		t.Errorf("the history is %v (%v), want Ok", got, err)
	}
}
