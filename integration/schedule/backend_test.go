//go:build linux

package schedule_test

import (
	"context"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gocql/gocql"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/integration/faultproxy"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/ownership"
)

// backend says where locks and job records are stored: in Kafka if Brokers is set, and otherwise in Cassandra.
type backend struct {
	Nodes    []string
	Keyspace string

	Brokers []string
	Group   string
	Slots   int

	Timing ownership.Timing
}

var sharedKeyspace = cluster.RunName("scheduled_jobs")

// sharedSchema lets only the first of the parallel tests create the shared keyspace.
var sharedSchema struct {
	sync.Mutex
	exists bool
}

// onCassandra returns the keyspace that tests share. It also has the tables for the workers' effects.
func onCassandra(t testing.TB) backend {
	t.Helper()
	b := backend{Nodes: cluster.Cassandra{}.ForTest(t).Addresses(), Keyspace: sharedKeyspace}
	sharedSchema.Lock()
	defer sharedSchema.Unlock()
	if sharedSchema.exists {
		return b
	}
	db := b.schemaSession(t)
	testutil.Must(t, cassandra.CreateSchema(bounded(t), db, b.cassandraConfig()))
	for _, cql := range createEffectTables {
		testutil.Must(t, db.Query(cql).WithContext(bounded(t)).Exec())
	}
	sharedSchema.exists = true
	return b
}

// onKafka returns a new group, which is in the queue mode if slots is 0.
func onKafka(t testing.TB, slots int) backend {
	t.Helper()
	b := backend{
		Brokers: cluster.Kafka{BrokerSession: 3 * time.Second}.ForTest(t).Addresses(),
		Group:   unique("jobs"),
		Slots:   slots,
	}
	b.createClaimsTopic(t)
	if slots > 0 {
		testutil.Await(t, patience, func() error { return kafka.CreateSlotsTopic(bounded(t), b.kafkaConfig(), b.seeds()) })
	}
	return b
}

// onBoth runs test on both backends in parallel.
func onBoth(t *testing.T, test func(*testing.T, backend)) {
	onEach(t, func(t *testing.T, b backend) {
		t.Parallel()
		test(t, b)
	})
}

// onEach runs test on one backend after the other.
func onEach(t *testing.T, test func(*testing.T, backend)) {
	t.Run("kafka", func(t *testing.T) {
		test(t, onKafka(t, 0))
	})
	t.Run("cassandra", func(t *testing.T) {
		test(t, onCassandra(t))
	})
}

func (b backend) isKafka() bool { return b.Brokers != nil }

func (b backend) seeds() kgo.Opt { return kgo.SeedBrokers(b.Brokers...) }

func (b backend) claimsTopic() string { return b.Group + "-claims" }

func (b backend) createClaimsTopic(t testing.TB) {
	t.Helper()
	testutil.Await(t, patience, func() error { return kafka.CreateClaimsTopic(bounded(t), b.kafkaConfig(), b.seeds()) })
}

func (b backend) kafkaConfig() kafka.Config {
	return kafka.Config{
		Group:              b.Group,
		Slots:              b.Slots,
		Replicas:           min(3, len(b.Brokers)),
		AllowSingleReplica: len(b.Brokers) < 3,
		AllowShortSession:  true, // No test freezes a broker.
		Timing:             b.Timing,
	}
}

func (b backend) cassandraConfig() cassandra.Config {
	return cassandra.Config{
		Keyspace:           b.Keyspace,
		Replication:        map[string]int{"datacenter1": min(3, len(b.Nodes))},
		AllowSingleReplica: len(b.Nodes) < 3,
		Timing:             b.Timing,
	}
}

// link is one client's path to the servers. It counts the requests that either driver sends.
type link struct {
	proxy    *faultproxy.Network // nil for direct connections
	requests atomic.Int64
}

func (l *link) ObserveQuery(context.Context, gocql.ObservedQuery) { l.requests.Add(1) }
func (l *link) ObserveBatch(context.Context, gocql.ObservedBatch) { l.requests.Add(1) }
func (l *link) OnBrokerWrite(kgo.BrokerMetadata, int16, int, time.Duration, time.Duration, error) {
	l.requests.Add(1)
}

// proxiedLink returns a link through a new proxy.
func (b backend) proxiedLink(t testing.TB) *link {
	t.Helper()
	var protocol faultproxy.Protocol = faultproxy.NewCQL()
	addresses := withPort(b.Nodes, "9042")
	if b.isKafka() {
		protocol = faultproxy.NewKafka()
		addresses = withPort(b.Brokers, "9092")
	}
	proxy, err := faultproxy.New(protocol, addresses...)
	testutil.Must(t, err)
	t.Cleanup(proxy.Close)
	return &link{proxy: proxy}
}

func withPort(hosts []string, port string) (addresses []string) {
	for _, host := range hosts {
		if !strings.Contains(host, ":") {
			host = net.JoinHostPort(host, port)
		}
		addresses = append(addresses, host)
	}
	return addresses
}

func (b backend) connect(ctx context.Context, via *link) (*gocql.Session, error) {
	config := gocql.NewCluster(b.Nodes...)
	config.QueryObserver = via
	config.BatchObserver = via
	if via.proxy != nil {
		config.Dialer = via.proxy
	}
	return cassandra.Connect(ctx, config, b.cassandraConfig())
}

// schemaSession returns a session for schema changes, which can outlast the driver's default timeout.
func (b backend) schemaSession(t testing.TB) *gocql.Session {
	t.Helper()
	config := gocql.NewCluster(b.Nodes...)
	config.Timeout = patience
	db, err := cassandra.Connect(bounded(t), config, b.cassandraConfig())
	testutil.Must(t, err)
	t.Cleanup(db.Close)
	return db
}

// session returns a Cassandra session that is closed with the test.
func (b backend) session(t testing.TB) *gocql.Session {
	t.Helper()
	db, err := b.connect(bounded(t), new(link))
	testutil.Must(t, err)
	t.Cleanup(db.Close)
	return db
}

// open returns an Ownership, and a function that closes it and its connections.
func (b backend) open(ctx context.Context, hook ownership.Hook, via *link) (ownership.Ownership, func(), error) {
	if b.isKafka() {
		return b.openKafka(ctx, hook, via)
	}
	db, err := b.connect(ctx, via)
	if err != nil {
		return nil, nil, err
	}
	cfg := b.cassandraConfig()
	cfg.Owner = "replica"
	cfg.Hooks = ownership.Hooks{hook}
	own, err := cassandra.New(ctx, db, cfg)
	if err != nil {
		db.Close()
		return nil, nil, err
	}
	return own, func() {
		_ = own.Close(context.Background())
		db.Close()
	}, nil
}

func (b backend) openKafka(ctx context.Context, hook ownership.Hook, via *link) (ownership.Ownership, func(), error) {
	cfg := b.kafkaConfig()
	cfg.Owner = "replica"
	cfg.Hooks = ownership.Hooks{hook}
	opts := []kgo.Opt{b.seeds(), kgo.WithHooks(via)}
	if via.proxy != nil {
		opts = append(opts, kgo.Dialer(via.proxy.DialContext))
	}
	own, err := kafka.New(ctx, cfg, opts...)
	if err != nil {
		return nil, nil, err
	}
	return own, func() { _ = own.Close(context.Background()) }, nil
}
