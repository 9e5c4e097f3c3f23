//go:build linux

package throughput_test

import (
	"context"
	"crypto/rand"
	"net"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/testing/slowlink"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka"
)

// BenchmarkFirstCommit starts a new group on one broker at a round trip of 30 ms. Each iteration is one start of each side.
func BenchmarkFirstCommit(b *testing.B) {
	s := startBrokers(b, 1)
	j := job{brokers: s, in: s.createTopic(b, 1, 1), out: s.createTopic(b, 1, 1)}
	new(firstCommits).measure(b, j, j.commitOnceInWorker) // This round creates the broker's internal topics.
	var baseline, work firstCommits
	for b.Loop() {
		baseline.measure(b, j, j.commitOnceInSession)
		work.measure(b, j, j.commitOnceInWorker)
	}
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(quantile(baseline.seconds, 0.5), "baseline-s")
	b.ReportMetric(quantile(work.seconds, 0.5), "worker-s")
	b.ReportMetric(quantile(work.seconds, 0.5)/quantile(baseline.seconds, 0.5), "time-ratio")
	b.ReportMetric(float64(baseline.connections), "baseline-connections")
	b.ReportMetric(float64(work.connections), "worker-connections")
}

// firstCommits has the rounds of one side.
type firstCommits struct {
	seconds     []float64
	connections int // The most of any round.
}

func (f *firstCommits) measure(b *testing.B, j job, commitOnce func(*testing.B, kafka.Config, kgo.Opt) (stop func())) {
	cfg := kafka.Config{Group: "group-" + rand.Text()[:8], Topics: []string{j.in}, Owner: "benchmark", AllowSingleReplica: true}
	testutil.Must(b, kafka.CreateClaimsTopic(b.Context(), cfg, j.seeds))
	link := slowlink.New(b, slowlink.Config{RoundTrip: 30 * time.Millisecond})
	began := time.Now()
	stop := commitOnce(b, cfg, kgo.Dialer(link.Dialer(new(net.Dialer).DialContext)))
	defer stop()
	f.seconds = append(f.seconds, time.Since(began).Seconds())
	f.connections = max(f.connections, link.Connections())
}

func (j job) commitOnceInWorker(b *testing.B, cfg kafka.Config, dialer kgo.Opt) (stop func()) {
	committed := make(chan error, 1)
	work := func(ctx context.Context, p *kafka.Partition) error {
		batch, err := p.Next(ctx)
		if err == nil {
			_, err = p.CommitWith(ctx, batch[0], &kgo.Record{Topic: j.out})
		}
		committed <- err
		return nil
	}
	w, err := kafka.NewWorker(b.Context(), kafka.WorkerConfig{Config: cfg, Transactions: &kafka.FenceConfig{}, Work: work}, j.seeds, dialer)
	testutil.Must(b, err)
	testutil.Must(b, <-committed)
	return func() { testutil.Must(b, w.Close(b.Context())) }
}

func (j job) commitOnceInSession(b *testing.B, cfg kafka.Config, dialer kgo.Opt) (stop func()) {
	s, err := kgo.NewGroupTransactSession(j.seeds, dialer, kgo.ConsumerGroup(cfg.Group), kgo.ConsumeTopics(j.in), kgo.TransactionalID(cfg.Group),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.ProducerLinger(0))
	testutil.Must(b, err)
	testutil.Must(b, s.PollFetches(b.Context()).Err())
	testutil.Must(b, s.Begin())
	testutil.Must(b, s.ProduceSync(b.Context(), &kgo.Record{Topic: j.out}).FirstErr())
	if committed, err := s.End(b.Context(), kgo.TryCommit); !committed {
		b.Fatalf("the baseline did not commit: %v", err)
	}
	return s.Close
}
