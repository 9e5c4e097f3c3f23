//go:build linux

package throughput_test

import (
	"context"
	"crypto/rand"
	"encoding/binary"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/testing/testutil"
)

// interval is the time between two input records.
const interval = time.Millisecond

// BenchmarkLatency copies 1,000 records of 1 kB a second on one broker. A record's latency lasts from the time at which it
// is due until a read_committed consumer has its copy. Each iteration is one round of each side.
func BenchmarkLatency(b *testing.B) {
	s := startBrokers(b, 1)
	latencies(b, job{brokers: s}, 12, session(0)) // This round warms the broker up.
	for _, partitions := range []int{12, 120, 1200} {
		b.Run(fmt.Sprint("partitions=", partitions), func(b *testing.B) {
			b.Run("same-key", func(b *testing.B) { compareLatency(b, job{brokers: s}, partitions) })
			b.Run("new-keys", func(b *testing.B) { compareLatency(b, job{brokers: s, newKeys: true}, partitions) })
		})
	}
}

func compareLatency(b *testing.B, j job, partitions int) {
	results := map[string][]float64{}
	note := func(unit string, value float64) { results[unit] = append(results[unit], value) }
	for b.Loop() {
		baseline := latencies(b, j, partitions, session(0))
		ours := latencies(b, j, partitions, worker(0))
		for name, q := range map[string]float64{"p50": 0.5, "p99": 0.99} {
			note("baseline-"+name+"-ms", quantile(baseline, q))
			note("ratio-"+name, quantile(ours, q)/quantile(baseline, q))
		}
	}
	b.Logf("p50 %.2f, p99 %.2f", results["ratio-p50"], results["ratio-p99"])
	b.ReportMetric(0, "ns/op")
	for unit, values := range results {
		b.ReportMetric(quantile(values, 0.5), unit)
	}
}

// latencyRound gives the 99th percentile 100 samples.
const latencyRound = 10 * time.Second

// latencies runs one round, and returns the latency of each record in milliseconds.
func latencies(b *testing.B, j job, partitions int, c copier) (millis []float64) {
	j.in = j.createTopic(b, partitions, 1)
	defer j.deleteTopic(b, j.in)
	j.out = j.createTopic(b, partitions, 1)
	defer j.deleteTopic(b, j.out)
	j.working = new(atomic.Int64)
	var copied atomic.Int64
	j.committed = func(records int) { copied.Add(int64(records)) }
	defer c.start(b, j)()
	testutil.Until(b, time.Minute, "each partition's first record is copied", func() bool { return copied.Load() == int64(partitions) })

	cl, err := kgo.NewClient(j.seeds, uncompressed, kgo.ConsumeTopics(j.out), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	testutil.Must(b, err)
	defer cl.Close()
	ctx, cancel := context.WithTimeout(b.Context(), 2*time.Minute)
	defer cancel()
	began := time.Now()
	var producing sync.WaitGroup
	defer producing.Wait()
	producing.Go(func() { produceSteadily(ctx, cl, j.in, began) })
	for len(millis) < int(latencyRound/interval) {
		fetches := cl.PollFetches(ctx)
		testutil.Must(b, fetches.Err())
		now := time.Since(began)
		for _, r := range fetches.Records() {
			if due := dueTime(r); due >= warmUp {
				millis = append(millis, (now-due).Seconds()*1000)
			}
		}
	}
	return millis
}

// produceSteadily ends each value with the time at which its record is due.
func produceSteadily(ctx context.Context, cl *kgo.Client, topic string, began time.Time) {
	for due := time.Duration(0); due < warmUp+latencyRound; due += interval {
		time.Sleep(due - time.Since(began))
		data := make([]byte, 1000)
		rand.Read(data)
		value := binary.BigEndian.AppendUint64(data[8:], uint64(due))
		cl.Produce(ctx, &kgo.Record{Topic: topic, Key: data[:8], Value: value}, nil) // The reader notices a lost record.
	}
}

func dueTime(r *kgo.Record) time.Duration {
	if len(r.Key) == 0 { // createTopic wrote it.
		return 0
	}
	return time.Duration(binary.BigEndian.Uint64(r.Value[len(r.Value)-8:]))
}
