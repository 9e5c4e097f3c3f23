package manual

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/integration/faultproxy"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/shard"
)

// All tests share one keyspace, because schema changes are slow. Each writes its values under a unique name.
const (
	journalTable = "journaled"
	fencedTable  = "fenced"
)

// cassandraBackend opens the clients of one test.
type cassandraBackend struct {
	*cluster.Cluster
	config cassandra.Config
}

var schema struct {
	once sync.Once
	err  error
}

func newCassandra(t *testing.T, timing ownership.Timing) cassandraBackend {
	// On three nodes, AllowSingleReplica only makes Open create the keyspace, with three replicas.
	config := cassandra.Config{Keyspace: cluster.RunName("manual"), Owner: "test", Timing: timing, AllowSingleReplica: true}
	b := cassandraBackend{cluster.Cassandra{}.ForTest(t), config}
	schema.once.Do(func() { schema.err = testutil.Poll(patience, func() error { return b.createSchema(patient(t)) }) })
	testutil.Must(t, schema.err)
	return b
}

func (b cassandraBackend) createSchema(ctx context.Context) error {
	db, err := cassandra.Open(ctx, b.driver(nil), b.config)
	if err != nil {
		return err
	}
	defer db.Close(ctx)
	const table = `CREATE TABLE IF NOT EXISTS %s.%s (name text, id timeuuid, value text, PRIMARY KEY (name, id))`
	keyspace := b.config.Keyspace
	return db.ChangeSchema(ctx,
		fmt.Sprintf(table, keyspace, journalTable),
		fmt.Sprintf(table, keyspace, fencedTable),
		cassandra.AddColumns(keyspace, fencedTable),
		cassandra.CreateJournalTable(keyspace))
}

func (b cassandraBackend) driver(through dialer) *gocql.ClusterConfig {
	driver := gocql.NewCluster(b.Addresses()...)
	driver.Timeout = time.Minute
	driver.ConnectTimeout = time.Minute
	driver.Dialer = through
	return driver
}

func (b cassandraBackend) client(t *testing.T, through dialer) *cassandra.Client {
	db, err := cassandra.Open(patient(t), b.driver(through), b.config)
	testutil.Must(t, err)
	closeAtEnd(t, db)
	return db
}

func (b cassandraBackend) open(t *testing.T, through dialer) ownership.Ownership {
	return b.client(t, through)
}

func (b cassandraBackend) shards(t *testing.T) shard.Backend {
	backend, err := cassandra.Shards(patient(t), b.client(t, nil).Session(), b.config)
	testutil.Must(t, err)
	return backend
}

func (b cassandraBackend) proxy(t *testing.T) *faultproxy.Network {
	return newProxy(t, faultproxy.NewCQL(), b.Cluster, "9042")
}

// loseData truncates tables that all tests share, so the test must not be parallel.
func (b cassandraBackend) loseData(t *testing.T) {
	session, err := b.driver(nil).CreateSession()
	testutil.Must(t, err)
	defer session.Close()
	for _, table := range []string{"tenure_ownership", "tenure_session"} {
		testutil.Await(t, patience, session.Query("TRUNCATE "+b.config.Keyspace+"."+table).Exec)
	}
}

func (b cassandraBackend) heal(t *testing.T) { testutil.Must(t, b.Heal(t.Context())) }

func (b cassandraBackend) flags() []string {
	return []string{"--cassandra", b.Addresses()[0], "--keyspace", b.config.Keyspace}
}

func openJournal(t *testing.T, db *cassandra.Client) *cassandra.Journal {
	journal, err := db.JournalWith(patient(t), cassandra.JournalConfig{Tables: []string{journalTable}, Retention: time.Hour})
	testutil.Must(t, err)
	return journal
}

// insert adds a new row in each call, so that a repeated effect shows.
func insert(table, name, value string) cassandra.Statement {
	return cassandra.CQL("INSERT INTO "+table+" (name, id, value) VALUES (?, ?, ?)", name, gocql.TimeUUID(), value)
}

// values returns what insert has stored under a name, in order.
func values(t *testing.T, db *cassandra.Client, table, name string) (stored []string) {
	query := fmt.Sprintf("SELECT value FROM %s.%s WHERE name = ?", cluster.RunName("manual"), table)
	testutil.Await(t, patience, func() error {
		stored = nil
		rows := db.Session().Query(query, name).Consistency(gocql.Quorum).Iter()
		for value := new(string); rows.Scan(&value); {
			if value != nil { // A partition with only a fence has a row of nulls.
				stored = append(stored, *value)
			}
		}
		return rows.Close()
	})
	return stored
}
