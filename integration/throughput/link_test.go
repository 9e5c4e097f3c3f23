//go:build linux

package throughput_test

import (
	"flag"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/testing/slowlink"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/ownership"
)

var singleQueue = flag.Bool("single-queue", false, "makes the requests of BenchmarkLink wait behind the data of all connections")

// BenchmarkLink copies a backlog of 1 kB records through a proxy, with defaults. It measures from the start of each side to its
// last commit. The sides run at the same time, each through a link of its own.
//
// The input has eight partitions. With over ten, the baseline's fetches would time out at 1 MB/s.
func BenchmarkLink(b *testing.B) {
	const partitions, seconds = 8, 30
	s := startBrokers(b, 1)
	for _, megabytes := range []int{1, 10} {
		for _, growth := range []int{1, 3} {
			l := load{job: job{brokers: s, in: s.createTopic(b, partitions, 1), newKeys: true}, partitions: partitions, size: 1000}
			l.output = make([]byte, growth*l.size)
			l.fill(b, seconds*megabytes/growth)
			for _, roundTrip := range []time.Duration{2 * time.Millisecond, 30 * time.Millisecond, 100 * time.Millisecond} {
				b.Run(fmt.Sprintf("MBps=%d,output=%dx,rtt=%v", megabytes, growth, roundTrip), func(b *testing.B) {
					for b.Loop() {
						l.compareOnLink(b, slowlink.Config{RoundTrip: roundTrip, Rate: megabytes * 1e6, SingleQueue: *singleQueue})
					}
				})
			}
			s.deleteTopic(b, l.in)
		}
	}
}

func (l *load) compareOnLink(b *testing.B, link slowlink.Config) {
	var baseline, handle, work linkRound
	var sides sync.WaitGroup
	for round, c := range map[*linkRound]copier{&baseline: session(0), &handle: handler(kafka.WorkerConfig{}, 0), &work: worker(0)} {
		j := l.job
		j.out = l.createTopic(b, l.partitions, 1)
		defer l.deleteTopic(b, j.out)
		sides.Go(func() { round.run(b, c, j, l.backlog+l.partitions, link) })
	}
	sides.Wait()
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(float64(l.backlog)/baseline.seconds, "baseline-records/s")
	for name, side := range map[string]*linkRound{"handle": &handle, "work": &work} {
		b.ReportMetric(baseline.seconds/side.seconds, name+"-rate")
		b.ReportMetric(side.sent/baseline.sent, name+"-sent")
		b.ReportMetric(side.received/baseline.received, name+"-received")
	}
}

// linkRound is the result of one side.
type linkRound struct {
	b                       *testing.B
	seconds, sent, received float64
}

func (r *linkRound) OnTransition(e ownership.Transition) {
	if e.To == ownership.Suspect || e.To == ownership.Lost {
		r.b.Errorf("%s is %v: %v", e.Tenure.Resource(), e.To, e.Cause)
	}
}

func (r *linkRound) run(b *testing.B, c copier, j job, records int, cfg slowlink.Config) {
	r.b = b
	link := slowlink.New(b, cfg)
	var copied atomic.Int64
	done := make(chan struct{})
	j.opts = []kgo.Opt{kgo.Dialer(link.Dialer(new(net.Dialer).DialContext))}
	j.hooks = ownership.Hooks{r}
	j.working = new(atomic.Int64)
	j.committed = func(n int) {
		if n > 0 && copied.Add(int64(n)) == int64(records) {
			close(done)
		}
	}
	began := time.Now()
	stop := c.start(b, j)
	defer stop()
	select {
	case <-done:
	case <-time.After(3 * time.Minute):
		b.Errorf("%d of %d records are copied", copied.Load(), records)
	}
	r.seconds = time.Since(began).Seconds()
	r.sent = float64(link.Sent())
	r.received = float64(link.Received())
}
