//go:build linux

package kafka_test

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/ownership"
)

// quotaBed is a bed with default timing, an output topic and a client id of its own.
type quotaBed struct {
	*bed
	clientID, out string
	reports       atomic.Int64
	mayRepeat     int // Records that may be written twice, if they exceed a tenth of all.
}

func newQuotaBed(t *testing.T, partitions int) *quotaBed {
	cluster.FullOnly(t)
	t.Parallel()
	b := &quotaBed{bed: newBed(t, partitions), clientID: unique("client"), out: unique("out")}
	b.createTopic(t, b.out, 1, 1, nil)
	b.cfg.Timing = ownership.Timing{}
	b.cfg.Hooks = ownership.Hooks{b}
	b.opts = append(b.opts, kgo.ClientID(b.clientID))
	return b
}

func (b *quotaBed) OnTrouble(e ownership.TroubleEvent) {
	if errors.Is(e.Err, ownership.ErrThrottled) {
		b.reports.Add(1)
	}
}

// setQuota sets producer_byte_rate, or removes it if rate is 0.
func (b *quotaBed) setQuota(t *testing.T, rate int) { b.setRate(t, "producer_byte_rate", rate) }

func (b *quotaBed) setRate(t *testing.T, key string, rate int) {
	t.Helper()
	results, err := b.admin.AlterClientQuotas(minute(t), []kadm.AlterClientQuotaEntry{{
		Entity: kadm.ClientQuotaEntity{{Type: "client-id", Name: &b.clientID}},
		Ops:    []kadm.AlterClientQuotaOp{{Key: key, Value: float64(rate), Remove: rate == 0}},
	}})
	testutil.Must(t, err)
	testutil.Must(t, results[0].Err)
}

func (b *quotaBed) record(key string, size int) *kgo.Record {
	value := make([]byte, size)
	_, _ = rand.Read(value)
	return &kgo.Record{Topic: b.out, Key: []byte(key), Value: value}
}

// readOutput counts the records and distinct keys up to the end of the output topic.
func (b *quotaBed) readOutput(t *testing.T, level kgo.IsolationLevel) (records, keys int) {
	t.Helper()
	ends, err := b.admin.ListEndOffsets(minute(t), b.out)
	testutil.Must(t, err)
	cl, err := kgo.NewClient(append(reach(b.cluster), kgo.ConsumeTopics(b.out), kgo.FetchIsolationLevel(level), kgo.KeepControlRecords())...)
	testutil.Must(t, err)
	defer cl.Close()
	seen := map[string]bool{}
	for ctx, next := minute(t), int64(0); next < ends[b.out][0].Offset; {
		fetches := cl.PollFetches(ctx)
		testutil.Must(t, fetches.Err())
		for _, r := range fetches.Records() {
			next = r.Offset + 1
			if !r.Attrs.IsControl() {
				records++
				seen[string(r.Key)] = true
			}
		}
	}
	return records, len(seen)
}

// finish waits until total records are committed, and checks the output and the reports.
func (b *quotaBed) finish(t *testing.T, done *atomic.Int64, total int) {
	t.Helper()
	began := time.Now()
	for int(done.Load()) < total && time.Since(began) < 2*time.Minute {
		time.Sleep(100 * time.Millisecond)
	}
	written, _ := b.readOutput(t, kgo.ReadUncommitted())
	testutil.Figure(t, "%d records written to commit %d of %d in %.0f s; %d reports", written, done.Load(), total, time.Since(began).Seconds(), b.reports.Load())
	if committed, keys := b.readOutput(t, kgo.ReadCommitted()); committed != total || keys != total {
		t.Errorf("%d records with %d keys are committed, want %d", committed, keys, total)
	}
	if written > total+max(total/10, b.mayRepeat) {
		t.Errorf("%d records were written to commit %d", written, total)
	}
	if n := b.reports.Load(); n < 1 || n > 3 {
		t.Errorf("throttling was reported %d times, want 1 to 3", n)
	}
}

// copyInput starts a worker that writes a record of the given size for each input record.
func (b *quotaBed) copyInput(t *testing.T, size int, committed func(records int)) {
	work := func(ctx context.Context, p *kafka.Partition) error {
		for {
			batch, err := p.Next(ctx)
			if err != nil {
				return err
			}
			var out []*kgo.Record
			for _, r := range batch {
				out = append(out, b.record(fmt.Sprint(r.Partition, "/", r.Offset), size))
			}
			if _, err := p.CommitWith(ctx, batch[len(batch)-1], out...); err != nil {
				return err
			}
			committed(len(batch))
		}
	}
	w, err := kafka.NewWorker(minute(t), kafka.WorkerConfig{Config: b.cfg, Transactions: &kafka.FenceConfig{}, Work: work}, b.opts...)
	testutil.Must(t, err)
	t.Cleanup(func() { _ = w.Close(context.Background()) })
}

func (b *quotaBed) fillInput(t *testing.T, partitions, records, size int) int {
	return partitions * b.fill(t, recordShape{codec: kgo.NoCompression(), record: uniform(size, 1)}, partitions, records*(160+size))
}

func TestWorkerUnderQuota(t *testing.T) {
	for _, c := range []struct{ rate, partitions, records, in, out int }{
		{500_000, 1, 2000, 10_000, 10_000},
		{500_000, 8, 2000, 10_000, 10_000},
		{500_000, 38, 19_000, 1000, 1000},
		{500_000, 19, 9500, 4000, 4000},
		{500_000, 4, 4000, 100, 5000},
		{100_000, 8, 4000, 1000, 1000},
		{20_000, 4, 2000, 500, 500},
	} {
		t.Run(fmt.Sprintf("%+v", c), func(t *testing.T) {
			b := newQuotaBed(t, c.partitions)
			b.setQuota(t, c.rate)
			// Transactions grow during the brokers' burst allowance, to about 7 s of the quota. The one that exhausts the allowance
			// is formed before any throttling, so it can time out once.
			b.mayRepeat = 7 * c.rate / c.out
			total := b.fillInput(t, c.partitions, c.records, c.in)
			var done atomic.Int64
			b.copyInput(t, c.out, func(n int) { done.Add(int64(n)) })
			b.finish(t, &done, total)
		})
	}
}

func TestQuotaSetAndLifted(t *testing.T) {
	b := newQuotaBed(t, 4)
	total := b.fillInput(t, 4, 60_000, 2000)
	var done, lastBatch atomic.Int64
	var set sync.Once
	b.copyInput(t, 2000, func(n int) {
		lastBatch.Store(int64(n))
		if done.Add(int64(n)) > 4000 {
			set.Do(func() { b.setQuota(t, 500_000) })
		}
	})
	testutil.Until(t, 2*time.Minute, "batches shrink", func() bool { return b.reports.Load() > 0 && lastBatch.Load() < 100 })
	b.setQuota(t, 0)
	testutil.Until(t, time.Minute, "batches are full again", func() bool { return lastBatch.Load() == 500 })
	b.finish(t, &done, total)
}

func TestWriterUnderQuota(t *testing.T) {
	for _, c := range []struct{ rate, callers, writes, records int }{
		// The first write exceeds the brokers' burst allowance of 10 to 11 s. If it did not, the second would start before the
		// Writer knows of the quota, and would time out once.
		{500_000, 1, 4, 6000},
		{500_000, 40, 5, 100},
		{50_000, 40, 5, 15},
	} {
		t.Run(fmt.Sprintf("%+v", c), func(t *testing.T) {
			b := newQuotaBed(t, 1)
			b.setQuota(t, c.rate)
			own, err := kafka.New(minute(t), b.cfg, b.opts...)
			testutil.Must(t, err)
			t.Cleanup(func() { _ = own.Close(context.Background()) })
			_, w := takeOver(t, own, b.slot(0))
			var done atomic.Int64
			var callers sync.WaitGroup
			t.Cleanup(callers.Wait)
			for caller := range c.callers {
				callers.Go(func() {
					for write := range c.writes {
						var records []*kgo.Record
						for i := range c.records {
							records = append(records, b.record(fmt.Sprint(caller, write, i), 1000))
						}
						if _, err := w.Write(t.Context(), records...); err != nil {
							t.Error(err)
							return
						}
						done.Add(int64(len(records)))
					}
				})
			}
			b.finish(t, &done, c.callers*c.writes*c.records)
		})
	}
}

// The topic's limit splits a write into many requests, which the quota delays for longer than the default timeout.
func TestSmallBatchesUnderQuota(t *testing.T) {
	b := newQuotaBed(t, 1)
	b.out = unique("small")
	b.createTopic(t, b.out, 1, 1, map[string]*string{"max.message.bytes": new("30000")})
	own, err := kafka.New(minute(t), b.cfg, b.opts...)
	testutil.Must(t, err)
	t.Cleanup(func() { _ = own.Close(context.Background()) })
	_, w := takeOver(t, own, b.slot(0))
	b.setQuota(t, 20_000)
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	const total = 900
	var records []*kgo.Record
	for i := range total {
		records = append(records, b.record(fmt.Sprint(i), 1000))
	}
	_, err = w.Write(ctx, records...)
	testutil.Must(t, err)
	if committed, keys := b.readOutput(t, kgo.ReadCommitted()); committed != total || keys != total {
		t.Errorf("%d records with %d keys are committed, want %d", committed, keys, total)
	}
}
