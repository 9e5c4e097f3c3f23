//go:build linux

package sink_test

import (
	"context"
	"fmt"
	"os"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gocql/gocql"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/integration/child"
	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/sink"
)

func TestMain(m *testing.M) {
	if spec := os.Getenv(workerVariable); spec != "" {
		serveAsWorker(spec)
		return
	}
	if spec := os.Getenv(applierVariable); spec != "" {
		serveAsApplier(spec)
		return
	}
	os.Exit(cluster.Run(child.WithBuilds(m)))
}

// bed is a topic of payments, and a keyspace for what becomes of them.
type bed struct {
	kafka, cassandra *cluster.Cluster
	db               *gocql.Session
	admin            *kadm.Client
	spec             workerSpec
}

var names atomic.Int64

func newBed(t testing.TB, layout layout) *bed {
	t.Helper()
	return newBedOn(t, cluster.Kafka{BrokerSession: 3 * time.Second}, layout)
}

func newBedOn(t testing.TB, brokers cluster.Kafka, layout layout) *bed {
	t.Helper()
	b := &bed{kafka: brokers.ForTest(t), cassandra: cluster.Cassandra{}.ForTest(t)}
	id := cluster.RunName(fmt.Sprint(names.Add(1)))
	b.spec = workerSpec{
		Brokers: b.kafka.Addresses(), Nodes: b.cassandra.Addresses(), Layout: layout, Keyspace: "sink_" + id,
		// The shortest timing that a frozen broker does not end.
		Kafka: kafka.Config{Group: "ledger-" + id, Topics: []string{"payments-" + id}, Timing: ownership.Timing{TTL: 5 * time.Second, Drain: 4 * time.Second}},
	}
	if len(b.spec.Brokers) == 1 {
		b.spec.Kafka.Replicas, b.spec.Kafka.AllowSingleReplica = 1, true
	}
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	var err error
	b.db, err = b.spec.connect(ctx, nil)
	testutil.Must(t, err)
	t.Cleanup(b.db.Close)
	ledger := b.spec.Keyspace + ".ledger"
	texts := []string{
		"CREATE KEYSPACE " + b.spec.Keyspace + " WITH replication = {'class': 'NetworkTopologyStrategy', 'datacenter1': " + strconv.Itoa(min(3, len(b.spec.Nodes))) + "}",
		"CREATE TABLE " + ledger + " (place text, entry text, amount bigint, balance bigint, PRIMARY KEY (place, entry))",
	}
	if layout != unfenced {
		texts = append(texts, cassandra.AddColumns(b.spec.Keyspace, "ledger"), sink.AddColumns(b.spec.Keyspace, "ledger"), sink.CreateOffsetTable(b.spec.Keyspace), cassandra.CreateJournalTable(b.spec.Keyspace))
	}
	for _, text := range texts {
		testutil.Must(t, b.db.Query(text).WithContext(ctx).Exec())
	}
	cl, err := kgo.NewClient(b.spec.brokers(nil)...)
	testutil.Must(t, err)
	t.Cleanup(cl.Close)
	b.admin = kadm.NewClient(cl)
	_, err = b.admin.CreateTopic(ctx, partitions, -1, nil, b.spec.topic())
	testutil.Must(t, err)
	testutil.Must(t, b.claims(ctx))
	return b
}

// claims creates the group's claims topic. Brokers learn of a topic one after the other, and
// one that has not may be the one that is asked.
func (b *bed) claims(ctx context.Context) (err error) {
	for range 100 {
		if err = kafka.CreateClaimsTopic(ctx, b.spec.Kafka, b.spec.brokers(nil)...); err == nil || ctx.Err() != nil {
			break
		}
		time.Sleep(100 * time.Millisecond)
	}
	return err
}
