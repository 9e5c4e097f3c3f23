package cassandra

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tenure-go/tenure/cassandra/cqlfake"
	"github.com/tenure-go/tenure/internal/fencing/groupcommit"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
	"github.com/tenure-go/tenure/ownership/memory"
)

// A caller who leaves before anything was sent is told so, and nothing is. One who
// leaves later does not know; the others of the group hear their verdict all the
// same, and Settle tells it.
func TestCallersThatLeave(t *testing.T) {
	withFixture(t, nil, func(s *fixture) {
		enough := errors.New("enough")
		first, stopFirst := context.WithCancelCause(s.Context())
		second, stopSecond := context.WithCancelCause(s.Context())
		third, stopThird := context.WithCancelCause(s.Context())
		a := s.start(func() writeResult { return s.write(first, put(1, "a")) })
		b := s.start(func() writeResult { return s.write(second, put(2, "b")) })
		c := s.start(func() writeResult { return s.write(third, put(3, "c")) })
		d := s.start(func() writeResult { return s.write(s.Context(), put(4, "d")) })
		stopSecond(enough)
		s.want(<-b, fence.NotApplied, enough)
		stopFirst(enough) // it found nobody sending, and others rely on what it began
		gone := <-a
		s.want(gone, fence.Unknown, ownership.ErrUnknown)
		s.want(gone, fence.Unknown, enough)
		time.Sleep(15 * time.Millisecond)
		stopThird(enough)
		s.want(<-c, fence.Unknown, ownership.ErrUnknown)
		s.want(<-d, fence.Accepted, nil)
		if got := fmt.Sprint(s.rows()); got != "map[1:a 3:c 4:d]" {
			s.Errorf("the partition holds %v", got)
		}
		if got := fmt.Sprint(s.sizes()); got != "[1 2]" {
			s.Errorf("batches of %s rows", got)
		}
		v, err := s.w.Settle(s.Context(), gone.err)
		s.want(writeResult{v, err}, fence.Accepted, nil)
		for _, other := range []error{nil, enough, ownership.ErrUnknown} {
			v, err := s.w.Settle(s.Context(), other)
			s.want(writeResult{v, err}, fence.Unknown, ownership.ErrInvalid)
		}
	})
}

// When nobody waits any more the sender ends. The outcome stays unknown, no other
// write is sent before it is known, and whoever comes next finds it out.
func TestUnknownComesFirst(t *testing.T) {
	withFixture(t, nil, func(s *fixture) {
		s.fail(cqlfake.Fault{Delay: time.Hour})
		ctx, cancel := context.WithTimeout(s.Context(), 50*time.Millisecond)
		defer cancel()
		gone := s.write(ctx, put(1, "late"))
		s.want(gone, fence.Unknown, ownership.ErrUnknown)
		synctest.Wait()
		if s.stats().Sending {
			s.Fatal("the sender goes on, for nobody")
		}
		s.want(s.write(s.Context(), put(2, "next")), fence.Accepted, nil)
		// late was sent again, for that settles it, and only then next.
		if got := fmt.Sprint(s.batches); got != "[[late] [late] [next]]" {
			s.Errorf("batches %s", got)
		}
		v, err := s.w.Settle(s.Context(), gone.err)
		s.want(writeResult{v, err}, fence.Accepted, nil)
		v, err = s.w.Settle(s.Context(), gone.err)
		s.want(writeResult{v, err}, fence.Accepted, nil)
	})
}

// What waits is bounded, whatever the callers do: beyond the limit they wait in
// order, for room or the end of their context. Nothing is dropped.
func TestQueueIsBounded(t *testing.T) {
	withFixture(t, nil, func(s *fixture) {
		const each = 32 // statements of a write
		const writers = 3 * MaxQueuedRows / each
		var accepted, given atomic.Int64
		var wg sync.WaitGroup
		ctx, cancel := context.WithCancel(s.Context())
		defer cancel()
		put := func(k int) (list []Statement) {
			for i := range each {
				list = append(list, put(k*each+i, "x"))
			}
			return list
		}
		for k := range writers {
			wg.Go(func() {
				mine := s.Context()
				if k%3 == 0 {
					mine = ctx
				}
				switch got := s.write(mine, put(k)...); got.Verdict {
				case fence.Accepted:
					if accepted.Add(1) == writers/3 {
						cancel() // while most of them wait
					}
				case fence.NotApplied, fence.Unknown:
					if k%3 != 0 {
						s.Errorf("write %d: %v, %v", k, got.Verdict, got.err)
					}
					given.Add(1)
				default:
					s.Errorf("write %d: %v, %v", k, got.Verdict, got.err)
				}
				if s.stats().Rows > MaxQueuedRows || s.stats().Queued > MaxQueuedRows {
					s.Errorf("%d rows are queued", s.stats().Rows)
				}
			})
		}
		wg.Wait()
		synctest.Wait()
		if accepted.Load()+given.Load() != writers || given.Load() == 0 || int64(len(s.rows())) < each*accepted.Load() {
			s.Errorf("%d accepted, %d given up, %d rows", accepted.Load(), given.Load(), len(s.rows()))
		}
		s.idle()
	})
	withFixture(t, nil, func(s *fixture) {
		// One that is larger than the limit gets in alone.
		large := strings.Repeat("x", MaxQueuedBytes+1)
		a := s.start(func() writeResult { return s.write(s.Context(), put(1, "small")) })
		b := s.start(func() writeResult { return s.write(s.Context(), put(2, large)) })
		c := s.start(func() writeResult { return s.write(s.Context(), put(3, "small")) })
		if s.stats().Blocked != 2 {
			s.Errorf("%d wait for room, want 2", s.stats().Blocked)
		}
		ctx, cancel := context.WithCancel(s.Context())
		d := s.start(func() writeResult { return s.write(ctx, put(4, "small")) })
		cancel()
		got := <-d
		s.want(got, fence.NotApplied, context.Canceled)
		if !strings.Contains(fmt.Sprint(got.err), "waiting for room") {
			s.Error(got.err)
		}
		for _, x := range []<-chan writeResult{a, b, c} {
			s.want(<-x, fence.Accepted, nil)
		}
		s.idle()
	})
}

// Nor does the sender go on for those who left while they waited for room: one of them
// may have got it in that very moment.
func TestNobodyWaitsForRoom(t *testing.T) {
	withFixture(t, nil, func(s *fixture) {
		s.c.Heal()
		s.c.Inject(cqlfake.Fault{Times: -1, Answer: cqlfake.NoAnswer}) // what is unknown stays so
		ctx, cancel := context.WithTimeout(s.Context(), 50*time.Millisecond)
		defer cancel()
		s.want(s.write(ctx, put(1, "late")), fence.Unknown, ownership.ErrUnknown)
		large := strings.Repeat("x", MaxQueuedBytes)
		for range 10 {
			ctx, cancel := context.WithCancel(s.Context())
			a := s.start(func() writeResult { return s.write(ctx, put(2, large)) })
			b := s.start(func() writeResult { return s.write(ctx, put(3, "small")) })
			cancel()
			s.want(<-a, fence.NotApplied, context.Canceled)
			s.want(<-b, fence.NotApplied, context.Canceled)
			synctest.Wait()
			if s.stats().Sending {
				s.Fatal("the sender goes on, for nobody")
			}
		}
	})
}

// idle checks that nothing is left.
func (s *fixture) idle() {
	s.Helper()
	synctest.Wait()
	if left := s.stats(); left != (groupcommit.Stats{}) {
		s.Errorf("left over: %+v", left)
	}
}

func (s *fixture) stats() (stats groupcommit.Stats) {
	s.w.queue.Inspect(func(now groupcommit.Stats) { stats = now })
	return stats
}

// When the tenure ends, queued writes fail at once and later writes are not applied. A write in flight still gets its verdict.
func TestLostTenureEmptiesTheQueue(t *testing.T) {
	withFixture(t, nil, func(s *fixture) {
		own, err := memory.New("worker")
		if err != nil {
			s.Fatal(err)
		}
		defer own.Close(context.Background())
		tenure, err := own.Acquire(s.Context(), "r")
		if err != nil {
			s.Fatal(err)
		}
		if s.w, err = s.f.TakeOver(s.Context(), tenure, "b"); err != nil {
			s.Fatal(err)
		}
		put := func(k int) Statement { return CQL("INSERT INTO app.shelf (id, k, v) VALUES (?, ?, ?)", "b", k, "x") }
		a := s.start(func() writeResult { return s.write(s.Context(), put(1)) })
		b := s.start(func() writeResult { return s.write(s.Context(), put(2)) })
		if err := tenure.Release(s.Context()); err != nil {
			s.Fatal(err)
		}
		synctest.Wait()
		select {
		case got := <-b:
			s.want(got, fence.NotApplied, ownership.ErrReleased)
		default:
			s.Error("a queued write waits on for a tenure that is over")
		}
		s.want(<-a, fence.Accepted, nil) // sent while it was held
		s.want(s.write(s.Context(), put(3)), fence.NotApplied, ownership.ErrReleased)
		s.idle()
	})
}

// A tenure is in doubt and proven again before anybody has looked: what was queued is not
// sent, and its callers are told so, not that all is well.
func TestDoubtThatIsOverAtOnce(t *testing.T) {
	withFixture(t, nil, func(s *fixture) {
		d := ownership.NewDriver(ownership.DriverConfig{Resource: "r", Owner: ownership.NewOwner("o"), Token: 2})
		prove := func() { d.Confirm(d.Now().Add(time.Hour), d.Now().Add(2*time.Hour)) }
		prove()
		var err error
		if s.w, err = s.f.TakeOver(s.Context(), d.Tenure(), "b"); err != nil {
			s.Fatal(err)
		}
		put := func(k int, v string) Statement {
			return CQL("INSERT INTO app.shelf (id, k, v) VALUES (?, ?, ?)", "b", k, v)
		}
		first := s.start(func() writeResult { return s.write(s.Context(), put(1, "x")) })
		second := s.start(func() writeResult { return s.write(s.Context(), put(2, "x")) })
		third := s.start(func() writeResult { return s.write(s.Context(), put(3, strings.Repeat("x", MaxQueuedBytes))) })
		s.w.queue.Inspect(func(groupcommit.Stats) {
			d.Doubt(errors.New("no answer"))
			prove()
		})
		s.want(<-second, fence.NotApplied, ownership.ErrSuspect)
		s.want(<-third, fence.NotApplied, ownership.ErrSuspect) // it waited for room
		s.want(<-first, fence.Accepted, nil)                    // it was sent before
		s.want(s.write(s.Context(), put(4, "x")), fence.Accepted, nil)
		s.idle()
	})
}

// The sender ends with the last caller, be it one whose write was never sent.
func TestSenderEndsWithItsCallers(t *testing.T) {
	withFixture(t, nil, func(s *fixture) {
		s.want(s.write(s.Context(), put(1, "first")), fence.Accepted, nil) // the statement is known from here on
		s.c.Heal()                                                         // of what slows the shelf down
		var sent atomic.Int64
		s.c.Inject(cqlfake.Fault{Kind: cqlfake.Everything, Times: -1, Answer: cqlfake.NoAnswer, If: func(r cqlfake.Request) bool {
			ours := len(r.Statements) > 0 && r.Statements[0].Keyspace == "app"
			if ours {
				sent.Add(1)
			}
			return ours
		}})
		var wg sync.WaitGroup
		wg.Go(func() {
			s.want(s.write(s.timeout(3*time.Second), put(1, "a")), fence.Unknown, context.DeadlineExceeded)
		})
		time.Sleep(time.Second)
		wg.Go(func() {
			s.want(s.write(s.timeout(5*time.Second), put(1, "b")), fence.NotApplied, context.DeadlineExceeded)
		})
		wg.Wait()
		time.Sleep(5 * time.Second)
		before := sent.Load()
		time.Sleep(time.Hour)
		if s.stats().Sending || sent.Load() != before {
			s.Errorf("nobody waits, yet a sender runs: %v, and %d requests went out in an hour", s.stats().Sending, sent.Load()-before)
		}
	})
}
