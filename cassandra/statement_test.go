package cassandra

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gocql/gocql"
	"github.com/scylladb/gocqlx/v2"

	"github.com/tenure-go/tenure/cassandra/cqlfake"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
)

// One statement that the server refuses only when it comes to it does not fail the
// group that it is in.
func TestOneBadStatementFailsItselfAlone(t *testing.T) {
	for _, refusal := range []*cqlfake.Error{
		{Code: cqlfake.CodeInvalid, Message: "no such column any more"},
		{Code: cqlfake.CodeWriteFailure}, // as of a mutation that is too large, or a function that fails
	} {
		withFixture(t, nil, func(s *fixture) {
			s.fail(cqlfake.Fault{Times: -1, Err: refusal, If: func(r cqlfake.Request) bool {
				for _, st := range r.Statements {
					for _, v := range st.Values {
						if string(v.Bytes) == "bad" {
							return true
						}
					}
				}
				return false
			}})
			var all []<-chan writeResult
			for k := range 20 {
				v := "good"
				if k == 13 {
					v = "bad"
				}
				all = append(all, s.start(func() writeResult { return s.write(s.Context(), put(k, v)) }))
			}
			for k, a := range all {
				got := <-a
				if k != 13 {
					s.want(got, fence.Accepted, nil)
				} else if got.Verdict != fence.NotApplied || got.err == nil {
					s.Errorf("the bad one: %v, %v", got.Verdict, got.err)
				}
			}
			if got := s.rows(); len(got) != 19 || got[13] != "" {
				s.Errorf("the partition holds %v", got)
			}
			s.want(s.write(s.Context(), put(13, "good")), fence.Accepted, nil)
		})
	}
}

// Statements of another partition are refused before they are queued.
func TestAnotherPartition(t *testing.T) {
	withFixture(t, nil, func(s *fixture) {
		prepared := s.c.Inject(cqlfake.Fault{Kind: cqlfake.KindPrepare, Times: -1, Statement: regexp.MustCompile("app.shelf")})
		got := s.write(s.Context(), CQL("INSERT INTO app.shelf (id, k, v) VALUES (?, ?, ?)", "b", 1, "x"))
		s.want(got, fence.NotApplied, ownership.ErrInvalid)
		if !strings.Contains(fmt.Sprint(got.err), "partition key is id = b: it must be that of app.shelf partition (a)") {
			s.Error(got.err)
		}
		if len(s.sizes()) != 0 {
			s.Error("it was sent")
		}
		n := prepared.Hits()
		for range 10 {
			s.want(s.write(s.Context(), put(1, "x")), fence.Accepted, nil)
		}
		if prepared.Hits() > n+2 { // the driver prepares the text and the fence's condition
			s.Errorf("%d requests to prepare one text", prepared.Hits()-n)
		}
	})
}

// A write that would go past the fence is refused, whatever it is handed to.
func TestPlainWritesAreRefused(t *testing.T) {
	withFixture(t, nil, func(s *fixture) {
		for _, cql := range []string{
			"INSERT INTO app.shelf (id, k, v) VALUES ('a', 1, 'plain')", "TRUNCATE app.shelf", "", "BEGIN BATCH",
			"/* SELECT */ DELETE FROM app.shelf WHERE id = 'a'", "-- SELECT",
		} {
			if err := s.w.Query(s.Context(), cql).Exec(); !errors.Is(err, ownership.ErrInvalid) || !strings.Contains(err.Error(), "must be a SELECT") {
				s.Errorf("%q: %v", cql, err)
			}
		}
		if len(s.rows()) != 0 {
			s.Errorf("the partition holds %v", s.rows())
		}
		x := gocqlx.NewSession(s.session)
		q := x.Query("INSERT INTO app.shelf (id, k, v) VALUES (?, ?, ?)", []string{"id", "k", "v"}).BindMap(map[string]any{"id": "a", "k": 1, "v": "x"})
		s.want(s.write(s.Context(), BoundQuery(q)), fence.Accepted, nil)
		got := s.write(s.Context(), BoundQuery(q.WithTimestamp(12)))
		if s.want(got, fence.NotApplied, ownership.ErrInvalid); !strings.Contains(fmt.Sprint(got.err), "must not set a timestamp") {
			s.Error(got.err)
		}
		var v string
		if err := s.w.Query(s.Context(), "/* trace */ SELECT v FROM app.shelf WHERE id = ? AND k = 1 -- x", "a").Scan(&v); err != nil || v != "x" {
			s.Errorf("%q, %v", v, err)
		}
	})
}

// People read keys as they wrote them, and not all of a long one.
func TestShow(t *testing.T) {
	if got := formatKey([]any{"eu", 7, true, strings.Repeat("x", 100)}); got != "(eu, 7, true, "+strings.Repeat("x", 60)+")" {
		t.Error(got)
	}
}

func TestInvalidWritesGetShortErrors(t *testing.T) {
	testutil.SkipIfShort(t)
	withFixture(t, func(c *FenceConfig) { c.MaxWriteBytes = 1 << 20 }, func(s *fixture) {
		const update = "UPDATE app.shelf SET n = ? WHERE id = ? AND k = ?"
		long := strings.Repeat("x", 1<<19)
		for want, stmts := range map[string][]Statement{
			"MaxStatements":     slices.Repeat([]Statement{CQL(update, 1, "a", 1)}, 100_000),
			"must be an INSERT": slices.Repeat([]Statement{CQL("nonsense")}, MaxStatements),
			"value of n":        slices.Repeat([]Statement{CQL(update, long, "a", 1)}, 100),
			"MaxWriteBytes":     {put(1, long), put(2, long)},
			"NamedValue":        {CQL(update, gocql.NamedValue("n", 1), "a", 1)},
			"typo":              {CQL("UPDATE app.shelf SET typo = 1 WHERE id = 'a' AND k = 1")},
			"partition key":     {CQL(update, 1, long, 1)},
		} {
			_, _, merge := s.w.merge(s.Context(), stmts)
			for _, err := range []error{merge, s.write(s.Context(), stmts...).err} {
				if !errors.Is(err, ErrStatement) || !strings.Contains(err.Error(), want) || len(err.Error()) > 2000 {
					s.Errorf("%s: %.2100v", want, err)
				}
			}
		}
		if sent := s.sizes(); len(sent) > 0 {
			s.Errorf("sent %v", sent)
		}
	})
}

// A type may be called like a column, and a cast to it chooses no rows.
func TestDeletionByACast(t *testing.T) {
	withFixture(t, nil, func(s *fixture) {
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
	withFixture(t, func(c *FenceConfig) { c.Table, c.Retention = "shop", time.Hour }, func(s *fixture) {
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
	withFixture(t, nil, func(s *fixture) {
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

// Bad input of a fence is ErrInvalid, whoever notices it, and changes nothing.
func TestFenceInput(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		cfg := testConfig()
		s := fakeSession(t, 3, cfg)
		_, err := NewFence(t.Context(), s, FenceConfig{Keyspace: "app", Table: "ledger"})
		wantFaults(t, err, "keyspace app is missing: it must exist")
		if err := CreateSchema(t.Context(), s, cfg); err != nil {
			t.Fatal(err)
		}
		_, err = NewFence(t.Context(), s, FenceConfig{Keyspace: "app", Table: "ledger"})
		wantFaults(t, err, "table app.ledger is missing: it must exist")
		execute(t, s, "CREATE TABLE app.ledger (id text, k int, v text, PRIMARY KEY (id, k))")
		execute(t, s, AddColumns("app", "ledger"))
		f, err := NewFence(t.Context(), s, FenceConfig{Keyspace: "app", Table: "ledger"})
		if err != nil {
			t.Fatal(err)
		}
		stamp := fence.Stamp{Resource: "r", Owner: "o", Token: 1}
		_, err = f.TakeOverAs(t.Context(), stamp, "")
		wantFaults(t, err, "id is empty: it must not be empty")
		_, err = f.TakeOverAs(t.Context(), stamp)
		wantFaults(t, err, "must have 1 value: id")
		_, err = f.TakeOverAs(t.Context(), stamp, 5.5)
		wantFaults(t, err, "id is 5.5")
		w, err := f.TakeOverAs(t.Context(), stamp, "a")
		if err != nil {
			t.Fatal(err)
		}
		const insert = "INSERT INTO app.ledger (id, k, v) VALUES (?, ?, ?)"
		for name, c := range map[string]struct {
			s    Statement
			want string
		}{
			"missing table":     {CQL("INSERT INTO app.other (id, k) VALUES ('a', 1)"), "table is app.other: it must be app.ledger"},
			"missing keyspace":  {CQL("INSERT INTO nowhere.ledger (id, k) VALUES ('a', 1)"), "table is nowhere.ledger: it must be app.ledger"},
			"syntax":            {CQL("INSERT INTO app.ledger (id, k VALUES (1)"), "statement 1"},
			"unknown column":    {CQL("UPDATE app.ledger SET w = ? WHERE id = ? AND k = ?", "x", "a", 1), "w"},
			"another partition": {CQL(insert, "b", 1, "x"), "partition"},
			"wrong type":        {CQL(insert, "a", "one", "x"), "value of k"},
			"too few values":    {CQL(insert, "a"), "statement 1: it has 3 markers and got 1 value; give one value for each marker"},
			"failed binding":    {Statement{err: errors.New("no field v")}, "no field v"},
		} {
			t.Log(name)
			v, err := w.Write(t.Context(), c.s)
			if v != fence.NotApplied {
				t.Errorf("verdict %v", v)
			}
			wantFaults(t, err, c.want)
			if strings.Contains(err.Error(), "CreateSchema") {
				t.Errorf("%v; CreateSchema does not help", err)
			}
		}
		if v, err := w.Write(t.Context(), CQL(insert, "a", 1, "x")); v != fence.Accepted {
			t.Fatalf("%v, %v; want the writer to go on", v, err)
		}
	})
}

func TestClusteringKeyLimit(t *testing.T) {
	inShop(t, func(s *fixture) {
		const insert = "INSERT INTO app.shop (id, k) VALUES ('a', "
		long := strings.Repeat("x", 1<<16)
		for _, stmt := range []Statement{
			CQL(insert+"?)", long), CQL(insert+"(text) ?)", long), CQL(insert + "'" + long + "')"), CQL("DELETE FROM app.shop WHERE id = 'a' AND k = :key", long),
		} {
			wantFaults(s.T, s.write(s.Context(), stmt).err, "clustering key is 655")
		}
		s.want(s.do(s.w, long, sell("x", "y")), fence.NotApplied, ErrStatement)
		s.want(s.write(s.Context(), CQL(insert+"?)", long[1:])), fence.Accepted, nil)
	})
}

func TestFencedTableNeedsNoKeyspace(t *testing.T) {
	withFixture(t, nil, func(s *fixture) {
		s.want(s.write(s.Context(), CQL("INSERT INTO shelf(id, k, v) VALUES (?, 1, 'x')", "a")), fence.Accepted, nil)
		for _, table := range []string{"SHELF", `/* from x */ "shelf"`, "app . shelf"} {
			var v string
			if err := s.w.Query(s.Context(), "SELECT v FROM "+table+" WHERE id = 'a' AND k = 1").Scan(&v); err != nil || v != "x" {
				s.Errorf("%s: %q, %v", table, v, err)
			}
		}
	})
}
