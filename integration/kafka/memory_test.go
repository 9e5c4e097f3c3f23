//go:build linux

package kafka_test

import (
	"context"
	"crypto/rand"
	"fmt"
	"runtime"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/ownership"
)

// recordShape describes the records of a test. progress runs from 0 to 1 through each partition.
type recordShape struct {
	name   string
	codec  kgo.CompressionCodec
	record func(progress float64) *kgo.Record
}

// compressible returns a record of the given size that compresses about ratio to 1.
func compressible(size, ratio int) *kgo.Record {
	value := make([]byte, size)
	_, _ = rand.Read(value[:size/ratio])
	return &kgo.Record{Value: value}
}

func uniform(size, ratio int) func(float64) *kgo.Record {
	return func(float64) *kgo.Record { return compressible(size, ratio) }
}

func withHeaders(float64) *kgo.Record {
	r := compressible(20, 1)
	for range 50 {
		r.Headers = append(r.Headers, kgo.RecordHeader{Key: "key", Value: []byte("v")})
	}
	return r
}

var recordShapes = []recordShape{
	{"zstd", kgo.ZstdCompression(), uniform(4000, 20)},
	{"gzip", kgo.GzipCompression(), uniform(4000, 20)},
	{"lz4", kgo.Lz4Compression(), uniform(4000, 20)},
	{"snappy", kgo.SnappyCompression(), uniform(4000, 20)},
	{"zstd-500", kgo.ZstdCompression(), uniform(10_000, 500)},
	{"incompressible", kgo.NoCompression(), uniform(1000, 1)},
	{"tiny", kgo.NoCompression(), uniform(4, 1)},
	{"headers", kgo.ZstdCompression(), withHeaders},
	{"large", kgo.Lz4Compression(), uniform(300_000, 20)},
	{"changing", kgo.ZstdCompression(), func(progress float64) *kgo.Record {
		if progress < 0.1 {
			return compressible(4000, 1)
		}
		return compressible(4000, 200)
	}},
	{"shrinking", kgo.NoCompression(), func(progress float64) *kgo.Record {
		if progress < 0.02 {
			return compressible(2000, 1)
		}
		return compressible(4, 1)
	}},
	{"gaining-headers", kgo.ZstdCompression(), func(progress float64) *kgo.Record {
		if progress < 0.1 {
			return compressible(2000, 1)
		}
		return withHeaders(progress)
	}},
}

// fill writes records that take about the given memory once fetched, and returns their number per partition.
func (b *bed) fill(t *testing.T, shape recordShape, partitions, memory int) int {
	t.Helper()
	cl, err := kgo.NewClient(append(reach(b.cluster), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ProducerBatchCompression(shape.codec), kgo.MaxBufferedRecords(200_000), kgo.MaxBufferedBytes(32<<20))...)
	testutil.Must(t, err)
	defer cl.Close()
	sample := shape.record(1)
	n := memory / partitions / (160 + len(sample.Value) + 48*len(sample.Headers))
	records := make([]*kgo.Record, n)
	for i := range records {
		records[i] = shape.record(float64(i) / float64(n))
	}
	for partition := range int32(partitions) {
		for _, r := range records {
			cl.Produce(t.Context(), &kgo.Record{Topic: b.topic(), Partition: partition, Value: r.Value, Headers: r.Headers}, func(_ *kgo.Record, err error) {
				if err != nil {
					t.Error(err)
				}
			})
		}
	}
	testutil.Must(t, cl.Flush(minute(t)))
	return n
}

func liveHeap() int64 {
	var stats runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&stats)
	return int64(stats.HeapAlloc)
}

// fetchCounter counts the fetch responses that hold a significant amount of data.
type fetchCounter struct{ responses, bytes, last atomic.Int64 }

func (c *fetchCounter) OnBrokerRead(_ kgo.BrokerMetadata, key int16, bytes int, _, _ time.Duration, _ error) {
	if key == kmsg.Fetch.Int16() && bytes > 2000 {
		c.responses.Add(1)
		c.bytes.Add(int64(bytes))
	}
}

func (c *fetchCounter) OnFetchBatchRead(kgo.BrokerMetadata, string, int32, kgo.FetchBatchMetrics) {
	c.last.Store(time.Now().UnixNano())
}

func (c *fetchCounter) String() string {
	return fmt.Sprintf("%d fetches of %.1f MiB in all", c.responses.Load(), float64(c.bytes.Load())/(1<<20))
}

// stalledReader reads every partition in order. All but partition 0 stall, holding a batch, until resume is closed.
type stalledReader struct {
	resume                 chan struct{}
	delay                  time.Duration // for each batch
	stallAt                int64
	stalled, healthy, read atomic.Int64
}

func (s *stalledReader) work(t *testing.T) func(context.Context, *kafka.Partition) error {
	return func(ctx context.Context, p *kafka.Partition) error {
		for next, stalls := int64(0), p.ID() > 0; ; {
			batch, err := p.Next(ctx)
			if err != nil {
				return err
			}
			if stalls && batch[len(batch)-1].Offset >= s.stallAt {
				stalls = false
				s.stalled.Add(1)
				select {
				case <-s.resume:
				case <-ctx.Done():
				}
			}
			for _, r := range batch {
				if r.Offset != next {
					t.Errorf("partition %d: got offset %d, want %d", p.ID(), r.Offset, next)
				}
				next = r.Offset + 1
			}
			time.Sleep(s.delay)
			s.read.Add(int64(len(batch)))
			if p.ID() == 0 {
				s.healthy.Store(next)
			}
		}
	}
}

func (b *bed) startReader(t *testing.T, s *stalledReader, budget int64, fetches *fetchCounter) *kafka.Worker {
	t.Helper()
	b.cfg.Group = unique("group")
	b.cfg.Timing = ownership.Timing{}
	b.createClaims(t)
	w, err := kafka.NewWorker(minute(t), kafka.WorkerConfig{Config: b.cfg, MaxBufferedBytes: budget, Work: s.work(t)},
		append(reach(b.cluster), kgo.WithHooks(fetches))...)
	testutil.Must(t, err)
	t.Cleanup(func() { _ = w.Close(context.Background()) })
	return w
}

// The live heap is sampled from the worker's start until fetching has stopped. The test must not run in parallel.
func TestWorkerMemory(t *testing.T) {
	cluster.FullOnly(t)
	for _, partitions := range []int{48, 480} {
		for _, budget := range []int64{32 << 20, 256 << 20} {
			for _, shape := range recordShapes {
				t.Run(fmt.Sprintf("%d/%dMiB/%s", partitions, budget>>20, shape.name), func(t *testing.T) {
					testWorkerMemory(t, shape, partitions, budget)
				})
			}
		}
	}
}

func testWorkerMemory(t *testing.T, shape recordShape, partitions int, budget int64) {
	b := newBed(t, partitions)
	t.Cleanup(func() { _, _ = b.admin.DeleteTopic(context.Background(), b.topic()) })
	n := int64(b.fill(t, shape, partitions, max(4*int(budget), partitions<<20)))
	s := &stalledReader{resume: make(chan struct{}), stallAt: n / 10}
	var fetches fetchCounter
	liveHeap() // The producer's pooled buffers survive one collection.
	before := liveHeap()
	b.startReader(t, s, budget, &fetches)
	var peak, settled int64
	testutil.Until(t, 2*time.Minute, "one partition is read while the others stall", func() bool {
		settled = liveHeap() - before
		peak = max(peak, settled)
		idle := time.Since(time.Unix(0, fetches.last.Load())) > time.Second
		return idle && s.healthy.Load() == n && s.stalled.Load() == int64(partitions-1)
	})
	close(s.resume)
	testutil.Until(t, 2*time.Minute, "all records are read", func() bool { return s.read.Load() == n*int64(partitions) })
	ratio := func(bytes int64) float64 { return float64(bytes) / float64(budget) }
	testutil.Figure(t, "heap/budget %.2f when stalled, %.2f at most; %v", ratio(settled), ratio(peak), &fetches)
	// Each stalled partition holds at least one record, in place of its share of half the budget.
	oneRecordEach := int64(partitions * len(shape.record(0).Value))
	if limit := max(budget*3/2, oneRecordEach+budget); settled > limit {
		t.Errorf("the live heap is %d MiB, want at most %d", settled>>20, limit>>20)
	}
}

// Records are fetched again only if Work is slow and a share of the budget is smaller than a record batch.
func TestWorkerFetchVolume(t *testing.T) {
	cluster.FullOnly(t)
	for _, c := range []struct {
		partitions int
		delay      time.Duration
	}{{4, 0}, {48, 0}, {480, 0}, {48, 100 * time.Millisecond}, {480, time.Second}} {
		for _, shape := range []recordShape{{"plain", kgo.NoCompression(), uniform(100, 1)}, {"snappy", kgo.SnappyCompression(), uniform(1000, 4)}} {
			t.Run(fmt.Sprintf("%d/%v/%s", c.partitions, c.delay, shape.name), func(t *testing.T) {
				partitions := c.partitions
				b := newBed(t, partitions)
				t.Cleanup(func() { _, _ = b.admin.DeleteTopic(context.Background(), b.topic()) })
				n := int64(b.fill(t, shape, partitions, 512<<20))
				s := &stalledReader{stallAt: n, delay: c.delay}
				var fetches fetchCounter
				b.startReader(t, s, 0, &fetches)
				testutil.Until(t, 2*time.Minute, "all records are read", func() bool { return s.read.Load() == n*int64(partitions) })
				testutil.Figure(t, "%v", &fetches)
			})
		}
	}
}
