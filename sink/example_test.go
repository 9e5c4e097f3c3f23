package sink_test

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/gocql/gocql"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/cassandra/cqlfake"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/sink"
)

// servers starts a Kafka and a Cassandra within this process. A program has its own.
func servers(ctx context.Context) (brokers kgo.Opt, db *gocql.Session, stop func()) {
	k, err := kfake.NewCluster(kfake.NumBrokers(3), kfake.SeedTopics(2, "payments"))
	if err != nil {
		panic(err)
	}
	c, err := cqlfake.New(cqlfake.Options{Nodes: 3})
	if err != nil {
		panic(err)
	}
	db, err = cassandra.Connect(ctx, c.ClusterConfig(), cassandra.Config{Keyspace: "app"})
	if err != nil {
		panic(err)
	}
	return kgo.SeedBrokers(k.ListenAddrs()...), db, func() { db.Close(); c.Close(); k.Close() }
}

// pay sends a hundred payments of ten accounts.
func pay(ctx context.Context, brokers kgo.Opt) error {
	client, err := kgo.NewClient(brokers)
	if err != nil {
		return err
	}
	defer client.Close()
	for i := range 100 {
		client.Produce(ctx, &kgo.Record{Topic: "payments", Key: fmt.Append(nil, "account-", i%10), Value: fmt.Append(nil, i)}, nil)
	}
	return client.Flush(ctx)
}

// untilThere ends a context when the ledger has so many payments.
func untilThere(ctx context.Context, db *gocql.Session, n int) context.Context {
	ctx, stop := context.WithCancel(ctx)
	go func() {
		defer stop()
		for count := 0; count < n && ctx.Err() == nil; time.Sleep(10 * time.Millisecond) {
			_ = db.Query("SELECT count(amount) FROM app.ledger").Scan(&count)
		}
	}()
	return ctx
}

// Payments become rows of a ledger, and each is there once.
func ExampleRun() {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	brokers, db, stop := servers(ctx)
	defer stop()

	// Once, at deployment: partition n of the table has the state of partition n of the topic.
	group := kafka.Config{Group: "ledger", Topics: []string{"payments"}, Owner: "worker-1"}
	err := pay(ctx, brokers)
	for _, text := range []string{
		"CREATE KEYSPACE IF NOT EXISTS app WITH replication = {'class': 'NetworkTopologyStrategy', 'datacenter1': 3}",
		"CREATE TABLE IF NOT EXISTS app.ledger (part int, entry bigint, account text, amount int, PRIMARY KEY (part, entry))",
		cassandra.AddColumns("app", "ledger"),
		sink.AddColumns("app", "ledger"),
	} {
		err = errors.Join(err, db.Query(text).Exec())
	}
	if err != nil {
		fmt.Println(err)
		return
	}

	// In every worker.
	err = sink.Run(untilThere(ctx, db, 100), sink.Config{
		Kafka:   group,
		Client:  []kgo.Opt{brokers},
		Session: db,
		Table:   cassandra.FenceConfig{Keyspace: "app", Table: "ledger"},
	}, func(r *kgo.Record) ([]cassandra.Statement, error) {
		amount, err := strconv.Atoi(string(r.Value))
		if err != nil {
			return nil, fmt.Errorf("%w: %w", sink.ErrBadRecord, err)
		}
		return []cassandra.Statement{cassandra.CQL(
			"INSERT INTO app.ledger (part, entry, account, amount) VALUES (?, ?, ?, ?)", r.Partition, r.Offset, string(r.Key), amount)}, nil
	})
	fmt.Println(err)

	entries, sum, amount := 0, 0, 0
	rows := db.Query("SELECT amount FROM app.ledger").Iter()
	for rows.Scan(&amount) {
		entries, sum = entries+1, sum+amount
	}
	fmt.Println(entries, "entries, sum", sum, rows.Close())
	// Output:
	// <nil>
	// 100 entries, sum 4950 <nil>
}

// Each account has a partition of the table, with its balance and what changed it. The
// balance is kept in memory, and read when the account is taken over.
func ExampleRunStateful() {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	brokers, db, stop := servers(ctx)
	defer stop()

	group := kafka.Config{Group: "ledger", Topics: []string{"payments"}, Owner: "worker-1"}
	err := pay(ctx, brokers)
	for _, text := range []string{
		"CREATE KEYSPACE IF NOT EXISTS app WITH replication = {'class': 'NetworkTopologyStrategy', 'datacenter1': 3}",
		"CREATE TABLE IF NOT EXISTS app.ledger (account text, balance int STATIC, entry bigint, amount int, PRIMARY KEY (account, entry))",
		cassandra.AddColumns("app", "ledger"),
		sink.AddColumns("app", "ledger"),
		sink.CreateOffsetTable("app"), // for Config.Key
	} {
		err = errors.Join(err, db.Query(text).Exec())
	}
	if err != nil {
		fmt.Println(err)
		return
	}

	err = sink.RunStateful(untilThere(ctx, db, 100), sink.Config{
		Kafka:   group,
		Client:  []kgo.Opt{brokers},
		Session: db,
		Table:   cassandra.FenceConfig{Keyspace: "app", Table: "ledger"},
		Key:     func(r *kgo.Record) []any { return []any{string(r.Key)} },
	}, func(ctx context.Context, s *sink.State) (sink.Apply, error) {
		var balance int
		if err := s.Query(ctx, "SELECT balance FROM app.ledger WHERE account = ? LIMIT 1", s.Key...).Scan(&balance); err != nil {
			return nil, err
		}
		return func(r *kgo.Record) ([]cassandra.Statement, error) {
			amount, err := strconv.Atoi(string(r.Value))
			if err != nil {
				return nil, fmt.Errorf("%w: %w", sink.ErrBadRecord, err) // before anything is changed
			}
			balance += amount
			return []cassandra.Statement{ // two, so that of many balances in one step the last is written
				cassandra.CQL("INSERT INTO app.ledger (account, entry, amount) VALUES (?, ?, ?)", string(r.Key), r.Offset, amount),
				cassandra.CQL("UPDATE app.ledger SET balance = ? WHERE account = ?", balance, string(r.Key)),
			}, nil
		}, nil
	})
	fmt.Println(err)

	for _, account := range []string{"account-3", "account-7"} {
		var balance int
		err := db.Query("SELECT balance FROM app.ledger WHERE account = ? LIMIT 1", account).Scan(&balance)
		fmt.Println(account, balance, err)
	}
	// Output:
	// <nil>
	// account-3 480 <nil>
	// account-7 520 <nil>
}
