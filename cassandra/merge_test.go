package cassandra

import (
	"fmt"
	random "math/rand/v2"
	"strings"
	"testing"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/cassandra/internal/binder"
	"github.com/tenure-go/tenure/cassandra/internal/cqlcheck"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership/fence"
)

// mergeTable returns writers to partitions of a table that has all kinds of columns.
func mergeTable(t *testing.T) (s *gocql.Session, writer func(id int) *Writer) {
	t.Helper()
	cfg := testConfig()
	s = fakeSession(t, 1, cfg)
	execute(t, s, "CREATE KEYSPACE app WITH replication = {'class': 'NetworkTopologyStrategy', 'datacenter1': 1}")
	execute(t, s, "CREATE TABLE app.m (id int, row int, a int, b int, c set<int>, s int STATIC, PRIMARY KEY (id, row))")
	execute(t, s, AddColumns("app", "m"))
	f, err := NewFence(t.Context(), s, FenceConfig{Keyspace: "app", Table: "m"})
	if err != nil {
		t.Fatal(err)
	}
	return s, func(id int) *Writer {
		w, err := f.TakeOverAs(t.Context(), fence.Stamp{Resource: "m", Token: 1}, id)
		if err != nil {
			t.Fatal(err)
		}
		return w
	}
}

// Which writes go into one step, and what is left of them.
func TestMerge(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		_, writer := mergeTable(t)
		w := writer(1)
		set := func(row, a any) Statement { return CQL("UPDATE app.m SET a = ? WHERE id = ? AND row = ?", a, 1, row) }
		insert := func(row, a any) Statement { return CQL("INSERT INTO app.m (id, row, a) VALUES (?, ?, ?)", 1, row, a) }
		for name, c := range map[string]struct {
			writes [][]Statement
			n      int
			left   []Statement
			fault  string
		}{
			"none":                  {},
			"different rows":        {[][]Statement{{set(1, 1)}, {set(2, 2), insert(3, 3)}}, 2, []Statement{set(1, 1), set(2, 2), insert(3, 3)}, ""},
			"overwritten":           {[][]Statement{{set(1, 9)}, {insert(2, 1)}, {set(1, 2)}}, 3, []Statement{insert(2, 1), set(1, 2)}, ""},
			"inserted again":        {[][]Statement{{insert(1, 9)}, {insert(1, 2)}}, 2, []Statement{insert(1, 2)}, ""},
			"without effect":        {[][]Statement{{}, {set(1, 1)}, {}}, 3, []Statement{set(1, 1)}, ""},
			"overwritten in part":   {[][]Statement{{set(1, 9)}, {set(1, gocql.UnsetValue)}}, 1, []Statement{set(1, 9)}, ""},
			"another text":          {[][]Statement{{set(1, 9)}, {insert(1, 2)}}, 1, []Statement{set(1, 9)}, ""},
			"added to":              {[][]Statement{{CQL("UPDATE app.m SET c = c + ? WHERE id = ? AND row = ?", []int{1}, 1, 1)}, {CQL("UPDATE app.m SET c = c + ? WHERE id = ? AND row = ?", []int{2}, 1, 1)}}, 1, nil, ""},
			"conditions come alone": {[][]Statement{{CQL("UPDATE app.m SET a = ? WHERE id = ? AND row = ? IF a = ?", 1, 1, 1, 1)}, {set(2, 2)}}, 1, nil, ""},
			"conditions wait":       {[][]Statement{{set(2, 2)}, {CQL("UPDATE app.m SET a = ? WHERE id = ? AND row = ? IF a = ?", 1, 1, 1, 1)}}, 1, []Statement{set(2, 2)}, ""},
			"one is no good":        {[][]Statement{{set(1, 1)}, {set(2, "two")}, {set(3, 3)}}, 1, []Statement{set(1, 1)}, "value of a"},
			"another partition":     {[][]Statement{{CQL("UPDATE app.m SET a = ? WHERE id = ? AND row = ?", 1, 2, 1)}}, 0, nil, "partition key"},
		} {
			left, n, err := w.merge(t.Context(), c.writes...)
			if n != c.n || c.left != nil && fmt.Sprint(left) != fmt.Sprint(c.left) {
				t.Errorf("%s: %d of them: %v; want %d: %v", name, n, left, c.n, c.left)
			}
			if (err == nil) != (c.fault == "") || err != nil && !strings.Contains(err.Error(), c.fault) {
				t.Errorf("%s: %v; want %q", name, err, c.fault)
			}
		}
		many := make([][]Statement, 2*maxMergedRows)
		for i := range many {
			many[i] = []Statement{set(i, i)}
		}
		if _, n, err := w.merge(t.Context(), many...); n != maxMergedRows || err != nil {
			t.Errorf("%d of many (%v); want %d", n, err, maxMergedRows)
		}
	})
}

// Only an UPDATE that does nothing but assign leaves nothing of the one before.
func TestOverwrites(t *testing.T) {
	for cql, want := range map[string]bool{
		"UPDATE m SET a = ? WHERE id = ?":                                          true,
		"update \"app\" . \"M n\" USING TTL ? SET a = ?, \"b\" = ? WHERE id = ?":   true,
		"UPDATE m SET l = l + ? WHERE id = ?":                                      false,
		"UPDATE m SET a = ?, l[?] = ? WHERE id = ?":                                false,
		"UPDATE m SET l = l + ?, v = ' set a = ? where ' WHERE id = ?":             false,
		"UPDATE m SET l = l + ?, v = 'UPDATE m SET a = ? WHERE id' WHERE id = ?":   false,
		"UPDATE m USING TTL ? SET l = l + ?, v = $$ SET a = ? WHERE $$ WHERE id=?": false,
	} {
		if got := overwrites(Statement{text: cql}, binder.Bound{Statement: &binder.Statement{Statement: parse(t, cql)}}); got != want {
			t.Errorf("%s: %v", cql, got)
		}
	}
}

// Whatever is written, merged or one after the other, comes to the same.
func TestMergeIsOneAfterTheOther(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		s, writer := mergeTable(t)
		seed := testutil.Seed(t, testutil.Sized(1, random.Uint64()))
		r := random.New(random.NewPCG(seed, 0))
		value := func() any {
			switch r.IntN(8) {
			case 0:
				return nil
			case 1:
				return gocql.UnsetValue
			}
			return r.IntN(100)
		}
		statement := func() func(id int) Statement {
			row, v, x, kind := r.IntN(3), value(), value(), r.IntN(9)
			return func(id int) Statement {
				switch kind {
				case 0:
					return CQL("DELETE FROM app.m WHERE id = ? AND row = ?", id, row)
				case 1:
					return CQL("DELETE a FROM app.m WHERE id = ? AND row = ?", id, row)
				case 2:
					return CQL("INSERT INTO app.m (id, row, a) VALUES (?, ?, ?)", id, row, v)
				case 3:
					return CQL("INSERT INTO app.m (id, row, b, s) VALUES (?, ?, ?, ?)", id, row, v, x)
				case 4:
					return CQL("UPDATE app.m SET s = ? WHERE id = ?", v, id)
				case 5:
					return CQL("UPDATE app.m SET a = ?, b = 7 WHERE id = ? AND row = ?", v, id, row)
				case 6:
					return CQL("UPDATE app.m SET c = c + ? WHERE id = ? AND row = ?", []int{row}, id, row)
				case 7:
					return CQL("UPDATE app.m SET a = ?, b = ? WHERE id = ? AND row = ?", v, x, id, row)
				}
				return CQL("UPDATE app.m SET a = ? WHERE id = ? AND row = ?", v, id, row)
			}
		}
		read := func(id int) string {
			rows, err := s.Query("SELECT row, a, b, c, s FROM app.m WHERE id = ?", id).Iter().SliceMap()
			if err != nil {
				t.Fatal(err)
			}
			return fmt.Sprint(rows)
		}
		merged := 0
		for id := 0; id < 400 && !t.Failed(); id += 2 {
			together, single := writer(id), writer(id+1)
			var writes [][]Statement
			for range 2 + r.IntN(5) {
				st := statement()
				writes = append(writes, []Statement{st(id)})
				if _, err := single.Write(t.Context(), st(id+1)); err != nil {
					t.Fatal(err)
				}
			}
			for done := 0; done < len(writes); {
				stmts, n, err := together.merge(t.Context(), writes[done:]...)
				if err != nil {
					t.Fatal(err)
				}
				if _, err := together.Write(t.Context(), stmts...); err != nil {
					t.Fatal(err)
				}
				done, merged = done+n, merged+n-1
			}
			if a, b := read(id), read(id+1); a != b {
				t.Errorf("seed %d: %v\ncame to %s\ninstead of %s", seed, writes, a, b)
			}
		}
		if merged == 0 {
			t.Error("nothing was merged")
		}
	})
}

func parse(t *testing.T, cql string) *cqlcheck.Statement {
	t.Helper()
	s, err := cqlcheck.Parse(cql)
	if err != nil {
		t.Fatal(err)
	}
	return s
}
