//go:build linux

package cli

import (
	"context"
	"database/sql"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/integration/child"
	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/sqlfence"
	"github.com/tenure-go/tenure/sqlfence/sqlsink"
)

// site is one Kafka cluster, whose services read the topic "transfers".
type site struct {
	t       *testing.T
	brokers []string
	admin   *kadm.Client
	tenure  command
	log     child.Log
}

func newSite(t *testing.T, name string, brokers int, settings ...string) *site {
	lines := strings.Join(append(settings, "broker.rack="+name), "\n")
	s := &site{t: t, brokers: cluster.Kafka{Brokers: brokers, Settings: lines}.ForTest(t).Addresses()}
	s.admin = kadm.NewClient(s.client())
	s.tenure = command{"--kafka", s.brokers[0], fmt.Sprint("--allow-single-replica=", brokers == 1)}
	return s
}

func (s *site) OnTrouble(e ownership.TroubleEvent) { fmt.Fprintln(&s.log, e.Err) }

func (s *site) client(opts ...kgo.Opt) *kgo.Client {
	client, err := kgo.NewClient(append(opts, kgo.SeedBrokers(s.brokers...), kgo.UnknownTopicRetries(-1))...)
	testutil.Must(s.t, err)
	s.t.Cleanup(client.Close)
	return client
}

func (s *site) group(name string, topics ...string) kafka.Config {
	testutil.Must(s.t, s.tenure.start(s.t, "schema", "apply", "--group", name).result())
	return kafka.Config{Group: name, Topics: topics, Owner: "a", AllowSingleReplica: len(s.brokers) == 1, Hooks: ownership.Hooks{s}}
}

// send uses a transaction, whose marker makes the offsets of a copy differ.
func (s *site) send(records int, end kgo.TransactionEndTry) {
	producer := s.client(kgo.TransactionalID("producer"), kgo.DefaultProduceTopic("transfers"))
	testutil.Must(s.t, producer.BeginTransaction())
	var batch []*kgo.Record
	for range records {
		batch = append(batch, kgo.StringRecord("1"))
	}
	testutil.Must(s.t, producer.ProduceSync(s.t.Context(), batch...).FirstErr())
	testutil.Must(s.t, producer.EndTransaction(s.t.Context(), end))
}

// read returns the committed values of a topic with one partition.
func (s *site) read(topic string) (values []string) {
	ends, _ := s.admin.ListEndOffsets(s.t.Context(), topic) // The mirror may not have created it yet.
	consumer := s.client(kgo.ConsumeTopics(topic), kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.KeepControlRecords())
	defer consumer.Close()
	ctx, cancel := context.WithTimeout(s.t.Context(), patience)
	defer cancel()
	for next := int64(0); next < ends[topic][0].Offset; {
		for r := range consumer.PollFetches(ctx).RecordsAll() {
			next = r.Offset + 1
			if !r.Attrs.IsControl() {
				values = append(values, string(r.Value))
			}
		}
		testutil.Must(s.t, ctx.Err())
	}
	return values
}

func (s *site) awaitStatus(group, text string) (output string) {
	s.t.Helper()
	testutil.Await(s.t, patience, func() error {
		status := s.tenure.start(s.t, "status", "sink", group, "--json")
		_ = status.Wait() // It fails until the group exists.
		if output = status.output(); strings.Contains(output, text) {
			return nil
		}
		time.Sleep(500 * time.Millisecond)
		return fmt.Errorf("the status of %s lacks %q: %s", group, text, output)
	})
	return output
}

// startWorker writes one output for each record. With a changelog, that is the number of records so far.
func (s *site) startWorker(group, changelog string) (stop func()) {
	cfg := kafka.WorkerConfig{Config: s.group(group, "transfers"), StateTopic: changelog}
	cfg.Handle = func(ctx context.Context, r *kgo.Record) ([]*kgo.Record, error) {
		output := &kgo.Record{Topic: group + "-out"}
		if state := kafka.StateOf(ctx); state != nil {
			count, _ := strconv.Atoi(string(state.Get(r.Key)))
			output.Value = fmt.Append(nil, count+1)
			state.Put(r.Key, output.Value)
		}
		return []*kgo.Record{output}, nil
	}
	worker, err := kafka.NewWorker(s.t.Context(), cfg, kgo.SeedBrokers(s.brokers...))
	testutil.Must(s.t, err)
	stop = func() { testutil.Must(s.t, worker.Close(context.Background())) }
	s.t.Cleanup(stop)
	return stop
}

// startSink inserts one row for each record.
func (s *site) startSink(group string, fence *sqlfence.Fence) (stop func()) {
	cfg := sqlsink.Config{Kafka: s.group(group, "transfers"), Client: []kgo.Opt{kgo.SeedBrokers(s.brokers...)}, Fence: fence}
	ctx, cancel := context.WithCancel(s.t.Context())
	var running sync.WaitGroup
	running.Go(func() {
		err := sqlsink.Run(ctx, cfg, func(ctx context.Context, tx *sql.Tx, records []*kgo.Record) error {
			_, err := tx.ExecContext(ctx, "INSERT INTO moved SELECT $1 FROM generate_series(1, $2::int)", group, len(records))
			return err
		})
		if err != nil {
			s.t.Error(err)
		}
	})
	s.t.Cleanup(running.Wait)
	return func() {
		cancel()
		running.Wait()
	}
}

// swapCheckpoint returns the previous checkpoint of the group "relay".
func (s *site) swapCheckpoint(next string) string {
	ctx := s.t.Context()
	client, err := kafka.Open(ctx, s.group("relay"), kgo.SeedBrokers(s.brokers...))
	testutil.Must(s.t, err)
	defer client.Close(ctx)
	tenure, err := client.Acquire(ctx, "outbox")
	testutil.Must(s.t, err)
	defer tenure.Release(ctx)
	writer, err := client.TakeOver(ctx, tenure)
	testutil.Must(s.t, err)
	previous, err := writer.Checkpoint(ctx)
	testutil.Must(s.t, err)
	_, err = writer.WriteCheckpoint(ctx, next)
	testutil.Must(s.t, err)
	return previous
}
