package worker_test

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tenure-go/tenure/internal/testing/slowlink"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/kafka/internal/kafkatest"
)

var uncompressed = kgo.ProducerBatchCompression(kgo.NoCompression())

// linkLoad is a backlog that a Worker copies over a slow link.
type linkLoad struct {
	link                slowlink.Config
	partitions, records int // The records are those of each partition.
	input, output       int // The sizes of a record.
}

func (l linkLoad) outputBytes() int { return l.partitions * l.records * l.output }

func (l linkLoad) newWorld(t *testing.T) *world {
	w := newWorld(t, l.partitions, kfake.SeedTopics(int32(l.partitions), "out"))
	kafkatest.AllowLongTransactions(w.Cluster)
	cl, err := kgo.NewClient(append(w.Opts(w.Dial), uncompressed, kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchMaxBytes(int32(l.input+16<<10)))...)
	testutil.Must(t, err)
	defer cl.Close()
	value := make([]byte, l.input)
	var records []*kgo.Record
	for i := range l.partitions * l.records {
		records = append(records, &kgo.Record{Topic: "work", Partition: int32(i % l.partitions), Key: fmt.Append(nil, i), Value: value})
	}
	testutil.Must(t, cl.ProduceSync(w.Ctx(), records...).FirstErr())
	return w
}

func (l linkLoad) start(w *world, link *slowlink.Link, change ...func(*kafka.WorkerConfig)) *testWorker {
	value := make([]byte, l.output)
	return w.startWorker("a", func(c *kafka.WorkerConfig) {
		c.Timing.Drain = 0
		c.Transactions = &kafka.FenceConfig{}
		c.Handle = func(_ context.Context, r *kgo.Record) ([]*kgo.Record, error) {
			return []*kgo.Record{{Topic: "out", Key: r.Key, Value: value}}, nil
		}
		for _, f := range change {
			f(c)
		}
	}, kgo.Dialer(link.Dialer(w.Dial)), uncompressed)
}

// wantCopied waits for the last commit, and returns how long that has taken.
func (l linkLoad) wantCopied(w *world, worker *testWorker) time.Duration {
	w.T.Helper()
	began := time.Now()
	w.untilCommitted(l.partitions, int64(l.records))
	took := time.Since(began)
	if n := worker.node.Heard("→ suspect") + worker.node.Heard("→ lost"); n > 0 {
		w.T.Errorf("tenures were interrupted %d times", n)
	}
	if n := len(w.CommittedRecords("out")); n != l.partitions*l.records {
		w.T.Errorf("%d records are committed, want %d", n, l.partitions*l.records)
	}
	return took
}

func TestWorkerFillsASlowLink(t *testing.T) {
	testutil.SkipIfShort(t)
	const startAndEnd = 8 * time.Second // Before the first fetch and after the last, only one direction is in use.
	slow := slowlink.Config{RoundTrip: 30 * time.Millisecond, Rate: 100_000}
	for name, load := range map[string]linkLoad{
		"1 MB a second":   {slowlink.Config{Rate: 1_000_000}, 1, 20_000, 1000, 1000},
		"many partitions": {slow, 20, 200, 1000, 1000},
		"larger output":   {slow, 4, 100, 1000, 10_000},
		"large records":   {slow, 1, 4, 10, 900_000},
		"one queue":       {slowlink.Config{Rate: 100_000, SingleQueue: true}, 4, 1000, 10, 1000},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := load.newWorld(t)
				link := slowlink.New(t, load.link)
				worker := load.start(w, link)
				took := load.wantCopied(w, worker)
				if ideal := time.Duration(load.outputBytes()/load.link.Rate) * time.Second; took > ideal*5/4+startAndEnd {
					t.Errorf("the copy took %v, and the link needs %v", took, ideal)
				}
				if sent := int(link.Sent()); sent > load.outputBytes()*11/10 {
					t.Errorf("sent %d bytes to commit %d", sent, load.outputBytes())
				}
				if n := worker.node.Heard("trouble") + worker.node.Heard("proof unknown"); n > 0 {
					t.Errorf("%d failures were reported", n)
				}
			})
		})
	}
}

// A renewal can wait behind one broker's batch, but not behind those of all three.
func TestInputDelaysNoRenewal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		load := linkLoad{slowlink.Config{Rate: 100_000, SingleQueue: true}, 12, 5, 150_000, 10}
		w := load.newWorld(t)
		load.wantCopied(w, load.start(w, slowlink.New(t, load.link)))
	})
}

// Each batch needs longer than kgo allows for a fetch, than a transaction's default timeout, and than the first Produce request waits.
func TestLargeRecordsCrossAVerySlowLink(t *testing.T) {
	testutil.SkipIfShort(t)
	synctest.Test(t, func(t *testing.T) {
		load := linkLoad{slowlink.Config{Rate: 20_000}, 1, 3, 900_000, 900_000}
		w := load.newWorld(t)
		load.wantCopied(w, load.start(w, slowlink.New(t, load.link)))
	})
}

func TestWorkerFollowsTheBandwidth(t *testing.T) {
	testutil.SkipIfShort(t)
	synctest.Test(t, func(t *testing.T) {
		load := linkLoad{slowlink.Config{RoundTrip: 2 * time.Millisecond, Rate: 2_000_000}, 4, 1000, 10, 10_000}
		w := load.newWorld(t)
		link := slowlink.New(t, load.link)
		worker := load.start(w, link)
		time.Sleep(5 * time.Second)
		link.SetRate(100_000)
		time.Sleep(3 * time.Minute) // The commits that were formed before time out once, and keep their size.
		before := w.offsets()
		time.Sleep(time.Minute)
		committed := 0
		for partition, offset := range w.offsets() {
			committed += int(offset-before[partition]) * load.output
		}
		if committed < 4_500_000 {
			t.Errorf("%d bytes were committed while the link carried 6 MB", committed)
		}
		link.SetRate(load.link.Rate)
		if took := load.wantCopied(w, worker); took > 20*time.Second {
			t.Errorf("the rest took %v at the former bandwidth", took)
		}
	})
}

func TestCloseDrainsOnASlowLink(t *testing.T) {
	testutil.SkipIfShort(t)
	synctest.Test(t, func(t *testing.T) {
		load := linkLoad{slowlink.Config{Rate: 200_000}, 30, 1000, 10, 2000}
		w := load.newWorld(t)
		worker := load.start(w, slowlink.New(t, load.link))
		time.Sleep(time.Minute)
		began := time.Now()
		worker.stop()
		if took := time.Since(began); took > 12*time.Second {
			t.Errorf("Close took %v", took)
		}
	})
}

func TestRestoreCrossesASlowLink(t *testing.T) {
	testutil.SkipIfShort(t)
	synctest.Test(t, func(t *testing.T) {
		load := linkLoad{slowlink.Config{RoundTrip: 30 * time.Millisecond, Rate: 60_000}, 2, 1500, 1000, 0}
		storing := func(c *kafka.WorkerConfig) {
			c.Handle = func(ctx context.Context, r *kgo.Record) ([]*kgo.Record, error) {
				kafka.StateOf(ctx).Put(r.Key, r.Value)
				return nil, nil
			}
		}
		w := load.newWorld(t)
		var largestBatch atomic.Int64
		w.Cluster.ControlKey(kmsg.Produce.Int16(), func(r kmsg.Request) (kmsg.Response, error, bool) {
			size := len(r.(*kmsg.ProduceRequest).Topics[0].Partitions[0].Records)
			largestBatch.Store(max(largestBatch.Load(), int64(size)))
			return nil, nil, false
		})
		first := load.start(w, slowlink.New(t, slowlink.Config{}), stateful, storing)
		w.untilCommitted(load.partitions, int64(load.records))
		first.stop()
		if size := largestBatch.Load(); size > 10*int64(load.link.Rate)/2 {
			t.Errorf("a quota of the link's rate would not admit the changelog's batch of %d bytes", size)
		}
		w.Send("work", 0, "a=1")
		w.Send("work", 1, "a=1")

		began := time.Now()
		second := load.start(w, slowlink.New(t, load.link), stateful, storing)
		w.untilCommitted(load.partitions, int64(load.records+1))
		if took := time.Since(began); took > time.Minute || second.node.Heard("trouble") > 0 {
			t.Errorf("the restore took %v with %d failures, and the link needs 50s", took, second.node.Heard("trouble"))
		}
	})
}

func TestStateStartsQuietlyOnADistantLink(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		load := linkLoad{slowlink.Config{RoundTrip: 300 * time.Millisecond}, 6, 10, 10, 10}
		w := load.newWorld(t)
		worker := load.start(w, slowlink.New(t, load.link), stateful)
		load.wantCopied(w, worker)
		if n := worker.node.Heard("initial offset"); n > 0 {
			t.Errorf("%d commits of an initial offset have failed", n)
		}
	})
}
