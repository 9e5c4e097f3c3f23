//go:build linux

package kafka_test

import (
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
)

// judge records the transitions of all processes of a test, with timestamps from one clock. It checks that no two tenures of
// a slot were Held at once, and that the tokens of each slot increased.
//
// A hook is called after a state is stored and before anybody else is let in, so a
// period of Held lies between the two stamps; its end is its deadline where that came
// first, which is when State says so whoever sleeps. A process that was stopped between
// storing Held and the hook stamps a beginning after that end: then the period lay
// before its end, and counts as that instant.
type judge struct {
	mu       sync.Mutex
	periods  map[string][]*period // by slot
	states   map[tenureKey][]ownership.State
	suspects int
	claims   int
}

type tenureKey struct {
	owner, slot string
	token       ownership.Token
}

type period struct {
	key   tenureKey
	began time.Duration
	ended time.Duration // 0: not yet
}

// newJudge makes a judge that speaks when the test ends.
func newJudge(t testing.TB) *judge {
	j := &judge{periods: map[string][]*period{}, states: map[tenureKey][]ownership.State{}}
	t.Cleanup(func() {
		for _, f := range j.faults() {
			t.Error(f)
		}
	})
	return j
}

func (j *judge) OnTransition(tr ownership.Transition) {
	j.note(tenureKey{tr.Tenure.Owner().String(), tr.Tenure.Resource(), tr.Tenure.Token()}, tr.From, tr.To, boot(), tr.Remaining)
}

// note takes in one transition of any process.
func (j *judge) note(k tenureKey, from, to ownership.State, at, remaining time.Duration) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.states[k] = append(j.states[k], to)
	if to == ownership.Held {
		if from == ownership.Acquiring {
			j.claims++
		}
		j.periods[k.slot] = append(j.periods[k.slot], &period{key: k, began: at})
		return
	}
	if to == ownership.Suspect {
		j.suspects++
	}
	for _, p := range j.periods[k.slot] {
		if p.key == k && p.ended == 0 {
			p.ended = at + min(0, remaining)
			p.began = min(p.began, p.ended)
		}
	}
}

// died tells that a process was killed: it holds nothing from then on.
func (j *judge) died(owner string, at time.Duration) {
	j.mu.Lock()
	defer j.mu.Unlock()
	for _, list := range j.periods {
		for _, p := range list {
			if p.key.owner == owner && p.ended == 0 {
				p.ended = max(p.began, at)
			}
		}
	}
}

// faults returns all that must not be.
func (j *judge) faults() (list []string) {
	j.mu.Lock()
	defer j.mu.Unlock()
	for slot, periods := range j.periods {
		periods := slices.Clone(periods)
		slices.SortFunc(periods, func(a, b *period) int { return int(a.began - b.began) })
		for i, p := range periods[min(1, len(periods)):] {
			before := periods[i]
			if before.key == p.key {
				continue
			}
			if p.key.token <= before.key.token {
				list = append(list, fmt.Sprintf("%s: token %d of %s after %d of %s", slot, p.key.token, p.key.owner, before.key.token, before.key.owner))
			}
			if before.ended == 0 || before.ended > p.began {
				list = append(list, fmt.Sprintf("%s: held under %d by %s until %v, and under %d by %s from %v", slot,
					before.key.token, before.key.owner, before.ended, p.key.token, p.key.owner, p.began))
			}
		}
	}
	return list
}

// holders returns who holds the slots now, and how many there are of each.
func (j *judge) holders() map[string]int {
	j.mu.Lock()
	defer j.mu.Unlock()
	by := map[string]int{}
	for _, periods := range j.periods {
		for _, p := range periods {
			if p.ended == 0 {
				by[p.key.owner]++
			}
		}
	}
	return by
}

// tokens returns the tokens under which the slots are held now.
func (j *judge) tokens() map[string]ownership.Token {
	j.mu.Lock()
	defer j.mu.Unlock()
	now := map[string]ownership.Token{}
	for slot, periods := range j.periods {
		for _, p := range periods {
			if p.ended == 0 {
				now[slot] = p.key.token
			}
		}
	}
	return now
}

// shared waits until so many slots are held, by so many owners, each with about the
// same number.
func (j *judge) shared(t testing.TB, slots, owners int) {
	t.Helper()
	testutil.Await(t, 3*time.Minute, func() error {
		holders := j.holders()
		total, least := 0, slots
		for _, n := range holders {
			total += n
			least = min(least, n)
		}
		if total != slots || len(holders) != owners || least < slots/owners {
			return fmt.Errorf("%d slots are not shared by %d owners: %v", slots, owners, holders)
		}
		return nil
	})
}

// doubts returns how often a tenure became Suspect.
func (j *judge) doubts() int {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.suspects
}

// losses returns how many tenures became Lost after they had been Held.
func (j *judge) losses() (n int) {
	j.mu.Lock()
	defer j.mu.Unlock()
	for _, states := range j.states {
		if slices.Contains(states, ownership.Held) && slices.Contains(states, ownership.Lost) {
			n++
		}
	}
	return n
}

// report logs what the judge has seen; one that saw nothing has shown nothing.
func (j *judge) report(t testing.TB, what string) {
	t.Helper()
	j.mu.Lock()
	defer j.mu.Unlock()
	testutil.Figure(t, "%s: %d tenures became Held, %d times Suspect", what, j.claims, j.suspects)
	if j.claims == 0 {
		t.Error("nothing was ever Held")
	}
}
