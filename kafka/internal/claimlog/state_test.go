package claimlog

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/tenure-go/tenure/ownership"
)

// entry is one record of a log in a test.
type entry struct {
	at         position
	key, value []byte
}

// testLog is the log of one topic as brokers keep it, with the operations that
// move tokens: appends, leader moves, lost tails, compaction.
type testLog struct {
	topic   string
	epoch   int32
	end     int64
	entries []entry

	// A reader at the tail.
	f      *logState
	n      int // entries it has read
	tokens map[string]ownership.Token
}

func (l *testLog) append(r Record) {
	key, value := r.encode()
	l.entries = append(l.entries, entry{position{l.epoch, l.end}, key, value})
	l.end++
}

func (l *testLog) claim(slot string) string {
	attempt := newNonce()
	l.append(Record{Kind: KindClaim, Resource: slot, Attempt: attempt, Owner: "o#1", member: "m", generation: 1})
	return attempt
}

func (l *testLog) addBase(topic string, base int64) {
	l.append(Record{Kind: kindBase, topic: topic, Base: base, nonce: newNonce()})
}

// skip lets n offsets pass: records that other claims have replaced meanwhile.
func (l *testLog) skip(n int64) { l.end += n }

func (l *testLog) move(rng *rand.Rand) { l.epoch += 1 + rng.Int32N(2) }

// cut loses the last n offsets to an unclean election.
func (l *testLog) cut(n int64) {
	l.end = max(0, l.end-n)
	for len(l.entries) > 0 && l.entries[len(l.entries)-1].at.offset >= l.end {
		l.entries = l.entries[:len(l.entries)-1]
	}
	l.epoch++
	l.f, l.n = nil, 0
}

// compacted returns the log with its first n records compacted: of those, only the
// last of each key in the whole log is left.
func (l *testLog) compacted(n int) *testLog {
	last := map[string]int{}
	for i, e := range l.entries {
		last[string(e.key)] = i
	}
	c := &testLog{topic: l.topic, epoch: l.epoch, end: l.end}
	for i, e := range l.entries {
		if i >= n || last[string(e.key)] == i {
			c.entries = append(c.entries, e)
		}
	}
	return c
}

// read folds what is new, and returns the token of every attempt.
func (l *testLog) read(t testing.TB) (*logState, map[string]ownership.Token) {
	t.Helper()
	if l.f == nil {
		l.f, l.tokens = newLogState(l.topic), map[string]ownership.Token{}
	}
	for _, e := range l.entries[l.n:] {
		c, err := l.f.apply(e.at, e.key, e.value)
		if err != nil {
			t.Fatal(err)
		}
		if c.Kind == KindClaim {
			l.tokens[c.Attempt] = c.Granted
		}
	}
	l.n = len(l.entries)
	return l.f, l.tokens
}

// grant claims and reads the token back.
func (l *testLog) grant(t testing.TB, slot string) ownership.Token {
	t.Helper()
	attempt := l.claim(slot)
	_, tokens := l.read(t)
	return tokens[attempt]
}

// Tokens increase across leader changes, lost tails of up to a million records, raises, and the recreation of the topic.
// That needs one process to remember the highest token that it has seen, and to raise the log above it.
func TestTokensRise(t *testing.T) {
	for seed := range uint64(30) {
		rng := rand.New(rand.NewPCG(seed, 1))
		now := int64(1_764_000_000_000_000)
		l := &testLog{topic: newNonce()}
		l.addBase(l.topic, now)
		var known ownership.Token
		var trace []string
		for range 60 {
			what := ""
			switch rng.IntN(8) {
			case 0:
				l.move(rng)
				what = "move"
			case 1:
				n := 1 + rng.Int64N(1_000_000)
				l.cut(n)
				what = fmt.Sprintf("cut %d", n)
			case 2:
				l.skip(rng.Int64N(2_000_000))
				what = "skip"
			case 3:
				if rng.IntN(4) == 0 {
					l = &testLog{topic: newNonce()}
					what = "recreate"
				}
			case 4:
				l.addBase(newNonce(), MaxBase) // of another topic
				what = "alien"
			case 5:
				l.addBase(l.topic, int64(known)+rng.Int64N(1000)+1)
				what = "raise"
			}
			now += rng.Int64N(1_000_000)
			f, _ := l.read(t)
			if f.base == 0 {
				l.addBase(l.topic, max(now, int64(known)))
			} else if !f.nextTokenExceeds(known) {
				l.addBase(l.topic, int64(known))
			}
			token := l.grant(t, fmt.Sprint("slot-", rng.IntN(3)))
			trace = append(trace, fmt.Sprintf("%s → %d", what, token))
			if token <= known {
				t.Fatalf("seed %d: token %d after %d: %q", seed, token, known, trace)
			}
			known = token
		}
	}
}

// Without any memory but the log's, a lost tail of claims is outrun by the epoch.
func TestEpochOutrunsLostTail(t *testing.T) {
	l := &testLog{topic: topicA}
	l.addBase(topicA, 5)
	l.skip(999_998)
	before := l.grant(t, "a")
	l.cut(999_999)
	if after := l.grant(t, "a"); after <= before {
		t.Errorf("token %d after %d", after, before)
	}
}

// Any compaction leaves the highest base, the tokens of all claims that are left,
// and so every token to come.
func TestCompactionChangesNothing(t *testing.T) {
	for seed := range uint64(30) {
		rng := rand.New(rand.NewPCG(seed, 2))
		l := &testLog{topic: topicA}
		l.addBase(topicA, 1+rng.Int64N(1000))
		for range 40 {
			switch rng.IntN(6) {
			case 0:
				l.addBase(topicA, 1+rng.Int64N(10_000))
			case 1:
				l.addBase(topicB, 1+rng.Int64N(100_000))
			case 2:
				l.move(rng)
			default:
				l.claim(fmt.Sprint("slot-", rng.IntN(4)))
			}
		}
		whole, tokens := l.read(t)
		c := l.compacted(rng.IntN(len(l.entries) + 1))
		f, left := c.read(t)
		if f.base != whole.base {
			t.Fatalf("seed %d: base %d, want %d", seed, f.base, whole.base)
		}
		for attempt, token := range left {
			if tokens[attempt] != token {
				t.Fatalf("seed %d: a claim's token is %d, was %d", seed, token, tokens[attempt])
			}
		}
		for slot, s := range whole.resources {
			if got := f.resources[slot]; got == nil || *got != *s {
				t.Fatalf("seed %d: %s is %+v, was %+v", seed, slot, got, s)
			}
		}
		if a, b := l.grant(t, "a"), c.grant(t, "a"); a != b {
			t.Fatalf("seed %d: the next token is %d, and %d after compaction", seed, a, b)
		}
	}
}

// A base's key that is used twice, which nobody of ours does, does not lower the
// highest base either, for the value is a part of the key.
func TestBaseKeyUsedTwice(t *testing.T) {
	l := &testLog{topic: topicA}
	high := Record{Kind: kindBase, topic: topicA, Base: 1000, nonce: topicB}
	l.append(high)
	l.claim("a")
	low := high
	low.Base = 1
	key, _ := high.encode()
	_, value := low.encode()
	l.entries = append(l.entries, entry{position{0, l.end}, key, value})
	l.end++
	f, _ := l.read(t)
	if r, _ := decode(key, value); r.Kind != kindDamaged || f.base != 1000 {
		t.Errorf("base %d, kind %d; want 1000 and a damaged record", f.base, r.Kind)
	}
}

// The fold against the rule as it reads: of all bases before the claim, the highest.
func TestStateMatchesTokenFormula(t *testing.T) {
	for seed := range uint64(40) {
		rng := rand.New(rand.NewPCG(seed, 3))
		l := &testLog{topic: topicA}
		type written struct {
			at    position
			base  int64
			claim string
		}
		var all []written
		for range 30 {
			switch w := (written{at: position{l.epoch, l.end}}); rng.IntN(4) {
			case 0:
				w.base = 1 + rng.Int64N(MaxBase)
				l.addBase(topicA, w.base)
				all = append(all, w)
			case 1:
				l.move(rng)
			default:
				w.claim = l.claim("a")
				all = append(all, w)
			}
		}
		_, tokens := l.read(t)
		for i, c := range all {
			var base int64
			for _, b := range all[:i] {
				base = max(base, b.base)
			}
			want := ownership.Token(0)
			if base > 0 {
				want = ownership.Token(base + int64(c.at.epoch)<<20 + c.at.offset + 1)
			}
			if c.claim != "" && tokens[c.claim] != want {
				t.Fatalf("seed %d: claim %d has token %d, want %d", seed, i, tokens[c.claim], want)
			}
		}
	}
}

func TestTokenAt(t *testing.T) {
	for _, c := range []struct {
		base int64
		at   position
		want ownership.Token // 0: an error
	}{
		{1, position{0, 0}, 2},
		{1000, position{2, 7}, 1000 + 2<<20 + 8},
		{MaxBase, position{1<<31 - 1, 0}, MaxBase + (1<<31-1)<<20 + 1},
		{MaxBase, position{1<<31 - 1, 1 << 40}, MaxBase + (1<<31-1)<<20 + 1<<40 + 1},
		{MaxBase, position{0, MaxBase - 2}, maxToken},
		{MaxBase, position{0, MaxBase - 1}, 0},
		{MaxBase, position{1<<31 - 1, 1<<63 - 1}, 0},
		{0, position{0, 0}, 0},
		{1, position{-1, 0}, 0},
		{1, position{0, -1}, 0},
	} {
		got, err := tokenAt(c.base, c.at)
		if got != c.want || (err == nil) != (c.want > 0) {
			t.Errorf("base %d at %+v: %d, %v; want %d", c.base, c.at, got, err, c.want)
		}
	}
}

func TestRewrittenLogIsNoticed(t *testing.T) {
	for _, next := range []position{{1, 5}, {1, 4}, {0, 6}} {
		f := newLogState(topicA)
		if _, err := f.apply(position{1, 5}, []byte("x"), nil); err != nil {
			t.Fatal(err)
		}
		if _, err := f.apply(next, []byte("x"), nil); !errors.Is(err, errRewritten) {
			t.Errorf("%+v after offset 5 of epoch 1: %v", next, err)
		}
	}
}

func TestHolderFromTheLog(t *testing.T) {
	l := &testLog{topic: topicA}
	note := func(attempt string, token ownership.Token, held bool) {
		l.append(Record{Kind: KindStatus, Resource: "a", Attempt: attempt, Owner: "web#1", Token: token, Held: held})
	}
	want := func(what string, token, fence ownership.Token) {
		t.Helper()
		f, _ := l.read(t)
		if h := f.holder("a", "a"); h.Token != token || h.Fence != fence || (h.Owner == ownership.Owner{}) != (token == 0) {
			t.Errorf("%s: %+v, want token %d, fence %d", what, h, token, fence)
		}
	}
	want("never claimed", 0, 0)
	l.claim("a")
	want("before any base", 0, 0)
	l.addBase(topicA, 100)
	first := l.claim("a")
	want("claimed, not proven", 0, 103)
	note(first, 103, true)
	want("held", 103, 103)
	second := l.claim("a")
	want("a ghost", 103, 105)
	note(second, 105, true)
	note(first, 103, false)
	want("a late end of the old one", 105, 105)
	note(newNonce(), 105, false)
	want("an end by another attempt", 105, 105)
	note(second, 105, false)
	want("ended", 0, 105)
	note(second, 105, true)
	want("a late note of a tenure that ended", 0, 105)
}
