package schema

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

func TestMain(m *testing.M) { os.Exit(cluster.Run(m)) }

// fixture is a new keyspace. Its table t has the partition key p.
type fixture struct {
	*testing.T
	cluster  *cluster.Cluster
	keyspace string
	db       *gocql.Session // of the superuser
	token    ownership.Token
}

func newFixture(t *testing.T, schema ...string) *fixture {
	node := cluster.Cassandra{Nodes: 1, Auth: true}
	f := &fixture{T: t, cluster: node.ForTest(t), keyspace: fmt.Sprint("schema_", time.Now().UnixMicro())}
	f.db = f.connect(f.cluster.Credentials())
	f.exec("CREATE KEYSPACE "+f.keyspace+" WITH replication = {'class': 'SimpleStrategy', 'replication_factor': 1}", cassandra.CreateJournalTable(f.keyspace))
	f.exec(schema...)
	return f
}

func (f *fixture) connect(user, password string) *gocql.Session {
	c := gocql.NewCluster(f.cluster.Addresses()...)
	c.Timeout = time.Minute
	c.NumConns = 1
	c.Logger = log.New(io.Discard, "", 0)
	c.Authenticator = gocql.PasswordAuthenticator{Username: user, Password: password}
	db, err := cassandra.Connect(f.Context(), c, cassandra.Config{Keyspace: f.keyspace})
	testutil.Must(f, err)
	f.Cleanup(db.Close)
	return db
}

// qualify replaces "ks." with the keyspace.
func (f *fixture) qualify(cql string) string { return strings.ReplaceAll(cql, "ks.", f.keyspace+".") }

func (f *fixture) exec(statements ...string) {
	f.Helper()
	for _, cql := range statements {
		if err := f.db.Query(f.qualify(cql)).Exec(); err != nil {
			f.Fatalf("%s: %v", cql, err)
		}
	}
}

// table returns the statement that creates t, with the fence's columns.
func table(columns string) string {
	return "CREATE TABLE ks.t (" + columns + ", fence bigint STATIC, fence_seq bigint STATIC, fence_batch uuid STATIC, PRIMARY KEY (p, c))"
}

// wantRows compares columns of all rows of t, as JSON.
func (f *fixture) wantRows(columns string, want ...string) {
	f.Helper()
	var got []string
	rows := f.db.Query(f.qualify("SELECT JSON " + columns + " FROM ks.t")).Iter()
	for row := ""; rows.Scan(&row); {
		got = append(got, row)
	}
	testutil.Must(f, rows.Close())
	if fmt.Sprint(got) != fmt.Sprint(want) {
		f.Errorf("the table has %v, want %v", got, want)
	}
}

type writer interface {
	Write(context.Context, ...cassandra.Statement) (fence.Verdict, error)
	Query(ctx context.Context, cql string, args ...any) *gocql.Query
}

// takeOver takes a partition or a journal over with a new token.
type takeOver func(partition int) (writer, error)

// opener creates a Fence or a Journal for t.
type opener func(*fixture, *gocql.Session) takeOver

const requestTimeout = 10 * time.Second

func (f *fixture) stamp() fence.Stamp {
	f.token++
	return fence.Stamp{Resource: "r", Owner: "test", Token: f.token}
}

func openFence(f *fixture, db *gocql.Session) takeOver {
	fenced, err := cassandra.NewFence(f.Context(), db, cassandra.FenceConfig{Keyspace: f.keyspace, Table: "t", RequestTimeout: requestTimeout})
	testutil.Must(f, err)
	return func(p int) (writer, error) { return fenced.TakeOverAs(f.Context(), f.stamp(), p) }
}

func (f *fixture) journal(db *gocql.Session) *cassandra.Journal {
	j, err := cassandra.NewJournal(f.Context(), db, cassandra.JournalConfig{
		Keyspace: f.keyspace, Tables: []string{"t"}, RequestTimeout: requestTimeout, AllowSingleReplica: true,
	})
	testutil.Must(f, err)
	return j
}

func openJournal(f *fixture, db *gocql.Session) takeOver {
	j := f.journal(db)
	return func(p int) (writer, error) { return j.TakeOverAs(f.Context(), f.stamp(), fmt.Sprint(p)) }
}

func withBoth(t *testing.T, test func(*testing.T, opener)) {
	t.Run("fence", func(t *testing.T) { test(t, openFence) })
	t.Run("journal", func(t *testing.T) { test(t, openJournal) })
}

func (f *fixture) own(take takeOver, partition int) writer {
	f.Helper()
	w, err := take(partition)
	testutil.Must(f, err)
	return w
}

func (f *fixture) write(w writer, cql string, args ...any) error {
	ctx, cancel := context.WithTimeout(f.Context(), time.Minute)
	defer cancel()
	_, err := w.Write(ctx, cassandra.CQL(f.qualify(cql), args...))
	return err
}

// unmark makes the next takeover of journal 1 replay its entry, as if the owner had crashed before applying it.
func (f *fixture) unmark() {
	var id int64
	testutil.Must(f, f.db.Query(f.qualify("SELECT entry_id FROM ks.tenure_journal WHERE journal = '1' AND item = 'entry'")).Scan(&id))
	f.exec(fmt.Sprintf("DELETE FROM ks.tenure_journal USING TIMESTAMP %d WHERE journal = '1' AND item = 'applied'", id))
}
