package gocqlv2

import (
	"errors"
	"strings"
	"testing"

	v2 "github.com/apache/cassandra-gocql-driver/v2"
	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/cassandra/cqlfake"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
)

// wantError fails the test unless err matches target and mentions all parts.
func wantError(t *testing.T, err, target error, parts ...string) {
	t.Helper()
	if !errors.Is(err, target) {
		t.Fatalf("got %v, want %v", err, target)
	}
	for _, part := range parts {
		if !strings.Contains(err.Error(), part) {
			t.Errorf("%q is not in: %v", part, err)
		}
	}
}

// configFor returns a configuration of driver v2 for a fake cluster.
func configFor(fake *cqlfake.Cluster) *v2.ClusterConfig {
	cluster := v2.NewCluster(fake.Addresses()...)
	cluster.Dialer = fake
	cluster.DefaultTimestamp = false
	cluster.WriteCoalesceWaitTime = 0
	return cluster
}

func convert(t *testing.T, cluster *v2.ClusterConfig) *gocql.ClusterConfig {
	t.Helper()
	converted, err := ClusterConfig(cluster)
	testutil.Must(t, err)
	return converted
}

func tryConnect(t *testing.T, cluster *v2.ClusterConfig) (*gocql.Session, error) {
	t.Helper()
	session, err := cassandra.Connect(t.Context(), convert(t, cluster), cassandra.Config{Keyspace: "app"})
	if err == nil {
		t.Cleanup(session.Close)
	}
	return session, err
}

func connect(t *testing.T, cluster *v2.ClusterConfig) *gocql.Session {
	t.Helper()
	session, err := tryConnect(t, cluster)
	testutil.Must(t, err)
	return session
}

// fixture is a fenced table with a writer of one partition.
type fixture struct {
	fake    *cqlfake.Cluster
	session *gocql.Session
	fence   *cassandra.Fence
	account v2.UUID
	writer  *cassandra.Writer
}

func stamp(token ownership.Token) fence.Stamp {
	return fence.Stamp{Resource: "ledger", Token: token}
}

func newFixture(t *testing.T) *fixture {
	t.Helper()
	f := &fixture{fake: cqlfake.Start(t, cqlfake.Options{}), account: v2.MustRandomUUID()}
	f.session = connect(t, configFor(f.fake))
	for _, text := range []string{
		"CREATE KEYSPACE app WITH replication = {'class': 'NetworkTopologyStrategy', 'datacenter1': 1}",
		"CREATE TABLE app.ledger (account uuid, entry text, note text, amount int, wait duration, PRIMARY KEY (account, entry))",
		"CREATE TABLE app.plain (id uuid PRIMARY KEY, note text, amount int)",
		cassandra.AddColumns("app", "ledger"),
		cassandra.CreateJournalTable("app"),
	} {
		testutil.Must(t, f.session.Query(text).Exec())
	}
	var err error
	f.fence, err = cassandra.NewFence(t.Context(), f.session, cassandra.FenceConfig{Keyspace: "app", Table: "ledger", MaxWriteBytes: 200_000})
	testutil.Must(t, err)
	f.writer, err = f.fence.TakeOverAs(t.Context(), stamp(1), Value(f.account))
	testutil.Must(t, err)
	return f
}

// set returns a statement that writes one column of the entry "a".
func (f *fixture) set(column string, v any) cassandra.Statement {
	return CQL("UPDATE ledger SET "+column+" = ? WHERE account = ? AND entry = 'a'", v, f.account)
}

func (f *fixture) write(t *testing.T, stmts ...cassandra.Statement) error {
	_, err := f.writer.Write(t.Context(), stmts...)
	return err
}

// get reads one column of the entry "a".
func (f *fixture) get(t *testing.T, column string, dest any) error {
	return Scan(f.writer.Query(t.Context(), "SELECT "+column+" FROM ledger WHERE account = ? AND entry = 'a'", Value(f.account)), dest)
}
