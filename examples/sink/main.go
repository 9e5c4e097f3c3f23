// Command sink stores each payment of a Kafka topic in a Cassandra table exactly once, until Ctrl-C. Each partition of
// the topic has one partition of the table, which also holds the token and the offset.
//
//	go run ./examples/sink
package main

import (
	"context"
	"fmt"
	"strconv"
	"time"

	"github.com/gocql/gocql"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/examples/internal/example"
	"github.com/tenure-go/tenure/sink"
)

func main() { example.Main(run) }

func run(ctx context.Context, env *example.Env) error {
	table := cassandra.FenceConfig{Keyspace: "tenure_examples", Table: "ledger"}
	db, _, err := env.Cassandra(ctx,
		"CREATE TABLE IF NOT EXISTS tenure_examples.ledger (part int, entry bigint, account text, amount int, PRIMARY KEY (part, entry))",
		cassandra.AddColumns(table.Keyspace, table.Table), sink.AddColumns(table.Keyspace, table.Table))
	if err != nil {
		return err
	}
	brokers, group, err := env.Kafka("example-sink")
	if err != nil {
		return err
	}
	group.Owner, group.Topics = "sink-1", []string{"example-sink-payments"}
	if err := env.SendPayments(ctx, brokers, group.Topics...); err != nil {
		return err
	}
	go countRows(ctx, env, db)
	return sink.Run(ctx, sink.Config{Kafka: group, Client: []kgo.Opt{brokers}, Session: db, Table: table}, store)
}

// store returns the statements for one record.
func store(r *kgo.Record) ([]cassandra.Statement, error) {
	amount, err := strconv.Atoi(string(r.Value))
	if err != nil {
		return nil, fmt.Errorf("%w: %w", sink.ErrBadRecord, err)
	}
	return []cassandra.Statement{cassandra.CQL(
		"INSERT INTO tenure_examples.ledger (part, entry, account, amount) VALUES (?, ?, ?, ?)",
		r.Partition, r.Offset, string(r.Key), amount)}, nil
}

func countRows(ctx context.Context, env *example.Env, db *gocql.Session) {
	for last, rows := 0, 0; ctx.Err() == nil; time.Sleep(500 * time.Millisecond) {
		if db.Query("SELECT count(amount) FROM tenure_examples.ledger").WithContext(ctx).Scan(&rows) == nil && rows != last {
			env.Log.Printf("%d payments stored", rows)
			last = rows
		}
	}
}
