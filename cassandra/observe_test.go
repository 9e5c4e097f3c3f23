package cassandra

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"

	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
	"github.com/tenure-go/tenure/ownership/memory"
)

// heard collects verdicts.
type heard struct {
	mu     sync.Mutex
	events []fence.VerdictEvent
}

func (h *heard) OnVerdict(e fence.VerdictEvent) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.events = append(h.events, e)
}

// take returns what was heard since, and forgets it: a + before what took effect,
// a ? before what would have been the verdict.
func (h *heard) take() []string {
	h.mu.Lock()
	defer h.mu.Unlock()
	var list []string
	for _, e := range h.events {
		mark := "+"
		if e.Observed {
			mark = "?"
		}
		list = append(list, fmt.Sprintf("%s%d %v", mark, e.Stamp.Token, e.Verdict))
	}
	h.events = nil
	return list
}

func (s *fixture) wantHeard(h *heard, want ...string) {
	s.Helper()
	if got := h.take(); fmt.Sprint(got) != fmt.Sprint(want) {
		s.Errorf("heard %q, want %q", got, want)
	}
}

// A fence that observes refuses nothing of what it would refuse, and tells. When
// it enforces, it refuses just that.
func TestObserve(t *testing.T) {
	h := &heard{}
	config := func(observe bool) func(*FenceConfig) {
		return func(c *FenceConfig) { c.Observe, c.Hooks = observe, ownership.Hooks{h} }
	}
	withFixture(t, config(true), func(s *fixture) {
		s.wantHeard(h, "+1 accepted")
		s.want(s.write(s.Context(), put(1, "a")), fence.Accepted, nil)
		s.wantHeard(h, "+1 accepted")
		old := s.w
		s.w = s.takeOver(2)
		s.want(s.write(s.Context(), put(1, "b")), fence.Accepted, nil)
		s.wantHeard(h, "+2 accepted", "+2 accepted")
		newer := s.w
		s.w = old
		s.want(s.write(s.Context(), put(1, "late")), fence.Accepted, nil)
		s.wantHeard(h, "?1 stale", "+1 accepted")
		if got := s.rows()[1]; got != "late" {
			s.Errorf("the row holds %s, though nothing is enforced", got)
		}
		s.want(s.write(s.Context(), put(2, "later")), fence.Accepted, nil)
		s.wantHeard(h, "?1 stale", "+1 accepted")
		s.w = newer // it finds that somebody has written, and cannot tell who
		s.want(s.write(s.Context(), put(1, "c")), fence.Accepted, nil)
		s.wantHeard(h, "?2 not applied", "+2 accepted")
		third := s.takeOver(1)
		s.wantHeard(h, "+1 accepted", "?1 stale")
		s.w = third
		s.want(s.write(s.Context(), put(3, "x")), fence.Accepted, nil)
		s.wantHeard(h, "?1 stale", "+1 accepted")
		// The fence is put up again where somebody took it down.
		execute(s.T, s.session, "DELETE FROM app.shelf WHERE id = 'a'")
		s.w = newer
		s.want(s.write(s.Context(), put(4, "x")), fence.Accepted, nil)
		s.wantHeard(h, "?2 not applied", "+2 accepted")
		s.idle()

		fe, err := NewFence(s.Context(), s.session, FenceConfig{Keyspace: "app", Table: "shelf"})
		if err != nil {
			s.Fatal(err)
		}
		s.f = fe
		if _, err := s.f.TakeOverAs(s.Context(), fence.Stamp{Resource: "r", Token: 1}, "a"); !errors.Is(err, fence.ErrStale) {
			s.Errorf("%v; want it enforced", err)
		}
		s.w = s.takeOver(2)
		s.want(s.write(s.Context(), put(5, "x")), fence.Accepted, nil)
		if got := fmt.Sprint(s.rows()); got != "map[4:x 5:x]" {
			s.Errorf("the partition holds %s", got)
		}
	})
	h.take()
	// Many at once, of two owners who do not know of each other: all is written.
	withFixture(t, config(true), func(s *fixture) {
		writers := []*Writer{s.w, s.takeOver(2)}
		h.take()
		var wg sync.WaitGroup
		for i := range 40 {
			wg.Go(func() {
				v, err := writers[i%2].Write(s.Context(), put(i, "x"))
				s.want(writeResult{v, err}, fence.Accepted, nil)
			})
		}
		wg.Wait()
		count := map[string]int{}
		for _, e := range h.take() {
			count[e]++
		}
		if len(s.rows()) != 40 || count["?1 stale"] != 20 || count["+1 accepted"] != 20 || count["+2 accepted"] != 20 {
			s.Errorf("%d rows, heard %v", len(s.rows()), count)
		}
	})
	// A tenure that is over writes on, too.
	withFixture(t, config(true), func(s *fixture) {
		own, err := memory.New("worker")
		if err != nil {
			s.Fatal(err)
		}
		defer own.Close(context.Background())
		tenure, err := own.Acquire(s.Context(), "r")
		if err != nil {
			s.Fatal(err)
		}
		if s.w, err = s.f.TakeOver(s.Context(), tenure, "a"); err != nil {
			s.Fatal(err)
		}
		if err := tenure.Release(s.Context()); err != nil {
			s.Fatal(err)
		}
		h.take()
		s.want(s.write(s.Context(), put(1, "x")), fence.Accepted, nil)
		s.wantHeard(h, "?1 not applied", "+1 accepted")
	})
}
