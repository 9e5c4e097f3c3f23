package kafka

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka/internal/slotname"
)

// turns measures two ways of doing the same, turn by turn, and reports the median of
// base / ours: 1 is as fast as the base, 0.5 takes twice as long.
func turns(b *testing.B, n int, base, ours func() time.Duration) {
	b.Helper()
	var ratios, times []float64
	for range n {
		x, y := base(), ours()
		ratios = append(ratios, float64(x)/float64(y))
		times = append(times, y.Seconds()*1000)
	}
	slices.Sort(ratios)
	slices.Sort(times)
	b.ReportMetric(ratios[n/2], "of-base")
	b.ReportMetric(times[n/2], "ms/turn")
	b.ReportMetric(0, "ns/op")
}

// BenchmarkFencedWrite writes the same batches as an ordinary transactional producer:
// 500 records of 100 bytes a transaction, 50 of them a turn.
func BenchmarkFencedWrite(b *testing.B) {
	bed := newBenchBed(b)
	opts := bed.opts
	in := bed.newTopic(4)
	out := bed.newTopic(4)
	cfg := bed.newGroup(in)
	ctx := context.Background()
	client, err := Open(ctx, cfg, opts...)
	testutil.Must(b, err)
	defer client.Close(ctx)
	held, err := client.Acquire(ctx, slotname.Join(in, 0))
	testutil.Must(b, err)
	defer held.Release(ctx)
	w, err := client.TakeOver(ctx, held)
	testutil.Must(b, err)
	plain, err := kgo.NewClient(append(opts, kgo.TransactionalID(benchName()), kgo.ProducerLinger(0), kgo.ProducerBatchCompression(kgo.NoCompression()))...)
	if err != nil {
		b.Fatal(err)
	}
	defer plain.Close()
	batch := func() []*kgo.Record {
		records := make([]*kgo.Record, 500)
		for i := range records {
			records[i] = &kgo.Record{Topic: out, Value: make([]byte, 100)}
		}
		return records
	}
	const rounds = 50
	base := func() time.Duration {
		began := time.Now()
		for range rounds {
			if err := plain.BeginTransaction(); err != nil {
				b.Fatal(err)
			}
			if err := plain.ProduceSync(ctx, batch()...).FirstErr(); err != nil {
				b.Fatal(err)
			}
			if err := plain.EndTransaction(ctx, kgo.TryCommit); err != nil {
				b.Fatal(err)
			}
		}
		return time.Since(began)
	}
	ours := func() time.Duration {
		began := time.Now()
		for range rounds {
			if _, err := w.Write(ctx, batch()...); err != nil {
				b.Fatal(err)
			}
		}
		return time.Since(began)
	}
	base()
	ours()
	turns(b, 11, base, ours)
}

// BenchmarkWorker consumes the same 4,000,000 records of 100 bytes as a client that
// calls PollRecords and commits nothing, in a group of its own each turn, from the first
// record to the last. It commits every second.
func BenchmarkWorker(b *testing.B) {
	bed := newBenchBed(b)
	opts := bed.opts
	topic := bed.newTopic(4)
	ctx := context.Background()
	const total = 4_000_000
	producer, err := kgo.NewClient(opts...)
	if err != nil {
		b.Fatal(err)
	}
	defer producer.Close()
	for i := range total {
		producer.Produce(ctx, &kgo.Record{Topic: topic, Key: fmt.Append(nil, i), Value: make([]byte, 100)}, nil)
	}
	if err := producer.Flush(ctx); err != nil {
		b.Fatal(err)
	}
	start := kgo.ConsumeResetOffset(kgo.NewOffset().AtStart())
	base := func() time.Duration {
		cl, err := kgo.NewClient(append(opts, kgo.ConsumeTopics(topic), start)...)
		if err != nil {
			b.Fatal(err)
		}
		defer cl.Close()
		var began time.Time
		for n := 0; n < total; {
			got := cl.PollRecords(ctx, 10_000).NumRecords()
			if n == 0 {
				began = time.Now()
			}
			n += got
		}
		return time.Since(began)
	}
	ours := func() time.Duration {
		cfg := WorkerConfig{Config: bed.newGroup(topic), MaxBuffered: 100_000, MaxBatch: 10_000}
		var n atomic.Int64
		var began atomic.Int64
		done := make(chan struct{})
		cfg.Work = func(ctx context.Context, p *Partition) error {
			for last := time.Now(); ; {
				batch, err := p.Next(ctx)
				if err != nil {
					return err
				}
				began.CompareAndSwap(0, time.Now().UnixNano())
				if time.Since(last) > time.Second {
					if _, err := p.Commit(ctx, batch[len(batch)-1]); err != nil {
						return err
					}
					last = time.Now()
				}
				if n.Add(int64(len(batch))) == total {
					close(done)
				}
			}
		}
		w, err := NewWorker(ctx, cfg, append(opts, start)...)
		if err != nil {
			b.Fatal(err)
		}
		<-done
		took := time.Since(time.Unix(0, began.Load()))
		if err := w.Close(ctx); err != nil {
			b.Error(err)
		}
		return took
	}
	base()
	turns(b, 7, base, ours)
}
