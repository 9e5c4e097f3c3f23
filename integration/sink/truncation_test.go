//go:build linux

package sink_test

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	_ "modernc.org/sqlite"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/sink"
	"github.com/tenure-go/tenure/sqlfence"
	"github.com/tenure-go/tenure/sqlfence/sqlsink"
)

// An unclean election cuts the log from 9 records to 6, and it grows to 12 while no sink runs.
func TestUncleanElectionWhileStopped(t *testing.T) { testUncleanElection(t, false) }

func TestUncleanElectionWhileRunning(t *testing.T) { testUncleanElection(t, true) }

func testUncleanElection(t *testing.T, keepRunning bool) {
	cluster.FullOnly(t)
	e := newElection(t)
	replicas := e.partition().Replicas
	leader := e.kafka.Node(int(replicas[0]))
	follower := e.kafka.Node(int(replicas[1]))
	e.send(6)
	stop := e.startSinks()
	e.awaitStored(6)
	testutil.Must(t, follower.Freeze())
	testutil.Until(t, time.Minute, "the leader is alone in sync", func() bool { return slices.Equal(e.partition().ISR, replicas[:1]) })
	e.send(3)
	e.awaitStored(9)
	if !keepRunning {
		stop()
	}
	testutil.Must(t, leader.Freeze())
	testutil.Must(t, follower.Thaw())
	e.elect(kadm.ElectLiveReplica, replicas[1])
	testutil.Must(t, e.kafka.Heal(t.Context()))
	e.send(6)
	if !keepRunning {
		for _, s := range e.sinks { // the epoch in the group's offset must not be needed
			testutil.Until(t, time.Minute, "the group is deleted", func() bool {
				deleted, err := e.admin.DeleteGroup(t.Context(), s.group.Group)
				return cmp.Or(err, deleted.Err) == nil || errors.Is(deleted.Err, kerr.GroupIDNotFound)
			})
		}
		stop = e.startSinks()
	}
	e.awaitAsked()
	stop()
	e.startSinks()
	e.awaitAsked()
	e.awaitStored(9)
	e.accept.Store(true)
	e.awaitStored(15)

	e.accept.Store(false)
	e.elect(kadm.ElectPreferredReplica, replicas[0]) // a clean election must not block
	e.send(3)
	e.awaitStored(18)
}

// election is one partition with two replicas, and a sink of each kind. Record n has the value n.
type election struct {
	*bed
	t      *testing.T
	topic  string
	sent   int
	sinks  []*electionSink
	accept atomic.Bool
}

// electionSink stores a new row each time that it applies a record, so a repeat shows.
type electionSink struct {
	group  kafka.Config
	run    func(context.Context) error
	stored func(count, sum *int) error
	asked  atomic.Bool
}

func newElection(t *testing.T) *election {
	e := &election{bed: newBed(t, together), t: t}
	e.kafka.StartedOnly(t, "freezes servers")
	e.topic = e.spec.topic() + "-unclean"
	_, err := e.admin.CreateTopic(t.Context(), 1, 2, map[string]*string{"min.insync.replicas": new("1")}, e.topic)
	testutil.Must(t, err)
	table := cassandra.FenceConfig{Keyspace: e.spec.Keyspace, Table: "ledger"}
	e.addCassandra("journal", sink.Config{Journal: cassandra.JournalConfig{Keyspace: e.spec.Keyspace, Tables: []string{"ledger"}}})
	e.addCassandra("colocated", sink.Config{Table: table, Partition: func(string, int32) []any { return []any{"colocated"} }})
	e.addCassandra("keyed", sink.Config{Table: table, Key: func(*kgo.Record) []any { return []any{"keyed"} }})
	e.addSQL()
	return e
}

func (e *election) add(name string) *electionSink {
	s := &electionSink{group: kafka.Config{Group: e.topic + "-" + name, Topics: []string{e.topic}, Owner: name, Timing: e.spec.Kafka.Timing}}
	testutil.Must(e.t, kafka.CreateClaimsTopic(e.t.Context(), s.group, e.clientOpts()...))
	e.sinks = append(e.sinks, s)
	return s
}

func (e *election) decide(s *electionSink, truncated bool, stored, next int64) bool {
	if !truncated || stored != 9 || next != 6 {
		e.t.Errorf("%s: truncated = %v, from %d to %d; want a truncation from 9 to 6", s.group.Owner, truncated, stored, next)
	}
	s.asked.Store(true)
	return e.accept.Load()
}

func (e *election) addCassandra(name string, cfg sink.Config) {
	s := e.add(name)
	cfg.Kafka = s.group
	cfg.Client = e.clientOpts()
	cfg.Session = e.db
	cfg.Accept = func(c sink.Change) bool { return e.decide(s, c.Kind == sink.Truncated, c.Stored, c.Next) }
	s.run = func(ctx context.Context) error {
		return sink.Run(ctx, cfg, func(r *kgo.Record) ([]cassandra.Statement, error) {
			n, err := strconv.Atoi(string(r.Value))
			return []cassandra.Statement{cassandra.CQL(e.spec.insert(), name, fmt.Sprint(names.Add(1)), n, 0)}, err
		})
	}
	s.stored = func(count, sum *int) error {
		return e.db.Query("SELECT count(amount), sum(amount) FROM "+e.spec.Keyspace+".ledger WHERE place = ?", name).Scan(count, sum)
	}
}

func (e *election) addSQL() {
	db, err := sql.Open("sqlite", filepath.Join(e.t.TempDir(), "test.db")+"?_pragma=busy_timeout(5000)&_pragma=journal_mode(WAL)")
	testutil.Must(e.t, err)
	e.t.Cleanup(func() { db.Close() })
	_, err = db.Exec("CREATE TABLE ledger (amount int)")
	testutil.Must(e.t, cmp.Or(err, sqlfence.CreateSchema(e.t.Context(), db, sqlfence.SQLite)))
	s := e.add("sql")
	cfg := sqlsink.Config{Kafka: s.group, Client: e.clientOpts()}
	cfg.Accept = func(c sqlsink.Change) bool { return e.decide(s, c.Kind == sqlsink.Truncated, c.Stored, c.Next) }
	cfg.Fence, err = sqlfence.New(e.t.Context(), db, sqlfence.Config{Dialect: sqlfence.SQLite})
	testutil.Must(e.t, err)
	s.run = func(ctx context.Context) error {
		return sqlsink.Run(ctx, cfg, func(ctx context.Context, tx *sql.Tx, records []*kgo.Record) error {
			for _, r := range records {
				if _, err := tx.ExecContext(ctx, "INSERT INTO ledger VALUES (?)", string(r.Value)); err != nil {
					return err
				}
			}
			return nil
		})
	}
	s.stored = func(count, sum *int) error {
		return db.QueryRow("SELECT count(*), sum(amount) FROM ledger").Scan(count, sum)
	}
}

func (e *election) startSinks() (stop func()) {
	ctx, cancel := context.WithCancel(e.t.Context())
	var running sync.WaitGroup
	for _, s := range e.sinks {
		s.asked.Store(false)
		running.Go(func() {
			for ; ctx.Err() == nil; time.Sleep(100 * time.Millisecond) {
				if err := s.run(ctx); err != nil { // a start or a stop can time out during an election
					e.t.Log(err)
				}
			}
		})
	}
	stop = func() { cancel(); running.Wait() }
	e.t.Cleanup(stop)
	return stop
}

func (e *election) awaitAsked() {
	e.t.Helper()
	for _, s := range e.sinks {
		testutil.Until(e.t, time.Minute, s.group.Owner+" asks Accept", s.asked.Load)
	}
}

func (e *election) awaitStored(n int) {
	e.t.Helper()
	for _, s := range e.sinks {
		testutil.Until(e.t, 2*time.Minute, fmt.Sprintf("%s has records 1 to %d, once each", s.group.Owner, n), func() bool {
			var count, sum int
			return s.stored(&count, &sum) == nil && count == n && sum == n*(n+1)/2
		})
	}
}

// clientOpts gives up on a frozen broker early.
func (e *election) clientOpts() []kgo.Opt {
	return append(e.spec.brokers(nil), kgo.RequestTimeoutOverhead(2*time.Second), kgo.MetadataMinAge(100*time.Millisecond))
}

func (e *election) send(n int) {
	cl, err := kgo.NewClient(append(e.clientOpts(), kgo.DefaultProduceTopic(e.topic), kgo.UnknownTopicRetries(-1))...)
	testutil.Must(e.t, err)
	defer cl.Close()
	var records []*kgo.Record
	for range n {
		e.sent++
		records = append(records, kgo.StringRecord(strconv.Itoa(e.sent)))
	}
	ctx, cancel := context.WithTimeout(e.t.Context(), time.Minute)
	defer cancel()
	testutil.Must(e.t, cl.ProduceSync(ctx, records...).FirstErr())
}

// askUntil repeats an administrative request. Each try has a new client, and so no cached metadata.
func (e *election) askUntil(what string, ok func(context.Context, *kadm.Client) bool) {
	e.t.Helper()
	testutil.Until(e.t, 2*time.Minute, what, func() bool {
		var seeds []string
		for _, node := range e.kafka.Nodes() {
			if node.State() == cluster.Running {
				seeds = append(seeds, node.Address())
			}
		}
		admin, err := kadm.NewOptClient(kgo.SeedBrokers(seeds...))
		testutil.Must(e.t, err)
		defer admin.Close()
		ctx, cancel := context.WithTimeout(e.t.Context(), 2*time.Second)
		defer cancel()
		return ok(ctx, admin)
	})
}

func (e *election) partition() (p kadm.PartitionDetail) {
	e.askUntil("the brokers describe the partition", func(ctx context.Context, admin *kadm.Client) bool {
		topics, _ := admin.ListTopics(ctx, e.topic)
		p = topics[e.topic].Partitions[0]
		return len(p.Replicas) == 2
	})
	return p
}

func (e *election) elect(how kadm.ElectLeadersHow, broker int32) {
	var set kadm.TopicsSet
	set.Add(e.topic, 0)
	e.askUntil(fmt.Sprint("broker ", broker, " leads"), func(ctx context.Context, admin *kadm.Client) bool {
		_, _ = admin.ElectLeaders(ctx, how, set) // the metadata shows the outcome
		return e.partition().Leader == broker
	})
}
