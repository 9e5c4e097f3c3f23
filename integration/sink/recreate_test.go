//go:build linux

package sink_test

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/sink"
)

func TestRecreatedTopic(t *testing.T) { newBed(t, together).testRecreatedTopic(t) }

// Fetches of this release carry no topic id.
func TestRecreatedTopicOnKafka28(t *testing.T) {
	cluster.FullOnly(t)
	newBedOn(t, cluster.Kafka{Version: "2.8.2", Brokers: 1}, together).testRecreatedTopic(t)
}

// A sink and a Worker each have a batch of 50 in flight when the topic is recreated. Both commit it, and both must then
// receive all 80 records of the new topic.
func (b *bed) testRecreatedTopic(t *testing.T) {
	var running sync.WaitGroup
	defer running.Wait()
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	send := func(from, n int) {
		cl, err := kgo.NewClient(append(b.spec.brokers(nil), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.MetadataMinAge(100*time.Millisecond), kgo.UnknownTopicRetries(-1))...)
		testutil.Must(t, err)
		defer cl.Close()
		var records []*kgo.Record
		for i := range n {
			records = append(records, &kgo.Record{Topic: b.spec.topic(), Value: fmt.Append(nil, from+i)})
		}
		testutil.Must(t, cl.ProduceSync(ctx, records...).FirstErr())
	}
	send(0, 50)
	inFlight, finish := context.WithCancel(ctx)
	defer finish()
	var applied, delivered atomic.Int32
	var asked atomic.Bool
	b.spec.Kafka.Owner, b.spec.Kafka.Timing = "test", ownership.Timing{}
	running.Go(func() {
		err := sink.Run(ctx, sink.Config{
			Kafka: b.spec.Kafka, Client: b.spec.brokers(nil), Session: b.db,
			Table:     cassandra.FenceConfig{Keyspace: b.spec.Keyspace, Table: "ledger"},
			Partition: func(_ string, p int32) []any { return []any{fmt.Sprint(p)} },
			Accept:    func(c sink.Change) bool { asked.Store(true); return c.Kind == sink.Recreated },
		}, func(r *kgo.Record) ([]cassandra.Statement, error) {
			if applied.Add(1); len(r.Value) == 3 && !asked.Load() {
				t.Errorf("offset %d of the new topic came before Accept was asked", r.Offset)
			}
			<-inFlight.Done()
			return []cassandra.Statement{cassandra.CQL(b.spec.insert(), "0", string(r.Value), 1, 1)}, nil
		})
		if err != nil {
			t.Error(err)
		}
	})
	other := *b
	other.spec.Kafka.Group += "-worker"
	testutil.Must(t, other.claims(ctx))
	w, err := kafka.NewWorker(ctx, kafka.WorkerConfig{Config: other.spec.Kafka, Work: func(ctx context.Context, p *kafka.Partition) error {
		for {
			batch, err := p.Next(ctx)
			if err != nil {
				return err
			}
			delivered.Add(int32(len(batch)))
			<-inFlight.Done()
			if _, err := p.Commit(context.WithoutCancel(ctx), batch[len(batch)-1]); err != nil {
				return err
			}
		}
	}}, b.spec.brokers(nil)...)
	testutil.Must(t, err)
	defer w.Close(t.Context())
	testutil.Until(t, time.Minute, "both batches are in flight", func() bool { return applied.Load() > 0 && delivered.Load() == 50 })
	cluster.DeleteTopic(t, b.spec.topic(), b.spec.brokers(nil)...)
	testutil.Until(t, time.Minute, "the topic is recreated", func() bool {
		_, err := b.admin.CreateTopic(ctx, partitions, -1, nil, b.spec.topic())
		return err == nil
	})
	finish()
	send(100, 80)
	testutil.Until(t, time.Minute, "all 130 records have arrived", func() bool {
		var rows int
		testutil.Must(t, b.db.Query("SELECT count(amount) FROM "+b.spec.Keyspace+".ledger WHERE place = '0'").Scan(&rows))
		return rows == 130 && delivered.Load() == 130
	})
}
