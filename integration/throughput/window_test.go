//go:build linux

package throughput_test

import (
	"context"
	cryptorand "crypto/rand"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/base/retry"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/ownership"
)

// BenchmarkKeys handles backlogs in one partition, with values of 100 B. The rates exclude the start-up.
func BenchmarkKeys(b *testing.B) {
	s := startBrokers(b, 3)
	b.Run("slow-calls", func(b *testing.B) { benchmarkSlowCalls(b, s) })
	b.Run("hot-key", func(b *testing.B) { benchmarkHotKey(b, s) })
	b.Run("bad-records", func(b *testing.B) { benchmarkBadRecords(b, s) })
}

// benchmarkSlowCalls has 1 % of calls of 5 s, and others of 50 ms. Its two Workers mostly sleep, so they run at the same time.
// A round is about as long as MaxBatch records take. The backlog lasts for eleven rounds.
func benchmarkSlowCalls(b *testing.B, s brokers) {
	const ideal = 32 / 0.0995
	call := func(ctx context.Context, r *kgo.Record) error {
		takes := 50 * time.Millisecond
		if r.Offset%100 == 0 {
			takes = 5 * time.Second
		}
		return retry.Sleep(ctx, takes)
	}
	random := rand.New(rand.NewPCG(1, 0))
	few := newKeyedJob(b, s, 60_000, func(int) int { return random.IntN(1000) }).start(b, 32, call)
	defer few.stop()
	unique := newKeyedJob(b, s, 60_000, func(i int) int { return i }).start(b, 32, call)
	defer unique.stop()
	time.Sleep(5 * time.Second)
	var fewRates, uniqueRates []float64
	for b.Loop() {
		var measuring sync.WaitGroup
		measuring.Go(func() { fewRates = append(fewRates, few.rate(15*time.Second)) })
		uniqueRates = append(uniqueRates, unique.rate(15*time.Second))
		measuring.Wait()
	}
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(quantile(fewRates, 0.5)/ideal, "of-ideal-1000-keys")
	b.ReportMetric(quantile(uniqueRates, 0.5)/ideal, "of-ideal-unique-keys")
}

// benchmarkHotKey closes a Worker with calls of 50 ms, of which a fifth have one key. The next owner repeats the uncommitted calls.
func benchmarkHotKey(b *testing.B, s brokers) {
	j := newKeyedJob(b, s, 5000, func(i int) int { return i * min(1, i%5) })
	var repeats int64
	var closes []float64
	for b.Loop() {
		run := j.start(b, 32, func(ctx context.Context, _ *kgo.Record) error { return retry.Sleep(ctx, 50*time.Millisecond) })
		time.Sleep(3 * time.Second)
		began := time.Now()
		run.stop()
		closes = append(closes, time.Since(began).Seconds())
		offsets, err := s.admin.FetchOffsets(kadm.RequireStable(b.Context()), run.group)
		testutil.Must(b, errors.Join(err, offsets.Error()))
		repeats = max(repeats, run.successes.Load()-offsets[j.in][0].At)
	}
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(float64(repeats), "most-repeated-calls")
	b.ReportMetric(quantile(closes, 0.5), "close-s")
}

// benchmarkBadRecords fails every tenth record without a mark. The calls take no time.
func benchmarkBadRecords(b *testing.B, s brokers) {
	random := rand.New(rand.NewPCG(1, 0))
	j := newKeyedJob(b, s, 200_000, func(int) int { return random.IntN(1000) })
	rates := map[int][]float64{}
	for b.Loop() {
		for _, concurrency := range []int{1, 2, 32} {
			run := j.start(b, concurrency, func(_ context.Context, r *kgo.Record) error {
				if r.Offset%10 == 9 {
					return errors.New("bad record")
				}
				return nil
			})
			time.Sleep(time.Second)
			rates[concurrency] = append(rates[concurrency], run.rate(2*time.Second)/0.9)
			run.stop()
		}
	}
	b.ReportMetric(0, "ns/op")
	for concurrency, rates := range rates {
		b.ReportMetric(quantile(rates, 0.5), fmt.Sprintf("records/s-concurrency-%d", concurrency))
	}
}

type keyedJob struct {
	job
	dead string
}

func newKeyedJob(b *testing.B, s brokers, records int, key func(int) int) keyedJob {
	j := job{brokers: s, in: s.createTopic(b, 1, 1), out: s.createTopic(b, 1, s.count)}
	cl, err := kgo.NewClient(s.seeds, uncompressed)
	testutil.Must(b, err)
	defer cl.Close()
	produced := kgo.AbortingFirstErrPromise(cl)
	for i := range records {
		cl.Produce(b.Context(), &kgo.Record{Topic: j.in, Key: fmt.Append(nil, key(i)), Value: make([]byte, 100)}, produced.Promise())
	}
	testutil.Must(b, produced.Err())
	return keyedJob{job: j, dead: s.createTopic(b, 1, s.count)}
}

// keyedRun is a Worker in a new group.
type keyedRun struct {
	group     string
	successes atomic.Int64
	stop      func()
}

// silentTrouble keeps the dead letters out of the log.
type silentTrouble struct{}

func (silentTrouble) OnTrouble(ownership.TroubleEvent) {}

// start returns when the first call has succeeded.
func (j keyedJob) start(b *testing.B, concurrency int, call func(context.Context, *kgo.Record) error) *keyedRun {
	run := &keyedRun{group: "group-" + cryptorand.Text()[:8]}
	cfg := kafka.WorkerConfig{Concurrency: concurrency, DeadLetterTopic: j.dead}
	cfg.Hooks = ownership.Hooks{silentTrouble{}}
	cfg.Handle = func(ctx context.Context, r *kgo.Record) ([]*kgo.Record, error) {
		if err := call(ctx, r); err != nil {
			return nil, err
		}
		run.successes.Add(1)
		return []*kgo.Record{j.copyOf(r)}, nil
	}
	ctx, cancel := context.WithCancel(b.Context())
	ended := make(chan error, 1)
	go func() { ended <- j.runWorker(ctx, run.group, cfg) }()
	run.stop = func() {
		cancel()
		testutil.Must(b, <-ended)
	}
	testutil.Until(b, time.Minute, "a call succeeds", func() bool { return run.successes.Load() > 0 })
	return run
}

// rate returns the successful calls a second.
func (r *keyedRun) rate(period time.Duration) float64 {
	before := r.successes.Load()
	time.Sleep(period)
	return float64(r.successes.Load()-before) / period.Seconds()
}
