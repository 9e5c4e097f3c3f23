//go:build linux

package throughput_test

import (
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

// BenchmarkStartUp starts a new group on 1,200 partitions with about ten records each. Each iteration is one start of each side.
func BenchmarkStartUp(b *testing.B) {
	const partitions = 1200
	s := startBrokers(b, 3)
	l := load{job: job{brokers: s, in: s.createTopic(b, partitions, 1), newKeys: true}, partitions: partitions, size: 1000}
	l.out = s.createTopic(b, partitions, s.count)
	l.fill(b, 12)
	l.startUp(b, session(0)) // This round creates the brokers' internal topics.
	var baseline, work startUps
	for b.Loop() {
		baseline.add(l.startUp(b, session(0)))
		work.add(l.startUp(b, worker(0)))
	}
	b.Logf("baseline %.2f s, Work %.2f s", baseline, work)
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(quantile(baseline.started, 0.5), "baseline-started-s")
	b.ReportMetric(quantile(baseline.copied, 0.5), "baseline-copied-s")
	b.ReportMetric(quantile(work.started, 0.5)/quantile(baseline.started, 0.5), "started-ratio")
	b.ReportMetric(quantile(work.copied, 0.5)/quantile(baseline.copied, 0.5), "copied-ratio")
}

// startUps has the seconds of one copier's rounds.
type startUps struct{ started, copied []float64 }

func (s *startUps) add(started, copied time.Duration) {
	s.started = append(s.started, started.Seconds())
	s.copied = append(s.copied, copied.Seconds())
}

// startUp returns the time until the first commit after all partitions have started, and until the commit of the last record.
func (l *load) startUp(b *testing.B, c copier) (started, copied time.Duration) {
	began := time.Now()
	var first sync.Once
	var total atomic.Int64
	done := make(chan struct{})
	j := l.job
	j.working = new(atomic.Int64)
	j.committed = func(records int) {
		working := int(j.working.Load()) // It stays 0 for the baseline, which starts all partitions at once.
		if working == 0 || working >= l.partitions {
			first.Do(func() { started = time.Since(began) })
		}
		if int(total.Add(int64(records))) == l.backlog+l.partitions { // createTopic has written to each partition.
			close(done)
		}
	}
	stop := c.start(b, j)
	defer stop()
	select {
	case <-done:
	case <-time.After(3 * time.Minute):
		b.Fatalf("%d partitions have started, and %d records are copied", j.working.Load(), total.Load())
	}
	return started, time.Since(began)
}
