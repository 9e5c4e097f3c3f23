package cassandra

import (
	"fmt"
	"regexp"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tenure-go/tenure/cassandra/cqlfake"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
)

// Each cycle locks a new name, makes one fenced write and releases the name. A read of a node's own state takes a quarter of a
// transaction. The three nodes share those reads separately.
func TestNewNameCostsFewRequests(t *testing.T) {
	testutil.SkipIfShort(t)
	type write func(journalFixture, *ownership.Tenure) error
	throughFence := func(s journalFixture, held *ownership.Tenure) error {
		w, err := s.f.TakeOver(s.Context(), held, held.Resource())
		if err == nil {
			_, err = w.Write(s.Context(), CQL("INSERT INTO app.shelf (id, k, n) VALUES (?, ?, ?)", held.Resource(), 1, 1))
		}
		return err
	}
	throughJournal := func(s journalFixture, held *ownership.Tenure) error {
		w, err := s.j.TakeOver(s.Context(), held, held.Resource())
		if err == nil {
			_, err = w.Write(s.Context(), CQL("UPDATE b SET v = ? WHERE k = ?", 1, held.Resource()))
		}
		return err
	}
	nothing := func(journalFixture, *ownership.Tenure) error { return nil }
	for _, c := range []struct {
		name        string
		write       write
		inFlight    int
		transaction time.Duration
		spread      time.Duration // of the first cycles
		want        float64
	}{
		{"lock", nothing, 1, 10 * time.Millisecond, 0, 3.1},
		{"fence", throughFence, 1, 10 * time.Millisecond, 0, 6.1},
		{"journal", throughJournal, 1, 10 * time.Millisecond, 0, 9.1},
		{"lock on busy servers", nothing, 32, 120 * time.Millisecond, 480 * time.Millisecond, 2.95},
		{"fence on busy servers", throughFence, 32, 120 * time.Millisecond, 480 * time.Millisecond, 6.3},
		{"journal on busy servers", throughJournal, 32, 120 * time.Millisecond, 480 * time.Millisecond, 9.3},
		{"lock in a burst", nothing, 32, 120 * time.Millisecond, 0, 2.8},
		{"fence in a burst", throughFence, 32, 120 * time.Millisecond, 0, 5.6},
		{"journal in a burst", throughJournal, 32, 120 * time.Millisecond, 0, 8.7},
	} {
		t.Run(c.name, func(t *testing.T) {
			withJournal(t, func(s journalFixture) {
				testutil.Must(s, CreateSchema(s.Context(), s.session, testConfig()))
				own, err := New(s.Context(), s.session, testConfig())
				testutil.Must(s, err)
				defer func() { testutil.Must(s, own.Close(s.Context())) }()
				s.c.Inject(cqlfake.Fault{If: cqlfake.Request.Conditional, Times: -1, AnswerDelay: c.transaction})
				s.c.Inject(cqlfake.Fault{Statement: regexp.MustCompile("FROM system"), Times: -1, AnswerDelay: c.transaction / 4})
				cycle := func(name string) error {
					held, err := own.Acquire(s.Context(), name)
					if err != nil {
						return err
					}
					defer func() { _ = held.Release(s.Context()) }()
					return c.write(s, held)
				}

				const cycles = 96
				runCycles(s.T, "warm-up", cycles, c.inFlight, c.spread, cycle)
				requests := s.countStatements()
				runCycles(s.T, "name", cycles, c.inFlight, c.spread, cycle)
				each := float64(requests.Load()) / cycles
				testutil.Figure(s, "a cycle costs %.2f requests", each)
				if each > c.want {
					s.Errorf("a cycle costs %.2f requests, want at most %v", each, c.want)
				}
			})
		})
	}
}

// runCycles spreads the first cycles over the given time.
func runCycles(t *testing.T, prefix string, n, inFlight int, spread time.Duration, cycle func(name string) error) {
	var running sync.WaitGroup
	for first := range inFlight {
		running.Go(func() {
			for i := first; i < n; i += inFlight {
				if err := cycle(fmt.Sprint(prefix, i)); err != nil {
					t.Error(err)
				}
			}
		})
		time.Sleep(spread / time.Duration(inFlight))
	}
	running.Wait()
}

// countStatements counts the requests that execute statements from now on.
func (s *fixture) countStatements() *atomic.Int64 {
	n := new(atomic.Int64)
	s.c.Observe(func(r cqlfake.Request) {
		if !r.Answered && r.Kind&cqlfake.Statements != 0 {
			n.Add(1)
		}
	})
	return n
}

func TestJournalWithoutFenceKeepsItsState(t *testing.T) {
	const eraseFence = "DELETE fence, fence_seq, fence_batch FROM app.tenure_journal WHERE journal = 'r' IF EXISTS"
	t.Run("checkpoint", func(t *testing.T) {
		withJournal(t, func(s journalFixture) {
			_, err := s.own(1).WriteCheckpoint(s.Context(), "42")
			testutil.Must(s, err)
			execute(s.T, s.session, eraseFence)
			if got := s.own(2).Checkpoint(); got != "42" {
				s.Errorf("the checkpoint is %q, want 42", got)
			}
		})
	})
	t.Run("mark from a fast clock", func(t *testing.T) {
		withJournal(t, func(s journalFixture) {
			ahead := time.Now().Add(time.Hour).UnixMicro()
			testutil.Must(s, s.j.markApplied(s.Context(), "r", ahead))
			s.want(s.setBoth(s.own(1), 1), fence.Accepted, nil)
			if written := s.read("writetime(v)", "a"); written <= ahead {
				s.Errorf("the entry's timestamp is %d, so it counted as applied from the start; the mark is %d", written, ahead)
			}
		})
	})
}
