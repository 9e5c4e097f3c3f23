package worker_test

import (
	"cmp"
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tenure-go/tenure/internal/base/access"
	"github.com/tenure-go/tenure/internal/records/sinkctl"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/kafka/internal/kafkatest"
	"github.com/tenure-go/tenure/ownership"
)

// operator steers a partition, as the tenure command does.
type operator struct {
	w         *world
	log       sinkctl.Log
	partition string
}

const steered = "work/0"

func (w *world) operator() operator {
	o, err := kafka.NewObserver(w.Ctx(), w.cfg, w.Opts(w.Dial)...)
	testutil.Must(w.T, err)
	w.T.Cleanup(func() { _ = o.Close(context.Background()) })
	return operator{w, access.Of(o).SinkControl(), steered}
}

func (o operator) await(what string, ok func(*sinkctl.Status) bool) (s *sinkctl.Status) {
	o.w.T.Helper()
	testutil.Until(o.w.T, 3*time.Minute, what, func() bool {
		s = sinkctl.StatusOf(o.log, o.partition)
		return s != nil && ok(s)
	})
	return s
}

func (o operator) setPaused(paused bool) *sinkctl.Status {
	o.w.T.Helper()
	testutil.Must(o.w.T, sinkctl.PutPause(o.w.Ctx(), o.log, o.partition, sinkctl.Pause{Paused: paused}))
	return o.await("the owner obeys", func(s *sinkctl.Status) bool { return s.ObeysPause == paused })
}

func (o operator) send(action sinkctl.Action, seen *sinkctl.Status, to int64) (id string) {
	r := sinkctl.NewRequest(action, o.partition, "operator")
	r.From = *seen.Position
	r.TopicID = seen.Position.TopicID
	r.Change = seen.Change
	r.To = to
	testutil.Must(o.w.T, sinkctl.Put(o.w.Ctx(), o.log, r))
	return r.ID
}

func (o operator) wantOutcome(id string, want sinkctl.Outcome) {
	o.w.T.Helper()
	var r *sinkctl.Request
	o.w.Until("the request has a result", func() bool {
		r = sinkctl.Find(o.log, o.partition, id)
		return r != nil && r.Result != nil
	})
	if r.Result.Outcome != want {
		o.w.T.Errorf("the outcome is %s, want %s", r.Result.Outcome, want)
	}
}

// bothForms returns the settings of workers that copy each record that check accepts.
func bothForms(check func(*kgo.Record) error) map[string]func(*kafka.WorkerConfig) {
	return map[string]func(*kafka.WorkerConfig){
		"Handle": func(c *kafka.WorkerConfig) {
			c.Concurrency = 4
			c.Handle = func(_ context.Context, r *kgo.Record) ([]*kgo.Record, error) {
				return kafkatest.Text(string(r.Value)), check(r)
			}
		},
		"Work": func(c *kafka.WorkerConfig) {
			c.Transactions = &kafka.FenceConfig{}
			c.Work = eachBatch(func(batch []*kgo.Record) (err error) {
				for _, r := range batch {
					err = cmp.Or(err, check(r))
				}
				return err
			})
		},
	}
}

func failAt(offset int64) func(*kgo.Record) error {
	return func(r *kgo.Record) error {
		if r.Partition == 0 && r.Offset == offset {
			return errBadRecord
		}
		return nil
	}
}

func TestSkipDropsOnlyTheFailingRecord(t *testing.T) {
	for name, form := range bothForms(failAt(333)) {
		t.Run(name, func(t *testing.T) {
			withOutputs(t, 1, func(t *testing.T, w *world) {
				w.Produce(1, 0, 600)
				w.startWorker("a", form)
				o := w.operator()
				status := o.await("a record is named", func(s *sinkctl.Status) bool { return s.Record != nil })
				o.wantOutcome(o.send(sinkctl.Skip, status, *status.Record+1), sinkctl.Applied)
				w.untilCommitted(1, 600)
				w.wantCopies("out", offsetsBelow(600, 333)...)
				o.await("the partition runs", func(s *sinkctl.Status) bool { return s.State == sinkctl.Running })
			})
		})
	}
}

func TestSlowBatchNamesNoRecord(t *testing.T) {
	withOutputs(t, 1, func(t *testing.T, w *world) {
		w.Produce(1, 0, 10)
		w.startWorker("a", func(c *kafka.WorkerConfig) {
			c.Work = func(ctx context.Context, p *kafka.Partition) error {
				_, err := p.Next(ctx)
				<-ctx.Done()
				return err
			}
		})
		status := w.operator().await("the call is slow", func(s *sinkctl.Status) bool { return !s.Since.IsZero() })
		if status.Record != nil || status.State != sinkctl.Running {
			t.Errorf("the status is %+v", status)
		}
	})
}

func TestSkipInterruptsAHungCall(t *testing.T) {
	withOutputs(t, 1, func(t *testing.T, w *world) {
		w.cfg.Timing.Drain = time.Minute
		w.Produce(1, 0, 10)
		w.startHandler("a", func(ctx context.Context, r *kgo.Record) ([]*kgo.Record, error) {
			if r.Offset == 4 {
				<-ctx.Done()
				return nil, ctx.Err()
			}
			return forward(ctx, r)
		})
		o := w.operator()
		status := o.await("a record is named", func(s *sinkctl.Status) bool { return s.Record != nil })
		began := time.Now()
		o.wantOutcome(o.send(sinkctl.Skip, status, *status.Record+1), sinkctl.Applied)
		if took := time.Since(began); took > 3*time.Second || status.State != sinkctl.Running {
			t.Errorf("the skip took %v, and the state was %s", took, status.State)
		}
		w.untilCommitted(1, 10)
		w.wantCopies("out", offsetsBelow(10, 4)...)
	})
}

func TestWorkThatIgnoresItsCancellationIsStalled(t *testing.T) {
	withOutputs(t, 1, func(t *testing.T, w *world) {
		w.Produce(1, 0, 1)
		release := make(chan struct{})
		w.startWorker("a", func(c *kafka.WorkerConfig) {
			c.Work = eachBatch(func([]*kgo.Record) error { <-release; return nil })
		})
		o := w.operator()
		o.await("the call is slow", func(s *sinkctl.Status) bool { return !s.Since.IsZero() })
		testutil.Must(t, sinkctl.PutPause(w.Ctx(), o.log, steered, sinkctl.Pause{Paused: true}))
		o.await("the work is stalled", func(s *sinkctl.Status) bool { return s.State == sinkctl.Stalled })
		close(release)
		o.await("the partition pauses", func(s *sinkctl.Status) bool { return s.State == sinkctl.Paused })
	})
}

func TestPauseOutlastsRestarts(t *testing.T) {
	withOutputs(t, 2, func(t *testing.T, w *world) {
		w.cfg.Timing.Stall = 5 * time.Second
		w.Produce(2, 0, 3)
		a := w.startHandler("a", forward)
		w.untilCommitted(2, 3)
		o := w.operator()
		o.setPaused(true)
		w.Produce(2, 3, 3)
		time.Sleep(time.Second)
		testutil.Must(t, a.Close(w.Ctx()))
		var lag lagHook
		b := w.startHandler("b", forward, func(c *kafka.WorkerConfig) { c.Hooks = ownership.Hooks{&lag} })
		time.Sleep(20 * time.Second)
		if got := w.offsets(); got[0] != 3 || got[1] != 6 || lag[0].Load() != 3 || b.node.Heard("lost")+a.node.Heard("trouble") > 0 {
			t.Errorf("the offsets are %v, and the lag is %d; want no trouble", got, lag[0].Load())
		}
		o.setPaused(false)
		w.Until("the lag is gone", func() bool { return lag[0].Load() == 0 })
		w.wantCopies("out", offsetsBelow(6)...)
	})
}

func TestMessageThatChangesNoOrderRestartsNothing(t *testing.T) {
	withOutputs(t, 1, func(t *testing.T, w *world) {
		var calls atomic.Int32
		w.startWorker("a", func(c *kafka.WorkerConfig) {
			c.Work = func(ctx context.Context, p *kafka.Partition) error {
				calls.Add(1)
				_, err := p.Next(ctx)
				return err
			}
		})
		o := w.operator()
		o.await("the partition runs", func(s *sinkctl.Status) bool { return s.State == sinkctl.Running })
		o.setPaused(false)
		time.Sleep(5 * time.Second)
		if n := calls.Load(); n != 1 {
			t.Errorf("%d calls of Work", n)
		}
	})
}

func TestLagOfAPausedPartitionFollowsARecreatedTopic(t *testing.T) {
	withOutputs(t, 1, func(t *testing.T, w *world) {
		w.Produce(1, 0, 3)
		var lag lagHook
		w.startHandler("a", forward, func(c *kafka.WorkerConfig) { c.Hooks = ownership.Hooks{&lag} })
		w.untilCommitted(1, 3)
		w.operator().setPaused(true)
		recreate(t, w)
		w.Produce(1, 0, 5)
		time.Sleep(30 * time.Second)
		if lag[0].Load() != 5 {
			t.Errorf("the lag is %d", lag[0].Load())
		}
	})
}

type lagHook [2]atomic.Int64

func (l *lagHook) OnLag(e ownership.LagEvent) { l[e.Partition].Store(e.Lag) }

func TestWorkerAppliesASeekOnce(t *testing.T) {
	withOutputs(t, 1, func(t *testing.T, w *world) {
		w.Produce(1, 0, 3)
		a := w.startHandler("a", forward)
		w.untilCommitted(1, 3)
		o := w.operator()
		seen := o.setPaused(true)
		// The owner is cut off between its decision and the result.
		w.Cluster.ControlKey(int16(kmsg.EndTxn), func(kmsg.Request) (kmsg.Response, error, bool) {
			w.Cluster.DropControl()
			a.node.Link.Cut()
			return nil, nil, false
		})
		id := o.send(sinkctl.Seek, seen, 1)
		w.startHandler("b", forward)
		o.wantOutcome(id, sinkctl.Applied)
		o.setPaused(false)
		w.untilCommitted(1, 3)
		o.wantOutcome(o.send(sinkctl.Seek, seen, 1), sinkctl.Moved) // The offset is the same, but not the visit.
		o.wantOutcome(o.send(sinkctl.Seek, o.setPaused(true), 9), sinkctl.OutOfRange)
		w.wantCopies("out", 0, 1, 2, 1, 2)
	})
}

func TestSeekIsRefusedForOwnOffsets(t *testing.T) {
	withOutputs(t, 1, func(t *testing.T, w *world) {
		w.Produce(1, 0, 3)
		w.startWorker("a", func(c *kafka.WorkerConfig) {
			c.Work = func(ctx context.Context, p *kafka.Partition) error {
				return errors.Join(startAt(ctx, p, 0), newDeliveries().each(ctx, p))
			}
		})
		w.untilCommitted(1, 3)
		o := w.operator()
		o.wantOutcome(o.send(sinkctl.Seek, o.setPaused(true), 1), sinkctl.External)
		w.wantOffset(3)
	})
}

func TestExpiredOffsetBlocksOnlyAPartitionThatHadOne(t *testing.T) {
	withOutputs(t, 2, func(t *testing.T, w *world) {
		w.Produce(1, 0, 3)
		a := w.startHandler("a", forward)
		time.Sleep(3 * time.Second)
		a.node.Link.Cut()
		time.Sleep(20 * time.Second)
		_, err := w.Admin().DeleteGroup(w.Ctx(), w.cfg.Group)
		testutil.Must(t, err)
		b := w.startWorker("b", bothForms(failAt(-1))["Work"])
		w.Produce(2, 3, 1)
		time.Sleep(10 * time.Second)
		if b.node.Heard("the offset of work/0 was at least 3") == 0 || b.node.Heard("the offset of work/1") > 0 {
			t.Error("only the first partition must block")
		}
	})
}

func TestOpenTransactionIsReportedOnce(t *testing.T) {
	withOutputs(t, 1, func(t *testing.T, w *world) {
		w.Produce(1, 0, 3)
		a := w.startHandler("a", forward)
		cl, err := kgo.NewClient(append(w.Opts(w.Dial), kgo.TransactionalID("slow"), kgo.TransactionTimeout(5*time.Minute))...)
		testutil.Must(t, err)
		defer cl.Close()
		testutil.Must(t, cl.BeginTransaction())
		testutil.Must(t, cl.ProduceSync(w.Ctx(), &kgo.Record{Topic: "work"}).FirstErr())
		time.Sleep(time.Minute)
		if n := a.node.Heard(`work/0 waits at offset 3 for an open transaction of transactional id "slow"`); n != 1 {
			t.Errorf("%d reports", n)
		}
	})
}
