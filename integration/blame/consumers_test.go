//go:build linux

package blame_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gocql/gocql"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/sink"
	"github.com/tenure-go/tenure/sqlfence"
	"github.com/tenure-go/tenure/sqlfence/sqlsink"
)

// consumer is a Worker or a sink with the default limit of ten rejections, whose callback only calls process.
type consumer struct {
	brokers kgo.Opt
	group   kafka.Config
	process func(*kgo.Record) error

	failures         atomic.Int64 // of single records
	rejected, blocks atomic.Int64
	next             atomic.Int64 // the offset after the last record that succeeded
}

func (c *consumer) OnTrouble(e ownership.TroubleEvent) {
	switch {
	case errors.Is(e.Err, kafka.ErrRejected):
		c.rejected.Add(1)
	case errors.Is(e.Err, kafka.ErrTooManyRejections):
		c.blocks.Add(1)
	}
}

func (c *consumer) call(records ...*kgo.Record) error {
	for _, r := range records {
		if err := c.process(r); err != nil {
			if len(records) == 1 {
				c.failures.Add(1)
			}
			return err
		}
	}
	c.next.Store(records[len(records)-1].Offset + 1)
	return nil
}

func (c *consumer) runWorker(ctx context.Context, _ *testing.T) error {
	handle := func(_ context.Context, r *kgo.Record) ([]*kgo.Record, error) { return nil, c.call(r) }
	worker, err := kafka.NewWorker(ctx, kafka.WorkerConfig{Config: c.group, Handle: handle, DeadLetterTopic: c.group.Topics[0] + "-dead"}, c.brokers)
	if err != nil {
		return err
	}
	<-ctx.Done()
	return worker.Close(context.WithoutCancel(ctx))
}

func (c *consumer) runSQLSink(ctx context.Context, t *testing.T) error {
	db := openSQL(t, "sqlite", t.TempDir()+"/sink.db?_pragma=busy_timeout(1000)")
	if err := sqlfence.CreateSchema(ctx, db, sqlfence.SQLite); err != nil {
		return err
	}
	f, err := sqlfence.New(ctx, db, sqlfence.Config{Dialect: sqlfence.SQLite})
	if err != nil {
		return err
	}
	cfg := sqlsink.Config{Kafka: c.group, Client: []kgo.Opt{c.brokers}, Fence: f}
	cfg.Reject = func(context.Context, *sql.Tx, *kgo.Record, error) error { return nil }
	return sqlsink.Run(ctx, cfg, func(_ context.Context, _ *sql.Tx, records []*kgo.Record) error { return c.call(records...) })
}

func (c *consumer) runCassandraSink(ctx context.Context, db *cassandra.Client) error {
	cfg := sink.Config{Kafka: c.group, Client: []kgo.Opt{c.brokers}, Session: db.Session()}
	cfg.Journal = cassandra.JournalConfig{Keyspace: cluster.RunName("blame"), Tables: []string{"effects"}, AllowSingleReplica: true}
	cfg.Reject = func(*kgo.Record, error) ([]cassandra.Statement, error) { return nil, nil }
	return sink.Run(ctx, cfg, func(r *kgo.Record) ([]cassandra.Statement, error) { return nil, c.call(r) })
}

func openCassandra(t testing.TB) *cassandra.Client {
	keyspace := cluster.RunName("blame")
	config := gocql.NewCluster(cluster.Cassandra{}.ForTest(t).Addresses()...)
	config.Timeout, config.ConnectTimeout = cassandraTimeout, cassandraTimeout
	db, err := cassandra.Open(t.Context(), config, cassandra.Config{Keyspace: keyspace, Owner: "sink", AllowSingleReplica: true})
	testutil.Must(t, err)
	t.Cleanup(func() { _ = db.Close(context.Background()) })
	table := "CREATE TABLE IF NOT EXISTS " + keyspace + ".effects (id int PRIMARY KEY)"
	testutil.Must(t, db.ChangeSchema(t.Context(), table, cassandra.CreateJournalTable(keyspace)))
	return db
}

// consumers are a Worker and both sinks, which read one topic with one partition.
type consumers struct {
	*testing.T
	producer *kgo.Client
	sent     int64
	byName   map[string]*consumer
}

func startConsumers(t *testing.T, process func(*kgo.Record) error) *consumers {
	addresses := cluster.Kafka{BrokerSession: 3 * time.Second}.ForTest(t).Addresses()
	brokers, topic := kgo.SeedBrokers(addresses...), cluster.RunName(t.Name())
	producer, err := kgo.NewClient(brokers, kgo.DefaultProduceTopic(topic), kgo.UnknownTopicRetries(100))
	testutil.Must(t, err)
	t.Cleanup(producer.Close)
	testutil.Must(t, errorOf(kadm.NewClient(producer).CreateTopics(t.Context(), 1, -1, nil, topic+"-dead", topic)))
	db := openCassandra(t)
	all := &consumers{T: t, producer: producer, byName: map[string]*consumer{}}
	var running sync.WaitGroup
	for name, run := range map[string]func(*consumer, context.Context, *testing.T) error{
		"worker":    (*consumer).runWorker,
		"sql":       (*consumer).runSQLSink,
		"cassandra": func(c *consumer, ctx context.Context, _ *testing.T) error { return c.runCassandraSink(ctx, db) },
	} {
		c := &consumer{brokers: brokers, process: process}
		c.group = kafka.Config{Group: topic + name, Topics: []string{topic}, Owner: name, Hooks: ownership.Hooks{c}, AllowSingleReplica: len(addresses) == 1}
		testutil.Must(t, kafka.CreateClaimsTopic(t.Context(), c.group, brokers))
		all.byName[name] = c
		running.Go(func() {
			if err := run(c, t.Context(), t); err != nil && t.Context().Err() == nil {
				t.Errorf("%s: %v", name, err)
			}
		})
	}
	t.Cleanup(running.Wait)
	return all
}

func (all *consumers) send(n int, value string) {
	var records []*kgo.Record
	for range n {
		records = append(records, kgo.StringRecord(value))
	}
	testutil.Must(all.T, all.producer.ProduceSync(all.Context(), records...).FirstErr())
	all.sent += int64(n)
}

func (all *consumers) until(what string, condition func(*consumer) bool) {
	all.Helper()
	for name, c := range all.byName {
		testutil.Until(all.T, patience, name+" "+what, func() bool { return condition(c) })
	}
}

// wantRejected waits until each consumer has passed all records, and checks how many it has rejected so far.
func (all *consumers) wantRejected(want int64) {
	all.Helper()
	all.send(1, "ignored")
	all.until("has caught up", func(c *consumer) bool { return c.next.Load() == all.sent && c.rejected.Load() >= want })
	for name, c := range all.byName {
		if got := c.rejected.Load(); got != want {
			all.Errorf("%s has rejected %d records, want %d", name, got, want)
		}
	}
}

func TestConsumersRejectNoGoodRecord(t *testing.T) {
	server := cluster.PostgreSQL.ForTest(t)
	lookUp := exec(openSQL(t, "postgres", postgresURL("root", proxy(t, server.Addresses()[0]+":5432"), "disable")), "SELECT 1")
	var unavailable atomic.Bool
	all := startConsumers(t, func(r *kgo.Record) error {
		switch value := string(r.Value); {
		case value == "look up":
			return lookUp()
		case value == "marked":
			return fmt.Errorf("%w: %w", kafka.ErrBadRecord, errors.New("Error 1213 (40001): Deadlock found"))
		case value == "call" && unavailable.Load():
			return errors.New("status 503")
		}
		return nil
	})
	all.wantRejected(0)

	t.Log("PostgreSQL is down behind a proxy")
	testutil.Must(t, server.Node(0).Kill())
	all.send(100, "look up")
	all.until("has failed repeatedly", func(c *consumer) bool { return c.failures.Load() > 3 })
	testutil.Must(t, server.Node(0).Restart(t.Context()))
	all.wantRejected(0)

	t.Log("marked records have no limit")
	all.send(11, "marked")
	all.wantRejected(11)

	t.Log("an outage that is not recognised, with a filter")
	unavailable.Store(true)
	for range 36 {
		all.send(4, "call")
		all.send(1, "ignored")
	}
	all.until("is blocked", func(c *consumer) bool { return c.blocks.Load() > 1 })
	unavailable.Store(false)
	all.wantRejected(11 + 11)
}
