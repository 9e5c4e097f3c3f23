package worker_test

import (
	"context"
	"errors"
	"strings"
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

// produceZeros writes n records to each partition, in compressed batches of about batchBytes before compression.
func (w *world) produceZeros(partitions, n, size, batchBytes int) {
	w.T.Helper()
	cl, err := kgo.NewClient(append(w.Opts(w.Net.DialContext), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchMaxBytes(8<<20))...)
	if err != nil {
		w.T.Fatal(err)
	}
	defer cl.Close()
	value := make([]byte, size)
	perBatch := max(1, batchBytes/size)
	for sent := 0; sent < n; sent += perBatch {
		var records []*kgo.Record
		for p := range int32(partitions) {
			for range min(perBatch, n-sent) {
				records = append(records, &kgo.Record{Topic: "work", Partition: p, Value: value})
			}
		}
		if err := cl.ProduceSync(w.Ctx(), records...).FirstErr(); err != nil {
			w.T.Fatal(err)
		}
	}
}

// readInOrder returns work that counts records and checks their offsets. It calls hold with each batch in hand.
func readInOrder(t *testing.T, read *atomic.Int64, hold func(context.Context, *kafka.Partition)) func(context.Context, *kafka.Partition) error {
	return func(ctx context.Context, p *kafka.Partition) error {
		for next := int64(0); ; {
			batch, err := p.Poll(ctx)
			if err != nil {
				if ctx.Err() == nil {
					t.Error(err)
				}
				return err
			}
			hold(ctx, p)
			for _, r := range batch.Records {
				if r.Offset != next || batch.Gap {
					t.Errorf("partition %d: got offset %d with gap %v, want %d", p.ID(), r.Offset, batch.Gap, next)
				}
				next = r.Offset + 1
			}
			read.Add(int64(len(batch.Records)))
		}
	}
}

func TestStalledPartitionsKeepToTheBudget(t *testing.T) {
	testutil.SkipIfShort(t)
	synctest.Test(t, func(t *testing.T) {
		const partitions, records, budget = 32, 200, 8 << 20
		w := newWorld(t, partitions)
		w.produceZeros(partitions, records, 8000, 800_000)
		resume := make(chan struct{})
		var read atomic.Int64
		before := testutil.LiveHeap()
		w.startWorker("a", func(c *kafka.WorkerConfig) {
			c.MaxBufferedBytes = budget
			c.Work = readInOrder(t, &read, func(ctx context.Context, p *kafka.Partition) {
				if p.ID() > 0 {
					select {
					case <-resume:
					case <-ctx.Done():
					}
				}
			})
		})
		w.Until("the healthy partition is read", func() bool { return read.Load() == records })
		time.Sleep(5 * time.Second)
		if heap := testutil.LiveHeap() - before; heap > budget*3/2 {
			t.Errorf("the live heap is %.2f times the budget", float64(heap)/budget)
		}
		close(resume)
		w.Until("all records are read", func() bool { return read.Load() == partitions*records })
	})
}

// commitBatches commits each batch without output.
func commitBatches(ctx context.Context, p *kafka.Partition) error {
	for {
		batch, err := p.Next(ctx)
		if err != nil {
			return err
		}
		if _, err := p.CommitWith(ctx, batch[len(batch)-1]); err != nil {
			return err
		}
	}
}

func TestCommittingPartitionsKeepTheirRecords(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const partitions, records = 32, 200
		w := newWorld(t, partitions)
		w.produceZeros(partitions, records, 8000, 400_000)
		w.Cluster.ControlKey(kmsg.EndTxn.Int16(), func(kmsg.Request) (kmsg.Response, error, bool) {
			w.Cluster.KeepControl()
			w.Cluster.SleepControl(func() { time.Sleep(53 * time.Millisecond) })
			return nil, nil, false
		})
		var rewinds atomic.Int64 // The client validates the leader epoch of each position that it goes back to.
		w.Cluster.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.OffsetForLeaderEpoch}, Count: -1, When: func(kmsg.Request) bool {
			rewinds.Add(1)
			return false
		}})
		w.startWorker("a", func(c *kafka.WorkerConfig) {
			c.MaxBufferedBytes = 8 << 20
			c.Transactions = &kafka.FenceConfig{}
			c.Work = commitBatches
		})
		w.untilCommitted(partitions, records)
		if n := rewinds.Load(); n > 0 {
			t.Errorf("the worker dropped records and fetched them again %d times", n)
		}
	})
}

func TestBlockedCommitsDoNotStopFetching(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const partitions, records = 32, 200
		w := newWorld(t, partitions)
		w.produceZeros(partitions, records, 8000, 800_000)
		outage := w.Cluster.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.TxnOffsetCommit}, Err: kerr.CoordinatorLoadInProgress, Count: -1})
		defer outage.Remove()
		var read atomic.Int64
		readAll := readInOrder(t, &read, func(context.Context, *kafka.Partition) {})
		w.startWorker("a", func(c *kafka.WorkerConfig) {
			c.MaxBufferedBytes = 8 << 20
			c.Transactions = &kafka.FenceConfig{}
			c.Work = func(ctx context.Context, p *kafka.Partition) error {
				if p.ID() == 0 {
					return readAll(ctx, p)
				}
				return commitBatches(ctx, p)
			}
		})
		w.Until("the partition that does not commit is read", func() bool { return read.Load() == records })
	})
}

func TestRecordsLargerThanTheBudget(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 4)
		w.produceZeros(4, 3, 2<<20, 1)
		var read atomic.Int64
		w.startWorker("a", func(c *kafka.WorkerConfig) {
			c.MaxBufferedBytes = 1 << 20
			c.Work = readInOrder(t, &read, func(context.Context, *kafka.Partition) { time.Sleep(time.Second) })
		})
		w.Until("all records are read", func() bool { return read.Load() == 12 })
	})
}

// A refused batch is neither lost nor an error.
func TestRefusedBatchesAreFetchedAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 12)
		var read atomic.Int64
		fetches := w.NewGate(func(r kmsg.Request) bool { return r.(*kmsg.FetchRequest).MaxWaitMillis == 100 }, kmsg.Fetch)
		h := w.startWorker("a", func(c *kafka.WorkerConfig) {
			c.MaxBufferedBytes = 1 << 20
			c.Work = readInOrder(t, &read, func(context.Context, *kafka.Partition) {})
		})
		for i := range 30 { // the requests grow while the records do not compress
			w.Produce(12, i, 1)
			w.Until("the records are read", func() bool { return read.Load() == int64(12*(i+1)) })
		}
		fetches.Close()
		w.produceZeros(12, 40, 10_000, 100_000)
		fetches.Open()
		w.Until("all records are read", func() bool { return read.Load() == 12*70 })
		if err := h.Close(w.Ctx()); err != nil {
			t.Error(err)
		}
	})
}

type recordPool struct{ returned atomic.Int64 }

func (*recordPool) GetRecords(n int) []kgo.Record { return make([]kgo.Record, n) }
func (p *recordPool) PutRecords([]kgo.Record)     { p.returned.Add(1) }

func TestCopiedRecordsCanBeRecycled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1)
		w.Produce(1, 0, 10)
		var pool recordPool
		y := newDeliveries()
		w.startWorker("a", func(c *kafka.WorkerConfig) {
			c.Work = func(ctx context.Context, p *kafka.Partition) error {
				for {
					batch, err := p.Next(ctx)
					if err != nil {
						return err
					}
					y.add(batch...)
					for _, r := range batch {
						r.Recycle()
					}
				}
			}
		}, kgo.WithPools(&pool))
		time.Sleep(10 * time.Second)
		y.wantOnce(t, 10)
		if pool.returned.Load() == 0 {
			t.Error("the pool got nothing back")
		}
	})
}

func TestInvalidBudget(t *testing.T) {
	for _, bytes := range []int64{-1, 256} {
		_, err := kafka.NewWorker(t.Context(), kafka.WorkerConfig{MaxBufferedBytes: bytes})
		if !errors.Is(err, ownership.ErrInvalid) || !strings.Contains(err.Error(), "WorkerConfig.MaxBufferedBytes") {
			t.Errorf("%d bytes: %v", bytes, err)
		}
	}
}

// The partitions drop their buffers while Work is slow, and retention then overtakes them.
func TestResetOffsetSkipsNoRetainedRecordAfterEviction(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const partitions, records, deleted = 8, 400, 300
		w := newWorld(t, partitions)
		w.produceZeros(partitions, records, 8000, 400_000)
		resume := make(chan struct{})
		var retained atomic.Int64
		w.startWorker("a", func(c *kafka.WorkerConfig) {
			c.MaxBufferedBytes = 1 << 20
			c.Work = func(ctx context.Context, p *kafka.Partition) error {
				for {
					batch, err := p.Next(ctx)
					if err != nil {
						return err
					}
					for _, r := range batch {
						if r.Offset >= deleted {
							retained.Add(1)
						}
					}
					probe(p).Await(ctx, resume)
				}
			}
		}, kgo.ConsumeStartOffset(kgo.NewOffset().AtStart()), kgo.ConsumeResetOffset(kgo.NewOffset().AtEnd()))
		time.Sleep(20 * time.Second)
		w.deleteRecords(partitions, deleted)
		close(resume)
		w.Until("the retained records are read", func() bool { return retained.Load() == partitions*(records-deleted) })
	})
}

func TestResetOffsetAppliesToExpiredCommit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1)
		w.Produce(1, 0, 10)
		if err := w.Admin().CommitAllOffsets(w.Ctx(), w.cfg.Group, kadm.Offsets{w.cfg.Topics[0]: {0: {Topic: w.cfg.Topics[0], At: 2, LeaderEpoch: -1}}}); err != nil {
			t.Fatal(err)
		}
		w.deleteRecords(1, 5)
		var first atomic.Pointer[kafka.Batch]
		w.startWorker("a", func(c *kafka.WorkerConfig) {
			c.Work = func(ctx context.Context, p *kafka.Partition) error {
				batch, err := p.Poll(ctx)
				first.CompareAndSwap(nil, &batch)
				return err
			}
		}, kgo.ConsumeResetOffset(kgo.NewOffset().AtEnd()))
		time.Sleep(20 * time.Second)
		w.Produce(1, 10, 1)
		w.Until("a record is read", func() bool { return first.Load() != nil })
		if batch := first.Load(); len(batch.Records) != 1 || batch.Records[0].Offset != 10 || !batch.Gap {
			t.Errorf("got %+v, want a gap and the record at offset 10", batch)
		}
	})
}

func (w *world) deleteRecords(partitions int32, before int64) {
	var offsets kadm.Offsets
	for p := range partitions {
		offsets.AddOffset(w.cfg.Topics[0], p, before, -1)
	}
	if deleted, err := w.Admin().DeleteRecords(w.Ctx(), offsets); err != nil || deleted.Error() != nil {
		w.T.Fatal(err, deleted.Error())
	}
}

type spanHook struct{}

func (h spanHook) OnFetchRecordBuffered(r *kgo.Record) {
	r.Context = context.WithValue(context.Background(), h, new([2000]byte))
}

func TestSpansKeepToTheBudget(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const partitions = 8
		const budget = 16 << 20
		w := newWorld(t, partitions)
		w.produceZeros(partitions, 5000, 10, 16<<10)
		before := testutil.LiveHeap()
		var stalled atomic.Int32
		resume := make(chan struct{})
		defer close(resume)
		w.startWorker("a", func(c *kafka.WorkerConfig) {
			c.MaxBufferedBytes = budget
			c.Concurrency = 2
			c.Handle = func(_ context.Context, r *kgo.Record) ([]*kgo.Record, error) {
				if r.Offset == 0 {
					stalled.Add(1)
					<-resume
				}
				return nil, nil
			}
		}, kgo.WithHooks(spanHook{}))
		w.Until("all partitions stall", func() bool { return stalled.Load() == partitions })
		time.Sleep(5 * time.Second)
		if growth := testutil.LiveHeap() - before; growth > budget*3/2 {
			t.Errorf("the heap has grown by %d MiB", growth>>20)
		}
	})
}
