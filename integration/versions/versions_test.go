//go:build linux

package versions_test

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/gocql/gocql"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/internal/testing/shardtest"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/lease"
	"github.com/tenure-go/tenure/ownership/lease/storetest"
	"github.com/tenure-go/tenure/ownership/shard"
)

// TestVersions pairs the versions, so that each server starts once.
func TestVersions(t *testing.T) {
	cluster.FullOnly(t)
	t.Setenv("TENURE_TEST_CASSANDRA", "") // an existing cluster has only one version
	t.Setenv("TENURE_TEST_KAFKA", "")
	for _, v := range []struct{ cassandra, paxos, kafka string }{
		{"4.0.17", "v1", "2.8.2"},
		{"4.1.10", "v1", "3.9.1"},
		{"4.1.10", "v2", "4.0.0"},
		{"5.0.6", "v2", "4.1.1"},
		{"5.0.9", "v2", "4.4.0"},
	} {
		t.Run("cassandra-"+v.cassandra+",kafka-"+v.kafka, func(t *testing.T) {
			nodes := start(t, cluster.Cassandra{Version: v.cassandra, Paxos: v.paxos, Nodes: 1}.Start)
			brokers := start(t, cluster.Kafka{Version: v.kafka, Brokers: 1}.Start)
			s := servers{kafkaVersion: v.kafka, broker: brokers[0], brokers: kgo.SeedBrokers(brokers...)}
			config := gocql.NewCluster(nodes...)
			config.Timeout = time.Minute
			var err error
			s.client, err = cassandra.Open(t.Context(), config, cassandraConfig("schema", nil))
			testutil.Must(t, err)
			defer s.client.Close(t.Context())
			s.db = s.client.Session()

			// The suites mostly wait, so they run together whatever -parallel says.
			var suites sync.WaitGroup
			for name, suite := range map[string]func(*testing.T){
				"store": s.testStore, "cassandra-shards": s.testCassandraShards, "kafka-shards": s.testKafkaShards, "pipeline": s.testPipeline,
				"kafka-locks": s.testKafkaLocks, "refused-output": s.testRefusedOutput, "late-commit": s.testCommitAfterTakeOver,
			} {
				suites.Go(func() { t.Run(name, suite) })
			}
			suites.Wait()
		})
	}
}

type servers struct {
	db      *gocql.Session
	client  *cassandra.Client
	broker  string // the only broker's host
	brokers kgo.Opt

	kafkaVersion string
}

func start(t *testing.T, launch func(context.Context) (*cluster.Cluster, error)) []string {
	c, err := launch(t.Context())
	testutil.Must(t, err)
	t.Cleanup(func() { testutil.Must(t, c.Close()) })
	t.Log(c.Chosen())
	return c.Addresses()
}

func cassandraConfig(owner string, hooks ownership.Hooks) cassandra.Config {
	return cassandra.Config{Keyspace: "app", Replication: map[string]int{"datacenter1": 1}, AllowSingleReplica: true, Owner: owner, Hooks: hooks}
}

func (s servers) testStore(t *testing.T) {
	storetest.Run(t, storetest.Harness{New: func(t *testing.T) lease.Store {
		store, err := cassandra.NewStore(s.db, cassandraConfig("", nil))
		testutil.Must(t, err)
		return store
	}})
}

func (s servers) testCassandraShards(t *testing.T) {
	testShards(t, func(owner string, hooks ownership.Hooks) (shard.Backend, error) {
		return cassandra.Shards(t.Context(), s.db, cassandraConfig(owner, hooks))
	})
}

func (s servers) testKafkaShards(t *testing.T) {
	testShards(t, func(owner string, hooks ownership.Hooks) (shard.Backend, error) {
		return kafka.Shards(kafka.Config{Owner: owner, Hooks: hooks, Replicas: 1, AllowSingleReplica: true}, s.brokers)
	})
}

func testShards(t *testing.T, open func(string, ownership.Hooks) (shard.Backend, error)) {
	shardtest.Run(t, func(t *testing.T, test func(*testing.T, shardtest.Open)) {
		test(t, func(owner string, hooks ownership.Hooks) shard.Backend {
			backend, err := open(owner, hooks)
			testutil.Must(t, err)
			return backend
		})
	})
}
