//go:build linux

package throughput_test

import (
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

// BenchmarkStartUp starts a new group on 1,200 partitions with a backlog. Each iteration is one start of each side.
func BenchmarkStartUp(b *testing.B) {
	const partitions = 1200
	s := startBrokers(b, 3)
	l := load{job: job{brokers: s, in: s.createTopic(b, partitions, 1), newKeys: true}, partitions: partitions, size: 1000}
	l.out = s.createTopic(b, partitions, s.count)
	l.fill(b, 500)
	l.startUp(b, session(0)) // This round creates the brokers' internal topics.
	var baseline, work []float64
	for b.Loop() {
		baseline = append(baseline, l.startUp(b, session(0)))
		work = append(work, l.startUp(b, worker(0)))
	}
	b.Logf("baseline %.2f s, Work %.2f s", baseline, work)
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(quantile(baseline, 0.5), "baseline-s")
	b.ReportMetric(quantile(work, 0.5)/quantile(baseline, 0.5), "ratio")
}

// startUp returns the seconds until the first commit after all partitions have started.
func (l *load) startUp(b *testing.B, c copier) float64 {
	started := make(chan struct{})
	report := sync.OnceFunc(func() { close(started) })
	j := l.job
	j.working = new(atomic.Int64)
	j.committed = func(int) {
		working := int(j.working.Load()) // It stays 0 for the baseline, which starts all partitions at once.
		if working == 0 || working >= l.partitions {
			report()
		}
	}
	began := time.Now()
	stop := c.start(b, j)
	defer stop()
	select {
	case <-started:
	case <-time.After(3 * time.Minute):
		b.Fatalf("only %d partitions have started", j.working.Load())
	}
	return time.Since(began).Seconds()
}
