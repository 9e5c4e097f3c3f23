package worker_test

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tenure-go/tenure/internal/base/retry"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/kafka/internal/worker"
	"github.com/tenure-go/tenure/ownership"
)

type groupLagHook struct {
	atomic.Pointer[ownership.GroupLagEvent]
}

func (h *groupLagHook) OnGroupLag(e ownership.GroupLagEvent) { h.Store(&e) }

func (h *groupLagHook) attach(c *kafka.WorkerConfig) { c.Hooks = append(c.Hooks, h) }

// wantAfterAMinute accepts a stall that was noticed up to three samples late.
func (h *groupLagHook) wantAfterAMinute(t *testing.T, lag int64, stalled time.Duration) {
	t.Helper()
	time.Sleep(time.Minute)
	e := h.Load()
	tolerance := 3 * worker.LagInterval
	if e.Err != nil { // A sample that gets no answer takes up to 26 s.
		tolerance += worker.LagInterval
	}
	if e.Lag != lag || (e.Stalled == 0) != (stalled == 0) || (e.Stalled-stalled).Abs() > tolerance {
		t.Errorf("got %+v, want a lag of %d and a stall of %v", *e, lag, stalled)
	}
}

// startForeignConsumer returns a member that has the only partition, and keeps it when a Worker joins.
func (w *world) startForeignConsumer() *kgo.Client {
	cl := w.Client(kgo.ConsumerGroup(w.cfg.Group), kgo.ConsumeTopics("work"), kgo.DisableAutoCommit(), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	time.Sleep(10 * time.Second)
	return cl
}

func TestForeignConsumerIsStalledOnlyWhileARecordWaits(t *testing.T) {
	withOutputs(t, 1, func(t *testing.T, w *world) {
		foreign := w.startForeignConsumer()
		var got groupLagHook
		w.startHandler("a", forward, got.attach)
		got.wantAfterAMinute(t, 0, 0)
		transact := w.transactionalProducer()
		transact(5, kgo.TryCommit)
		got.wantAfterAMinute(t, 6, time.Minute)
		w.deleteRecords(1, 2) // Retention is no progress.
		got.wantAfterAMinute(t, 4, 2*time.Minute)

		testutil.Must(t, foreign.CommitRecords(w.Ctx(), foreign.PollFetches(w.Ctx()).Records()...))
		transact(5, kgo.TryAbort)
		got.wantAfterAMinute(t, 0, 0)
		w.Produce(1, 0, 3)
		got.wantAfterAMinute(t, 3, time.Minute)
		foreign.Close()
		got.wantAfterAMinute(t, 0, 0)
	})
}

func TestGroupLagStaysInAnOutage(t *testing.T) {
	withOutputs(t, 1, func(t *testing.T, w *world) {
		w.Produce(1, 0, 10)
		var got groupLagHook
		a := w.startWorker("a", func(c *kafka.WorkerConfig) {
			bothForms(failAt(3))["Handle"](c)
			got.attach(c)
		})
		got.wantAfterAMinute(t, 7, time.Minute)
		a.node.Link.Cut()
		got.wantAfterAMinute(t, 7, 2*time.Minute)
		if got.Load().Err == nil {
			t.Error("the event has no error")
		}
	})
}

func TestPartitionWithoutALeaderIsStalled(t *testing.T) {
	withOutputs(t, 1, func(t *testing.T, w *world) {
		var got groupLagHook
		w.startHandler("a", forward, got.attach)
		got.wantAfterAMinute(t, 0, 0)
		w.Cluster.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.ListOffsets}, Topic: "work", Err: kerr.LeaderNotAvailable, Count: -1})
		got.wantAfterAMinute(t, 0, time.Minute)
	})
}

func TestWorkThatNeedNotCommitIsNotStalled(t *testing.T) {
	testutil.SkipIfShort(t)
	withOutputs(t, 2, func(t *testing.T, w *world) {
		w.Produce(2, 0, 10)
		var got [2]groupLagHook
		for i, name := range []string{"a", "b"} {
			w.startWorker(name, func(c *kafka.WorkerConfig) {
				got[i].attach(c)
				c.ExternalOffsets = true
				c.Work = func(ctx context.Context, p *kafka.Partition) error {
					err := startAt(ctx, p, 0)
					for err == nil {
						_, err = p.Next(ctx)
					}
					return err
				}
			})
		}
		got[0].wantAfterAMinute(t, 0, 0)
		got[1].wantAfterAMinute(t, 0, 0)
	})
}

func TestJoinedTopicBehindABacklogIsNotStalled(t *testing.T) {
	withOutputs(t, 1, func(t *testing.T, w *world) {
		_, err := w.Admin().CreateTopic(w.Ctx(), 1, -1, nil, "later")
		testutil.Must(t, err)
		w.Produce(1, 0, 100)
		time.Sleep(time.Second)
		w.Send("later", 0, "a=1")
		var got groupLagHook
		slow := func(ctx context.Context, _ *kgo.Record) ([]*kgo.Record, error) {
			return nil, retry.Sleep(ctx, time.Second)
		}
		w.startHandler("a", slow, got.attach, func(c *kafka.WorkerConfig) {
			c.Topics = []string{"work", "later"}
			c.CoPartitioned = true
		})
		time.Sleep(time.Minute)
		if e := got.Load(); e.Lag < 2 || e.Stalled > worker.LagInterval {
			t.Errorf("got %+v", *e)
		}
	})
}

type timerDelayHook struct{ atomic.Int64 }

func (h *timerDelayHook) OnStateSize(e ownership.StateSizeEvent) { h.Store(int64(e.TimerDelay)) }

func TestTimerDelayRisesUntilTheTimerFires(t *testing.T) {
	testutil.SkipIfShort(t)
	for _, obstacle := range []string{"paused", "blocked"} {
		t.Run(obstacle, func(t *testing.T) {
			withState(t, 1, func(t *testing.T, w *world) {
				var delay timerDelayHook
				var blocked atomic.Bool
				set := func(ctx context.Context, r *kgo.Record) ([]*kgo.Record, error) {
					kafka.StateOf(ctx).SetTimer(r.Key, time.Now().Add(time.Minute))
					return nil, nil
				}
				w.startHandler("a", set, stateful, func(c *kafka.WorkerConfig) {
					c.Hooks = ownership.Hooks{&delay}
					c.DeadLetterTopic = ""
					c.OnTimer = func(context.Context, *kgo.Record) ([]*kgo.Record, error) {
						if blocked.Load() {
							return nil, kafka.ErrBadRecord
						}
						return nil, nil
					}
				})
				wantAfter := func(wait, want time.Duration) {
					t.Helper()
					time.Sleep(wait)
					if got := time.Duration(delay.Load()); (got - want).Abs() > min(want, 2*worker.LagInterval) {
						t.Errorf("the delay is %v, want %v", got, want)
					}
				}
				obstruct := blocked.Store
				if obstacle == "paused" {
					obstruct = func(paused bool) { w.operator().setPaused(paused) }
				}
				w.Send("work", 0, "a=1")
				wantAfter(30*time.Second, 0)
				obstruct(true)
				wantAfter(90*time.Second, time.Minute)
				wantAfter(time.Minute, 2*time.Minute)
				obstruct(false)
				wantAfter(2*time.Minute, 0)
			})
		})
	}
}
