//go:build linux

package sink_test

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log"
	"os"
	"strconv"
	"syscall"
	"testing"
	"time"

	"github.com/gocql/gocql"
	_ "github.com/jackc/pgx/v5/stdlib"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/integration/child"
	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/sink"
	"github.com/tenure-go/tenure/sqlfence"
	"github.com/tenure-go/tenure/sqlfence/sqlsink"
)

const applierVariable = "TENURE_TEST_APPLIER"

// applierSpec describes a process that copies the values of a pattern's topics to one target. No target has a unique key for them, so
// a repeat shows.
type applierSpec struct {
	workerSpec
	Postgres string // The data source of the SQL sink.
}

func serveAsApplier(text string) {
	var s applierSpec
	if err := json.Unmarshal([]byte(text), &s); err != nil {
		log.Fatal(err)
	}
	ctx, stop := context.WithCancel(context.Background())
	go func() {
		_, _ = io.Copy(io.Discard, os.Stdin)
		stop()
	}()
	run := s.runWorker
	if s.Postgres != "" {
		run = s.runSQLSink
	} else if s.Keyspace != "" {
		run = s.runCassandraSink
	}
	if err := run(ctx, append(s.brokers(nil), kgo.ConsumeStartOffset(kgo.NewOffset().AtEnd()))); err != nil {
		log.Fatal(err)
	}
}

func (s applierSpec) runWorker(ctx context.Context, opts []kgo.Opt) error {
	handle := func(_ context.Context, r *kgo.Record) ([]*kgo.Record, error) {
		return []*kgo.Record{{Topic: s.CopyTo, Value: r.Value}}, nil
	}
	w, err := kafka.NewWorker(ctx, kafka.WorkerConfig{Config: s.Kafka, Handle: handle}, opts...)
	if err != nil {
		return err
	}
	<-ctx.Done()
	return w.Close(context.Background())
}

func (s applierSpec) runSQLSink(ctx context.Context, opts []kgo.Opt) error {
	db, err := sql.Open("pgx", s.Postgres)
	if err != nil {
		return err
	}
	fence, err := sqlfence.New(ctx, db, sqlfence.Config{Dialect: sqlfence.PostgreSQL})
	if err != nil {
		return err
	}
	return sqlsink.Run(ctx, sqlsink.Config{Kafka: s.Kafka, Client: opts, Fence: fence}, func(ctx context.Context, tx *sql.Tx, records []*kgo.Record) error {
		var values []string
		for _, r := range records {
			values = append(values, string(r.Value))
		}
		_, err := tx.ExecContext(ctx, "INSERT INTO copies SELECT unnest($1::text[])", values)
		return err
	})
}

func (s applierSpec) runCassandraSink(ctx context.Context, opts []kgo.Opt) error {
	db, err := s.connect(ctx, nil)
	if err != nil {
		return err
	}
	journal := cassandra.JournalConfig{Keyspace: s.Keyspace, Tables: []string{"ledger"}, AllowSingleReplica: len(s.Nodes) == 1}
	return sink.Run(ctx, sink.Config{Kafka: s.Kafka, Client: opts, Session: db, Journal: journal}, func(r *kgo.Record) ([]cassandra.Statement, error) {
		insert := "INSERT INTO " + s.Keyspace + ".ledger (place, entry) VALUES (?, ?)"
		return []cassandra.Statement{cassandra.CQL(insert, string(r.Value), gocql.MustRandomUUID().String())}, nil
	})
}

// appliers runs such processes.
type appliers struct {
	*testing.T
	spec     applierSpec
	producer *kgo.Client
	admin    *kadm.Client
	copies   func() []string // The values in the target.
	sent     int
}

func newAppliers(t *testing.T) *appliers {
	a := &appliers{T: t}
	a.spec.Brokers = cluster.Kafka{BrokerSession: 3 * time.Second}.ForTest(t).Addresses()
	group := "applier-" + cluster.RunName(fmt.Sprint(names.Add(1)))
	a.spec.Kafka = kafka.Config{
		Group:              group,
		TopicPattern:       group + `\.public\..*`,
		Timing:             ownership.Timing{TTL: 5 * time.Second, Drain: 4 * time.Second},
		AllowSingleReplica: len(a.spec.Brokers) == 1,
	}
	a.producer = a.client(kgo.UnknownTopicRetries(100), kgo.MetadataMinAge(100*time.Millisecond), kgo.RecordPartitioner(kgo.RoundRobinPartitioner()))
	a.admin = kadm.NewClient(a.producer)
	return a
}

func (a *appliers) client(opts ...kgo.Opt) *kgo.Client {
	cl, err := kgo.NewClient(append(a.spec.brokers(nil), opts...)...)
	testutil.Must(a.T, err)
	a.Cleanup(cl.Close)
	return cl
}

func (a *appliers) start(owner string) *child.Process {
	spec := a.spec
	spec.Kafka.Owner = owner
	return child.Start(a.T, owner, applierVariable, spec, nil)
}

func (a *appliers) topic(table string) string { return a.spec.Kafka.Group + ".public." + table }

// createTopic waits for the deletion of an earlier topic with the same name.
func (a *appliers) createTopic(topic string) {
	testutil.Await(a.T, time.Minute, func() error {
		_, err := a.admin.CreateTopic(a.Context(), 3, -1, nil, topic)
		return err
	})
}

func (a *appliers) addTable(table string) {
	a.createTopic(a.topic(table))
	a.send(table)
}

func (a *appliers) dropTable(table string) {
	_, err := a.admin.DeleteTopic(a.Context(), a.topic(table))
	testutil.Must(a.T, err)
	a.producer.PurgeTopicsFromClient(a.topic(table))
}

// send writes the next numbers to all partitions of the tables' topics.
func (a *appliers) send(tables ...string) {
	var records []*kgo.Record
	for _, table := range tables {
		for range 30 {
			a.sent++
			records = append(records, &kgo.Record{Topic: a.topic(table), Value: fmt.Append(nil, a.sent)})
		}
	}
	testutil.Must(a.T, a.producer.ProduceSync(a.Context(), records...).FirstErr())
}

// sendUntil keeps sending while a process ends.
func (a *appliers) sendUntil(done <-chan struct{}, tables ...string) {
	for range 600 {
		a.send(tables...)
		select {
		case <-done:
			return
		case <-time.After(100 * time.Millisecond):
		}
	}
	a.Fatal("the process has not ended")
}

// awaitCopies waits until the target has every number that was sent, and fails if it has anything else.
func (a *appliers) awaitCopies(after string) {
	a.Helper()
	began := time.Now()
	testutil.Await(a.T, 3*time.Minute, func() error {
		seen := map[string]bool{}
		for _, value := range a.copies() {
			if _, err := strconv.Atoi(value); err != nil || seen[value] {
				a.Fatalf("after %s, the target has %q once too often", after, value)
			}
			seen[value] = true
		}
		if len(seen) < a.sent {
			return fmt.Errorf("after %s, the target has %d of %d records", after, len(seen), a.sent)
		}
		return nil
	})
	testutil.Figure(a.T, "complete %v after %s", time.Since(began).Round(100*time.Millisecond), after)
}

// awaitGroup waits until a number of members are stable, and all subscribe to a number of topics.
func (a *appliers) awaitGroup(members, topics int) {
	a.Helper()
	testutil.Await(a.T, 3*time.Minute, func() error {
		groups, err := a.admin.DescribeGroups(a.Context(), a.spec.Kafka.Group)
		group := groups[a.spec.Kafka.Group]
		if group.State != "Stable" || len(group.Members) != members || len(group.JoinTopics()) != topics {
			return errors.Join(err, fmt.Errorf("the group is %s with %d members and the topics %v", group.State, len(group.Members), group.JoinTopics()))
		}
		return nil
	})
}

func (a *appliers) run() {
	lookalike := "copy." + a.topic("orders")
	a.createTopic(lookalike)
	first := a.start("first")
	frozen := a.start("frozen")
	a.awaitGroup(2, 0)
	a.addTable("orders")
	testutil.Must(a.T, a.producer.ProduceSync(a.Context(), &kgo.Record{Topic: lookalike, Value: []byte("no match")}).FirstErr())
	a.awaitCopies("the first table")
	if !testutil.Long(a.T) {
		return
	}

	a.send("orders")
	frozen.Signal(syscall.SIGSTOP)
	a.addTable("users")
	a.send("orders")
	a.awaitCopies("a new table, with a frozen replica")
	frozen.Thaw()
	a.awaitGroup(2, 2)

	second := a.start("second")
	a.addTable("items")
	first.EndInput()
	a.sendUntil(first.Done(), "orders", "users", "items")
	a.send("orders", "users", "items")
	frozen.Kill()
	a.send("orders", "users", "items")
	a.awaitCopies("a deploy and a kill")

	a.dropTable("users")
	a.send("orders", "items")
	a.awaitCopies("a dropped table")
	a.awaitGroup(1, 2)
	a.addTable("users")
	a.dropTable("items")
	a.addTable("items")
	a.awaitCopies("two recreated tables")

	second.Leave()
	a.addTable("stock")
	a.dropTable("orders")
	a.addTable("orders")
	last := a.start("last")
	a.awaitCopies("a stop with a new and a recreated table")
	last.Leave()
	a.awaitCopies("the last stop")
}

func TestWorkerFollowsAPattern(t *testing.T) {
	t.Parallel()
	a := newAppliers(t)
	a.spec.CopyTo = a.spec.Kafka.Group + ".out"
	a.createTopic(a.spec.CopyTo)
	consumer := a.client(kgo.ConsumeTopics(a.spec.CopyTo), kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.FetchMaxWait(50*time.Millisecond))
	var values []string
	a.copies = func() []string {
		ctx, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
		defer cancel()
		for ctx.Err() == nil {
			for r := range consumer.PollFetches(ctx).RecordsAll() {
				values = append(values, string(r.Value))
			}
		}
		return values
	}
	a.run()
}

func TestSQLSinkFollowsAPattern(t *testing.T) {
	testutil.FullOnly(t)
	t.Parallel()
	a := newAppliers(t)
	open := func(database string) *sql.DB {
		a.spec.Postgres = fmt.Sprintf("postgres://root@%s:5432/%s?sslmode=disable", cluster.PostgreSQL.ForTest(t).Addresses()[0], database)
		db, err := sql.Open("pgx", a.spec.Postgres)
		testutil.Must(t, err)
		t.Cleanup(func() { db.Close() })
		testutil.Await(t, 2*time.Minute, db.Ping)
		return db
	}
	database := "applier_" + cluster.RunName(fmt.Sprint(names.Add(1)))
	_, err := open("postgres").Exec("CREATE DATABASE " + database)
	testutil.Must(t, err)
	db := open(database)
	testutil.Must(t, sqlfence.CreateSchema(t.Context(), db, sqlfence.PostgreSQL))
	_, err = db.Exec("CREATE TABLE copies (value text)")
	testutil.Must(t, err)
	a.copies = func() (values []string) {
		var text []byte
		testutil.Must(t, db.QueryRow("SELECT coalesce(json_agg(value), '[]') FROM copies").Scan(&text))
		testutil.Must(t, json.Unmarshal(text, &values))
		return values
	}
	a.run()
}

func TestCassandraSinkFollowsAPattern(t *testing.T) {
	testutil.FullOnly(t)
	t.Parallel()
	a := newAppliers(t)
	b := newBed(t, journaled)
	a.spec.Nodes = b.spec.Nodes
	a.spec.Keyspace = b.spec.Keyspace
	a.copies = func() (values []string) {
		rows := b.db.Query("SELECT place FROM " + b.spec.Keyspace + ".ledger").Iter()
		for value := ""; rows.Scan(&value); {
			values = append(values, value)
		}
		testutil.Must(t, rows.Close())
		return values
	}
	a.run()
}
