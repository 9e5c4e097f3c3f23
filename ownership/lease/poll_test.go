package lease_test

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tenure-go/tenure/internal/adapter/hint"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/lease"
	"github.com/tenure-go/tenure/ownership/memory"
)

// countedHints counts reads, and can fail writes.
type countedHints struct {
	hint.Memory
	reads  atomic.Int64
	broken atomic.Bool
}

func (h *countedHints) Hints(ctx context.Context, scope string) (map[string]string, error) {
	h.reads.Add(1)
	return h.Memory.Hints(ctx, scope)
}

func (h *countedHints) PutHint(ctx context.Context, value hint.Hint) error {
	if h.broken.Load() {
		return errors.New("unavailable")
	}
	return h.Memory.PutHint(ctx, value)
}

func (h *countedHints) configure(c *lease.Config) {
	c.PollEvery = 0 // the default
	c.Store = struct {
		lease.Store
		*countedHints
	}{c.Store, h}
}

// standby is a process that waits for 250 resources, half with Acquire and half with Watch.
type standby struct {
	*process
	hints  countedHints
	holder *process
	held   []*ownership.Tenure
	freed  atomic.Int64 // resources acquired, or seen vacant
}

func newStandby(w *world, holderWritesHints bool) *standby {
	s := &standby{holder: w.process("holder")}
	if holderWritesHints {
		s.holder = w.process("holder", s.hints.configure)
	}
	s.process = w.process("standby", s.hints.configure)
	var waiters sync.WaitGroup
	w.Cleanup(waiters.Wait)
	for i, name := range numbered("r", 250) {
		s.held = append(s.held, s.holder.try(name))
		waiters.Go(func() {
			defer s.freed.Add(1)
			if i%2 == 0 {
				_, _ = s.Acquire(w.Context(), name)
				return
			}
			for h, err := range s.Watch(w.Context(), name) {
				if err == nil && h.Vacant() {
					return
				}
			}
		})
	}
	time.Sleep(3 * time.Second)
	return s
}

func (s *standby) wantFreed(n int64, within time.Duration) {
	s.w.Helper()
	time.Sleep(within)
	if got := s.freed.Load(); got != n {
		s.w.Errorf("%d waiters have returned after %v, want %d", got, within, n)
	}
}

func TestWaitersShareTheirPolling(t *testing.T) {
	scenario(t, func(w *world) {
		s := newStandby(w, true)
		reads := func() int {
			return int(s.hints.reads.Load()) + s.count(memory.OpPeek, memory.OpPeekSession, memory.OpGrants, memory.OpSession)
		}
		before := reads()
		s.wantFreed(0, 600*time.Second)
		rate := float64(reads()-before) / 600
		if testutil.Figure(t, "%.1f reads a second", rate); rate > 12 {
			t.Error("want at most 12")
		}
	})
}

func TestSharedPollingKeepsTheHandoverTime(t *testing.T) {
	const longestPoll = 376 * time.Millisecond
	for _, holderWritesHints := range []bool{true, false} {
		scenario(t, func(w *world) {
			s := newStandby(w, holderWritesHints)
			for i, tenure := range s.held[:10] {
				w.release(tenure)
				s.wantFreed(int64(i+1), longestPoll)
			}
			if err := s.holder.ReleaseMany(w.Context(), s.held); err != nil { // more than the log keeps
				w.Fatal(err)
			}
			s.wantFreed(250, longestPoll)
		})
	}
}

func TestSharedPollingSurvivesLostHintsAndCrashes(t *testing.T) {
	scenario(t, func(w *world) {
		s := newStandby(w, true)
		s.hints.broken.Store(true)
		w.release(s.held[0])
		w.release(s.held[1])
		s.wantFreed(2, 91*time.Second)
		s.holder.crash()
		s.wantFreed(250, ttl+3*time.Second)
	})
}

func TestReleaseManySendsOneRequestPerBucket(t *testing.T) {
	scenarioOn(t, memory.StoreOptions{Buckets: 2}, func(w *world) {
		p := w.process("p")
		held, err := p.TryAcquireMany(w.Context(), numbered("r", 200))
		if err = errors.Join(err, p.ReleaseMany(w.Context(), held)); err != nil {
			w.Fatal(err)
		}
		if n := p.count(memory.OpRelease); n != 2 || !w.row(held[199].Resource()).Free() {
			w.Errorf("%d requests, want 2 that free every row", n)
		}
	})
}
