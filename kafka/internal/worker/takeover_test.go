package worker_test

import (
	"context"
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
)

// withLongTransactions makes a test fail if only the timeout ends an abandoned transaction.
func withLongTransactions(work func(context.Context, *kafka.Partition) error) func(*kafka.WorkerConfig) {
	return func(c *kafka.WorkerConfig) {
		c.Transactions = &kafka.FenceConfig{TransactionTimeout: 10 * time.Minute}
		c.Work = work
	}
}

func (w *world) countRequests(key kmsg.Key) *atomic.Int32 {
	count := new(atomic.Int32)
	w.Cluster.ControlKey(key.Int16(), func(kmsg.Request) (kmsg.Response, error, bool) {
		count.Add(1)
		return nil, nil, false
	})
	return count
}

// delayFirst holds the first request of a kind until release is called.
func (w *world) delayFirst(key kmsg.Key) (arrived <-chan struct{}, release func()) {
	reached := make(chan struct{})
	released := make(chan struct{})
	w.Cluster.ControlKey(key.Int16(), func(kmsg.Request) (kmsg.Response, error, bool) {
		w.Cluster.DropControl()
		close(reached)
		w.Cluster.SleepControl(func() { <-released })
		return nil, nil, false
	})
	return reached, sync.OnceFunc(func() { close(released) })
}

// describeAsIdle answers like a deposed transaction coordinator.
func (w *world) describeAsIdle() {
	w.Cluster.ControlKey(kmsg.DescribeTransactions.Int16(), func(r kmsg.Request) (kmsg.Response, error, bool) {
		w.Cluster.KeepControl()
		resp := r.ResponseKind().(*kmsg.DescribeTransactionsResponse)
		for _, id := range r.(*kmsg.DescribeTransactionsRequest).TransactionalIDs {
			resp.TransactionStates = append(resp.TransactionStates, kmsg.DescribeTransactionsResponseTransactionState{TransactionalID: id, State: "Empty"})
		}
		return resp, nil, true
	})
}

func TestIdleIDsAreNotTakenOver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const partitions = 100
		w := newWorld(t, partitions, kfake.SeedTopics(4, "out"))
		takeovers := w.countRequests(kmsg.InitProducerID)
		for i, name := range []string{"first", "successor"} {
			w.Produce(partitions, i, 1)
			takeovers.Store(0)
			worker := w.startWorker(name, withLongTransactions(copying))
			w.untilCommitted(partitions, int64(i+1))
			_ = worker.Close(w.Ctx())
			if n := takeovers.Load(); n > partitions/5 {
				t.Errorf("%s sent %d InitProducerID requests for %d partitions", name, n, partitions)
			}
		}
	})
}

// The transaction has records but no offset, so only its coordinator knows of it. The successor writes nothing.
func TestOpenTransactionIsTakenOver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1, kfake.SeedTopics(4, "out"))
		w.Produce(1, 0, 1)
		arrived, release := w.delayFirst(kmsg.TxnOffsetCommit)
		defer release()
		a := w.startWorker("a", withLongTransactions(copying))
		<-arrived
		synctest.Wait()
		a.node.Link.Cut()
		w.startIdleSuccessor()
		described, err := w.Admin().DescribeTransactions(w.Ctx(), "g/work/0")
		if state := described["g/work/0"].State; err != nil || state == "Ongoing" {
			t.Errorf("the former owner's transaction is %s: %v", state, err)
		}
	})
}

// startIdleSuccessor returns when Work has been called.
func (w *world) startIdleSuccessor() {
	var started atomic.Bool
	w.startWorker("b", withLongTransactions(func(ctx context.Context, _ *kafka.Partition) error {
		started.Store(true)
		<-ctx.Done()
		return ctx.Err()
	}))
	w.Until("the successor works", started.Load)
}

// A former owner cannot commit after its successor has started. That includes a write without an offset, which leaves the
// partition's offset stable, so that the offset does not reveal the open transaction.
func TestLateWriteWithoutOffset(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1, kfake.SeedTopics(4, "out"))
		w.describeAsIdle()
		arrived, release := w.delayFirst(kmsg.EndTxn)
		defer release()
		a := w.startWorker("a", withLongTransactions(func(ctx context.Context, p *kafka.Partition) error {
			_, err := p.Writer().Write(ctx, kafkatest.Text("late")...)
			return err
		}))
		<-arrived
		a.node.Link.Cut()
		w.startIdleSuccessor()
		release()
		synctest.Wait()
		if got := w.read("out"); len(got) > 0 {
			t.Errorf("the former owner committed %v after its successor had started", got)
		}
	})
}

// The group would accept a late offset of the first tenure, because the generation is the same.
func TestUsedIDIsTakenOverAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1, kfake.SeedTopics(4, "out"))
		w.Produce(1, 0, 1)
		w.describeAsIdle()
		var current atomic.Pointer[kafka.Partition]
		w.startWorker("a", withLongTransactions(func(ctx context.Context, p *kafka.Partition) error {
			current.Store(p)
			return copying(ctx, p)
		}))
		w.untilCommitted(1, 1)
		takeovers := w.countRequests(kmsg.InitProducerID)
		probe(current.Swap(nil)).Grant.Revalidate(kafka.ErrFenced)
		w.Until("Work is called again", func() bool { return current.Load() != nil })
		if takeovers.Load() == 0 {
			t.Error("the id was not taken over")
		}
	})
}

// Ids whose takeover does not end must not keep the others from being taken over.
func TestTakeoversInTurns(t *testing.T) {
	const maxConcurrentTakeovers = 64
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, maxConcurrentTakeovers+1)
		w.Cluster.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.DescribeTransactions}, Err: kerr.UnknownServerError, Count: -1})
		blocked := map[string]bool{}
		w.Cluster.ControlKey(kmsg.InitProducerID.Int16(), func(r kmsg.Request) (kmsg.Response, error, bool) {
			w.Cluster.KeepControl()
			id := r.(*kmsg.InitProducerIDRequest).TransactionalID
			if id == nil || !blocked[*id] && len(blocked) == maxConcurrentTakeovers {
				return nil, nil, false
			}
			blocked[*id] = true
			resp := r.ResponseKind().(*kmsg.InitProducerIDResponse)
			resp.ErrorCode = kerr.ConcurrentTransactions.Code
			return resp, nil, true
		})
		var started atomic.Int32
		w.startWorker("a", withLongTransactions(func(ctx context.Context, p *kafka.Partition) error {
			started.Add(1)
			return copying(ctx, p)
		}))
		w.Until("a partition works", func() bool { return started.Load() > 0 })
		time.Sleep(time.Second)
		if n := started.Load(); n != 1 {
			t.Errorf("%d partitions work, although the brokers have neither described nor fenced their ids", n-1)
		}
	})
}

// The refusal of a deferred takeover is not the fault of the record whose commit needs it.
func TestRefusedTakeoverRejectsNoRecord(t *testing.T) {
	testutil.SkipIfShort(t)
	for _, refusal := range []*kerr.Error{kerr.InvalidTransactionTimeout, kerr.TransactionalIDAuthorizationFailed} {
		for refusals := 1; refusals < 8; refusals++ {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t, 1, kfake.SeedTopics(4, "out", "dead"))
				w.Produce(1, 0, 1)
				w.Cluster.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.InitProducerID}, TxnID: "g/work/0", Err: refusal, Count: refusals})
				worker := w.startWorker("a", func(c *kafka.WorkerConfig) {
					c.DeadLetterTopic = "dead"
					c.Work = nil
					c.Handle = func(context.Context, *kgo.Record) ([]*kgo.Record, error) { return kafkatest.Text("copy"), nil }
				})
				w.untilCommitted(1, 1)
				if got := w.read("out"); got["copy"] != 1 {
					t.Errorf("after %d times %s, the output is %v", refusals, refusal.Message, got)
				}
				if refusals > 3 && worker.node.Heard(refusal.Message) == 0 {
					t.Errorf("%s was not reported", refusal.Message)
				}
			})
		}
	}
}

// Half of the ids have a coordinator that is unavailable.
func TestUnavailableIDsCarryNoTransactions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const partitions = 4
		w := newWorld(t, partitions, kfake.SeedTopics(4, "out"))
		for _, id := range []string{"g/work/0", "g/work/1"} {
			w.Cluster.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.InitProducerID}, TxnID: id, Err: kerr.CoordinatorNotAvailable, Count: -1})
		}
		w.startWorker("a", withLongTransactions(copying))
		slow := 0
		for i := range 40 {
			w.Produce(partitions, i, 1)
			began := time.Now()
			w.untilCommitted(partitions, int64(i+1))
			if time.Since(began) > time.Second {
				slow++
			}
		}
		if slow > 4 {
			t.Errorf("%d of 40 commits waited for an unavailable id", slow)
		}
	})
}
