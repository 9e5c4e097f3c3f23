package cassandra

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tenure-go/tenure/cassandra/cqlfake"
	"github.com/tenure-go/tenure/internal/base/storewatch"
	"github.com/tenure-go/tenure/internal/testing/guardtest"
	"github.com/tenure-go/tenure/internal/testing/slowlink"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
)

func TestOnlyAcceptedWritesAreSuccesses(t *testing.T) {
	withJournal(t, func(s journalFixture) {
		write := func(ctx context.Context) (fence.Verdict, error) { return s.w.Write(ctx, put(1, "v")) }
		guardtest.CountsAsSuccess(s, write)
		guardtest.IsNoSuccess(s, func(ctx context.Context) error { return s.w.Query(ctx, "SELECT v FROM shelf WHERE id = 'a'").Exec() })
		s.delayCommit()
		guardtest.SettlingCountsAsSuccess(s, hurried(write), s.w.Settle)

		var w *JournalWriter
		guardtest.IsNoSuccess(s, func(ctx context.Context) (err error) {
			w, err = s.j.TakeOverAs(ctx, fence.Stamp{Resource: "r", Owner: "o", Token: 1}, "r")
			return err
		})
		write = func(ctx context.Context) (fence.Verdict, error) { return w.Write(ctx, setIn("b", 1)) }
		guardtest.CountsAsSuccess(s, write)
		s.delayApply()
		guardtest.SettlingCountsAsSuccess(s, hurried(write), w.Settle)
	})
}

func TestAnsweredTakeoverIsNotReportedAsUnanswered(t *testing.T) {
	withJournal(t, func(s journalFixture) {
		var answers, timeouts atomic.Int32
		ctx := storewatch.With(s.Context(), func(answered bool) {
			if !answered {
				timeouts.Add(1)
				return
			}
			answers.Add(1)
			time.Sleep(2 * time.Second) // The goroutine is paused right after its report.
		})
		_, err := s.f.TakeOverAs(ctx, fence.Stamp{Resource: "r", Owner: "o", Token: 2}, "a")
		testutil.Must(s, err)
		if answers.Load() != 1 || timeouts.Load() != 0 {
			s.Errorf("the takeover was reported %d times as answered and %d times as unanswered, want 1 and 0", answers.Load(), timeouts.Load())
		}
	})
}

func TestFailingCallsReachTheLimitOfALeader(t *testing.T) {
	stamp := fence.Stamp{Resource: "r", Owner: "o", Token: 2}
	takeOverAndWrite := func(timeout time.Duration) func(context.Context, journalFixture) error {
		return func(ctx context.Context, s journalFixture) error {
			w, err := s.f.TakeOverAs(ctx, stamp, "a")
			if err != nil {
				return err
			}
			ctx, cancel := context.WithTimeout(ctx, timeout)
			defer cancel()
			_, err = w.Write(ctx, put(1, "v"))
			return err
		}
	}
	takeOverJournal := func(ctx context.Context, s journalFixture) error {
		_, err := s.j.TakeOverAs(ctx, stamp, "r")
		return err
	}
	writeBriefly := func(ctx context.Context, s journalFixture) error {
		ctx, cancel := context.WithTimeout(ctx, 500*time.Millisecond)
		defer cancel()
		_, err := s.w.Write(ctx, put(1, "v"))
		return err
	}
	writeAndSettle := func(ctx context.Context, s journalFixture) error {
		_, err := s.w.Write(s.timeout(500*time.Millisecond), put(1, "v"))
		_, err = s.w.Settle(ctx, err)
		return err
	}
	const never = time.Hour
	denied := &cqlfake.Error{Code: cqlfake.CodeUnauthorized, Message: "no MODIFY permission"}
	readsHead := func(r cqlfake.Request) bool { return strings.Contains(r.Statements[0].Text, "checkpoint") }
	for name, c := range map[string]struct {
		fault cqlfake.Fault
		call  func(context.Context, journalFixture) error
	}{
		"a takeover hangs":           {cqlfake.Fault{Table: "shelf", Delay: never}, takeOverAndWrite(never)},
		"a takeover is refused":      {cqlfake.Fault{Table: "shelf", Err: denied}, takeOverAndWrite(never)},
		"a write hangs":              {cqlfake.Fault{If: writesRow, Delay: never}, takeOverAndWrite(never)},
		"a write times out":          {cqlfake.Fault{Table: "shelf", Delay: never}, writeBriefly},
		"a write is refused":         {cqlfake.Fault{If: writesRow, Err: denied}, takeOverAndWrite(never)},
		"Settle hangs":               {cqlfake.Fault{Table: "shelf", Delay: never}, writeAndSettle},
		"a journal's load hangs":     {cqlfake.Fault{If: readsHead, Delay: never}, takeOverJournal},
		"a journal's load is denied": {cqlfake.Fault{If: readsHead, Err: denied}, takeOverJournal},
	} {
		t.Run(name, func(t *testing.T) {
			withJournal(t, func(s journalFixture) {
				s.send(s.own(1), setIn("b", 1))
				c.fault.Times = -1
				s.c.Inject(c.fault)
				guardtest.ReachesLimit(s, func(ctx context.Context) error { return c.call(ctx, s) })
			})
		})
	}
}

func TestDroppedPacketsReachTheLimitOfALeader(t *testing.T) {
	testutil.SkipIfShort(t)
	for _, deadline := range []time.Duration{500 * time.Millisecond, 5 * time.Second, 10 * time.Second, time.Hour} {
		for _, call := range []string{"takeover", "write"} {
			t.Run(fmt.Sprint(call, "/", deadline), func(t *testing.T) {
				withFixture(t, nil, func(s *fixture) {
					cluster, link := s.behindLink(slowlink.Config{})
					session, err := Connect(s.Context(), cluster, testConfig())
					testutil.Must(s, err)
					defer session.Close()
					f, err := NewFence(s.Context(), session, FenceConfig{Keyspace: "app", Table: "shelf", Hooks: ownership.Hooks{}})
					testutil.Must(s, err)
					stamp := fence.Stamp{Resource: "r", Owner: "o", Token: 2}
					w, err := f.TakeOverAs(s.Context(), stamp, "a")
					testutil.Must(s, err)
					link.SetRoundTrip(time.Hour)
					defer link.SetRoundTrip(0)
					guardtest.ReachesLimit(s, func(ctx context.Context) (err error) {
						ctx, cancel := context.WithTimeout(ctx, deadline)
						defer cancel()
						if call == "write" {
							_, err = w.Write(ctx, put(1, "v"))
						} else {
							_, err = f.TakeOverAs(ctx, stamp, "a")
						}
						return err
					})
				})
			})
		}
	}
}

func writesRow(r cqlfake.Request) bool {
	return slices.ContainsFunc(r.Statements, func(s cqlfake.Statement) bool { return strings.Contains(s.Text, "(id, k, v)") })
}
