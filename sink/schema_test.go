package sink_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/cassandra/cqlfake"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/sink"
)

// A deployment repeats its schema changes with every release.
func TestDeployTwice(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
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
	})
}

func TestRecreatedTableWithOtherKeyName(t *testing.T) {
	layouts(t, func(w *world) {
		w.run("a", func(context.Context, *sink.State) (sink.Apply, error) {
			return func(r *kgo.Record) ([]cassandra.Statement, error) {
				return []cassandra.Statement{cassandra.CQL("INSERT INTO ledger (renamed, entry) VALUES (?, 'x')", w.place(r))}, nil
			}, nil
		}, w.neverReject)
		w.pay(1)
		time.Sleep(10 * time.Second)
		w.exec("DROP TABLE app.ledger")
		w.exec("CREATE TABLE app.ledger (renamed text, entry text, PRIMARY KEY (renamed, entry))")
		w.exec(cassandra.AddColumns("app", "ledger"))
		w.exec(sink.AddColumns("app", "ledger"))
		w.until("both records are written", func() bool {
			return w.db.Query("SELECT entry FROM app.ledger WHERE entry = 'x' ALLOW FILTERING").Iter().NumRows() == 2
		})
	})
}
