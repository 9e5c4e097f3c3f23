//go:build linux

package blame_test

import (
	"context"
	"database/sql"
	"flag"
	"fmt"
	"math/rand/v2"
	"net"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/internal/drivers/cqlname"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/sink"
	"github.com/tenure-go/tenure/sqlfence"
	"github.com/tenure-go/tenure/sqlfence/sqlsink"
)

const (
	rareRecords = 20_000
	errorsOneIn = 1000
)

var callTime = flag.Duration("call", 500*time.Microsecond, "the time of the call that BenchmarkRareErrors makes for each record")

// BenchmarkRareErrors consumes one partition with a callback that calls another service for each record. An iteration runs it
// undisturbed, with a refused connection in one of 1,000 calls at random, and with one in every 1,000th call. The time is that from
// the first record to the last.
//
//	go test ./blame -run '^$' -bench RareErrors -benchtime 1x
func BenchmarkRareErrors(b *testing.B) {
	bed := newRareBed(b)
	for _, c := range []struct {
		name string
		run  runConsumer
	}{{"SQL", bed.sqlSink}, {"Cassandra", bed.cassandraSink}, {"Handle", bed.handle}, {"Work", bed.work}} {
		b.Run(c.name, func(b *testing.B) {
			never := func(int64) bool { return false }
			source := rand.New(rand.NewPCG(1, 0))
			bed.measure(b, c.run, never) // It warms the servers up.
			var undisturbed, random, periodic time.Duration
			for b.Loop() {
				random += bed.measure(b, c.run, func(int64) bool { return source.IntN(errorsOneIn) == 0 })
				undisturbed += bed.measure(b, c.run, never)
				periodic += bed.measure(b, c.run, func(call int64) bool { return call%errorsOneIn == 0 })
			}
			b.ReportMetric(0, "ns/op")
			b.ReportMetric(float64(b.N*rareRecords)/undisturbed.Seconds(), "undisturbed/s")
			b.ReportMetric(undisturbed.Seconds()/random.Seconds(), "random-ratio")
			b.ReportMetric(undisturbed.Seconds()/periodic.Seconds(), "periodic-ratio")
		})
	}
}

// runConsumer passes each record to call until ctx ends.
type runConsumer func(ctx context.Context, group kafka.Config, call func(*kgo.Record) error) error

type rareBed struct {
	brokers   kgo.Opt
	topic     string
	groups    int
	cassandra *cassandra.Client
	db        *sql.DB
	fence     *sqlfence.Fence
}

func newRareBed(b *testing.B) *rareBed {
	ctx := b.Context()
	addresses := cluster.Kafka{BrokerSession: 3 * time.Second}.ForTest(b).Addresses()
	bed := &rareBed{brokers: kgo.SeedBrokers(addresses...), topic: cluster.RunName("rare"), cassandra: openCassandra(b)}
	producer, err := kgo.NewClient(bed.brokers, kgo.DefaultProduceTopic(bed.topic), kgo.UnknownTopicRetries(100))
	testutil.Must(b, err)
	defer producer.Close()
	testutil.Must(b, errorOf(kadm.NewClient(producer).CreateTopics(ctx, 1, -1, nil, bed.topic+"-out", bed.topic)))
	var records []*kgo.Record
	for i := range rareRecords {
		records = append(records, kgo.StringRecord(fmt.Sprintf("%0100d", i)))
	}
	testutil.Must(b, producer.ProduceSync(ctx, records...).FirstErr())

	db := openSQL(b, "pgx", postgresURL("root", cluster.PostgreSQL.ForTest(b).Addresses()[0]+":5432", "disable"))
	testutil.Await(b, patience, db.Ping)
	testutil.Must(b, sqlfence.CreateSchema(ctx, db, sqlfence.PostgreSQL))
	testutil.Must(b, errorOf(db.ExecContext(ctx, "CREATE TABLE IF NOT EXISTS rare_effects (id bigint)")))
	bed.db = db
	bed.fence, err = sqlfence.New(ctx, db, sqlfence.Config{Dialect: sqlfence.PostgreSQL})
	testutil.Must(b, err)
	return bed
}

func (bed *rareBed) measure(b *testing.B, run runConsumer, fails func(call int64) bool) time.Duration {
	bed.groups++
	// A sink would block beside the positions of the earlier groups.
	testutil.Must(b, errorOf(bed.db.Exec("DELETE FROM tenure_fence WHERE name LIKE $1", bed.topic+"%")))
	testutil.Must(b, bed.cassandra.Session().Query("TRUNCATE "+cluster.RunName("blame")+"."+cqlname.JournalTable).Exec())
	group := kafka.Config{Group: fmt.Sprint(bed.topic, bed.groups), Topics: []string{bed.topic}, Owner: "a", Hooks: ownership.Hooks{}, AllowSingleReplica: true}
	testutil.Must(b, kafka.CreateClaimsTopic(b.Context(), group, bed.brokers))
	ctx, cancel := context.WithTimeout(b.Context(), 5*time.Minute)
	defer cancel()
	began := sync.OnceValue(time.Now)
	var calls, took atomic.Int64
	err := run(ctx, group, func(r *kgo.Record) error {
		began()
		const perSleep = 10 // A sleep of under a millisecond is not precise.
		call := calls.Add(1)
		if call%perSleep == 0 {
			time.Sleep(perSleep * *callTime)
		}
		if fails(call) {
			return &net.OpError{Op: "dial", Net: "tcp", Err: syscall.ECONNREFUSED}
		}
		if r.Offset == rareRecords-1 {
			took.Store(int64(time.Since(began())))
			cancel()
		}
		return nil
	})
	if took.Load() == 0 {
		b.Fatalf("the last record was not reached in %d calls: %v", calls.Load(), err)
	}
	return time.Duration(took.Load())
}

func (bed *rareBed) sqlSink(ctx context.Context, group kafka.Config, call func(*kgo.Record) error) error {
	cfg := sqlsink.Config{Kafka: group, Client: []kgo.Opt{bed.brokers}, Fence: bed.fence}
	return sqlsink.Run(ctx, cfg, func(ctx context.Context, tx *sql.Tx, records []*kgo.Record) error {
		for _, r := range records {
			if err := call(r); err != nil {
				return err
			}
			if _, err := tx.ExecContext(ctx, "INSERT INTO rare_effects VALUES ($1)", r.Offset); err != nil {
				return err
			}
		}
		return nil
	})
}

func (bed *rareBed) cassandraSink(ctx context.Context, group kafka.Config, call func(*kgo.Record) error) error {
	cfg := sink.Config{Kafka: group, Client: []kgo.Opt{bed.brokers}, Session: bed.cassandra.Session()}
	cfg.Journal = cassandra.JournalConfig{Keyspace: cluster.RunName("blame"), Tables: []string{"effects"}, AllowSingleReplica: true}
	return sink.Run(ctx, cfg, func(r *kgo.Record) ([]cassandra.Statement, error) {
		return []cassandra.Statement{cassandra.CQL("INSERT INTO effects (id) VALUES (?)", r.Offset)}, call(r)
	})
}

func (bed *rareBed) handle(ctx context.Context, group kafka.Config, call func(*kgo.Record) error) error {
	return bed.runWorker(ctx, kafka.WorkerConfig{Config: group, Handle: func(_ context.Context, r *kgo.Record) ([]*kgo.Record, error) {
		return []*kgo.Record{{Topic: bed.topic + "-out", Value: r.Value}}, call(r)
	}})
}

func (bed *rareBed) work(ctx context.Context, group kafka.Config, call func(*kgo.Record) error) error {
	return bed.runWorker(ctx, kafka.WorkerConfig{Config: group, Work: func(ctx context.Context, p *kafka.Partition) error {
		for {
			records, err := p.Next(ctx)
			if err != nil {
				return err
			}
			for _, r := range records {
				if err := call(r); err != nil {
					return err
				}
			}
			if _, err := p.Commit(ctx, records[len(records)-1]); err != nil {
				return err
			}
		}
	}})
}

func (bed *rareBed) runWorker(ctx context.Context, cfg kafka.WorkerConfig) error {
	worker, err := kafka.NewWorker(ctx, cfg, bed.brokers)
	if err != nil {
		return err
	}
	<-ctx.Done()
	return worker.Close(context.WithoutCancel(ctx))
}
