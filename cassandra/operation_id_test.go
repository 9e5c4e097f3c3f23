package cassandra

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tenure-go/tenure/cassandra/cqlfake"
	"github.com/tenure-go/tenure/cassandra/internal/cqlclient"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
	"github.com/tenure-go/tenure/ownership/lease"
	"github.com/tenure-go/tenure/ownership/memory"
)

// inShop runs a test on a table whose writer takes operations.
func inShop(t *testing.T, test func(*fixture)) {
	withFixture(t, func(c *FenceConfig) { c.Table, c.Retention = "shop", time.Hour }, test)
}

func sell(k, v string) Statement {
	return CQL("INSERT INTO app.shop (id, k, v) VALUES (?, ?, ?)", "a", k, v)
}

func (s *fixture) do(w *Writer, id string, st ...Statement) writeResult {
	v, err := w.Do(s.Context(), Operation{ID: id, Statements: st})
	return writeResult{v, err}
}

// sold reads the partition, without the rows of operations.
func (s *fixture) sold() map[string]string {
	s.Helper()
	iter := s.session.Query("SELECT k, v FROM app.shop WHERE id = 'a'").Iter()
	got := map[string]string{}
	var k, v string
	for iter.Scan(&k, &v) {
		if k != "" && !strings.HasPrefix(k, operationPrefix) {
			got[k] = v
		}
		k, v = "", ""
	}
	if err := iter.Close(); err != nil {
		s.Fatal(err)
	}
	return got
}

func (s *fixture) wantSold(want string) {
	s.Helper()
	if got := fmt.Sprint(s.sold()); got != want {
		s.Errorf("the partition holds %s, want %s", got, want)
	}
}

// An operation takes effect once, however often it is delivered and by whom. It is
// recorded with its token and its batch, under a TTL; after that it takes effect
// again.
func TestOperationTakesEffectOnce(t *testing.T) {
	inShop(t, func(s *fixture) {
		s.want(s.do(s.w, "1", sell("x", "first")), fence.Accepted, nil)
		s.want(s.do(s.w, "1", sell("x", "again")), fence.Duplicate, nil)
		s.want(s.do(s.takeOver(2), "1", sell("x", "redelivered")), fence.Duplicate, nil)
		s.wantSold("map[x:first]")
		var token int64
		var batch string
		var ttl int
		if err := s.session.Query("SELECT op_token, op_batch, ttl(op_batch) FROM app.shop WHERE id = 'a' AND k = 'op/1'").Scan(&token, &batch, &ttl); err != nil ||
			token != 1 || batch == "" || ttl < 3590 || ttl > 3600 {
			s.Errorf("token %d, batch %q, ttl %d, %v", token, batch, ttl, err)
		}
		time.Sleep(time.Hour)
		s.want(s.do(s.takeOver(3), "1", sell("x", "forgotten")), fence.Accepted, nil)
		s.wantSold("map[x:forgotten]")
	})
}

// Deliveries of one operation at the same time are one in the group: the server's
// check would let all of them pass.
func TestOperationTwiceInAGroup(t *testing.T) {
	inShop(t, func(s *fixture) {
		first := s.start(func() writeResult { return s.write(s.Context(), sell("0", "x")) })
		var all []<-chan writeResult
		for i := range 5 {
			all = append(all, s.start(func() writeResult { return s.do(s.w, "1", sell("x", fmt.Sprint(i))) }))
		}
		other := s.start(func() writeResult { return s.do(s.w, "2", sell("y", "y")) })
		s.want(<-first, fence.Accepted, nil)
		s.want(<-all[0], fence.Accepted, nil)
		for _, a := range all[1:] {
			s.want(<-a, fence.Duplicate, nil)
		}
		s.want(<-other, fence.Accepted, nil)
		s.wantSold("map[0:x x:0 y:y]")
		if got := fmt.Sprint(s.sizes()); got != "[1 2]" {
			s.Errorf("batches of %s rows", got)
		}
		s.idle()
	})
	// Where the first is not applied, it is the turn of the next.
	inShop(t, func(s *fixture) {
		first := s.start(func() writeResult { return s.write(s.Context(), sell("0", "x")) })
		refused := CQL("UPDATE app.shop SET v = 'no' WHERE id = ? AND k = ? IF v = 'y'", "a", "0")
		a := s.start(func() writeResult { return s.do(s.w, "1", refused) })
		ctx, cancel := context.WithCancel(s.Context())
		b := s.start(func() writeResult {
			v, err := s.w.Do(ctx, Operation{"1", []Statement{sell("x", "b")}})
			return writeResult{v, err}
		})
		c := s.start(func() writeResult { return s.do(s.w, "1", sell("x", "c")) })
		d := s.start(func() writeResult { return s.do(s.w, "1", sell("x", "d")) })
		<-first
		time.Sleep(5 * time.Millisecond)
		cancel() // its twin is under way, it is not
		s.want(<-b, fence.NotApplied, context.Canceled)
		s.want(<-a, fence.NotApplied, ErrCondition)
		s.want(<-c, fence.Accepted, nil)
		s.want(<-d, fence.Duplicate, nil)
		s.wantSold("map[0:x x:c]")
		s.idle()
	})
}

// One that was done before does not fail the others of its group.
func TestDuplicateDoesNotFailItsGroup(t *testing.T) {
	inShop(t, func(s *fixture) {
		s.want(s.do(s.w, "1", sell("x", "first")), fence.Accepted, nil)
		s.want(s.do(s.w, "2", sell("y", "first")), fence.Accepted, nil)
		s.sizes()
		first := s.start(func() writeResult { return s.write(s.Context(), sell("0", "x")) })
		var all []<-chan writeResult
		for i := range 9 {
			all = append(all, s.start(func() writeResult { return s.do(s.w, fmt.Sprint(i), sell(fmt.Sprint(10+i), "new")) }))
		}
		<-first
		for i, a := range all {
			want := fence.Accepted
			if i == 1 || i == 2 {
				want = fence.Duplicate
			}
			s.want(<-a, want, nil)
		}
		s.wantSold("map[0:x 10:new 13:new 14:new 15:new 16:new 17:new 18:new x:first y:first]")
		// The one answer names both, and the others go again together.
		if got := fmt.Sprint(s.sizes()); got != "[1 9 7]" {
			s.Errorf("batches of %s rows", got)
		}
	})
}

// A caller who has left is not written for any more: of a group that was refused
// only those are sent again who still wait.
func TestRefusedGroupForgetsWhoLeft(t *testing.T) {
	inShop(t, func(s *fixture) {
		s.want(s.do(s.w, "1", sell("x", "first")), fence.Accepted, nil)
		first := s.start(func() writeResult { return s.write(s.Context(), sell("0", "x")) })
		ctx, cancel := context.WithCancel(s.Context())
		a := s.start(func() writeResult { return s.do(s.w, "1", sell("x", "again")) })
		b := s.start(func() writeResult {
			v, err := s.w.Write(ctx, sell("y", "left"))
			return writeResult{v, err}
		})
		c := s.start(func() writeResult { return s.do(s.w, "2", sell("z", "stays")) })
		<-first
		time.Sleep(5 * time.Millisecond)
		cancel()
		gone := <-b
		s.want(gone, fence.Unknown, ownership.ErrUnknown)
		s.want(<-a, fence.Duplicate, nil)
		s.want(<-c, fence.Accepted, nil)
		v, err := s.w.Settle(s.Context(), gone.err)
		s.want(writeResult{v, err}, fence.NotApplied, context.Canceled)
		s.wantSold("map[0:x x:first z:stays]")
		s.idle()
	})
}

// Stale wins over duplicate, and says what became of the operation.
func TestStaleWinsOverDuplicate(t *testing.T) {
	inShop(t, func(s *fixture) {
		s.want(s.do(s.w, "1", sell("x", "first")), fence.Accepted, nil)
		newer := s.takeOver(2)
		s.want(s.do(newer, "2", sell("y", "newer")), fence.Accepted, nil)
		// One group, of which each hears what is true of its own.
		var all []<-chan writeResult
		calls := []struct {
			id   string
			want ownership.Outcome
		}{{"1", ownership.Applied}, {"2", ownership.Applied}, {"3", ownership.NotApplied}, {"", ownership.NotApplied}}
		s.w.queue.RecordBatch(len(calls), time.Second)
		for _, c := range calls {
			all = append(all, s.start(func() writeResult {
				if c.id == "" {
					return s.write(s.Context(), sell("z", "late"))
				}
				return s.do(s.w, c.id, sell("x"+c.id, "late"))
			}))
		}
		for i, a := range all {
			got := <-a
			s.want(got, fence.Stale, fence.ErrStale)
			var stale *fence.StaleError
			if !errors.As(got.err, &stale) || stale.Token != 1 || stale.Current != 2 || stale.Ahead {
				s.Errorf("call %d: %+v", i, stale)
			} else if stale.Applied != calls[i].want {
				s.Errorf("call %d: had been %v, want %v", i, stale.Applied, calls[i].want)
			}
		}
		s.wantSold("map[x:first y:newer]")
	})
}

// A refusal of a token whose tenure is held says that the authority is behind.
func TestFenceIsAhead(t *testing.T) {
	inShop(t, func(s *fixture) {
		own, err := memory.New("worker")
		if err != nil {
			s.Fatal(err)
		}
		defer own.Close(context.Background())
		tenure, err := own.Acquire(s.Context(), "r")
		if err != nil {
			s.Fatal(err)
		}
		s.takeOver(50)
		_, err = s.f.TakeOver(s.Context(), tenure, "a")
		var stale *fence.StaleError
		if !errors.As(err, &stale) || !stale.Ahead || stale.Current != 50 || !strings.Contains(err.Error(), "TokenFloor") {
			s.Errorf("%v; want it to say that the fence is ahead", err)
		}
		w, err := s.f.TakeOver(s.Context(), tenure, "b")
		if err != nil {
			s.Fatal(err)
		}
		if _, err := s.f.TakeOverAs(s.Context(), fence.Stamp{Resource: "other", Token: 60}, "b"); err != nil {
			s.Fatal(err)
		}
		v, err := w.Write(s.Context(), CQL("INSERT INTO app.shop (id, k) VALUES (?, ?)", "b", "x"))
		if s.want(writeResult{v, err}, fence.Stale, fence.ErrStale); !errors.As(err, &stale) || !stale.Ahead || stale.Current != 60 {
			s.Errorf("%v; want it to say that the fence is ahead", err)
		}
		if err := tenure.Release(s.Context()); err != nil {
			s.Fatal(err)
		}
		v, err = w.Write(s.Context(), CQL("INSERT INTO app.shop (id, k) VALUES (?, ?)", "b", "x"))
		s.want(writeResult{v, err}, fence.Stale, fence.ErrStale)
	})
}

// When others have written since, the rows of operations tell what the fence's own
// columns do not any more.
func TestOperationRowsSettleWhatIsCovered(t *testing.T) {
	for _, arrives := range []bool{true, false} {
		inShop(t, func(s *fixture) {
			s.fail(cqlfake.Fault{Answer: cqlfake.NoAnswer, Apply: arrives})
			ctx, cancel := context.WithTimeout(s.Context(), 100*time.Millisecond)
			defer cancel()
			v, err := s.w.Do(ctx, Operation{"1", []Statement{sell("x", "covered")}})
			s.want(writeResult{v, err}, fence.Unknown, ownership.ErrUnknown)
			newer := s.takeOver(2)
			for i := range 3 {
				s.want(s.do(newer, fmt.Sprint("newer", i), sell("y", "y")), fence.Accepted, nil)
			}
			lost := s.c.Inject(cqlfake.Fault{Answer: cqlfake.Timeout, If: func(r cqlfake.Request) bool { return !r.Conditional() }})
			v, err = s.w.Settle(s.Context(), err)
			if arrives {
				s.want(writeResult{v, err}, fence.Accepted, nil)
				s.wantSold("map[x:covered y:y]")
			} else {
				var stale *fence.StaleError
				if s.want(writeResult{v, err}, fence.Stale, fence.ErrStale); !errors.As(err, &stale) || stale.Applied != ownership.NotApplied {
					s.Errorf("%v; want that it had not been applied", err)
				}
				s.wantSold("map[y:y]")
			}
			if lost.Hits() != 1 {
				s.Error("the read of the rows was not lost")
			}
			s.want(s.do(s.w, "2", sell("x", "late")), fence.Stale, fence.ErrStale)
		})
	}
	// But not for longer than they are sure to be there.
	inShop(t, func(s *fixture) {
		s.fail(cqlfake.Fault{Answer: cqlfake.NoAnswer, Apply: true})
		ctx, cancel := context.WithTimeout(s.Context(), 100*time.Millisecond)
		defer cancel()
		v, err := s.w.Do(ctx, Operation{"1", []Statement{sell("x", "covered")}})
		s.want(writeResult{v, err}, fence.Unknown, ownership.ErrUnknown)
		newer := s.takeOver(2)
		for range 3 {
			s.want(s.do(newer, uniqueID(), sell("y", "y")), fence.Accepted, nil)
		}
		time.Sleep(2 * time.Hour)
		v, err = s.w.Settle(s.Context(), err)
		s.want(writeResult{v, err}, fence.Unknown, ownership.ErrUnknown)
		if !strings.Contains(fmt.Sprint(err), "permanently") {
			s.Error(err)
		}
		v, err = s.w.Settle(s.Context(), err) // there is nothing more to find out
		if s.want(writeResult{v, err}, fence.Unknown, ownership.ErrUnknown); errors.Is(err, ownership.ErrInvalid) {
			s.Error(err)
		}
	})
}

func randomID() cqlclient.UUID { return cqlclient.UUID(lease.NewID()) }

func uniqueID() string { return randomID().String() }

// What is wrong with operations is said before anything is sent.
func TestOperationInput(t *testing.T) {
	inShop(t, func(s *fixture) {
		for name, c := range map[string]struct {
			id   string
			st   []Statement
			want string
		}{
			"no id":         {"", []Statement{sell("x", "x")}, "operation id is empty"},
			"no statements": {"1", nil, "must be at least one"},
			"both":          {"", nil, "must be at least one"},
			"its own row":   {"1", []Statement{sell("op/1", "x")}, "must not write to the row that records it"},
			"column":        {"1", []Statement{CQL("UPDATE app.shop SET op_token = ? WHERE id = ? AND k = ?", 1, "a", "x")}, "must not name op_token"},
		} {
			got := s.do(s.w, c.id, c.st...)
			s.want(got, fence.NotApplied, ownership.ErrInvalid)
			if !strings.Contains(fmt.Sprint(got.err), c.want) {
				s.Errorf("%s: %v; want %q", name, got.err, c.want)
			}
		}
		// A row that is there and records nothing is no operation.
		s.want(s.write(s.Context(), sell("op/2", "mine")), fence.Accepted, nil)
		s.want(s.do(s.w, "2", sell("x", "x")), fence.NotApplied, errOperationRowTaken)
		if len(s.sold()) != 0 {
			s.Errorf("the partition holds %v", s.sold())
		}
		s.idle()
	})
	withFixture(t, nil, func(s *fixture) {
		got := s.do(s.w, "1", put(1, "x"))
		s.want(got, fence.NotApplied, ownership.ErrInvalid)
		if !strings.Contains(fmt.Sprint(got.err), "AddOperationColumns") {
			s.Error(got.err)
		}
	})
}

// A fence of operations says all that is wrong with it.
func TestOperationConfig(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		testutil.Linger(t)
		c := cqlfake.Start(t, cqlfake.Options{})
		s := session(t, c, Config{Keyspace: "app"})
		execute(t, s, "CREATE KEYSPACE app WITH replication = {'class': 'SimpleStrategy', 'replication_factor': 1}")
		execute(t, s, "CREATE TABLE app.wide (id text, day int, n int, at uuid, op_token text, PRIMARY KEY (id, day, n, at))")
		execute(t, s, "CREATE TABLE app.good (id text, day int, at blob, v text, PRIMARY KEY (id, day, at))")
		for _, table := range []string{"wide", "good"} {
			execute(t, s, AddColumns("app", table))
		}
		key := func(values ...any) func(string) []any { return func(string) []any { return values } }
		open := func(table string, retention time.Duration, key func(string) []any) error {
			_, err := NewFence(t.Context(), s, FenceConfig{Keyspace: "app", Table: table, Retention: retention, OperationKey: key})
			return err
		}
		wantFaults(t, open("wide", 1500*time.Millisecond, nil), "Retention is 1.5s: it must be whole seconds, from 1m0s to")
		wantFaults(t, open("wide", -time.Hour, nil), "Retention is -1h0m0s")
		wantFaults(t, open("wide", 0, key()), "Retention is 0: it must be set together with OperationKey")
		err := open("wide", time.Hour, nil)
		wantFaults(t, err, "column op_token of table app.wide is regular text: it must be bigint")
		wantFaults(t, err, "table app.wide is without a column op_batch: it must have it, uuid; run the statement of AddOperationColumns")
		wantFaults(t, err, "OperationKey is nil: it must be set")
		execute(t, s, AddOperationColumns("app", "good"))
		wantFaults(t, open("good", time.Hour, key(1)), "must have 2 values: day, at")
		wantFaults(t, open("good", time.Hour, key("x", "y")), "must have the type int for day")
		wantFaults(t, open("good", time.Hour, key(1, nil)), "at must not be null")
		wantFaults(t, open("good", time.Hour, key(1, "x")), "must be deterministic and return a different key for each id")
		wantFaults(t, open("good", time.Hour, func(string) []any { panic("no") }), "panicked: no")
		n := 0
		wantFaults(t, open("good", time.Hour, func(string) []any { n++; return []any{n, "x"} }), "a different key for each id")

		f, err := NewFence(t.Context(), s, FenceConfig{Keyspace: "app", Table: "good", Retention: time.Hour,
			OperationKey: func(id string) []any { return []any{-1, id} }})
		if err != nil {
			t.Fatal(err)
		}
		w, err := f.TakeOverAs(t.Context(), fence.Stamp{Resource: "r", Token: 1}, "a")
		if err != nil {
			t.Fatal(err)
		}
		for _, want := range []fence.Verdict{fence.Accepted, fence.Duplicate} {
			v, err := w.Do(t.Context(), Operation{"1", []Statement{CQL("INSERT INTO app.good (id, day, at, v) VALUES (?, ?, ?, ?)", "a", 1, "x", "x")}})
			if v != want || err != nil {
				t.Errorf("%v, %v; want %v", v, err, want)
			}
		}
	})
}
