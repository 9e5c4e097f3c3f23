package worker_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/kafka/internal/kafkatest"
	"github.com/tenure-go/tenure/ownership/fence"
)

// Read, write into Kafka, commit, while processes come, go and are cut off: what can
// be read as committed has every record once.
func TestExactlyOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 4, kfake.SeedTopics(4, "out"))
		u := kafkatest.NewOverlapChecker(t)
		setup := func(c *kafka.WorkerConfig) {
			c.Hooks = append(c.Hooks, u)
			c.Transactions = &kafka.FenceConfig{}
			c.MaxBatch = 5
			c.Work = copying
		}
		a := w.startWorker("a", setup)
		total := 0
		more := func() {
			w.Produce(4, total, 20)
			total += 20
			time.Sleep(time.Second)
		}
		more()
		b := w.startWorker("b", setup)
		more()
		b.node.Link.Cut()
		more()
		time.Sleep(30 * time.Second)
		b.node.Link.Heal()
		more()
		_ = a.Close(w.Ctx())
		more()
		w.untilCommitted(4, int64(total))
		want := map[string]int{}
		for p := range 4 {
			for i := range total {
				want[fmt.Sprint(p, "/", i)] = 1
			}
		}
		if got := w.read("out"); !maps.Equal(got, want) {
			t.Errorf("%d records, want %d: %v", len(got), len(want), got)
		}
	})
}

// copying is work that writes the value of each record to the topic "out", in transactions.
func copying(ctx context.Context, p *kafka.Partition) error {
	for {
		batch, err := p.Next(ctx)
		if err != nil {
			return err
		}
		if _, err := copyOut(ctx, p, batch); err != nil {
			return err
		}
	}
}

func copyOut(ctx context.Context, p *kafka.Partition, batch []*kgo.Record) (fence.Verdict, error) {
	var out []*kgo.Record
	for _, r := range batch {
		out = append(out, &kgo.Record{Topic: "out", Value: r.Value})
	}
	return p.CommitWith(ctx, batch[len(batch)-1], out...)
}

// Of some records nothing is written, and of their offset a copy goes astray: it is taken up
// when a later one was committed long ago. That must not go back, or records that were written
// once come again.
func TestLateCopyOfAnOffset(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1, kfake.SeedTopics(4, "out"))
		w.Produce(1, 0, 10)
		astray := make(chan struct{})
		var lost atomic.Bool
		for _, key := range []kmsg.Key{kmsg.OffsetCommit, kmsg.TxnOffsetCommit} {
			w.Cluster.ControlKey(int16(key), func(r kmsg.Request) (kmsg.Response, error, bool) {
				w.Cluster.KeepControl()
				if q, ok := r.(*kmsg.OffsetCommitRequest); ok && q.Topics[0].Topic != "work" {
					return nil, nil, false
				}
				if !lost.Swap(true) {
					w.Cluster.SleepControl(func() { <-astray })
				}
				return nil, nil, false
			})
		}
		w.startWorker("a", func(c *kafka.WorkerConfig) {
			c.Transactions = &kafka.FenceConfig{}
			c.MaxBatch = 5
			c.Work = func(ctx context.Context, p *kafka.Partition) error {
				for {
					batch, err := p.Next(ctx)
					if err != nil {
						return err
					}
					var out []*kgo.Record
					if last := batch[len(batch)-1]; last.Offset >= 5 {
						out = append(out, &kgo.Record{Topic: "out", Value: last.Value})
					}
					if _, err := p.CommitWith(ctx, batch[len(batch)-1], out...); err != nil {
						return err
					}
				}
			}
		})
		w.untilCommitted(1, 10)
		close(astray)
		time.Sleep(time.Second)
		if at := w.offsets()[0]; at != 10 {
			t.Errorf("offset %d is committed, after 10 was", at)
		}
	})
}

// read returns what can be read as committed from a topic of four partitions.
func (w *world) read(topic string) map[string]int {
	return kafkatest.Committed(w.T, w.Opts(w.Net.DialContext), topic)
}

// Without shared transactions, the takeover precedes every read, even if the transactional id is idle.
func TestInitProducerBeforeReading(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1, kfake.SeedTopics(4, "out"))
		w.Produce(1, 0, 10)
		var order []string
		var mu sync.Mutex
		note := func(s string) {
			mu.Lock()
			defer mu.Unlock()
			if len(order) == 0 || order[len(order)-1] != s {
				order = append(order, s)
			}
		}
		w.Cluster.Control(func(kreq kmsg.Request) (kmsg.Response, error, bool) {
			switch req := kreq.(type) {
			case *kmsg.InitProducerIDRequest:
				if req.TransactionalID != nil {
					note("InitProducerID " + *req.TransactionalID)
				}
			case *kmsg.OffsetFetchRequest:
				if len(req.Groups) > 0 && req.RequireStable && len(req.Groups[0].Topics) > 0 {
					note("OffsetFetch")
				}
			}
			return nil, nil, false
		})
		y := newDeliveries()
		w.startWorker("a", func(c *kafka.WorkerConfig) {
			c.Transactions = &kafka.FenceConfig{}
			c.ExternalOffsets = true
			c.Work = func(ctx context.Context, p *kafka.Partition) error {
				note("Work")
				if err := startAt(ctx, p, 0); err != nil {
					return err
				}
				return y.each(ctx, p)
			}
		})
		w.Until("all is done", func() bool { return y.len() == 10 })
		mu.Lock()
		defer mu.Unlock()
		got := strings.Join(order, ", ")
		if !strings.HasSuffix(got, "InitProducerID g/work/0, OffsetFetch, Work") {
			t.Errorf("the order is %s", got)
		}
	})
}

// The old owner has told its transaction to end, and is cut off with that on its way.
// Its offset and its records must not appear after the new owner has read where to
// begin: they would be worked on twice.
func TestLateEndOfTransaction(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1, kfake.SeedTopics(4, "out"))
		w.Produce(1, 0, 10)
		release := make(chan struct{})
		var once sync.Once
		end := func() { once.Do(func() { close(release) }) }
		defer end()
		reached := make(chan struct{})
		w.Cluster.ControlKey(int16(kmsg.EndTxn), func(kmsg.Request) (kmsg.Response, error, bool) {
			w.Cluster.DropControl()
			close(reached)
			w.Cluster.SleepControl(func() { <-release })
			return nil, nil, false
		})
		setup := func(begun func()) func(c *kafka.WorkerConfig) {
			return func(c *kafka.WorkerConfig) {
				c.Transactions = &kafka.FenceConfig{TransactionTimeout: 10 * time.Minute}
				c.Work = func(ctx context.Context, p *kafka.Partition) error {
					begun()
					return copying(ctx, p)
				}
			}
		}
		a := w.startWorker("a", setup(func() {}))
		<-reached
		a.node.Link.Cut()
		w.startWorker("b", setup(func() {
			end()
			time.Sleep(10 * time.Second) // time enough for what was late
		}))
		w.untilCommitted(1, 10)
		got := w.read("out")
		for i := range 10 {
			if n := got[fmt.Sprint("0/", i)]; n != 1 {
				t.Errorf("record %d is in the log %d times", i, n)
			}
		}
	})
}

// A producer that is fenced while the group's proofs pass: the tenure is in doubt, the
// transactional id taken over again, the tenure held again under its token, and the
// work begins anew with what is committed.
func TestFencedWhileHeld(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1, kfake.SeedTopics(4, "out"))
		w.Produce(1, 0, 20)
		rival, err := kgo.NewClient(append(w.Opts(w.Net.DialContext), kgo.TransactionalID("g/work/0"))...)
		if err != nil {
			t.Fatal(err)
		}
		defer rival.Close()
		var calls []string
		h := w.startWorker("a", func(c *kafka.WorkerConfig) {
			c.Transactions = &kafka.FenceConfig{}
			c.MaxBatch = 5
			c.Work = func(ctx context.Context, p *kafka.Partition) error {
				calls = append(calls, fmt.Sprint(p.Start(), " under ", p.Tenure().Token()))
				for n := 0; ; n++ {
					batch, err := p.Next(ctx)
					if err != nil {
						return err
					}
					if len(calls) == 1 && n == 2 { // somebody takes over late
						if _, _, err := rival.ProducerID(ctx); err != nil {
							t.Error(err)
						}
					}
					v, err := p.CommitWith(ctx, batch[len(batch)-1], &kgo.Record{Topic: "out", Value: fmt.Append(nil, batch[0].Offset)})
					if err != nil {
						if v != fence.NotApplied || !errors.Is(err, kafka.ErrFenced) {
							t.Error(v, err)
						}
						return err
					}
				}
			}
		})
		w.untilCommitted(1, 20)
		holder, err := h.Ownership().Holder(w.Ctx(), "work/0")
		if err != nil {
			t.Fatal(err)
		}
		if got, want := fmt.Sprint(calls), fmt.Sprintf("[-1 under %d 10 under %d]", holder.Token, holder.Token); got != want {
			t.Errorf("calls %s, want %s", got, want)
		}
		if got := w.read("out"); !maps.Equal(got, map[string]int{"0": 1, "5": 1, "10": 1, "15": 1}) {
			t.Error(got)
		}
	})
}

// The brokers are too busy to end a transaction while its owner is in doubt for a moment.
// The work begins anew with the committed offset, which that transaction holds back; so it
// is ended at once, and not by its timeout.
func TestTransactionLeftOpen(t *testing.T) {
	t.Run("shared", func(t *testing.T) { testTransactionLeftOpen(t, false) })
	t.Run("own", func(t *testing.T) { testTransactionLeftOpen(t, true) })
}

func testTransactionLeftOpen(t *testing.T, externalOffsets bool) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1, kfake.SeedTopics(4, "out"))
		w.Produce(1, 0, 10)
		busy := w.Cluster.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.EndTxn}, Err: kerr.ConcurrentTransactions, Count: -1})
		var calls, copied atomic.Int32
		w.startWorker("a", func(c *kafka.WorkerConfig) {
			c.Transactions = &kafka.FenceConfig{TransactionTimeout: 10 * time.Minute}
			c.ExternalOffsets = externalOffsets
			c.Work = func(ctx context.Context, p *kafka.Partition) error {
				if err := startAt(ctx, p, max(0, p.Start())); err != nil {
					return err
				}
				first := calls.Add(1) == 1
				for {
					batch, err := p.Next(ctx)
					if err != nil {
						return err
					}
					if first {
						time.AfterFunc(time.Second, func() { probe(p).Member.Doubt(probe(p).Grant, errors.New("a proof is late")) })
					}
					v, err := copyOut(ctx, p, batch)
					if first {
						if v != fence.Unknown {
							t.Errorf("%v: %v", v, err)
						}
						time.Sleep(2 * time.Second) // nobody is at it any more
						busy.Remove()
					}
					if err != nil {
						return err
					}
					copied.Add(int32(len(batch)))
				}
			}
		})
		w.Until("all is copied", func() bool { return copied.Load() == 10 })
		want := map[string]int{}
		for i := range 10 {
			want[fmt.Sprint("0/", i)] = 1
		}
		if got := w.read("out"); !maps.Equal(got, want) {
			t.Error(got)
		}
	})
}

// A worker is closed at every moment of a rebalance, with transactions under way: nothing
// of it is left, no connection either.
func TestCloseWorkerInARebalance(t *testing.T) {
	testutil.SkipIfShort(t)
	for delay := time.Duration(0); delay <= 4*time.Second; delay += 400 * time.Millisecond {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t, 4, kfake.SeedTopics(4, "out"))
			w.Produce(4, 0, 100)
			w.Cluster.ControlKey(int16(kmsg.EndTxn), func(kmsg.Request) (kmsg.Response, error, bool) {
				w.Cluster.KeepControl()
				w.Cluster.SleepControl(func() { time.Sleep(100 * time.Millisecond) }) // so that one is always under way
				return nil, nil, false
			})
			setup := func(c *kafka.WorkerConfig) {
				c.Transactions = &kafka.FenceConfig{}
				c.MaxBatch = 1
				c.Work = copying
			}
			a := w.startWorker("a", setup)
			time.Sleep(2 * time.Second)
			b := w.startWorker("b", setup)
			time.Sleep(delay)
			for _, h := range []*testWorker{b, a} {
				if err := h.Close(w.Ctx()); err != nil {
					t.Errorf("%s, closed after %v: %v", h.node.Name, delay, err)
				}
				synctest.Wait() // the client closes connections in the background
				if n := h.node.Link.Open(); n > 0 {
					t.Errorf("%s, closed after %v: %d connections are open", h.node.Name, delay, n)
				}
			}
		})
	}
}
