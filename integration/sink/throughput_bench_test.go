//go:build linux

package sink_test

import (
	"context"
	"encoding/hex"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gocql/gocql"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/internal/drivers/cqlname"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
	"github.com/tenure-go/tenure/sink"
)

const benchPartitions = 4

// BenchmarkJournalSink compares the journal layout with two unfenced writers of the same rows, which have distinct keys and random
// hexadecimal text: single inserts with 128 in flight, and unlogged batches with 64 in flight. The baselines have their records
// in memory, while the sink reads them from Kafka. An iteration runs all three.
func BenchmarkJournalSink(b *testing.B) {
	bed := newBed(b, together)
	testutil.Must(b, bed.db.Query("ALTER TABLE "+bed.spec.Keyspace+".ledger ADD value text").Exec())
	for _, w := range []workload{
		{name: "100B", size: 100, records: 24_000, batch: 10},
		{name: "1kB", size: 1000, records: 12_000, batch: 10},
		{name: "10kB", size: 10_000, records: 3_200, batch: 4},
	} {
		b.Run(w.name, func(b *testing.B) {
			w.prepare(bed)
			w.layout = journaled
			w.inFlight = 64
			single := w
			single.batch = 1
			single.inFlight = 128
			single.keys = w.records
			records := single.produce(b)
			w.bed = single.bed
			w.runSink(b) // all sides warm the servers up
			w.runUnfenced(b, records)
			var fenced, inserts, batches time.Duration
			for b.Loop() {
				fenced += w.runSink(b)
				inserts += single.runUnfenced(b, records)
				batches += w.runUnfenced(b, records)
			}
			b.ReportMetric(0, "ns/op")
			b.ReportMetric(float64(b.N*w.records)/fenced.Seconds(), "records/s")
			b.ReportMetric(inserts.Seconds()/fenced.Seconds(), "to-inserts")
			b.ReportMetric(batches.Seconds()/fenced.Seconds(), "to-batches")
		})
	}
}

// BenchmarkSink compares the other layouts with concurrent unfenced quorum writes of the same rows, in the same way.
func BenchmarkSink(b *testing.B) {
	bed := newBed(b, together)
	testutil.Must(b, bed.db.Query("ALTER TABLE "+bed.spec.Keyspace+".ledger ADD value text").Exec())
	for _, w := range []workload{
		{name: "colocated", layout: together, size: 100, records: 80_000, keys: benchPartitions, batch: 250, inFlight: 4},
		{name: "keyed/distinct", layout: spread, size: 100, records: 2_000, keys: 2_000, batch: 1, inFlight: 128},
	} {
		b.Run(w.name, func(b *testing.B) {
			w.prepare(bed)
			records := w.produce(b)
			var fenced, unfenced, bare time.Duration
			w.runSink(b) // both sides warm the servers up
			w.runUnfenced(b, records)
			for b.Loop() {
				fenced += w.runSink(b)
				unfenced += w.runUnfenced(b, records)
				if w.layout == together {
					bare += w.runBareLWT(b, records)
				}
			}
			if bare > 0 {
				b.ReportMetric(unfenced.Seconds()/bare.Seconds(), "bare-LWT-ratio")
			}
			b.ReportMetric(0, "ns/op")
			b.ReportMetric(float64(b.N*w.records)/fenced.Seconds(), "records/s")
			b.ReportMetric(float64(b.N*w.records)/unfenced.Seconds(), "unfenced/s")
			b.ReportMetric(unfenced.Seconds()/fenced.Seconds(), "ratio")
		})
	}
}

type workload struct {
	bed
	name, insert    string
	layout          layout
	records, keys   int
	size            int // of a value
	batch, inFlight int // of the baseline
}

func (w *workload) prepare(on *bed) {
	w.bed = *on
	w.insert = "INSERT INTO " + on.spec.Keyspace + ".ledger (place, entry, value) VALUES (?, ?, ?)"
}

func (w *workload) produce(b *testing.B) (records []*kgo.Record) {
	w.spec.Kafka.Topics = []string{fmt.Sprint(w.spec.topic(), "-", names.Add(1))}
	_, err := w.admin.CreateTopic(b.Context(), benchPartitions, -1, nil, w.spec.topic())
	testutil.Must(b, err)
	cl, err := kgo.NewClient(append(w.spec.brokers(nil), kgo.RecordPartitioner(kgo.ManualPartitioner()))...)
	testutil.Must(b, err)
	defer cl.Close()
	random := rand.NewChaCha8([32]byte{})
	for i := range w.records {
		key, value := i/w.batch%w.keys, make([]byte, w.size/2)
		_, _ = random.Read(value)
		records = append(records, &kgo.Record{Topic: w.spec.topic(), Partition: int32(key % benchPartitions), Key: fmt.Append(nil, key), Value: hex.AppendEncode(nil, value)})
	}
	testutil.Must(b, cl.ProduceSync(b.Context(), records...).FirstErr())
	return records
}

func (w *workload) runUnfenced(b *testing.B, records []*kgo.Record) time.Duration {
	run := fmt.Sprint(names.Add(1), "/")
	batches := make(chan []*kgo.Record, len(records))
	for ; len(records) > 0; records = records[w.batch:] {
		batches <- records[:w.batch]
	}
	close(batches)
	write := func(records []*kgo.Record) error {
		if r := records[0]; len(records) == 1 {
			return w.db.Query(w.insert, run+string(r.Key), entryOf(r), r.Value).Exec()
		}
		batch := w.db.NewBatch(gocql.UnloggedBatch)
		for _, r := range records {
			batch.Query(w.insert, run+string(r.Key), entryOf(r), r.Value)
		}
		return w.db.ExecuteBatch(batch)
	}
	var writers sync.WaitGroup
	began := time.Now()
	for range w.inFlight {
		writers.Go(func() {
			for records := range batches {
				if write(records) != nil { // the sink retries a timeout too
					if err := write(records); err != nil {
						b.Error(err)
					}
				}
			}
		})
	}
	writers.Wait()
	return time.Since(began)
}

// runBareLWT sends the co-located sink's conditional batches without Tenure or Kafka, which shows the cost of Paxos alone.
func (w *workload) runBareLWT(b *testing.B, records []*kgo.Record) time.Duration {
	var writers sync.WaitGroup
	began := time.Now()
	for part := range slices.Chunk(records, len(records)/benchPartitions) {
		place, row := fmt.Sprint(names.Add(1), "/bare"), 0
		writers.Go(func() {
			for records := range slices.Chunk(part, 1000) {
				batch := w.db.NewBatch(gocql.UnloggedBatch)
				batch.Query("UPDATE "+w.spec.Keyspace+".ledger SET fence_seq = 1 WHERE place = ? IF fence = null", place)
				for _, r := range records {
					row++
					batch.Query(w.insert, place, fmt.Sprintf("%09d", row), r.Value)
				}
				if w.db.ExecuteBatch(batch) != nil { // the sink retries a timeout too
					if err := w.db.ExecuteBatch(batch); err != nil {
						b.Error(err)
					}
				}
			}
		})
	}
	writers.Wait()
	return time.Since(began)
}

// runSink returns the time from the first record until the last one is written.
func (w *workload) runSink(b *testing.B) time.Duration {
	run := fmt.Sprint(names.Add(1), "/")
	w.spec.Kafka = kafka.Config{Group: fmt.Sprint(w.spec.topic(), "-", names.Add(1)), Topics: w.spec.Kafka.Topics, Owner: "bench",
		Replicas: w.spec.Kafka.Replicas, AllowSingleReplica: true}
	testutil.Must(b, w.claims(b.Context()))
	var timer commitTimer
	cfg := sink.Config{Kafka: w.spec.Kafka, Client: w.spec.brokers(nil), Session: w.db}
	table := cassandra.FenceConfig{Keyspace: w.spec.Keyspace, Table: "ledger", Hooks: ownership.Hooks{&timer}}
	switch w.layout {
	case journaled:
		testutil.Must(b, w.db.Query("TRUNCATE "+w.spec.Keyspace+"."+cqlname.JournalTable).Exec()) // The earlier groups would block this one.
		cfg.Journal = cassandra.JournalConfig{Keyspace: w.spec.Keyspace, Tables: []string{"ledger"}, Hooks: table.Hooks}
	case spread:
		testutil.Must(b, w.db.Query("TRUNCATE "+w.spec.Keyspace+"."+"tenure_offset").Exec())
		cfg.Table, cfg.Key = table, func(r *kgo.Record) []any { return []any{run + string(r.Key)} }
	default:
		cfg.Table, cfg.Partition = table, func(_ string, p int32) []any { return []any{fmt.Sprint(run, p)} }
	}
	var running sync.WaitGroup
	defer running.Wait()
	ctx, stop := context.WithCancel(b.Context())
	defer stop()
	began := sync.OnceValue(time.Now)
	running.Go(func() {
		err := sink.Run(ctx, cfg, func(r *kgo.Record) ([]cassandra.Statement, error) {
			began()
			return []cassandra.Statement{cassandra.CQL(w.insert, run+string(r.Key), entryOf(r), r.Value)}, nil
		})
		if err != nil {
			b.Error(err)
		}
	})
	testutil.Until(b, 5*time.Minute, "all records are written", func() bool {
		time.Sleep(time.Second)
		offsets, _ := w.admin.FetchOffsets(ctx, w.spec.group())
		left := int64(w.records)
		for _, o := range offsets[w.spec.topic()] {
			left -= o.At
		}
		return left == 0
	})
	return timer.last.Load().Sub(began())
}

// commitTimer records the time of the last verdict.
type commitTimer struct{ last atomic.Pointer[time.Time] }

func (c *commitTimer) OnVerdict(fence.VerdictEvent) { c.last.Store(new(time.Now())) }
