package worker_test

import (
	"context"
	"fmt"
	"sync"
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
	"github.com/tenure-go/tenure/kafka/internal/kafkatest"
	"github.com/tenure-go/tenure/ownership/fence"
)

// firstBatch starts a worker and returns its first batch, while Work waits.
func (w *world) firstBatch(transactions *kafka.FenceConfig) (worker *testWorker, p *kafka.Partition, batch []*kgo.Record) {
	received := make(chan error)
	worker = w.startWorker("a", func(c *kafka.WorkerConfig) {
		c.Transactions = transactions
		c.Work = func(ctx context.Context, owned *kafka.Partition) (err error) {
			p = owned
			batch, err = p.Next(ctx)
			received <- err
			<-ctx.Done()
			return nil
		}
	})
	testutil.Must(w.T, <-received)
	return worker, p, batch
}

func (w *world) wantAccepted(v fence.Verdict, err error) {
	w.T.Helper()
	if v != fence.Accepted {
		w.T.Errorf("%v: %v", v, err)
	}
}

func (w *world) wantOffset(want int64) {
	w.T.Helper()
	if got := w.offsets()[0]; got != want {
		w.T.Errorf("the group's offset is %d, want %d", got, want)
	}
}

func TestCommitsNeverLowerTheOffset(t *testing.T) {
	for name, transactions := range map[string]*kafka.FenceConfig{"plain": nil, "transactions": {}} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t, 1, kfake.SeedTopics(4, "out"))
				w.Produce(1, 0, 4)
				_, p, batch := w.firstBatch(transactions)
				commit := func(i int) {
					if transactions == nil {
						w.wantAccepted(p.Commit(w.Ctx(), batch[i]))
					} else {
						w.wantAccepted(p.CommitWith(w.Ctx(), batch[i], kafkatest.Text(fmt.Sprint(i))...))
					}
				}
				commit(1)
				commit(0)
				w.wantAccepted(p.Commit(w.Ctx(), batch[0]))
				w.wantOffset(2)

				// The lower commit begins while the higher one is in flight.
				held := w.NewGate(nil, kmsg.OffsetCommit, kmsg.EndTxn)
				held.Close()
				var commits sync.WaitGroup
				for _, i := range []int{3, 2} {
					commits.Go(func() { commit(i) })
					time.Sleep(100 * time.Millisecond)
				}
				held.Open()
				commits.Wait()
				w.wantOffset(4)
				if transactions != nil && len(w.read("out")) != 4 {
					t.Errorf("the output is %v", w.read("out"))
				}
			})
		})
	}
}

func TestCommitRepeatsAHigherUnknownCommit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1)
		w.Produce(1, 0, 4)
		_, p, batch := w.firstBatch(nil)
		ofWork := func(r kmsg.Request) bool { return r.(*kmsg.OffsetCommitRequest).Topics[0].Topic == "work" }
		w.Cluster.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.OffsetCommit}, Err: kerr.UnknownServerError, Count: 1, When: ofWork})
		if v, err := p.Commit(w.Ctx(), batch[2]); v != fence.Unknown {
			t.Fatal(v, err)
		}
		w.wantAccepted(p.Commit(w.Ctx(), batch[0]))
		w.wantOffset(3)
	})
}

func TestCommitFollowsARewind(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1)
		w.Produce(1, 0, 4)
		beyondTheLog := kadm.Offsets{"work": {0: {Topic: "work", At: 100, LeaderEpoch: -1}}}
		testutil.Must(t, w.Admin().CommitAllOffsets(w.Ctx(), w.cfg.Group, beyondTheLog))
		_, p, batch := w.firstBatch(nil)
		w.wantAccepted(p.Commit(w.Ctx(), batch[0]))
		w.wantOffset(1)
	})
}

func TestResetToTheEndIsCommitted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1)
		w.Produce(1, 0, 10)
		testutil.Must(t, w.Admin().CommitAllOffsets(w.Ctx(), w.cfg.Group, kadm.Offsets{"work": {0: {Topic: "work", At: 2, LeaderEpoch: -1}}}))
		_, err := w.Admin().DeleteRecords(w.Ctx(), kadm.Offsets{"work": {0: {Topic: "work", At: 5}}})
		testutil.Must(t, err)
		y := newDeliveries()
		for _, reports := range []int{1, 0} {
			a := w.startWorker("a", func(c *kafka.WorkerConfig) { c.Work = y.each }, kgo.ConsumeResetOffset(kgo.NewOffset().AtEnd()))
			time.Sleep(3 * time.Second)
			testutil.Must(t, a.Close(w.Ctx()))
			if got := a.node.Heard(kafka.ErrRecordsLost.Error()); got != reports {
				t.Errorf("%d reports, want %d", got, reports)
			}
			w.Produce(1, 10, 3)
		}
		y.wantOnce(t, 3)
	})
}

func TestChangedRecordCommitsItsOwnOffset(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1, kfake.SeedTopics(4, "out"))
		w.Produce(1, 0, 4)
		_, p, batch := w.firstBatch(&kafka.FenceConfig{})
		batch[0].Topic = "out"
		w.wantAccepted(p.CommitWith(w.Ctx(), batch[0], batch[0]))
		w.wantOffset(1)
		batch[1].Offset = 3 // A producer sets it.
		w.wantAccepted(p.Commit(w.Ctx(), batch[1]))
		w.wantOffset(2)
		*batch[2] = kgo.Record{} // Recycle does that.
		w.wantAccepted(p.Commit(w.Ctx(), batch[2]))
		w.wantOffset(3)
	})
}

// produceInTwoEpochs writes offsets 0 to 4 in leader epoch 0, and 5 to 9 in a later one.
func (w *world) produceInTwoEpochs() {
	w.Produce(1, 0, 5)
	w.Cluster.ShufflePartitionLeaders()
	w.Produce(1, 5, 5)
}

func TestStaleEpochRepeatsNoRecord(t *testing.T) {
	for name, commit := range map[string]func(*world){
		"of another client": func(w *world) {
			offsets := kadm.Offsets{"work": {0: {Topic: "work", At: 8, LeaderEpoch: 0}}}
			testutil.Must(w.T, w.Admin().CommitAllOffsets(w.Ctx(), w.cfg.Group, offsets))
		},
		"of a record that Work has built": func(w *world) {
			worker, p, batch := w.firstBatch(nil)
			if len(batch) < 10 {
				_, err := p.Next(w.Ctx())
				testutil.Must(w.T, err)
			}
			w.wantAccepted(p.Commit(w.Ctx(), &kgo.Record{Topic: "work", Offset: 7}))
			testutil.Must(w.T, worker.Close(w.Ctx()))
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t, 1)
				w.produceInTwoEpochs()
				commit(w)
				if _, p, batch := w.firstBatch(nil); batch[0].Offset != 8 || p.StartEpoch() != -1 {
					t.Errorf("Work starts at offset %d with epoch %d", batch[0].Offset, p.StartEpoch())
				}
			})
		})
	}
}
