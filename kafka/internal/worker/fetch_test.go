package worker_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/ownership"
)

// Partitions that are given up one right after the other take nothing from the one that stays.
func TestFeedingGoesOn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 3)
		w.Produce(3, 0, 1)
		y := newDeliveries()
		var partitions partitionSet
		w.startWorker("a", func(c *kafka.WorkerConfig) {
			c.Work = func(ctx context.Context, p *kafka.Partition) error {
				partitions.add(p)
				return y.each(ctx, p)
			}
		})
		w.Until("all is done", func() bool { return y.len() == 3 })
		for id := range int32(2) {
			<-partitions.await(w, id).Stream.Stop()
		}
		w.Produce(3, 1, 1)
		w.Until("the third goes on", func() bool { return y.len() == 4 })
	})
}

// A partition that does not take its records has its fetching paused, and no other;
// all of them come in order when it does.
func TestBackPressure(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 2)
		y := newDeliveries()
		open := make(chan struct{})
		var slow atomic.Pointer[kafka.Partition]
		w.startWorker("a", func(c *kafka.WorkerConfig) {
			c.MaxBuffered, c.MaxBatch = 50, 10
			c.Work = func(ctx context.Context, p *kafka.Partition) error {
				if p.ID() == 0 {
					slow.Store(p)
					select {
					case <-open:
					case <-ctx.Done():
					}
				}
				return y.each(ctx, p)
			}
		})
		for i := range 100 {
			w.Produce(2, 20*i, 20)
			time.Sleep(200 * time.Millisecond)
		}
		w.Until("the other is done", func() bool { return y.len() == 2000 })
		n := probe(slow.Load()).Stream.State().Records
		if n < 50 || n > 200 {
			t.Errorf("%d records wait", n)
		}
		close(open)
		w.Until("all is done", func() bool { return y.len() == 4000 })
		for value, n := range y.counts {
			if n != 1 {
				t.Errorf("%s was worked on %d times", value, n)
			}
		}
	})
}

// What was fetched for a partition that nobody works on any more is not kept.
func TestNothingIsKept(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1)
		w.Produce(1, 0, 1000)
		var partitions partitionSet
		w.startWorker("a", func(c *kafka.WorkerConfig) {
			c.Work = func(ctx context.Context, p *kafka.Partition) error {
				partitions.add(p)
				_, err := p.Next(ctx)
				return err // it has come to its end
			}
		})
		time.Sleep(10 * time.Second)
		p := partitions.await(w, 0)
		if read := p.Stream.State(); read.Delivered < 0 || !read.Empty {
			t.Errorf("%d records are kept, after offset %d", read.Records, read.Delivered)
		}
	})
}

// What StartAt asks for comes next, whether it is before or after what is committed.
func TestStartAt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1)
		w.Produce(1, 0, 100)
		var got []int64
		var mu sync.Mutex
		calls := 0
		w.startWorker("a", func(c *kafka.WorkerConfig) {
			c.MaxBatch = 1
			c.Work = func(ctx context.Context, p *kafka.Partition) error {
				at := []int64{40, 90, 0}[calls%3]
				calls++
				if calls > 3 {
					<-ctx.Done()
					return nil
				}
				if startAt(ctx, p, -1) == nil {
					t.Error("a negative offset was accepted")
				}
				if err := startAt(ctx, p, at); err != nil {
					return err
				}
				batch, err := p.Next(ctx)
				if err != nil {
					return err
				}
				if startAt(ctx, p, 1) == nil {
					t.Error("StartAt after Next was accepted")
				}
				mu.Lock()
				got = append(got, batch[0].Offset)
				mu.Unlock()
				return errors.New("again")
			}
		})
		w.Until("three calls were made", func() bool {
			mu.Lock()
			defer mu.Unlock()
			return len(got) == 3
		})
		if fmt.Sprint(got) != "[40 90 0]" {
			t.Error(got)
		}
	})
}

// Where one call of Work has asked to begin is not where the next begins that does not ask.
func TestStartAtIsForOneCall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1)
		w.Produce(1, 0, 100)
		// Those of the worker, not of the claims log: see hire.
		fetches := w.NewGate(func(r kmsg.Request) bool { return r.(*kmsg.FetchRequest).MaxWaitMillis == 100 }, kmsg.Fetch)
		fetches.Close()
		first := make(chan int64, 2)
		calls := 0
		w.startWorker("a", func(c *kafka.WorkerConfig) {
			c.Work = func(ctx context.Context, p *kafka.Partition) error {
				switch calls++; calls {
				case 1:
					if err := startAt(ctx, p, 40); err != nil {
						return err
					}
					fetches.Open()
				case 2:
				default:
					<-ctx.Done()
					return nil
				}
				batch, err := p.Next(ctx)
				if err != nil {
					return err
				}
				first <- batch[0].Offset
				return errors.New("again")
			}
		})
		if one, two := <-first, <-first; one != 40 || two != 0 {
			t.Errorf("began at %d, then at %d; want 40, and 0, for nothing is committed", one, two)
		}
	})
}

// The committed offset is not in the log, and the user wants no other. Work is told, instead
// of waiting for records that never come.
func TestNoOtherOffset(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1)
		w.Produce(1, 0, 5)
		var at kadm.Offsets
		at.AddOffset("work", 0, 1000, -1)
		if err := w.Admin().CommitAllOffsets(w.Ctx(), w.cfg.Group, at); err != nil {
			t.Fatal(err)
		}
		failed := w.failure(newDeliveries().each, kgo.ConsumeResetOffset(kgo.NoResetOffset()))
		select {
		case err := <-failed:
			if !errors.Is(err, kerr.OffsetOutOfRange) {
				t.Error(err)
			}
		case <-time.After(time.Minute):
			t.Error("nobody is told")
		}
	})
}

// The option that forbids skipping records must not skip those that a new group finds.
func TestNoResetOffsetStartsAtTheStart(t *testing.T) {
	noReset := kgo.ConsumeResetOffset(kgo.NoResetOffset())
	for name, c := range map[string]struct {
		opts  []kgo.Opt
		first int
	}{
		"as the reset offset":       {[]kgo.Opt{noReset}, 0},
		"as the start offset":       {[]kgo.Opt{kgo.ConsumeStartOffset(kgo.NoResetOffset())}, 0},
		"beside a start at the end": {[]kgo.Opt{noReset, kgo.ConsumeStartOffset(kgo.NewOffset().AtEnd())}, 20},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t, 1)
				w.Produce(1, 0, 20)
				y := newDeliveries()
				w.startWorker("a", func(c *kafka.WorkerConfig) { c.Work = y.each }, c.opts...)
				time.Sleep(time.Second)
				w.Produce(1, 20, 10)
				w.untilCommitted(1, 30)
				if y.len() != 30-c.first {
					t.Errorf("worked on %d records, want those from %d on", y.len(), c.first)
				}
			})
		})
	}
}

// Two Workers of one group run one after the other. Records that expired before the first one started are no loss. Records that
// arrive and expire between the two runs are lost, and must stop the second Worker.
func TestNoResetOffsetGuardsAPartitionThatWasQuiet(t *testing.T) {
	for name, reset := range map[string]kgo.Offset{"plain": kgo.NoResetOffset(), "AtStart": kgo.NoResetOffset().AtStart()} {
		for _, lost := range []int{0, 6} {
			t.Run(fmt.Sprintf("%s/lost=%d", name, lost), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					w := newWorld(t, 1)
					y := newDeliveries()
					expire := func(before int) {
						var expired kadm.Offsets
						expired.AddOffset("work", 0, int64(before), -1)
						_, err := w.Admin().DeleteRecords(w.Ctx(), expired)
						testutil.Must(t, err)
					}
					w.Produce(1, 0, 5)
					expire(5)
					a := w.startWorker("a", func(c *kafka.WorkerConfig) { c.Work = y.each }, kgo.ConsumeResetOffset(reset))
					time.Sleep(10 * time.Second)
					testutil.Must(t, a.Close(w.Ctx()))
					w.Produce(1, 5, 10)
					expire(5 + lost)

					var err error
					select {
					case err = <-w.failure(y.each, kgo.ConsumeResetOffset(reset)):
					case <-time.After(time.Minute):
					}
					if lost == 0 {
						testutil.Must(t, err)
						y.wantOnce(t, 10)
					} else if !errors.Is(err, kerr.OffsetOutOfRange) || y.len() > 0 {
						t.Errorf("worked on %d records, and the error is %v", y.len(), err)
					}
				})
			})
		}
	}
}

// failure hires a worker that gives a partition up at its first failure, and returns that.
func (w *world) failure(work func(context.Context, *kafka.Partition) error, opts ...kgo.Opt) <-chan error {
	w.T.Helper()
	failed := make(chan error, 1)
	w.startWorker("a", func(c *kafka.WorkerConfig) {
		c.Work = work
		c.OnFailure = func(f kafka.Failure) kafka.Decision {
			failed <- f.Err
			return kafka.Release
		}
	}, opts...)
	return failed
}

// What follows cannot be fetched, and waiting does not help. Work has what came before it, and
// is told.
func TestFatalFetch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1)
		w.Produce(1, 0, 5)
		cl, err := kgo.NewClient(append(w.Opts(w.Net.DialContext), kgo.ProducerBatchCompression(kgo.GzipCompression()))...)
		if err != nil {
			t.Fatal(err)
		}
		defer cl.Close()
		if err := cl.ProduceSync(w.Ctx(), &kgo.Record{Topic: "work", Value: make([]byte, 500_000)}).FirstErr(); err != nil {
			t.Fatal(err)
		}
		y := newDeliveries()
		failed := w.failure(y.each, kgo.MaxDecompressBatchBytes(100_000))
		select {
		case err := <-failed:
			var large *kgo.ErrDecompressTooLarge
			if !errors.As(err, &large) || y.len() != 5 {
				t.Errorf("after %d records: %v", y.len(), err)
			}
		case <-time.After(time.Minute):
			t.Error("nobody is told")
		}
	})
}

// The user may not read the topic any more. That is told of the topic, not of its partitions.
func TestNoPermissionToRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1)
		failed := w.failure(newDeliveries().each)
		time.Sleep(time.Second)
		w.Cluster.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Metadata}, Topic: "work", Err: kerr.TopicAuthorizationFailed, Count: -1})
		select {
		case err := <-failed:
			if !errors.Is(err, kerr.TopicAuthorizationFailed) {
				t.Error(err)
			}
		case <-time.After(time.Hour):
			t.Error("nobody is told")
		}
	})
}

// A new group that begins at the end of the log, or at a place that depends on it, misses
// nothing from then on: not what comes while the tenure is in doubt, nor while nobody works,
// though no record was committed before.
func TestBeginsAtTheEnd(t *testing.T) {
	testutil.SkipIfShort(t)
	for _, transactions := range []*kafka.FenceConfig{nil, {}} {
		for _, c := range []struct {
			start kgo.Offset
			first int64
		}{
			{kgo.NewOffset().AtEnd(), 20}, {kgo.NoResetOffset().AtEnd().Relative(-2), 18}, {kgo.NewOffset().AtEnd().Relative(-50), 0},
			{kgo.NewOffset().At(7), 7}, {kgo.NewOffset().At(100), 20}, {kgo.NewOffset().AtStart().Relative(100), 20},
			{kgo.NewOffset().AfterMilli(1), 0}, {kgo.NewOffset().AfterMilli(1 << 42), 20},
		} {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t, 1)
				w.Produce(1, 0, 20)
				a := w.startWorker("a", func(c *kafka.WorkerConfig) {
					c.Transactions = transactions
					c.Work = func(ctx context.Context, _ *kafka.Partition) error { <-ctx.Done(); return nil }
				}, kgo.ConsumeStartOffset(c.start))
				time.Sleep(time.Second)
				if err := a.Close(w.Ctx()); err != nil {
					t.Error(err)
				}
				w.Produce(1, 20, 100)
				y := newDeliveries()
				w.startWorker("b", func(c *kafka.WorkerConfig) { c.Work, c.Transactions = y.each, transactions }, kgo.ConsumeStartOffset(c.start))
				w.untilCommitted(1, 120)
				if y.len() != int(120-c.first) || y.counts[fmt.Sprint("0/", c.first)] != 1 {
					t.Errorf("%v: worked on %d, want those from %d on", c.start, y.len(), c.first)
				}
			})
		}
	}
}

// The log was truncated below the committed offset, by an unclean election, and has grown
// beyond it since. What was written in the place of the lost records is worked on.
func TestTruncatedBelowTheOffset(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1)
		w.Produce(1, 0, 20)
		metadata := fmt.Sprintf("tenure/1 cluster=kfake topic=%x", w.Cluster.TopicInfo("work").TopicID)
		at := kadm.Offsets{"work": {0: {Topic: "work", At: 15, LeaderEpoch: 3, Metadata: metadata}}}
		if err := w.Admin().CommitAllOffsets(w.Ctx(), w.cfg.Group, at); err != nil {
			t.Fatal(err)
		}
		w.Cluster.ControlKey(int16(kmsg.OffsetForLeaderEpoch), func(r kmsg.Request) (kmsg.Response, error, bool) {
			w.Cluster.KeepControl()
			req := r.(*kmsg.OffsetForLeaderEpochRequest)
			if asked := req.Topics[0].Partitions[0].LeaderEpoch; asked != 3 {
				t.Errorf("asked for epoch %d", asked)
			}
			resp := req.ResponseKind().(*kmsg.OffsetForLeaderEpochResponse)
			topic := kmsg.NewOffsetForLeaderEpochResponseTopic()
			topic.Topic = "work"
			partition := kmsg.NewOffsetForLeaderEpochResponseTopicPartition()
			partition.LeaderEpoch, partition.EndOffset = 3, 10
			topic.Partitions = append(topic.Partitions, partition)
			resp.Topics = append(resp.Topics, topic)
			return resp, nil, true
		})
		y := newDeliveries()
		h := w.startWorker("a", func(c *kafka.WorkerConfig) { c.Work = y.each })
		w.untilCommitted(1, 20)
		if y.len() != 10 || y.counts["0/10"] != 1 {
			t.Errorf("worked on %v", y.counts)
		}
		if !strings.Contains(strings.Join(h.node.Events(), "\n"), "lost records") {
			t.Error("no hook has heard of it")
		}
	})
}

// Somebody's open transaction holds the committed offset back for longer than Timing.Stall.
// Work waits for that, and is not taken for stalled: it has not even been called.
func TestSlowOffsetIsNoStall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1)
		w.Produce(1, 0, 1)
		slow := w.Cluster.Fault(kfake.Fault{
			Keys: []kmsg.Key{kmsg.OffsetFetch}, Err: kerr.UnstableOffsetCommit, Count: -1,
			When: func(r kmsg.Request) bool { // not that of the group's client
				g := r.(*kmsg.OffsetFetchRequest).Groups
				return len(g) == 1 && g[0].MemberID == nil
			},
		})
		y := newDeliveries()
		h := w.startWorker("a", func(c *kafka.WorkerConfig) { c.Work, c.Timing.Stall = y.each, 10*time.Second })
		time.Sleep(time.Minute)
		slow.Remove()
		w.Until("the record is worked on", func() bool { return y.len() == 1 })
		for _, tr := range h.node.Transitions() {
			if errors.Is(tr.Cause, ownership.ErrStalled) {
				t.Fatalf("%v", tr.Cause)
			}
		}
	})
}

// Whoever asked for a partition's records, and is gone when the answer comes, gets none:
// nobody would stop them.
func TestAnswerToNobody(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1)
		var partitions partitionSet
		w.startWorker("a", func(c *kafka.WorkerConfig) {
			c.Work = func(_ context.Context, p *kafka.Partition) error {
				partitions.add(p)
				return nil // it has come to its end
			}
		})
		p := partitions.await(w, 0)
		w.Until("the partition is let go of", func() bool {
			s := p.Member.Slots()["work/0"]
			return s.Released && s.Grant == nil
		})
		offsets := w.NewGate(nil, kmsg.OffsetFetch)
		offsets.Close()
		ctx, cancel := context.WithCancel(w.Ctx())
		begun := make(chan error, 1)
		go func() { begun <- p.Begin(ctx) }()
		w.Until("the offset is asked for", func() bool { return offsets.Waiting() > 0 })
		cancel()
		if err := <-begun; !errors.Is(err, context.Canceled) {
			t.Error(err)
		}
		p.Stream.Stop() // as work does when it ends
		offsets.Open()
		time.Sleep(time.Second) // answered by now
		w.Produce(1, 0, 5)
		time.Sleep(10 * time.Second)
		if read := p.Stream.State(); read.Records > 0 {
			t.Errorf("%d records were fetched, of a partition that nobody works on", read.Records)
		}
	})
}
