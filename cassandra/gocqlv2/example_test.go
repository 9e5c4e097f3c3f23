package gocqlv2_test

import (
	"context"
	"errors"
	"fmt"
	"log"

	v2 "github.com/apache/cassandra-gocql-driver/v2"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/cassandra/cqlfake"
	"github.com/tenure-go/tenure/cassandra/gocqlv2"
	"github.com/tenure-go/tenure/ownership"
)

func Example() {
	fake, err := cqlfake.New(cqlfake.Options{Nodes: 3, Users: map[string]string{"app": "secret"}})
	if err != nil {
		log.Fatal(err)
	}
	defer fake.Close()

	// The service's own configuration.
	cluster := v2.NewCluster(fake.Addresses()...)
	cluster.Dialer = fake
	cluster.Authenticator = v2.PasswordAuthenticator{Username: "app", Password: "secret"}
	cluster.PoolConfig.HostSelectionPolicy = v2.TokenAwareHostPolicy(v2.DCAwareRoundRobinPolicy("datacenter1"))

	if err := run(context.Background(), cluster); err != nil {
		fmt.Println(err)
	}
	// Output:
	// the account is new
	// entry 1 is due in month 1
	// entry 2 is due in month 2
}

func run(ctx context.Context, cluster *v2.ClusterConfig) error {
	converted, err := gocqlv2.ClusterConfig(cluster)
	if err != nil {
		return err
	}
	cfg := cassandra.Config{Keyspace: "app", Owner: "worker-1", Replication: map[string]int{"datacenter1": 3}}
	client, err := cassandra.Open(ctx, converted, cfg)
	if err != nil {
		return err
	}
	defer client.Close(ctx)

	err = client.ChangeSchema(ctx,
		"CREATE TABLE IF NOT EXISTS app.ledger (account uuid, entry int, due duration, PRIMARY KEY (account, entry))",
		cassandra.AddColumns("app", "ledger"))
	if err != nil {
		return err
	}
	ledger, err := client.Fence(ctx, "ledger")
	if err != nil {
		return err
	}
	account := v2.MustRandomUUID()
	t, err := client.Acquire(ctx, account.String())
	if err != nil {
		return err
	}
	defer t.Release(ctx)
	return book(ctx, ledger, t, account)
}

func book(ctx context.Context, ledger *cassandra.Fence, t *ownership.Tenure, account v2.UUID) error {
	w, err := ledger.TakeOver(ctx, t, gocqlv2.Value(account))
	if err != nil {
		return gocqlv2.Error(err)
	}
	const entries = "SELECT entry, due FROM ledger WHERE account = ? AND entry > ?"
	var entry int
	var due v2.Duration
	err = gocqlv2.Scan(w.Query(ctx, entries, gocqlv2.Values(account, 0)...), &entry, &due)
	if errors.Is(err, v2.ErrNotFound) {
		fmt.Println("the account is new")
	} else if err != nil {
		return err
	}

	const insert = "INSERT INTO ledger (account, entry, due) VALUES (?, ?, ?)"
	_, err = w.Write(ctx,
		gocqlv2.CQL(insert, account, entry+1, v2.Duration{Months: 1}),
		gocqlv2.CQL(insert, account, entry+2, v2.Duration{Months: 2}))
	if err != nil {
		return gocqlv2.Error(err)
	}

	rows := w.Query(ctx, entries, gocqlv2.Values(account, 0)...).Iter()
	for dest := gocqlv2.Into(&entry, &due); rows.Scan(dest...); {
		fmt.Printf("entry %d is due in month %d\n", entry, due.Months)
	}
	return gocqlv2.Error(rows.Close())
}
