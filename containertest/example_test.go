package containertest_test

import (
	"context"
	"fmt"
	"log"

	"github.com/testcontainers/testcontainers-go"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/containertest"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/ownership"
)

// The whole way of a test: a server, a table of the service with a fence, and a write under a tenure.
func ExampleStartCassandra() {
	ctx := context.Background()
	server, err := containertest.StartCassandra(ctx, cassandra.Config{Keyspace: "app", Owner: "test"})
	if err != nil {
		log.Fatal(err)
	}
	defer server.Close()
	db, err := cassandra.Connect(ctx, server.Cluster(), server.Config)
	if err != nil {
		log.Fatal(err)
	}
	defer db.Close()
	for _, cql := range []string{
		`CREATE TABLE IF NOT EXISTS app.ledger (shard text, id int, amount int, PRIMARY KEY (shard, id))`,
		cassandra.AddColumns("app", "ledger"),
	} {
		if err := db.Query(cql).Exec(); err != nil {
			log.Fatal(err)
		}
	}

	own, err := cassandra.New(ctx, db, server.Config)
	if err != nil {
		log.Fatal(err)
	}
	defer own.Close(ctx)
	ledger, err := cassandra.NewFence(ctx, db, cassandra.FenceConfig{Keyspace: "app", Table: "ledger", AllowSingleReplica: true})
	if err != nil {
		log.Fatal(err)
	}
	tenure, err := own.Acquire(ctx, "shard-7")
	if err != nil {
		log.Fatal(err)
	}
	defer tenure.Release(ctx)
	w, err := ledger.TakeOver(ctx, tenure, "shard-7")
	if err != nil {
		log.Fatal(err)
	}
	verdict, err := w.Write(ctx, cassandra.CQL(`INSERT INTO app.ledger (shard, id, amount) VALUES (?, ?, ?)`, "shard-7", 1, 100))
	fmt.Println(verdict, err)
	// Output: accepted <nil>
}

func ExampleStartKafka() {
	ctx := context.Background()
	server, err := containertest.StartKafka(ctx, kafka.Config{Group: "billing", Topics: []string{"payments"}, Owner: "test"})
	if err != nil {
		log.Fatal(err)
	}
	defer server.Close()
	own, err := kafka.New(ctx, server.Config, server.Seeds())
	if err != nil {
		log.Fatal(err)
	}
	defer own.Close(ctx)
	tenure, err := own.Acquire(ctx, "payments/0")
	if err != nil {
		log.Fatal(err)
	}
	defer tenure.Release(ctx)
	fmt.Println(tenure.State() == ownership.Held, tenure.Token() > 0)
	// Output: true true
}

// An option selects another version of Cassandra.
func ExampleStartCassandra_image() {
	cfg := cassandra.Config{Keyspace: "app", Owner: "test"}
	image := testcontainers.WithImage("cassandra:4.1")
	server, err := containertest.StartCassandra(context.Background(), cfg, image)
	if err != nil {
		log.Fatal(err)
	}
	defer server.Close()
}

// An option gives each topic 12 partitions.
func ExampleStartKafka_partitions() {
	cfg := kafka.Config{Group: "billing", Topics: []string{"payments"}, Owner: "test"}
	partitions := testcontainers.WithEnv(map[string]string{"KAFKA_NUM_PARTITIONS": "12"})
	broker, err := containertest.StartKafka(context.Background(), cfg, partitions)
	if err != nil {
		log.Fatal(err)
	}
	defer broker.Close()
}
