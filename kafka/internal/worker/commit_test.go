package worker_test

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/base/wake"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
)

// transactionalProducer returns a function that writes one transaction of n distinct records to partition 0.
func (w *world) transactionalProducer() func(n int, end kgo.TransactionEndTry) {
	cl, err := kgo.NewClient(append(w.Opts(w.Net.DialContext), kgo.TransactionalID("input"), kgo.RecordPartitioner(kgo.ManualPartitioner()))...)
	if err != nil {
		w.T.Fatal(err)
	}
	w.T.Cleanup(cl.Close)
	sent := 0
	return func(n int, end kgo.TransactionEndTry) {
		w.T.Helper()
		var records []*kgo.Record
		for range n {
			sent++
			records = append(records, &kgo.Record{Topic: "work", Value: fmt.Append(nil, sent)})
		}
		if err := errors.Join(cl.BeginTransaction(), cl.ProduceSync(w.Ctx(), records...).FirstErr(), cl.EndTransaction(w.Ctx(), end)); err != nil {
			w.T.Fatal(err)
		}
	}
}

func commitBatch(ctx context.Context, p *kafka.Partition, batch []*kgo.Record) (err error) {
	if last := batch[len(batch)-1]; p.Writer() == nil {
		_, err = p.Commit(ctx, last)
	} else {
		_, err = p.CommitWith(ctx, last)
	}
	return err
}

// Aborted records and markers are delivered only on request, and the lag reaches 0 either way.
func TestWorkerIsolation(t *testing.T) {
	for _, transactions := range []*kafka.FenceConfig{nil, {}} {
		for want, opts := range map[int32][]kgo.Opt{5: nil, 15: {kgo.FetchIsolationLevel(kgo.ReadUncommitted())}, 8: {kgo.KeepControlRecords()}} {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t, 1)
				var got atomic.Int32
				w.startWorker("a", func(c *kafka.WorkerConfig) {
					c.Transactions = transactions
					c.Work = func(ctx context.Context, p *kafka.Partition) error {
						for {
							batch, err := p.Next(ctx)
							if err != nil {
								return err
							}
							got.Add(int32(len(batch)))
							if err := commitBatch(ctx, p, batch); err != nil {
								return err
							}
						}
					}
				}, opts...)
				produce := w.transactionalProducer()
				for i, end := range []kgo.TransactionEndTry{kgo.TryAbort, kgo.TryCommit, kgo.TryAbort} {
					produce(5, end)
					w.untilCommitted(1, int64(6*i+6))
				}
				if got.Load() != want {
					t.Errorf("%d records were delivered, want %d", got.Load(), want)
				}
			})
		}
	}
}

// Work may call Next again before it commits. The worker must not commit those records for it.
func TestMarkersWaitForCommit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1)
		produce := w.transactionalProducer()
		produce(5, kgo.TryCommit)
		commits := make(chan func() error, 1)
		w.startWorker("a", func(c *kafka.WorkerConfig) {
			c.Work = func(ctx context.Context, p *kafka.Partition) error {
				for {
					batch, err := p.Next(ctx)
					if err != nil {
						return err
					}
					commits <- func() error { return commitBatch(ctx, p, batch) }
				}
			}
		})
		commit := <-commits
		produce(5, kgo.TryAbort)
		time.Sleep(10 * time.Second)
		if got := w.offsets(); len(got) > 0 {
			t.Errorf("committed %v before the work did", got)
		}
		if err := commit(); err != nil || w.offsets()[0] != 12 {
			t.Errorf("committed %v, want 12: %v", w.offsets(), err)
		}
	})
}

func TestSmallTransactionsShareBatches(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, y := newWorld(t, 1), newDeliveries()
		var batches atomic.Int32
		w.startWorker("a", func(c *kafka.WorkerConfig) {
			c.Work = func(ctx context.Context, p *kafka.Partition) error {
				for {
					batch, err := p.Next(ctx)
					if err != nil {
						return err
					}
					batches.Add(1)
					y.add(batch...)
					time.Sleep(300 * time.Millisecond)
				}
			}
		})
		produce := w.transactionalProducer()
		tick := time.Tick(48 * time.Millisecond)
		for range 80 {
			<-tick
			produce(1, kgo.TryCommit)
		}
		time.Sleep(time.Second)
		y.wantOnce(t, 80)
		if n := batches.Load(); n > 14 {
			t.Errorf("%d batches, want at most 14", n)
		}
	})
}

// Expired records are reported. An expired marker is not.
func TestExpiredRecordsAreReported(t *testing.T) {
	for _, lost := range []int{0, 3} {
		synctest.Test(t, func(t *testing.T) {
			w, y := newWorld(t, 1), newDeliveries()
			produce := w.transactionalProducer()
			produce(5, kgo.TryCommit)
			a := w.startWorker("a", func(c *kafka.WorkerConfig) { c.Work = y.each })
			w.untilCommitted(1, 5)
			_ = a.Close(w.Ctx())
			w.Produce(1, 0, lost)
			var expired kadm.Offsets
			expired.AddOffset("work", 0, int64(6+lost), -1)
			if _, err := w.Admin().DeleteRecords(w.Ctx(), expired); err != nil {
				t.Fatal(err)
			}
			produce(5, kgo.TryAbort)
			produce(5, kgo.TryCommit)
			b := w.startWorker("b", func(c *kafka.WorkerConfig) { c.Work = y.each })
			w.untilCommitted(1, int64(18+lost))
			y.wantOnce(t, 10)
			if got := b.reported(kafka.ErrRecordsLost); got != (lost > 0) {
				t.Errorf("%d records expired; reported = %v", lost, got)
			}
		})
	}
}

func TestRecordsThatExpireBeforeTheFirstCommitAreReported(t *testing.T) {
	withOutputs(t, 1, func(t *testing.T, w *world) {
		w.Produce(1, 0, 10)
		a := w.startHandler("a", func(ctx context.Context, r *kgo.Record) ([]*kgo.Record, error) {
			if r.Offset == 0 {
				return nil, errBadRecord
			}
			return forward(ctx, r)
		}, func(c *kafka.WorkerConfig) { c.DeadLetterTopic = "" })
		time.Sleep(10 * time.Second)
		var expired kadm.Offsets
		expired.AddOffset("work", 0, 5, -1)
		if _, err := w.Admin().DeleteRecords(w.Ctx(), expired); err != nil {
			t.Fatal(err)
		}
		w.untilCommitted(1, 10)
		if !a.reported(kafka.ErrRecordsLost) {
			t.Error("five records have expired unreported")
		}
	})
}

// On Close and on a revoke the batch in flight commits, so the next owner does not receive it again.
func TestBatchInFlightCommits(t *testing.T) {
	for _, transactions := range []*kafka.FenceConfig{nil, {}} {
		synctest.Test(t, func(t *testing.T) {
			w, y := newWorld(t, 2), newDeliveries()
			w.Produce(2, 0, 100)
			var committed atomic.Int32
			a := w.startWorker("a", func(c *kafka.WorkerConfig) {
				c.Transactions = transactions
				c.Work = func(ctx context.Context, p *kafka.Partition) error {
					batch, err := p.Next(ctx)
					if err != nil {
						return err
					}
					y.add(batch...)
					<-ctx.Done()
					time.Sleep(time.Second)
					if err := commitBatch(context.WithoutCancel(ctx), p, batch); err != nil {
						t.Error(err)
					}
					committed.Add(1)
					return nil
				}
			})
			w.Until("both batches are in flight", func() bool { return y.len() == 200 })
			w.startWorker("b", func(c *kafka.WorkerConfig) { c.Work, c.Transactions = y.each, transactions })
			w.Until("one partition is revoked", func() bool { return committed.Load() == 1 })
			time.Sleep(5 * time.Second)
			if err := a.Close(w.Ctx()); err != nil {
				t.Error(err)
			}
			w.Produce(2, 100, 1)
			w.untilCommitted(2, 101)
			y.wantOnce(t, 202)
		})
	}
}

func TestNoCommitWhileSuspect(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1)
		w.Produce(1, 0, 5)
		done := make(chan struct{})
		w.startWorker("a", func(c *kafka.WorkerConfig) {
			c.Work = func(ctx context.Context, p *kafka.Partition) error {
				batch, err := p.Poll(ctx)
				if err != nil || wake.IsClosed(done) {
					return err
				}
				defer close(done)
				if _, err := p.CommitOffset(ctx, batch.Next+1); !errors.Is(err, ownership.ErrInvalid) {
					t.Errorf("an undelivered offset: %v", err)
				}
				time.Sleep(time.Second) // no heartbeat is in flight
				probe(p).Member.Doubt(probe(p).Grant, errors.New("a heartbeat is late"))
				if v, err := p.CommitOffset(context.WithoutCancel(ctx), batch.Next); v != fence.NotApplied {
					t.Error(v, err)
				}
				return nil
			}
		})
		<-done
		if got := w.offsets(); len(got) > 0 {
			t.Errorf("committed %v", got)
		}
	})
}
