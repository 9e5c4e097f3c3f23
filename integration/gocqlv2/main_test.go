package gocqlv2_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	v2 "github.com/apache/cassandra-gocql-driver/v2"
	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/cassandra/gocqlv2"
	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
)

func TestMain(m *testing.M) { os.Exit(cluster.Run(m)) }

// patience is the timeout of a request on a busy machine.
const patience = 30 * time.Second

// configFor returns the configuration of a typical service.
func configFor(c *cluster.Cluster) *v2.ClusterConfig {
	cfg := v2.NewCluster(c.Addresses()...)
	cfg.Timeout = patience
	cfg.ConnectTimeout = patience
	cfg.PoolConfig.HostSelectionPolicy = v2.TokenAwareHostPolicy(v2.DCAwareRoundRobinPolicy("datacenter1"), v2.ShuffleReplicas())
	cfg.RetryPolicy = &v2.ExponentialBackoffRetryPolicy{NumRetries: 3}
	if user, password := c.Credentials(); user != "" {
		cfg.Authenticator = v2.PasswordAuthenticator{Username: user, Password: password}
	}
	return cfg
}

// connect opens Tenure's session.
func connect(t *testing.T, cfg *v2.ClusterConfig) (*gocql.Session, error) {
	t.Helper()
	converted, err := gocqlv2.ClusterConfig(cfg)
	testutil.Must(t, err)
	session, err := cassandra.Connect(t.Context(), converted, cassandra.Config{Keyspace: keyspace})
	if err == nil {
		t.Cleanup(session.Close)
	}
	return session, err
}

var keyspace = "gocqlv2_" + cluster.RunName("1")

// fixture has both sessions on the shared cluster. The tables fenced and plain have every column of [columns]. Each test
// writes to partitions of its own.
type fixture struct {
	plain   *v2.Session
	session *gocql.Session
	single  bool // the cluster has one node
}

var schema struct {
	once sync.Once
	err  error
}

func newFixture(t *testing.T) *fixture {
	t.Helper()
	c := cluster.Cassandra{}.ForTest(t)
	cfg := configFor(c)
	plain, err := cfg.CreateSession()
	testutil.Must(t, err)
	t.Cleanup(plain.Close)
	var version string
	testutil.Must(t, plain.Query("SELECT release_version FROM system.local").Scan(&version))
	if strings.HasPrefix(version, "4.") {
		t.Skip("not applicable: the tables have vectors, which need Cassandra 5")
	}
	session, err := connect(t, cfg) // the service's session already uses the configuration
	testutil.Must(t, err)
	schema.once.Do(func() { schema.err = createSchema(session, len(c.Addresses())) })
	testutil.Must(t, schema.err)
	return &fixture{plain: plain, session: session, single: len(c.Addresses()) == 1}
}

func createSchema(session *gocql.Session, replicas int) (err error) {
	definition := "p uuid, c int, PRIMARY KEY (p, c)"
	for _, column := range columns {
		definition += ", " + column.name() + " " + column.cqlType
	}
	for _, text := range []string{
		fmt.Sprintf("CREATE KEYSPACE %s WITH replication = {'class': 'NetworkTopologyStrategy', 'datacenter1': %d}", keyspace, replicas),
		qualify("CREATE TYPE ks.item (id uuid, name text, tags frozen<set<text>>)"),
		qualify("CREATE TYPE ks.label (id uuid, name text)"), // driver v2 cannot parse a vector that contains a frozen type
		qualify("CREATE TABLE ks.plain (" + definition + ")"),
		qualify("CREATE TABLE ks.fenced (" + definition + ", fence bigint static, fence_seq bigint static, fence_batch uuid static)"),
		cassandra.CreateJournalTable(keyspace),
	} {
		err = errors.Join(err, session.Query(text).Exec())
	}
	return err
}

func qualify(text string) string { return strings.ReplaceAll(text, " ks.", " "+keyspace+".") }

func (f *fixture) exec(t *testing.T, texts ...string) {
	t.Helper()
	for _, text := range texts {
		testutil.Must(t, f.session.Query(qualify(text)).Exec())
	}
}

// writer is a Writer or a JournalWriter.
type writer interface {
	Write(context.Context, ...cassandra.Statement) (fence.Verdict, error)
	Query(context.Context, string, ...any) *gocql.Query
}

// target is one partition that is written through a fence or a journal.
type target struct {
	writer
	kind      string
	table     string
	partition v2.UUID
	takeOver  func(ownership.Token) (writer, error)
}

// targets takes over a new partition through a fence on one table, and one through a journal on the other.
func (f *fixture) targets(t *testing.T, fencedTable, plainTable string) []*target {
	t.Helper()
	fenced, err := cassandra.NewFence(t.Context(), f.session, cassandra.FenceConfig{Keyspace: keyspace, Table: fencedTable, RequestTimeout: patience})
	testutil.Must(t, err)
	journal, err := cassandra.NewJournal(t.Context(), f.session, cassandra.JournalConfig{Keyspace: keyspace, AllowSingleReplica: cluster.OnOneNode(), Tables: []string{plainTable}, RequestTimeout: patience})
	testutil.Must(t, err)
	partition := v2.MustRandomUUID()
	targets := []*target{
		{kind: "fence", table: fencedTable, takeOver: func(token ownership.Token) (writer, error) {
			return fenced.TakeOverAs(t.Context(), fence.Stamp{Resource: "test", Token: token}, gocqlv2.Value(partition))
		}},
		{kind: "journal", table: plainTable, takeOver: func(token ownership.Token) (writer, error) {
			return journal.TakeOverAs(t.Context(), fence.Stamp{Resource: "test", Token: token}, partition.String())
		}},
	}
	for _, to := range targets {
		to.partition = partition
		to.writer, err = to.takeOver(1)
		testutil.Must(t, err)
	}
	return targets
}

// set writes one column of row 0.
func (to *target) set(t *testing.T, column string, value any) (fence.Verdict, error) {
	return to.Write(t.Context(), gocqlv2.CQL("UPDATE "+to.table+" SET "+column+" = ? WHERE p = ? AND c = 0", value, to.partition))
}

// get reads one column of row 0.
func (to *target) get(t *testing.T, column string, dest any) {
	t.Helper()
	testutil.Must(t, gocqlv2.Scan(to.Query(t.Context(), "SELECT "+column+" FROM "+to.table+" WHERE p = ? AND c = 0", gocqlv2.Value(to.partition)), dest))
}
