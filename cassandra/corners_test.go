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

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/cassandra/cqlfake"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
	"github.com/tenure-go/tenure/ownership/lease"
)

// during bounds a call.
func (s *shelf) during(d time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(s.Context(), d)
	s.Cleanup(cancel)
	return ctx
}

// The sender ends with the last caller, be it one whose write was never sent.
func TestSenderEndsWithItsCallers(t *testing.T) {
	onShelf(t, nil, func(s *shelf) {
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
			s.want(s.write(s.during(3*time.Second), put(1, "a")), fence.Unknown, context.DeadlineExceeded)
		})
		time.Sleep(time.Second)
		wg.Go(func() {
			s.want(s.write(s.during(5*time.Second), put(1, "b")), fence.NotApplied, context.DeadlineExceeded)
		})
		wg.Wait()
		time.Sleep(5 * time.Second)
		before := sent.Load()
		time.Sleep(time.Hour)
		s.w.mu.Lock()
		defer s.w.mu.Unlock()
		if s.w.sending || sent.Load() != before {
			s.Errorf("nobody waits, yet a sender runs: %v, and %d requests went out in an hour", s.w.sending, sent.Load()-before)
		}
	})
}

// What the servers do not answer is given up in the end, and not taken for the end
// of a context that has not ended.
func TestSilenceIsNobodysContext(t *testing.T) {
	onShelf(t, nil, func(s *shelf) {
		s.want(s.write(s.Context(), put(1, "first")), fence.Accepted, nil) // the statement is known from here on
		s.fail(cqlfake.Fault{Times: maxSends, Answer: cqlfake.NoAnswer})
		hook := &eventLog{}
		s.f.cfg.Hooks = ownership.Hooks{hook}
		s.want(s.write(s.Context(), put(1, "a")), fence.Accepted, nil)
		if err := errors.Join(hook.troubles...); errors.Is(err, context.DeadlineExceeded) || !strings.Contains(fmt.Sprint(err), "no answer within") {
			s.Error(err)
		}
	})
}

// A closed session can be asked nothing: what is unknown stays so, and no call
// waits for its context.
func TestClosedSessionEndsTheWriter(t *testing.T) {
	onShelf(t, nil, func(s *shelf) {
		s.fail(cqlfake.Fault{Times: 1, Answer: cqlfake.NoAnswer})
		got := s.write(s.during(time.Second), put(1, "a"))
		s.want(got, fence.Unknown, context.DeadlineExceeded)
		s.session.Close()
		began := time.Now()
		if v, err := s.w.Settle(s.Context(), got.err); v != fence.Unknown || !errors.Is(err, gocql.ErrSessionClosed) {
			s.Errorf("settling: %v, %v", v, err)
		}
		s.want(s.write(s.Context(), put(1, "b")), fence.NotApplied, gocql.ErrSessionClosed)
		if _, err := s.f.TakeOverAs(s.Context(), fence.Stamp{Token: 9}, "a"); !errors.Is(err, gocql.ErrSessionClosed) {
			s.Errorf("taking over: %v", err)
		}
		if took := time.Since(began); took > time.Minute {
			s.Errorf("that took %v", took)
		}
	})
}

// What is edited by hand ends no process.
func TestSequenceSetToNull(t *testing.T) {
	onShelf(t, nil, func(s *shelf) {
		s.fail(cqlfake.Fault{Times: 1, Answer: cqlfake.NoAnswer, Apply: true})
		got := s.write(s.during(time.Second), put(1, "a"))
		s.want(got, fence.Unknown, context.DeadlineExceeded)
		time.Sleep(time.Minute)
		execute(s.T, s.session, "UPDATE app.shelf SET fence_seq = null WHERE id = 'a'")
		if v, err := s.w.Settle(s.Context(), got.err); v != fence.Accepted {
			s.Errorf("settling: %v, %v", v, err)
		}
		s.want(s.write(s.Context(), put(1, "b")), fence.NotApplied, ErrRival)
	})
}

func TestNilContextIsBadInput(t *testing.T) {
	onShelf(t, nil, func(s *shelf) {
		var none context.Context
		for name, call := range map[string]func() error{
			"Write":      func() error { _, err := s.w.Write(none, put(1, "a")); return err },
			"Do":         func() error { _, err := s.w.Do(none, Operation{ID: "1"}); return err },
			"Settle":     func() error { _, err := s.w.Settle(none, nil); return err },
			"TakeOverAs": func() error { _, err := s.f.TakeOverAs(none, fence.Stamp{Token: 1}, "a"); return err },
			"NewFence": func() error {
				_, err := NewFence(none, s.session, FenceConfig{Keyspace: "app", Table: "shelf"})
				return err
			},
			"Query": func() error { return s.w.Query(none, "SELECT k FROM app.shelf WHERE id='a'").Exec() },
		} {
			if err := call(); !errors.Is(err, ownership.ErrInvalid) {
				s.Errorf("%s: %v", name, err)
			}
		}
	})
}

// A type may be called like a column, and a cast to it chooses no rows.
func TestDeletionByACast(t *testing.T) {
	onShelf(t, nil, func(s *shelf) {
		execute(s.T, s.session, `CREATE TABLE app.odd (id text, "text" int, v text, PRIMARY KEY (id, "text"))`)
		execute(s.T, s.session, AddColumns("app", "odd"))
		f, err := NewFence(s.Context(), s.session, FenceConfig{Keyspace: "app", Table: "odd"})
		if err != nil {
			s.Fatal(err)
		}
		w, err := f.TakeOverAs(s.Context(), fence.Stamp{Token: 7}, "a")
		if err != nil {
			s.Fatal(err)
		}
		for _, cql := range []string{
			`DELETE FROM app.odd WHERE id = (text)'a'`, `DELETE FROM app.odd WHERE id = (text) ?`,
			`DELETE FROM app.odd WHERE id = ( text )$$a$$ IF EXISTS`, `DELETE FROM app.odd WHERE id = (text)(text)'a'`,
		} {
			if v, err := w.Write(s.Context(), CQL(cql)); v != fence.NotApplied || !errors.Is(err, ownership.ErrInvalid) {
				s.Errorf("%s: %v, %v", cql, v, err)
			}
		}
		if v, err := w.Write(s.Context(), CQL(`DELETE FROM app.odd WHERE id = 'a' AND (text) > (1)`)); v != fence.Accepted {
			s.Errorf("a range: %v, %v", v, err)
		}
		if _, err := f.TakeOverAs(s.Context(), fence.Stamp{Token: 3}, "a"); !errors.Is(err, fence.ErrStale) {
			s.Errorf("token 3 after 7: %v", err)
		}
	})
}

// Where operations are recorded no range of rows is deleted: theirs can be in it.
// What had been done would be done again, and an outcome that they tell would be
// told wrongly.
func TestRangeDeletionsForgetNoOperation(t *testing.T) {
	onShelf(t, func(c *FenceConfig) { c.Table, c.Retention = "shop", time.Hour }, func(s *shelf) {
		for _, stmt := range []Statement{
			CQL("DELETE FROM app.shop WHERE id = ? AND k >= ?", "a", "b"),
			CQL("DELETE FROM app.shop WHERE id = ? AND k < 'q'", "a"),
			CQL("DELETE FROM app.shop WHERE id = ? AND (k) > ('a')", "a"),
		} {
			s.want(s.write(s.Context(), stmt), fence.NotApplied, ownership.ErrInvalid)
		}
		s.want(s.write(s.Context(), CQL("DELETE FROM app.shop WHERE id = ? AND k = ?", "a", "b")), fence.Accepted, nil)
	})
}

// All statements of a call have one timestamp: what is sure to lose something is
// refused.
func TestOneRowTwiceInACall(t *testing.T) {
	remove := func(k int) Statement { return CQL("DELETE FROM app.shelf WHERE id = ? AND k = ?", "a", k) }
	update := CQL("UPDATE app.shelf SET v = ? WHERE id = ? AND k = ?", "x", "a", 5)
	onShelf(t, nil, func(s *shelf) {
		for name, stmts := range map[string][]Statement{
			"deleted, then inserted": {remove(5), put(5, "new")},
			"updated, then deleted":  {update, remove(5)},
			"inserted twice":         {put(6, "b"), put(5, "x"), put(6, "a")},
		} {
			got := s.write(s.Context(), stmts...)
			if got.Verdict != fence.NotApplied || !errors.Is(got.err, ownership.ErrInvalid) {
				s.Errorf("%s: %v, %v", name, got.Verdict, got.err)
			}
		}
		s.want(s.write(s.Context(), remove(5), put(6, "a"), put(7, "b"), remove(8)), fence.Accepted, nil)
		s.want(s.write(s.Context(), put(5, "x"), update), fence.Accepted, nil)
	})
}

// A closed session does not open again: who waits for it is told so, be it behind
// another owner.
func TestClosedSessionEndsTheWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		t.Cleanup(func() { time.Sleep(time.Minute) }) // what gocql leaves behind
		c, cfg := cqlfake.Start(t, cqlfake.Options{Nodes: 3}), threefold()
		theirs, ours := session(t, c, cfg), session(t, c, cfg)
		if err := CreateSchema(t.Context(), theirs, cfg); err != nil {
			t.Fatal(err)
		}
		open := func(s *gocql.Session) *lease.Ownership {
			own, err := New(t.Context(), s, cfg)
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { _ = own.Close(context.Background()) })
			return own
		}
		rival, own := open(theirs), open(ours)
		held, err := rival.Acquire(t.Context(), "held")
		if err != nil {
			t.Fatal(err)
		}
		defer held.Release(context.Background())
		behind := make(chan error, 1)
		acquire := func(ctx context.Context, resource string) error {
			ctx, cancel := context.WithTimeout(ctx, time.Hour)
			defer cancel()
			_, err := own.Acquire(ctx, resource)
			return err
		}
		go func() { behind <- acquire(t.Context(), "held") }()
		mine, err := own.Acquire(t.Context(), "mine")
		if err != nil {
			t.Fatal(err)
		}
		time.Sleep(10 * time.Second)
		ours.Close()
		for name, err := range map[string]error{"behind an owner": <-behind, "a free one": acquire(t.Context(), "free")} {
			if !errors.Is(err, gocql.ErrSessionClosed) || errors.Is(err, context.DeadlineExceeded) {
				t.Errorf("%s: %v; want to hear at once that the session is closed", name, err)
			}
		}
		began := time.Now()
		for _, err := range []error{mine.Release(t.Context()), own.Close(t.Context())} {
			if !errors.Is(err, gocql.ErrSessionClosed) || !strings.Contains(fmt.Sprint(err), "close what uses it first") {
				t.Errorf("%v; want to hear what the order is", err)
			}
		}
		if took := time.Since(began); took > time.Second {
			t.Errorf("the end took %v", took)
		}
	})
}

// An authority that does not answer is called that, for the caller's own context
// goes on.
func TestSilenceIsNamed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		t.Cleanup(func() { time.Sleep(time.Minute) }) // what gocql leaves behind
		c, cfg := cqlfake.Start(t, cqlfake.Options{Nodes: 3}), threefold()
		s := session(t, c, cfg)
		if err := CreateSchema(t.Context(), s, cfg); err != nil {
			t.Fatal(err)
		}
		own, err := New(t.Context(), s, cfg)
		if err != nil {
			t.Fatal(err)
		}
		defer own.Close(context.Background())
		silence := cqlfake.Fault{Kind: cqlfake.Everything, Times: -1, Answer: cqlfake.NoAnswer}
		silence.If = func(r cqlfake.Request) bool { return len(r.Statements) > 0 && r.Statements[0].Keyspace == "app" }
		c.Inject(silence)
		defer c.Heal()
		if _, err := own.Holder(t.Context(), "r"); err == nil || !strings.Contains(err.Error(), "did not answer within Timing.RequestTimeout") {
			t.Error(err)
		}
	})
}
