//go:build linux

package locks_test

import (
	"context"
	"database/sql"
	"fmt"
	"io"
	"log"
	"net"
	"sync"
	"testing"
	"time"

	"github.com/gocql/gocql"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/stdlib"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/sqlfence"
)

// A lockSystem is one implementation of locks in BenchmarkWithLock.
type lockSystem struct {
	name    string
	writes  []string
	prepare func(b *testing.B, write string) lockerSpec                             // Runs in the parent.
	open    func(context.Context, lockerSpec, *requestTexts) (_ cycle, stop func()) // Runs in each child.
}

// What a lock's body writes.
const (
	alone        = "alone"
	fenceWrite   = "fence"
	journalWrite = "journal"
	sqlWrite     = "sql"
)

// lockSystems has the baselines first.
var lockSystems = []lockSystem{
	{"gocql", []string{alone}, prepareCassandra, openGocql},
	{"cassandra", []string{alone, fenceWrite, journalWrite, sqlWrite}, prepareCassandra, openCassandra},
	{"kafka", []string{alone, fenceWrite, sqlWrite}, prepareKafka, openKafka},
}

// lockerSpec describes one child process.
type lockerSpec struct {
	backend
	System, Write    string
	Index, Processes int
	PostgreSQL       string // The server's address.
}

func (s lockerSpec) owner() string { return fmt.Sprint("locker-", s.Index) }

func (s lockerSpec) topic() string { return s.Group + "-orders" }

// A cycle locks a name, does the work and releases the name.
type cycle func(ctx context.Context, name string) error

type lockBody = func(context.Context, *ownership.Tenure) error

func emptyBody(context.Context, *ownership.Tenure) error { return nil }

func withLock(own ownership.Ownership, body lockBody) cycle {
	return func(ctx context.Context, name string) error {
		_, err := ownership.WithLock(ctx, own, name, patience, body)
		return err
	}
}

func prepareCassandra(b *testing.B, write string) lockerSpec {
	spec := lockerSpec{backend: cassandraBackend(b), PostgreSQL: preparePostgreSQL(b, write)}
	client, err := cassandra.Open(bounded(b), spec.cassandraCluster(new(requestTexts)), cassandra.Config{Keyspace: keyspace, Owner: "parent"})
	testutil.Must(b, err)
	defer shutDown(client)
	testutil.Must(b, client.ChangeSchema(bounded(b),
		"CREATE TABLE IF NOT EXISTS "+keyspace+".plain_locks (name text PRIMARY KEY, owner text)",
		"CREATE TABLE IF NOT EXISTS "+keyspace+".plain_orders (name text PRIMARY KEY, amount int)",
		"CREATE TABLE IF NOT EXISTS "+keyspace+".fenced_orders (name text, item int, amount int, PRIMARY KEY (name, item))",
		cassandra.AddColumns(keyspace, "fenced_orders"),
		cassandra.CreateJournalTable(keyspace)))
	return spec
}

func (s lockerSpec) cassandraCluster(requests *requestTexts) *gocql.ClusterConfig {
	config := gocql.NewCluster(s.Nodes...)
	config.Logger = log.New(io.Discard, "", 0)
	config.QueryObserver = requests
	config.BatchObserver = requests
	return config
}

// openGocql returns the usual lock without Tenure, which has no token and no renewal.
func openGocql(_ context.Context, spec lockerSpec, requests *requestTexts) (cycle, func()) {
	config := spec.cassandraCluster(requests)
	config.Keyspace = keyspace
	config.PoolConfig.HostSelectionPolicy = gocql.TokenAwareHostPolicy(gocql.RoundRobinHostPolicy())
	db, err := config.CreateSession()
	exitOn(err)
	return func(ctx context.Context, name string) error {
		insert := db.Query("INSERT INTO plain_locks (name, owner) VALUES (?, ?) IF NOT EXISTS USING TTL 15", name, spec.owner())
		for {
			locked, err := insert.WithContext(ctx).MapScanCAS(map[string]any{})
			if err != nil {
				return err
			}
			if locked {
				break
			}
			time.Sleep(10 * time.Millisecond)
		}
		_, err := db.Query("DELETE FROM plain_locks WHERE name = ? IF owner = ?", name, spec.owner()).WithContext(ctx).MapScanCAS(map[string]any{})
		return err
	}, db.Close
}

func openCassandra(ctx context.Context, spec lockerSpec, requests *requestTexts) (cycle, func()) {
	client, err := cassandra.Open(ctx, spec.cassandraCluster(requests), cassandra.Config{Keyspace: keyspace, Owner: spec.owner()})
	exitOn(err)
	body := emptyBody
	switch spec.Write {
	case fenceWrite:
		body = cassandraFenceBody(ctx, client)
	case journalWrite:
		body = journalBody(ctx, client)
	case sqlWrite:
		body = sqlBody(ctx, spec, requests)
	}
	return withLock(client, body), func() { shutDown(client) }
}

func cassandraFenceBody(ctx context.Context, client *cassandra.Client) lockBody {
	fence, err := client.Fence(ctx, "fenced_orders")
	exitOn(err)
	return func(ctx context.Context, held *ownership.Tenure) error {
		w, err := fence.TakeOver(ctx, held, held.Resource())
		if err == nil {
			_, err = w.Write(ctx, cassandra.CQL("INSERT INTO fenced_orders (name, item, amount) VALUES (?, ?, ?)", held.Resource(), 1, 100))
		}
		return err
	}
}

func journalBody(ctx context.Context, client *cassandra.Client) lockBody {
	journal, err := client.Journal(ctx, "plain_orders")
	exitOn(err)
	return func(ctx context.Context, held *ownership.Tenure) error {
		w, err := journal.TakeOver(ctx, held, held.Resource())
		if err == nil {
			_, err = w.Write(ctx, cassandra.CQL("INSERT INTO plain_orders (name, amount) VALUES (?, ?)", held.Resource(), 100))
		}
		return err
	}
}

func prepareKafka(b *testing.B, write string) lockerSpec {
	spec := lockerSpec{backend: kafkaBackend(b), PostgreSQL: preparePostgreSQL(b, write)}
	if write == fenceWrite {
		admin, err := kadm.NewOptClient(kgo.SeedBrokers(spec.Brokers...))
		testutil.Must(b, err)
		defer admin.Close()
		_, err = admin.CreateTopic(bounded(b), 3, -1, nil, spec.topic())
		testutil.Must(b, err)
	}
	return spec
}

func openKafka(ctx context.Context, spec lockerSpec, requests *requestTexts) (cycle, func()) {
	client, err := kafka.Open(ctx, kafka.Config{Group: spec.Group, Owner: spec.owner()}, kgo.SeedBrokers(spec.Brokers...), kgo.WithHooks(requests))
	exitOn(err)
	body := emptyBody
	switch spec.Write {
	case fenceWrite:
		body = kafkaFenceBody(client, spec.topic())
	case sqlWrite:
		body = sqlBody(ctx, spec, requests)
	}
	return withLock(client, body), func() { shutDown(client) }
}

func kafkaFenceBody(client *kafka.Client, topic string) lockBody {
	return func(ctx context.Context, held *ownership.Tenure) error {
		w, err := client.TakeOver(ctx, held)
		if err == nil {
			_, err = w.Write(ctx, &kgo.Record{Topic: topic, Key: []byte(held.Resource()), Value: []byte("100")})
		}
		return err
	}
}

// preparePostgreSQL returns the address of a server with the tables, if the write needs one.
func preparePostgreSQL(b *testing.B, write string) string {
	if write != sqlWrite {
		return ""
	}
	address := cluster.PostgreSQL.ForTest(b).Addresses()[0]
	db := openPostgreSQL(address, new(requestTexts))
	defer db.Close()
	testutil.Await(b, patience, db.Ping)
	testutil.Must(b, sqlfence.CreateSchema(bounded(b), db, sqlfence.PostgreSQL))
	_, err := db.ExecContext(bounded(b), "CREATE TABLE IF NOT EXISTS orders (name text, amount int)")
	testutil.Must(b, err)
	return address
}

func openPostgreSQL(address string, requests *requestTexts) *sql.DB {
	config, err := pgx.ParseConfig("postgres://root@" + address + ":5432/postgres?sslmode=disable")
	exitOn(err)
	dial := config.DialFunc
	config.DialFunc = func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := dial(ctx, network, address)
		if err != nil {
			return nil, err
		}
		return countedConn{conn, requests}, nil
	}
	db := stdlib.OpenDB(*config)
	db.SetMaxIdleConns(callers)
	return db
}

func sqlBody(ctx context.Context, spec lockerSpec, requests *requestTexts) lockBody {
	fence, err := sqlfence.New(ctx, openPostgreSQL(spec.PostgreSQL, requests), sqlfence.Config{Dialect: sqlfence.PostgreSQL})
	exitOn(err)
	return func(ctx context.Context, held *ownership.Tenure) error {
		w, err := fence.TakeOver(ctx, held, held.Resource())
		if err != nil {
			return err
		}
		_, err = w.Write(ctx, func(ctx context.Context, tx *sql.Tx) error {
			_, err := tx.ExecContext(ctx, "INSERT INTO orders VALUES ($1, $2)", held.Resource(), 100)
			return err
		})
		return err
	}
}

// countedConn counts each write as a request.
type countedConn struct {
	net.Conn
	requests *requestTexts
}

func (c countedConn) Write(p []byte) (int, error) {
	c.requests.add("round trip to PostgreSQL")
	return c.Conn.Write(p)
}

// requestTexts counts requests by their first statement on Cassandra, and by their API on Kafka.
type requestTexts struct {
	mu     sync.Mutex
	counts map[string]int
}

func (r *requestTexts) ObserveQuery(_ context.Context, q gocql.ObservedQuery) { r.add(q.Statement) }
func (r *requestTexts) ObserveBatch(_ context.Context, b gocql.ObservedBatch) { r.add(b.Statements[0]) }

func (r *requestTexts) OnBrokerWrite(_ kgo.BrokerMetadata, key int16, _ int, _, _ time.Duration, _ error) {
	r.add(kmsg.NameForKey(key))
}

func (r *requestTexts) add(text string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.counts != nil {
		r.counts[text]++
	}
}

// take returns the counts since its last call.
func (r *requestTexts) take() map[string]int {
	r.mu.Lock()
	defer r.mu.Unlock()
	counts := r.counts
	r.counts = map[string]int{}
	return counts
}
