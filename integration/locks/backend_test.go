//go:build linux

package locks_test

import (
	"context"
	"io"
	"log"
	"testing"
	"time"

	"github.com/gocql/gocql"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/ownership"
)

var keyspace = cluster.RunName("locks")

// threeBrokers is the cluster that the Kafka suites share.
var threeBrokers = cluster.Kafka{BrokerSession: 3 * time.Second}

// backend names either Cassandra nodes, or Kafka brokers and a group.
type backend struct {
	Nodes   []string
	Brokers []string
	Group   string
	Timing  ownership.Timing
}

var backends = []struct {
	name  string
	start func(testing.TB) backend
}{
	{"cassandra", cassandraBackend},
	{"kafka", kafkaBackend},
}

func cassandraBackend(t testing.TB) backend {
	b := backend{Nodes: cluster.Cassandra{}.ForTest(t).Addresses()}
	db, err := b.connect(t.Context(), gocql.NewCluster(b.Nodes...))
	testutil.Must(t, err)
	defer db.Close()
	testutil.Must(t, cassandra.CreateSchema(t.Context(), db, cassandra.Config{Keyspace: keyspace, Replication: map[string]int{"datacenter1": 3}}))
	return b
}

func kafkaBackend(t testing.TB) backend {
	b := backend{Brokers: threeBrokers.ForTest(t).Addresses(), Group: newName("locks")}
	testutil.Must(t, kafka.CreateClaimsTopic(bounded(t), kafka.Config{Group: b.Group}, kgo.SeedBrokers(b.Brokers...)))
	return b
}

func (b backend) connect(ctx context.Context, config *gocql.ClusterConfig) (*gocql.Session, error) {
	config.Logger = log.New(io.Discard, "", 0)
	return cassandra.Connect(ctx, config, cassandra.Config{Keyspace: keyspace})
}

// open returns an Ownership with connections of its own, and the function that closes both.
func (b backend) open(ctx context.Context, owner string, hooks ...ownership.Hook) (ownership.Ownership, func(), error) {
	if b.Brokers != nil {
		cfg := kafka.Config{Group: b.Group, Owner: owner, Timing: b.Timing, Hooks: hooks}
		own, err := kafka.New(ctx, cfg, kgo.SeedBrokers(b.Brokers...))
		if err != nil {
			return nil, nil, err
		}
		return own, func() { shutDown(own) }, nil
	}
	db, err := b.connect(ctx, gocql.NewCluster(b.Nodes...))
	if err != nil {
		return nil, nil, err
	}
	own, err := cassandra.New(ctx, db, cassandra.Config{Keyspace: keyspace, Owner: owner, Timing: b.Timing, Hooks: hooks})
	if err != nil {
		db.Close()
		return nil, nil, err
	}
	return own, func() {
		shutDown(own)
		db.Close()
	}, nil
}

// shutDown ignores the error of Close, because a test may have left the servers faulted.
func shutDown(own ownership.Ownership) {
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	_ = own.Close(ctx)
}
