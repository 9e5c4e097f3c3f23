package cassandra_test

import (
	"context"
	"fmt"
	"log"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/cassandra/cqlfake"
	"github.com/tenure-go/tenure/ownership"
)

// The owner of the resource "users" adds a user to two ordinary tables atomically.
func ExampleJournal() {
	ctx := context.Background()
	cluster, err := cqlfake.New(cqlfake.Options{Nodes: 3}) // A service passes gocql.NewCluster to Open instead.
	if err != nil {
		log.Fatal(err)
	}
	defer cluster.Close()

	cfg := cassandra.Config{
		Keyspace:    "app",
		Owner:       "replica-1",
		Replication: map[string]int{"datacenter1": 3}, // Open creates the keyspace.
	}
	db, err := cassandra.Open(ctx, cluster.ClusterConfig(), cfg)
	if err != nil {
		log.Fatal(err)
	}
	defer db.Close(context.WithoutCancel(ctx))
	err = db.ChangeSchema(ctx,
		`CREATE TABLE IF NOT EXISTS app.user (id int PRIMARY KEY, name text)`,
		`CREATE TABLE IF NOT EXISTS app.user_by_name (name text PRIMARY KEY, id int)`)
	if err != nil {
		log.Fatal(err)
	}
	journal, err := db.Journal(ctx, "user", "user_by_name")
	if err != nil {
		log.Fatal(err)
	}

	var id int
	err = ownership.Run(ctx, db, "users", func(ctx context.Context, t *ownership.Tenure) error {
		w, err := journal.TakeOver(ctx, t, t.Resource()) // From here on, earlier owners cannot write.
		if err != nil {
			return err
		}
		_, err = w.Write(ctx,
			cassandra.CQL(`INSERT INTO user (id, name) VALUES (?, ?)`, 7, "alice"),
			cassandra.CQL(`INSERT INTO user_by_name (name, id) VALUES (?, ?)`, "alice", 7))
		if err != nil {
			return err // The write may still have been applied.
		}
		query := w.Query(ctx, `SELECT id FROM user_by_name WHERE name = ?`, "alice")
		return query.Scan(&id)
	})
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println("alice has id", id)
	// Output: alice has id 7
}
