package kafka

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka/internal/kafkatest"
	"github.com/tenure-go/tenure/kafka/internal/txnclient"
	"github.com/tenure-go/tenure/ownership/shard"
)

// Most tests of the Worker are in kafka/internal/worker. Those in this package need its private member, clock or helpers.

// startWorker starts a Worker on a node.
func (w *world) startWorker(name string, change func(*WorkerConfig)) (*Worker, *node) {
	w.T.Helper()
	n := &node{w: w, Process: kafkatest.NewProcess(name)}
	cfg := WorkerConfig{Config: w.cfg}
	cfg.Owner = name
	cfg.clock = n.clock.Clock()
	change(&cfg)
	cfg.Hooks = append(cfg.Hooks, n)
	worker, err := NewWorker(w.Ctx(), cfg, w.WorkerOpts(n.Process)...)
	testutil.Must(w.T, err)
	n.Ownership = worker.Ownership()
	n.CloseAfterTest(w.T, time.Minute, worker.Close)
	return worker, n
}

// appendToState appends a record's value to the state of its key, and outputs key=state.
func appendToState(ctx context.Context, r *kgo.Record) ([]*kgo.Record, error) {
	r.Value = append(StateOf(ctx).Get(r.Key), r.Value...)
	StateOf(ctx).Put(r.Key, r.Value)
	return kafkatest.CopyPair(ctx, r)
}

// The previous owner's transaction has another partition's id, so this partition's takeover does not end it.
func TestWorkWaitsForAnotherCarriersTransaction(t *testing.T) {
	for _, external := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t, 1)
			w.Produce(1, 0, 10)
			former := w.start("former")
			tenure := former.acquire("work/0")
			meta, _ := former.grantOf(tenure).GroupMeta()
			client := former.fence().txn.Client()
			carrier, err := client.InitProducer(w.Ctx(), txnclient.ProducerID{TxnID: "g/work/1", ID: -1, Epoch: -1}, 10*time.Minute)
			testutil.Must(t, err)
			_, err = client.TxnCommitOffsets(w.Ctx(), carrier, meta, []txnclient.Commit{{TopicPartition: txnclient.TopicPartition{Topic: "work"}, Offset: 7, Epoch: -1}})
			testutil.Must(t, err)
			testutil.Must(t, tenure.Release(w.Ctx()))
			testutil.Must(t, former.Close(w.Ctx()))

			started := make(chan int64, 1)
			w.startWorker("a", func(c *WorkerConfig) {
				c.Transactions = &FenceConfig{}
				c.ExternalOffsets = external
				c.Work = func(_ context.Context, p *Partition) error {
					started <- p.Start()
					return nil
				}
			})
			time.Sleep(time.Minute)
			_, _, err = client.EndTxn(w.Ctx(), carrier, true)
			testutil.Must(t, err)
			if start := <-started; start != 7 {
				t.Errorf("with ExternalOffsets %v, Work starts at %d, want 7", external, start)
			}
		})
	}
}
func TestThawedOwnerAnswersNoRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1, kfake.SeedTopics(1, "out"))
		w.Send("work", 0, "a=1 b=1 a=2")
		first, _ := w.startWorker("first", func(c *WorkerConfig) {
			c.StateTopic = "state"
			c.Handle = appendToState
		})
		w.Until("the state is built", func() bool { return len(w.CommittedRecords("out")) == 3 })
		testutil.Must(t, first.Close(w.Ctx()))

		worker, n := w.startWorker("a", func(c *WorkerConfig) {
			c.StateTopic = "state"
			c.Work = func(context.Context, *Partition) error { // It keeps the state in memory.
				<-t.Context().Done()
				return nil
			}
		})
		read := func() error {
			ctx, cancel := context.WithTimeout(context.Background(), time.Second)
			defer cancel()
			return worker.Reader(kgo.StickyKeyPartitioner(nil)).Do(ctx, 0, func(_ context.Context, s *State) error {
				if value := s.Get([]byte("a")); string(value) != "12" {
					t.Errorf("a has the value %q, want 12", value)
				}
				return nil
			})
		}
		time.Sleep(10 * time.Second)
		w.Until("a read succeeds", func() bool { return read() == nil })
		n.Link.Cut()
		n.clock.Suspend(time.Minute)
		for range 30 { // A read may also notice that its context has ended.
			if err := read(); !errors.Is(err, shard.ErrNotOwner) {
				t.Errorf("the read returns %v, want %v", err, shard.ErrNotOwner)
			}
		}
	})
}
