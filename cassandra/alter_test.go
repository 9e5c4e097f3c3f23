package cassandra

import (
	"maps"
	"testing"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/cassandra/cqlfake"
	"github.com/tenure-go/tenure/ownership/fence"
)

// A column was added, and another process has prepared the statement anew: the
// server knows it by the same id, and answers with more columns than this process
// was told of. What is read for the next write must not be mixed up by that.
func TestQueryAfterAlterTable(t *testing.T) {
	cfg := threefold()
	c := cqlfake.Start(t, cqlfake.Options{Nodes: 1})
	cfg.Replication = map[string]int{"datacenter1": 1}
	cfg.AllowSingleReplica = true
	configured, other := session(t, c, cfg), session(t, c, cfg)
	s, err := c.ClusterConfig().CreateSession() // Query must be safe without Configure
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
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
	for _, q := range []*gocql.Query{w.Query(t.Context(), all, "a"), configured.Query(all, "a")} {
		if row := read(q); row["total"] != "right" {
			t.Errorf("read %v, want a total that is right", row)
		}
	}
}
