package sink_test

import (
	"errors"
	"testing"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/cassandra/cqlfake"
	"github.com/tenure-go/tenure/sink"
)

// A deployment repeats its schema changes with every release.
func TestDeployTwice(t *testing.T) {
	cfg := cassandra.Config{Keyspace: "app", Replication: map[string]int{"datacenter1": 3}}
	db, err := cassandra.Connect(t.Context(), cqlfake.Start(t, cqlfake.Options{Nodes: 3}).ClusterConfig(), cfg)
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	for range 2 {
		err := errors.Join(cassandra.CreateSchema(t.Context(), db, cfg),
			db.Query("CREATE TABLE IF NOT EXISTS app.ledger (shard text, id int, amount int, PRIMARY KEY (shard, id))").Exec(),
			db.Query(cassandra.AddColumns("app", "ledger")).Exec(),
			db.Query(cassandra.AddOperationColumns("app", "ledger")).Exec(), db.Query(sink.AddColumns("app", "ledger")).Exec())
		if err != nil {
			t.Fatal(err)
		}
	}
}
