package main

import (
	"slices"
	"testing"
	"time"

	"github.com/tenure-go/tenure/ownership"
)

// The board tells a partition that was handed over from one that was taken over, and a
// late write from one that was made in time.
func TestBoard(t *testing.T) {
	b := newBoard(access{Floor: 1000}, state{})
	b.start = b.start.Add(-time.Second) // at 0 a span would have no end
	b.update(func(s *state, _ int64) {
		for _, name := range []string{"A", "B"} {
			s.Workers = append(s.Workers, workerState{Name: name, Condition: running})
		}
	})
	tenure := func(name string, token ownership.Token, state ownership.State) {
		b.hear(name, event{What: evTenure, Partition: 1, Token: token, State: state.String()})
	}
	tenure("A", 1001, ownership.Acquiring)
	tenure("A", 1001, ownership.Held)
	tenure("A", 1001, ownership.Released)
	b.hear("A", event{What: evLate, Partition: 1, Token: 1001}) // it was under way when A gave the partition up
	tenure("B", 1002, ownership.Held)
	tenure("A", 1005, ownership.Held) // B sleeps
	b.hear("B", event{What: evLate, Partition: 1, Token: 1002, Refused: true})
	b.hear("B", event{What: evLate, Partition: 1, Token: 1002, Refused: true})
	tenure("B", 1002, ownership.Lost)
	tenure("A", 1005, ownership.Suspect) // may hold it again

	want := []string{
		"A owns partition 1, token 1",
		"A hands partition 1 to B, token 2",
		"A takes partition 1 over from B, token 5",
		"B's late write to partition 1 is REFUSED: token 2 is below the stored token 5",
	}
	b.look(func(s *state) {
		var got []string
		for _, e := range s.Log {
			got = append(got, e.Text)
		}
		if !slices.Equal(got, want) {
			t.Errorf("got\n%q\nwant\n%q", got, want)
		}
		if len(s.Spans) != 3 || s.Spans[0].Believed != 0 || s.Spans[1].Believed < 0 || !s.lasts(1, 5) {
			t.Errorf("spans %+v", s.Spans)
		}
		if got := s.owned("A"); !slices.Equal(got, []int32{1}) || s.owned("B") != nil {
			t.Errorf("A owns %v, B %v", got, s.owned("B"))
		}
	})
}
