//go:build linux

package throughput_test

import (
	"fmt"
	"math/rand/v2"
	"runtime"
	"runtime/metrics"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka"
)

// BenchmarkConcurrency handles one partition with 1,000 random keys and 1 kB values, at 10 ms a record.
func BenchmarkConcurrency(b *testing.B) {
	const delay = 10 * time.Millisecond
	s := startBrokers(b, 3)
	l := load{job: job{brokers: s, in: s.createTopic(b, 1, 1)}, partitions: 1, backlog: 400_000}
	cl, err := kgo.NewClient(l.seeds, uncompressed)
	testutil.Must(b, err)
	produced := kgo.AbortingFirstErrPromise(cl)
	random := rand.New(rand.NewPCG(1, 0))
	for range l.backlog {
		cl.Produce(b.Context(), &kgo.Record{Topic: l.in, Key: fmt.Append(nil, random.IntN(1000)), Value: make([]byte, 1000)}, produced.Promise())
	}
	testutil.Must(b, produced.Err())
	cl.Close()

	for _, budget := range []int64{256, 16} {
		b.Run(fmt.Sprintf("budget=%dMiB", budget), func(b *testing.B) {
			var sequential, concurrent side
			var heap float64
			for b.Loop() {
				sequential.add(l.run(b, handler(kafka.WorkerConfig{MaxBufferedBytes: budget << 20}, delay)))
				peak := watchHeap()
				concurrent.add(l.run(b, handler(kafka.WorkerConfig{MaxBufferedBytes: budget << 20, Concurrency: 64}, delay)))
				heap = max(heap, peak())
			}
			b.ReportMetric(0, "ns/op")
			b.ReportMetric(quantile(sequential.rates, 0.5), "sequential-records/s")
			b.ReportMetric(quantile(concurrent.rates, 0.5)/quantile(sequential.rates, 0.5), "ratio")
			b.ReportMetric(heap, "heap-MiB")
		})
	}
}

// watchHeap returns a function that ends the watch, and returns the largest growth of the live heap in MiB.
func watchHeap() (peak func() float64) {
	live := func() float64 {
		runtime.GC()
		sample := []metrics.Sample{{Name: "/gc/heap/live:bytes"}}
		metrics.Read(sample)
		return float64(sample[0].Value.Uint64()) / (1 << 20)
	}
	before := live()
	result := make(chan float64)
	go func() {
		for highest := 0.0; ; highest = max(highest, live()-before) {
			select {
			case result <- highest:
				return
			case <-time.After(250 * time.Millisecond):
			}
		}
	}()
	return func() float64 { return <-result }
}
