//go:build linux

// Package shard_test runs shard sets on real servers.
package shard_test

import (
	"context"
	"crypto/rand"
	"os"
	"path"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gocql/gocql"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/integration/child"
	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/internal/testing/shardtest"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/shard"
)

func TestMain(m *testing.M) {
	if spec := os.Getenv(memberVariable); spec != "" {
		runMember(spec)
		return
	}
	if spec := os.Getenv(replicaVariable); spec != "" {
		runReplica(spec)
		return
	}
	if spec := os.Getenv(accountsVariable); spec != "" {
		runAccounts(spec)
		return
	}
	os.Exit(cluster.Run(child.WithBuilds(m)))
}

var keyspace = cluster.RunName("shard_sets")

// servers names either Cassandra nodes or Kafka brokers.
type servers struct {
	Nodes, Brokers []string
	timing         ownership.Timing // of the backends; zero for the defaults
}

func cassandraServers(t testing.TB) servers {
	s := servers{Nodes: cluster.Cassandra{}.ForTest(t).Addresses()}
	db, err := s.session(t.Context(), new(counter))
	testutil.Must(t, err)
	cfg := s.cassandraConfig()
	cfg.Replication = map[string]int{"datacenter1": min(3, len(s.Nodes))}
	testutil.Must(t, cassandra.CreateSchema(t.Context(), db, cfg))
	return s
}

func (s servers) cassandraConfig() cassandra.Config {
	return cassandra.Config{Keyspace: keyspace, Timing: s.timing, AllowSingleReplica: len(s.Nodes) == 1}
}

// onBoth runs test on both backends in parallel.
func onBoth(t *testing.T, test func(*testing.T, servers)) {
	onEach(t, func(t *testing.T, s servers) {
		t.Parallel()
		test(t, s)
	})
}

// onEach runs a test on one backend after the other.
func onEach(t *testing.T, test func(*testing.T, servers)) {
	t.Run("cassandra", func(t *testing.T) {
		s := cassandraServers(t)
		test(t, s)
	})
	t.Run("kafka", func(t *testing.T) {
		s := servers{Brokers: cluster.Kafka{BrokerSession: 3 * time.Second}.ForTest(t).Addresses()}
		test(t, s)
	})
}

// counter counts the requests that either driver sends.
type counter struct{ atomic.Int64 }

func (c *counter) ObserveQuery(context.Context, gocql.ObservedQuery) { c.Add(1) }
func (c *counter) ObserveBatch(context.Context, gocql.ObservedBatch) { c.Add(1) }
func (c *counter) OnBrokerWrite(kgo.BrokerMetadata, int16, int, time.Duration, time.Duration, error) {
	c.Add(1)
}

// rate returns the requests per second over the next d.
func (c *counter) rate(d time.Duration) float64 {
	before := c.Load()
	time.Sleep(d)
	return float64(c.Load()-before) / d.Seconds()
}

// session returns a session that is closed when ctx ends.
func (s servers) session(ctx context.Context, requests *counter) (*gocql.Session, error) {
	config := gocql.NewCluster(s.Nodes...)
	config.QueryObserver, config.BatchObserver = requests, requests
	db, err := cassandra.Connect(ctx, config, s.cassandraConfig())
	if err == nil {
		context.AfterFunc(ctx, db.Close)
	}
	return db, err
}

// open returns a backend that works until ctx ends.
func (s servers) open(ctx context.Context, owner string, hooks ownership.Hooks, requests *counter) (shard.Backend, error) {
	if s.Brokers != nil {
		single := len(s.Brokers) == 1 // a development broker
		cfg := kafka.Config{Owner: owner, Hooks: hooks, Timing: s.timing, AllowSingleReplica: single, AllowShortSession: single}
		return kafka.Shards(cfg, kgo.SeedBrokers(s.Brokers...), kgo.WithHooks(requests))
	}
	db, err := s.session(ctx, requests)
	if err != nil {
		return nil, err
	}
	cfg := s.cassandraConfig()
	cfg.Owner, cfg.Hooks = owner, hooks
	return cassandra.Shards(ctx, db, cfg)
}

func (s servers) backend(t testing.TB, owner string, hooks ownership.Hooks, requests *counter) shard.Backend {
	ctx, cancel := context.WithCancel(context.Background())
	t.Cleanup(cancel) // after the cleanups that close members
	backend, err := s.open(ctx, owner, hooks, requests)
	testutil.Must(t, err)
	return backend
}

func TestConformance(t *testing.T) {
	onBoth(t, func(t *testing.T, s servers) {
		shardtest.Run(t, func(t *testing.T, test func(*testing.T, shardtest.Open)) {
			if slices.Contains([]string{"OutageEverywhere", "BriefFailure", "DrainErrors", "SilentStorageMovesTheShards", "SlowFlushesMeetTheDeadline", "HungRequestLeavesTimeToFlush"}, path.Base(t.Name())) {
				cluster.FullOnly(t) // They wait long.
			}
			t.Parallel()
			test(t, func(owner string, hooks ownership.Hooks) shard.Backend {
				return s.backend(t, owner, hooks, new(counter))
			})
		})
	})
}

func newName() string { return "set-" + rand.Text()[:8] }

// patience limits a wait for a condition.
const patience = 3 * time.Minute
