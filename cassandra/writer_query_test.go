package cassandra

import (
	"context"
	"maps"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/cassandra/cqlfake"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
)

// A coordinator that does not answer a query is left alone by the next one, as it is
// after a write: whoever only reads would otherwise ask it until the driver gives it up.
func TestQueryLeavesTheSilentAlone(t *testing.T) {
	withFixture(t, nil, func(s *fixture) {
		read := func() error {
			ctx, cancel := context.WithTimeout(s.Context(), time.Second)
			defer cancel()
			return s.w.Query(ctx, "SELECT * FROM app.shelf WHERE id = ?", "a").Exec()
		}
		ours := func(r cqlfake.Request) bool { return len(r.Statements) > 0 && r.Statements[0].Table == "shelf" }
		var node atomic.Pointer[cqlfake.Node]
		s.c.Observe(func(r cqlfake.Request) {
			if ours(r) {
				node.Store(r.Node)
			}
		})
		if err := read(); err != nil {
			s.Fatal(err)
		}
		s.c.Observe(nil)
		s.c.Inject(cqlfake.Fault{Node: node.Load(), Times: -1, Answer: cqlfake.NoAnswer, If: ours})
		if err := read(); err == nil {
			s.Fatal("another node was asked")
		}
		for range 3 {
			if err := read(); err != nil {
				s.Fatal(err)
			}
		}
	})
}

// A column was added, and another process has prepared the statement anew: the
// server knows it by the same id, and answers with more columns than this process
// was told of. What is read for the next write must not be mixed up by that.
func TestQueryAfterAlterTable(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		cfg := testConfig()
		c := cqlfake.Start(t, cqlfake.Options{Nodes: 1})
		cfg.Replication = map[string]int{"datacenter1": 1}
		cfg.AllowSingleReplica = true
		configured, other := session(t, c, cfg), session(t, c, cfg)
		cluster := c.ClusterConfig()
		testutil.Must(t, Configure(cluster, cfg))
		cluster.DisableSkipMetadata = false // Query must be safe without that setting.
		s := createSession(t, cluster)
		if err := CreateSchema(t.Context(), s, cfg); err != nil {
			t.Fatal(err)
		}
		execute(t, s, "CREATE TABLE app.ledger (id text, k int, total text, PRIMARY KEY (id, k))")
		execute(t, s, AddColumns("app", "ledger"))
		f, err := NewFence(t.Context(), s, FenceConfig{Keyspace: "app", Table: "ledger"})
		if err != nil {
			t.Fatal(err)
		}
		w, err := f.TakeOverAs(t.Context(), fence.Stamp{Resource: "r", Owner: "o", Token: 1}, "a")
		if err != nil {
			t.Fatal(err)
		}
		if v, err := w.Write(t.Context(), CQL("INSERT INTO app.ledger (id, k, total) VALUES (?, ?, ?)", "a", 1, "right")); v != fence.Accepted {
			t.Fatal(v, err)
		}
		const all = "SELECT * FROM app.ledger WHERE id = ?"
		read := func(q *gocql.Query) map[string]any {
			row := map[string]any{}
			if err := q.MapScan(row); err != nil {
				t.Error(err)
			}
			return maps.Clone(row)
		}
		read(w.Query(t.Context(), all, "a"))
		read(configured.Query(all, "a"))
		execute(t, other, "ALTER TABLE app.ledger ADD note text")
		read(other.Query(all, "a"))
		read(other.Query(w.Query(t.Context(), all, "a").Statement(), "a")) // The Writer sends another text.
		for _, q := range []*gocql.Query{w.Query(t.Context(), all, "a"), configured.Query(all, "a")} {
			if row := read(q); row["total"] != "right" {
				t.Errorf("read %v, want a total that is right", row)
			}
		}
	})
}

func TestQueryIsNeverDowngraded(t *testing.T) {
	withFixture(t, nil, func(s *fixture) {
		db := connectWith(s.T, s.c, testConfig(), func(c *gocql.ClusterConfig) {
			c.RetryPolicy = &gocql.DowngradingConsistencyRetryPolicy{ConsistencyLevelsToTry: []gocql.Consistency{gocql.One}}
		})
		var err error
		if s.f, err = NewFence(s.Context(), db, s.f.cfg); err != nil {
			s.Fatal(err)
		}
		w := s.takeOver(2)
		s.c.Inject(cqlfake.Fault{Table: "shelf", Answer: cqlfake.Timeout})
		weak := s.c.Inject(cqlfake.Fault{Table: "shelf", Times: -1, If: func(r cqlfake.Request) bool { return r.Consistency == gocql.One }})
		if err := w.Query(s.Context(), "SELECT v FROM app.shelf WHERE id = ?", "a").Exec(); err != nil || weak.Hits() > 0 {
			s.Errorf("%v, %d reads at ONE", err, weak.Hits())
		}
	})
}

// levelOf returns the consistency at which a writer's query reads.
func (s *fixture) levelOf(w *Writer, cql string) gocql.Consistency {
	s.Helper()
	query := w.Query(s.timeout(time.Minute), cql, "a")
	testutil.Must(s, query.Exec())
	return query.GetConsistency()
}

func TestQueryReadsAtQuorumOnlyWhereThatIsLinearizable(t *testing.T) {
	const serial = gocql.Consistency(gocql.Serial)
	withFixture(t, nil, func(s *fixture) {
		for cql, want := range map[string]gocql.Consistency{
			"SELECT v FROM shelf WHERE id = ?":       gocql.Quorum,
			`SELECT v FROM "app".Shelf WHERE id = ?`: gocql.Quorum,
			"SELECT v FROM app.shop WHERE id = ?":    serial,
		} {
			if got := s.levelOf(s.w, cql); got != want {
				s.Errorf("%s reads at %v, want %v", cql, got, want)
			}
		}
		execute(t, s.session, "ALTER TABLE app.shelf WITH read_repair = 'NONE'")
		if got := s.levelOf(s.takeOver(2), "SELECT v FROM shelf WHERE id = ?"); got != serial {
			s.Errorf("a table without read repair is read at %v", got)
		}
	})
}

// Without the wait, the write could apply after the query, and a deposit that is computed from the query would overwrite it.
func TestQuerySettlesAnUnknownWriteFirst(t *testing.T) {
	withFixture(t, nil, func(s *fixture) {
		s.fail(cqlfake.Fault{Answer: cqlfake.NoAnswer})
		s.want(s.write(s.timeout(time.Second), put(1, "late")), fence.Unknown, ownership.ErrUnknown)
		var v string
		testutil.Must(s, s.w.Query(s.timeout(time.Minute), "SELECT v FROM shelf WHERE id = ? AND k = 1", "a").Scan(&v))
		if v != "late" {
			s.Errorf("the query has read %q", v)
		}
	})
}
