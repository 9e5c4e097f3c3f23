//go:build linux

package healing

import (
	"context"
	"crypto/rand"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/gocql/gocql"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/integration/child"
	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/internal/base/retry"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/sink"
)

func TestMain(m *testing.M) {
	if spec := os.Getenv(podVariable); spec != "" {
		runPod(spec)
		return
	}
	os.Exit(cluster.Run(m))
}

// fleet is the pods of one program, with their input and their service.
type fleet struct {
	*service
	t    *testing.T
	spec pod
	pods map[string]*child.Process
}

// newFleet returns when three pods have equal shares and no backlog.
func newFleet(t *testing.T, p program) *fleet {
	f := &fleet{service: newService(t), t: t, pods: map[string]*child.Process{}}
	f.spec = pod{Program: p, Fleet: "f" + strings.ToLower(rand.Text()), Service: f.URL}
	if p == cassandraSink || p == cassandraShards {
		f.prepareCassandra()
	}
	if p != cassandraShards {
		f.spec.Brokers = cluster.Kafka{Brokers: 1}.ForTest(t).Addresses()
	}
	var producer *kgo.Client
	if p != kafkaShards && p != cassandraShards {
		producer = f.prepareKafka()
	}
	for _, name := range []string{"a", "b", "c"} {
		f.startPod(name)
	}
	f.locked(func() { f.start = time.Now() })
	if producer != nil {
		f.produce(producer)
	}
	testutil.Until(t, 3*time.Minute, "the pods have equal shares and no backlog", func() bool {
		_, done := f.caughtUp()
		return done && slices.Equal(f.shares(), []int{4, 4, 4})
	})
	return f
}

// schemaChange keeps the fleets from changing the schema at once.
var schemaChange sync.Mutex

func (f *fleet) prepareCassandra() {
	p := &f.spec
	p.Nodes = cluster.Cassandra{Nodes: 1}.ForTest(f.t).Addresses()
	p.Keyspace = cluster.RunName("healing")
	schemaChange.Lock()
	defer schemaChange.Unlock()
	cfg := p.store()
	cfg.Replication = map[string]int{"datacenter1": min(3, len(p.Nodes))}
	config := gocql.NewCluster(p.Nodes...)
	config.Timeout = time.Minute
	db, err := cassandra.Connect(f.t.Context(), config, cfg)
	testutil.Must(f.t, err)
	defer db.Close()
	testutil.Must(f.t, cassandra.CreateSchema(f.t.Context(), db, cfg))
	if p.Program != cassandraSink {
		return
	}
	create := fmt.Sprintf("CREATE TABLE %s.%s (part int, entry bigint, PRIMARY KEY (part, entry))", p.Keyspace, p.Fleet)
	for _, statement := range []string{create, cassandra.AddColumns(p.Keyspace, p.Fleet), sink.AddColumns(p.Keyspace, p.Fleet)} {
		testutil.Must(f.t, db.Query(statement).Exec())
	}
}

func (f *fleet) prepareKafka() *kgo.Client {
	brokers := kgo.SeedBrokers(f.spec.Brokers...)
	producer, err := kgo.NewClient(brokers, kgo.RecordPartitioner(kgo.ManualPartitioner()))
	testutil.Must(f.t, err)
	f.t.Cleanup(producer.Close)
	for topic, size := range map[string]int32{f.spec.Fleet: partitions, f.spec.Fleet + "_out": 1} {
		_, err := kadm.NewClient(producer).CreateTopic(f.t.Context(), size, -1, nil, topic)
		testutil.Must(f.t, err)
	}
	testutil.Must(f.t, kafka.CreateClaimsTopic(f.t.Context(), f.spec.group(), brokers))
	return producer
}

// produce sends each record when it is due, until the test ends.
func (f *fleet) produce(producer *kgo.Client) {
	var running sync.WaitGroup
	f.t.Cleanup(running.Wait)
	running.Go(func() {
		for record := 0; retry.Sleep(f.t.Context(), time.Until(f.dueAt(record))) == nil; record++ {
			for partition := range int32(partitions) {
				r := &kgo.Record{Topic: f.spec.Fleet, Partition: partition, Value: []byte(strconv.Itoa(record))}
				producer.Produce(context.Background(), r, nil) // A lost record would keep the fleet from catching up.
			}
		}
	})
}

func (f *fleet) startPod(name string) {
	spec := f.spec
	spec.Name = name
	f.pods[name] = child.Start(f.t, name, podVariable, spec, func([]byte) {})
}

// awaitResumed returns how long after a time the first and the last partition had a success.
func (f *fleet) awaitResumed(after time.Time) (first, last time.Duration) {
	testutil.Until(f.t, 3*time.Minute, "every partition succeeds", func() (done bool) {
		first, last, done = f.resumed(after)
		return done
	})
	return first, last
}

// awaitCaughtUp returns how long after a time the backlog was gone.
func (f *fleet) awaitCaughtUp(after time.Time) time.Duration {
	var at time.Time
	testutil.Until(f.t, 5*time.Minute, "the backlog is gone", func() (done bool) {
		at, done = f.caughtUp()
		return done
	})
	return max(0, at.Sub(after))
}

// each runs a scenario on a fleet of each program at once, and returns the results of those that finished.
func each[R any](t *testing.T, programs []program, scenario func(*fleet) R) map[program]R {
	var mu sync.Mutex
	var running, starting sync.WaitGroup
	starting.Add(len(programs))
	results := map[program]R{}
	for _, p := range programs {
		running.Go(func() {
			started := sync.OnceFunc(starting.Done)
			defer started()
			t.Run(string(p), func(t *testing.T) {
				f := newFleet(t, p)
				started()
				starting.Wait()
				result := scenario(f)
				testutil.Figure(t, "%+v", result)
				mu.Lock()
				defer mu.Unlock()
				results[p] = result
			})
		})
	}
	running.Wait()
	return results
}
