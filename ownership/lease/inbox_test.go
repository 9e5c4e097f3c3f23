package lease_test

import (
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/lease"
	"github.com/tenure-go/tenure/ownership/memory"
)

// spreadStandby is a process that waits for resources of several holders. Resource i belongs to holder i, in rotation.
type spreadStandby struct {
	*process
	holders []*process
	held    []*ownership.Tenure
	got     atomic.Int64
}

func newSpreadStandby(w *world, resources, holders int, configure ...func(*lease.Config)) *spreadStandby {
	s := &spreadStandby{process: w.process("standby", defaults)}
	for _, name := range numbered("holder", holders) {
		s.holders = append(s.holders, w.process(name, append([]func(*lease.Config){defaults}, configure...)...))
	}
	var calls sync.WaitGroup
	w.Cleanup(calls.Wait)
	for i, name := range numbered("r", resources) {
		s.held = append(s.held, s.holders[i%holders].try(name))
		calls.Go(func() {
			if _, err := s.Acquire(w.Context(), name); err == nil {
				s.got.Add(1)
			}
		})
	}
	time.Sleep(20 * time.Second)
	return s
}

func (s *spreadStandby) wantGot(n int, within time.Duration) {
	s.w.Helper()
	time.Sleep(within)
	if got := s.got.Load(); got != int64(n) {
		s.w.Errorf("%d resources acquired after %v, want %d", got, within, n)
	}
}

func TestIdleStandbyIsCheapBehindAnyNumberOfHolders(t *testing.T) {
	testutil.SkipIfShort(t)
	for _, holders := range []int{1, 2, 10, 250} {
		t.Run(fmt.Sprint(holders), func(t *testing.T) {
			if raceDetector && holders != 10 {
				t.Skip("left out: too slow under the race detector")
			}
			scenario(t, func(w *world) {
				s := newSpreadStandby(w, 250, holders)
				highest := 0
				for range 8 {
					before := requests(s.process)
					s.wantGot(0, 15*time.Second)
					highest = max(highest, (requests(s.process)-before)/15)
				}
				testutil.Figure(t, "%d holders: at most %d requests a second", holders, highest)
				if highest >= 25 {
					t.Error("want under 25")
				}
			})
		})
	}
}

func TestInboxKeepsTheHandoverTime(t *testing.T) {
	for _, configure := range []func(*lease.Config){defaults, withoutHints} {
		scenario(t, func(w *world) {
			s := newSpreadStandby(w, 12, 6, configure)
			for i, held := range s.held {
				w.release(held)
				s.wantGot(i+1, longestPoll)
			}
		})
	}
}

func TestInboxShowsTheEndOfAHolder(t *testing.T) {
	ends := map[string]func(s *spreadStandby){
		"crash": func(s *spreadStandby) { s.holders[0].crash() },
		"failing renewals": func(s *spreadStandby) {
			s.holders[0].view.Inject(memory.Fault{Op: memory.OpRenew, Times: -1, Mode: memory.Reject})
		},
		"failing hints": func(s *spreadStandby) {
			s.holders[0].view.Inject(memory.Fault{Op: memory.OpPutHint, Times: -1, Mode: memory.Reject})
			s.w.release(s.held[0])
		},
		"failing inbox": func(s *spreadStandby) {
			s.view.Inject(memory.Fault{Op: memory.OpHints, Times: -1, Mode: memory.Reject})
			s.w.release(s.held[0])
		},
		"forced revocation": func(s *spreadStandby) {
			if err := s.holders[1].RevokeForce(s.w.Context(), s.held[0].Resource()); err != nil {
				s.w.Fatal(err)
			}
		},
	}
	for name, end := range ends {
		t.Run(name, func(t *testing.T) {
			scenario(t, func(w *world) {
				s := newSpreadStandby(w, 5, 5)
				end(s)
				s.wantGot(1, defaultTTL+3*time.Second)
			})
		})
	}
}

func TestWatchWritesNothing(t *testing.T) {
	scenario(t, func(w *world) {
		observer := w.process("observer", defaults)
		var watches sync.WaitGroup
		for _, name := range numbered("r", 5) {
			w.process(name, defaults).try(name)
			watches.Go(func() {
				for range observer.Watch(w.within(time.Minute), name) {
				}
			})
		}
		watches.Wait()
		if n := observer.view.HintCounts()[memory.OpPutHint]; n > 0 {
			w.Errorf("%d hints written", n)
		}
	})
}
