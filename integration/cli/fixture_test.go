//go:build linux

package cli

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"log"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/gocql/gocql"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/shard"
	"github.com/tenure-go/tenure/sink"
)

// fixture is one user's access to a keyspace and a group of the same name.
type fixture struct {
	name     string
	hosts    map[string][]string // by backend
	commands map[string]command  // by backend
	db       *gocql.Session
	opts     []kgo.Opt
	client   *kgo.Client
	admin    *kadm.Client
	grantee  string           // of permit; the default is user
	link     *testutil.Dialer // If set, as connects through it.
}

var backends = []string{"cassandra", "kafka"}

func sharedFixture(t testing.TB) *fixture {
	return newFixture(t, cluster.Cassandra{}, cluster.Kafka{BrokerSession: 3 * time.Second})
}

func fullFixture(t testing.TB) *fixture {
	cluster.FullOnly(t)
	return newFixture(t, cluster.Cassandra{Nodes: 1}, cluster.Kafka{Brokers: 1})
}

func newFixture(t testing.TB, c cluster.Cassandra, k cluster.Kafka) *fixture {
	f := &fixture{name: fmt.Sprint("cli", time.Now().UnixMilli()), hosts: map[string][]string{
		"cassandra": c.ForTest(t).Addresses(), "kafka": k.ForTest(t).Addresses(),
	}}
	if c.TLS {
		f = f.as(t, "cassandra", "admin")
	} else {
		f = f.as(t, "", "")
	}
	replication := fmt.Sprint("--replication=datacenter1=", len(f.hosts["cassandra"]))
	testutil.Must(t, f.commands["cassandra"].start(t, "schema", "apply", "--journal", "--buckets=64", replication).result())
	testutil.Must(t, f.commands["kafka"].start(t, "schema", "apply", "--slots=4").result())
	return f
}

// as connects with mutual TLS and passwords that equal the user names, or without either if the names are empty.
func (f fixture) as(t testing.TB, cassandraUser, kafkaUser string) *fixture {
	f.commands = map[string]command{}
	id := cluster.ClientIdentity()
	for backend, user := range map[string]string{"cassandra": cassandraUser, "kafka": kafkaUser} {
		flag := "--" + backend
		c := command{flag, strings.Join(f.hosts[backend], ", "), "--keyspace", f.name, "--group", f.name}
		if len(f.hosts[backend]) == 1 {
			c = c.with("--allow-single-replica")
		}
		if user != "" {
			c = c.with(flag+"-ca", file(t, id.CA), flag+"-cert", file(t, id.Cert), flag+"-key", file(t, id.Key),
				flag+"-user", user, flag+"-password-file", file(t, user+"\r\n"))
		}
		f.commands[backend] = c
	}
	config := gocql.NewCluster(f.hosts["cassandra"]...)
	config.Timeout, config.NumConns, config.Logger = time.Minute, 1, log.New(io.Discard, "", 0)
	f.opts = []kgo.Opt{kgo.SeedBrokers(f.hosts["kafka"]...), kgo.DisableClientMetrics()}
	if cassandraUser != "" {
		config.SslOpts = &gocql.SslOptions{Config: id.Config(), EnableHostVerification: true}
		config.Authenticator = gocql.PasswordAuthenticator{Username: cassandraUser, Password: cassandraUser}
		f.opts = append(f.opts, kgo.DialTLSConfig(id.Config()), kgo.SASL(scram.Auth{User: kafkaUser, Pass: kafkaUser}.AsSha256Mechanism()))
	}
	if f.link != nil {
		config.Dialer = f.link
		f.opts = append(f.opts, kgo.DialTLSConfig(nil), tlsDialer(f.link, id.Config))
	}
	var err error
	f.db, err = cassandra.Connect(t.Context(), config, f.cassandra("", nil))
	testutil.Must(t, err)
	t.Cleanup(f.db.Close)
	if len(f.hosts["kafka"]) == 0 {
		return &f
	}
	f.client, err = kgo.NewClient(f.opts...)
	testutil.Must(t, err)
	t.Cleanup(f.client.Close)
	f.admin = kadm.NewClient(f.client)
	return &f
}

func file(t testing.TB, text string) string {
	path := filepath.Join(t.TempDir(), "file")
	testutil.Must(t, os.WriteFile(path, []byte(text), 0o600))
	return path
}

func (f *fixture) cassandra(owner string, hook ownership.Hook) cassandra.Config {
	return cassandra.Config{Keyspace: f.name, Buckets: 64, AllowSingleReplica: true, Owner: owner, Hooks: ownership.Hooks{hook}}
}

func (f *fixture) kafka(owner string, hook ownership.Hook) kafka.Config {
	return kafka.Config{Group: f.name, Replicas: len(f.hosts["kafka"]), AllowSingleReplica: true, Owner: owner, Hooks: ownership.Hooks{hook}}
}

func (f *fixture) open(ctx context.Context, backend, owner string, hook ownership.Hook) (ownership.Ownership, error) {
	if backend == "cassandra" {
		return cassandra.New(ctx, f.db, f.cassandra(owner, hook))
	}
	cfg := f.kafka(owner, hook)
	cfg.Slots = 4
	return kafka.New(ctx, cfg, f.opts...)
}

func (f *fixture) shards(ctx context.Context, backend, owner string, hook ownership.Hook) (shard.Backend, error) {
	if backend == "kafka" {
		return kafka.Shards(f.kafka(owner, hook), f.opts...)
	}
	cfg := f.cassandra(owner, hook)
	cfg.Timing.TTL = 7 * time.Second
	return cassandra.Shards(ctx, f.db, cfg)
}

func (f *fixture) exec(t testing.TB, format string, args ...any) {
	t.Helper()
	testutil.Must(t, f.db.Query(fmt.Sprintf(format, args...)).Exec())
}

func (f *fixture) createTopics(t testing.TB, topics ...string) {
	created, err := f.admin.CreateTopics(t.Context(), 1, -1, nil, topics...)
	testutil.Must(t, cmp.Or(err, created.Error()))
}

func (f *fixture) createLedger(t testing.TB) {
	f.exec(t, "CREATE TABLE %s.ledger (part int, entry bigint, amount int, PRIMARY KEY (part, entry))", f.name)
}

func (f *fixture) insert(entry int64) cassandra.Statement {
	return cassandra.CQL("INSERT INTO "+f.name+".ledger (part, entry, amount) VALUES (?, ?, 1)", 0, entry)
}

type sinkLayout int

const (
	journaled sinkLayout = iota
	colocated
	keyed
)

func (f *fixture) sinkConfig(group kafka.Config, layout sinkLayout) sink.Config {
	cfg := sink.Config{Kafka: group, Client: f.opts, Session: f.db}
	if layout == keyed {
		cfg.Key = func(*kgo.Record) []any { return []any{0} }
	}
	if layout == journaled {
		cfg.Journal = cassandra.JournalConfig{Keyspace: f.name, Tables: []string{"ledger"}}
	} else {
		cfg.Table = cassandra.FenceConfig{Keyspace: f.name, Table: "ledger"}
	}
	return cfg
}

func (f *fixture) runSink(ctx context.Context, group kafka.Config, layout sinkLayout) error {
	return sink.Run(ctx, f.sinkConfig(group, layout), func(r *kgo.Record) ([]cassandra.Statement, error) {
		return []cassandra.Statement{f.insert(r.Offset)}, nil
	})
}

func (f *fixture) stored(entry int64) bool {
	return f.db.Query("SELECT entry FROM "+f.name+".ledger WHERE part = 0 AND entry = ?", entry).Scan(&entry) == nil
}

// inParallel runs a subtest for each backend.
func inParallel(t *testing.T, test func(t *testing.T, backend string)) {
	for _, backend := range backends {
		t.Run(backend, func(t *testing.T) {
			t.Parallel()
			test(t, backend)
		})
	}
}
