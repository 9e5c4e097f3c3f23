//go:build linux

package journal

import (
	"context"
	"fmt"
	"io"
	"log"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
)

func TestMain(m *testing.M) {
	if spec := os.Getenv(ownerVariable); spec != "" {
		runOwner(spec)
		return
	}
	os.Exit(cluster.Run(m))
}

// fixture is a new keyspace with a journal table.
type fixture struct {
	testing.TB
	cluster  *cluster.Cluster
	keyspace string
	db       *gocql.Session
}

func newFixture(t testing.TB, schema ...string) *fixture {
	f := &fixture{TB: t, cluster: cluster.Cassandra{}.ForTest(t), keyspace: fmt.Sprint("journal_", time.Now().UnixMilli())}
	var err error
	f.db, err = connect(f.cluster.Addresses(), f.keyspace, nil)
	testutil.Must(f, err)
	t.Cleanup(f.db.Close)
	f.exec(fmt.Sprintf("CREATE KEYSPACE %s WITH replication = {'class': 'NetworkTopologyStrategy', 'datacenter1': %d}", f.keyspace, min(3, len(f.cluster.Addresses()))))
	for _, cql := range append(schema, cassandra.CreateJournalTable(f.keyspace)) {
		f.exec(cql)
	}
	return f
}

func connect(nodes []string, keyspace string, dialer gocql.Dialer) (*gocql.Session, error) {
	c := gocql.NewCluster(nodes...)
	c.Timeout, c.NumConns, c.Dialer, c.Logger = time.Minute, 1, dialer, log.New(io.Discard, "", 0)
	c.RetryPolicy = &gocql.SimpleRetryPolicy{NumRetries: 5}
	return cassandra.Connect(context.Background(), c, cassandra.Config{Keyspace: keyspace})
}

// query replaces "ks." with the keyspace.
func (f *fixture) query(cql string, args ...any) *gocql.Query {
	return f.db.Query(strings.ReplaceAll(cql, "ks.", f.keyspace+"."), args...)
}

func (f *fixture) exec(cql string, args ...any) {
	f.Helper()
	if err := f.query(cql, args...).Exec(); err != nil {
		f.Fatalf("%s: %v", cql, err)
	}
}

func (f *fixture) journal(db *gocql.Session, tables ...string) *cassandra.Journal {
	f.Helper()
	j, err := cassandra.NewJournal(f.Context(), db, cassandra.JournalConfig{Keyspace: f.keyspace, Tables: tables, RequestTimeout: 10 * time.Second})
	testutil.Must(f, err)
	return j
}

func stamp(token int) fence.Stamp {
	return fence.Stamp{Resource: "r", Owner: "test", Token: ownership.Token(token)}
}

func (f *fixture) takeOver(j *cassandra.Journal, token int) *cassandra.JournalWriter {
	f.Helper()
	w, err := j.TakeOverAs(f.Context(), stamp(token), "r")
	testutil.Must(f, err)
	return w
}

// unmark makes the next takeover replay the last entry, as if its owner had crashed before marking it.
func (f *fixture) unmark() {
	var id int64
	testutil.Must(f, f.query("SELECT entry_id FROM ks.tenure_journal WHERE journal = 'r' AND item = 'entry'").Scan(&id))
	f.exec("DELETE FROM ks.tenure_journal USING TIMESTAMP ? WHERE journal = 'r' AND item = 'applied'", id)
}
