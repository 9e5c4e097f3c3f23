//go:build linux

package throughput_test

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka"
)

var backlogMiB = flag.Int("backlog", 2000, "the input of BenchmarkRate in MiB; a round must not exhaust it")

var brokerCount = flag.Int("brokers", 3, "the brokers of BenchmarkRate: 1 or 3")

// BenchmarkRate copies a backlog of incompressible records. Each iteration is one round of each side.
func BenchmarkRate(b *testing.B) {
	s := startBrokers(b, *brokerCount)
	for _, c := range []struct{ partitions, size int }{{120, 1000}, {120, 100}, {120, 10_000}, {12, 1000}} {
		b.Run(fmt.Sprintf("partitions=%d,bytes=%d", c.partitions, c.size), func(b *testing.B) {
			l := load{job: job{brokers: s, in: s.createTopic(b, c.partitions, 1), newKeys: true}, partitions: c.partitions, size: c.size}
			defer s.deleteTopic(b, l.in)
			l.fill(b, *backlogMiB)
			l.run(b, session(0)) // This round warms the brokers up.
			l.compare(b)
		})
	}
}

type load struct {
	job
	partitions int
	size       int // of a value
	backlog    int // in records
}

func (l *load) fill(b *testing.B, mib int) {
	const keySize = 8
	const overhead = 100 // Small records are copied at fewer bytes a second, so they need a smaller backlog.
	cl, err := kgo.NewClient(l.seeds, uncompressed)
	testutil.Must(b, err)
	defer cl.Close()
	random := rand.NewChaCha8([32]byte{})
	produced := kgo.AbortingFirstErrPromise(cl)
	l.backlog = mib * (1 << 20 / (l.size + overhead))
	for range l.backlog {
		data := make([]byte, keySize+l.size)
		_, _ = random.Read(data)
		cl.Produce(b.Context(), &kgo.Record{Topic: l.in, Key: data[:keySize], Value: data[keySize:]}, produced.Promise())
	}
	testutil.Must(b, produced.Err())
}

// compare reports ratios of medians. The baseline has two sizes of polls, and the better one counts in each ratio.
func (l *load) compare(b *testing.B) {
	var wholePolls, limitedPolls, work, handle side
	for b.Loop() {
		wholePolls.add(l.run(b, session(0)))
		handle.add(l.run(b, handler(kafka.WorkerConfig{}, 0)))
		limitedPolls.add(l.run(b, session(20_000_000/l.size)))
		work.add(l.run(b, worker(0)))
	}
	b.Logf("whole polls: %v\npolls of 20 MB: %v\nHandle: %v\nWork: %v", wholePolls, limitedPolls, handle, work)
	rate := max(quantile(wholePolls.rates, 0.5), quantile(limitedPolls.rates, 0.5))
	cost := min(quantile(wholePolls.costs, 0.5), quantile(limitedPolls.costs, 0.5))
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(rate, "baseline-records/s")
	b.ReportMetric(cost, "baseline-µs/record")
	b.ReportMetric(quantile(handle.rates, 0.5)/rate, "handle-rate")
	b.ReportMetric(quantile(handle.costs, 0.5)/cost, "handle-cpu")
	b.ReportMetric(quantile(work.rates, 0.5)/rate, "work-rate")
	b.ReportMetric(quantile(work.costs, 0.5)/cost, "work-cpu")
}

// result is that of one round.
type result struct {
	rate float64 // Committed records a second.
	cost float64 // This process's processor time for a record, in microseconds.
}

// side has the results of one copier's rounds.
type side struct{ rates, costs []float64 }

func (s *side) add(r result) {
	s.rates = append(s.rates, r.rate)
	s.costs = append(s.costs, r.cost)
}

func (s side) String() string { return fmt.Sprintf("%.0f a second, %.2f µs", s.rates, s.costs) }

// run runs one round.
func (l *load) run(b *testing.B, c copier) result {
	runtime.GC()
	m := &meter{result: make(chan result, 1)}
	j := l.job
	j.working = new(atomic.Int64)
	j.committed = m.add
	j.out = l.createTopic(b, l.partitions, l.count)
	defer l.deleteTopic(b, j.out)
	stop := c.start(b, j)
	defer stop()
	select {
	case r := <-m.result:
		return r
	case <-time.After(time.Minute):
		stop()
		b.Fatalf("the round did not end; %d of %d records are copied; raise -backlog if those are all", m.total, l.backlog)
		return result{}
	}
}

// warmUp is the time from the first commit to the start of a round. The transactions reach their full size meanwhile.
const warmUp = 4 * time.Second

// meter measures from one commit to another, so that the size of the transactions does not bias the rate.
type meter struct {
	result chan result

	mu           sync.Mutex
	first, began time.Time
	total        int
	totalBefore  int           // when the round began
	usedBefore   time.Duration // the processor time then
	ended        bool
}

func (m *meter) add(records int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.total += records
	switch now := time.Now(); {
	case m.first.IsZero():
		m.first = now
	case m.ended, now.Sub(m.first) < warmUp:
	case m.began.IsZero():
		m.began = now
		m.totalBefore = m.total
		m.usedBefore = processorTime()
	case now.Sub(m.began) >= round:
		m.ended = true
		copied := float64(m.total - m.totalBefore)
		used := processorTime() - m.usedBefore
		m.result <- result{rate: copied / now.Sub(m.began).Seconds(), cost: float64(used.Microseconds()) / copied}
	}
}

// processorTime returns the user and system time of this process, without that of the brokers.
func processorTime() time.Duration {
	var usage syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &usage)
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}

func quantile(values []float64, q float64) float64 {
	return slices.Sorted(slices.Values(values))[int(q*float64(len(values)))]
}
