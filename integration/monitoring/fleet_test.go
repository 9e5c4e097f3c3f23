//go:build linux

package monitoring

import (
	"cmp"
	"context"
	"crypto/rand"
	"database/sql"
	"encoding/json"
	"fmt"
	"log/slog"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/gocql/gocql"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/examples/sql/outbox"
	"github.com/tenure-go/tenure/integration/child"
	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
)

const patience = 2 * time.Minute

// A fleet is the replicas of one application, with its tables and topics.
type fleet struct {
	t         *testing.T
	spec      serviceSpec
	kafka     *cluster.Cluster
	cassandra *cluster.Cluster
	producer  *kgo.Client
	folder    string
	replicas  map[string]*child.Process // The running ones, by owner.
	addresses map[string]string         // Of the metrics, by owner. A replica that is listed here keeps its address when it restarts.

	mu  sync.Mutex
	log []entry
}

// An entry is a line of a replica's log.
type entry struct {
	replica, text         string
	Level                 slog.Level
	Msg, Feature, Address string
	Unit                  int
	Time                  time.Time
	Panel, Series         string
	Value                 float64
}

func newFleet(t *testing.T, timing ownership.Timing, features ...string) *fleet {
	f := &fleet{t: t, folder: t.TempDir(), replicas: map[string]*child.Process{}, addresses: map[string]string{}}
	f.kafka = cluster.Kafka{BrokerSession: 3 * time.Second}.ForTest(t)
	f.spec = serviceSpec{
		App:      "app" + strings.ToLower(rand.Text()[:8]),
		Listen:   "127.0.0.2:0", // No outgoing connection takes this port during a restart.
		Features: features,
		Timing:   timing,
		Brokers:  f.kafka.Addresses(),
	}
	f.createTopics()
	if f.uses("cassandra-") {
		f.createTables()
	}
	if f.uses("sql-") {
		f.createDatabase()
	}
	return f
}

func (f *fleet) uses(prefix string) bool {
	return slices.ContainsFunc(f.spec.Features, func(name string) bool { return strings.HasPrefix(name, prefix) })
}

func (f *fleet) createTopics() {
	var err error
	f.producer, err = kgo.NewClient(f.spec.brokers(), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.UnknownTopicRetries(-1))
	testutil.Must(f.t, err)
	f.t.Cleanup(f.producer.Close)
	for topic, size := range map[string]int32{f.spec.input(): partitions, f.spec.output(): 1, f.spec.deadLetters(): 1} {
		_, err := kadm.NewClient(f.producer).CreateTopic(f.t.Context(), size, -1, nil, topic)
		testutil.Must(f.t, err)
	}
}

func (f *fleet) createTables() {
	f.cassandra = cluster.Cassandra{}.ForTest(f.t)
	f.spec.Nodes = f.cassandra.Addresses()
	keyspace := f.spec.App
	cfg := cassandra.Config{Keyspace: keyspace, Owner: "test", Replication: map[string]int{"datacenter1": 3}, Timing: generous}
	driver := gocql.NewCluster(f.spec.Nodes...)
	driver.Timeout = patience // A schema change on a busy machine can outlast the default.
	client, err := cassandra.Open(f.t.Context(), driver, cfg)
	testutil.Must(f.t, err)
	defer client.Close(context.Background())
	const table = "CREATE TABLE IF NOT EXISTS %s.%s (name text, entry bigint, PRIMARY KEY (name, entry))"
	testutil.Must(f.t, client.ChangeSchema(f.t.Context(),
		fmt.Sprintf(table, keyspace, "progress"), cassandra.AddColumns(keyspace, "progress"),
		fmt.Sprintf(table, keyspace, "ledger"), cassandra.CreateJournalTable(keyspace)))
}

func (f *fleet) createDatabase() {
	server := "postgres://root@" + cluster.PostgreSQL.ForTest(f.t).Addresses()[0] + ":5432/"
	run := func(database, statement string) {
		db, err := sql.Open("pgx", database)
		testutil.Must(f.t, err)
		defer db.Close()
		testutil.Await(f.t, patience, db.Ping)
		_, err = db.Exec(statement)
		testutil.Must(f.t, err)
	}
	f.spec.Database = server + f.spec.App
	run(server+"postgres", "CREATE DATABASE "+f.spec.App)
	run(f.spec.Database, outbox.Schema)
}

// send adds n records to each partition of the input. Their keys are the numbers below n.
func (f *fleet) send(n int, value string) error {
	var records []*kgo.Record
	for partition := range int32(partitions) {
		for key := range n {
			records = append(records, &kgo.Record{Topic: f.spec.input(), Partition: partition, Key: fmt.Append(nil, key), Value: []byte(value)})
		}
	}
	return f.producer.ProduceSync(f.t.Context(), records...).FirstErr()
}

func (f *fleet) start(owners ...string) {
	for _, owner := range owners {
		spec := f.spec
		spec.Owner = owner
		spec.Listen = cmp.Or(f.addresses[owner], spec.Listen)
		spec.SessionFile = filepath.Join(f.folder, owner)
		f.replicas[owner] = child.Start(f.t, owner, serviceVariable, spec, func(line []byte) {
			e := entry{replica: owner, text: string(line)}
			if json.Unmarshal(line, &e) != nil {
				e.Level = slog.LevelError
			}
			f.mu.Lock()
			defer f.mu.Unlock()
			f.log = append(f.log, e)
		})
	}
}

// stop shuts the replicas down at the same time.
func (f *fleet) stop(owners ...string) {
	before := len(f.entries())
	for _, owner := range owners {
		f.replicas[owner].EndInput()
	}
	for _, owner := range owners {
		f.replicas[owner].Leave()
		delete(f.replicas, owner)
		if !slices.ContainsFunc(f.entries()[before:], func(e entry) bool { return e.replica == owner && e.Msg == stoppedMessage }) {
			f.t.Errorf("%s has not finished its shutdown", owner)
		}
	}
}

func (f *fleet) entries() []entry {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.log
}

// last returns a feature's latest entry with a message, or the zero entry.
func (f *fleet) last(message, feature string) entry {
	for _, e := range slices.Backward(f.entries()) {
		if e.Msg == message && e.Feature == feature {
			return e
		}
	}
	return entry{}
}

func (f *fleet) warnings() (lines []string) {
	for _, e := range f.entries() {
		if e.Level >= slog.LevelWarn {
			lines = append(lines, e.replica+": "+e.text)
		}
	}
	return lines
}

// awaitWork waits for new progress on every unit of every feature, and by every replica if they share the work.
func (f *fleet) awaitWork() {
	f.t.Helper()
	before := len(f.entries())
	began := time.Now()
	var slowest string
	testutil.Await(f.t, patience, func() error {
		for _, name := range f.spec.Features {
			units, replicas := map[int]bool{}, map[string]bool{}
			for _, e := range f.entries()[before:] {
				if e.Msg == workedMessage && e.Feature == name {
					units[e.Unit] = true
					replicas[e.replica] = true
				}
			}
			if want := features[name]; len(units) < want.units || want.shared && len(replicas) < len(f.replicas) {
				slowest = name
				return fmt.Errorf("%s has progress only on %v, by %v", name, units, replicas)
			}
		}
		return nil
	})
	f.t.Logf("%d replicas work after %v; the last feature was %s", len(f.replicas), time.Since(began).Round(time.Second), slowest)
}
