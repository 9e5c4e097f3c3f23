package worker_test

import (
	"context"
	"errors"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/adapter/ctxutil"
	"github.com/tenure-go/tenure/internal/records/sinkctl"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/kafka/internal/fetch"
	"github.com/tenure-go/tenure/kafka/internal/kafkatest"
)

// onBadTimer calls fail for the key "bad", after a write that must not be stored.
func onBadTimer(fail handleFunc) func(*kafka.WorkerConfig) {
	return onTimer(func(ctx context.Context, r *kgo.Record) ([]*kgo.Record, error) {
		if string(r.Key) != "bad" {
			return cancelOrder(ctx, r)
		}
		kafka.StateOf(ctx).Put(r.Key, nil)
		clear(r.Value)
		return fail(ctx, r)
	})
}

func failWith(err error) handleFunc {
	return func(context.Context, *kgo.Record) ([]*kgo.Record, error) { return nil, err }
}

// withBadTimer runs a test in which the timer of "bad" fires in a round, and one in which it fires before its key's payment. When the
// test has removed that timer, the other timers and the payment must have their output.
func withBadTimer(t *testing.T, partitions int, test func(t *testing.T, w *world)) {
	for _, when := range []string{"round", "record"} {
		t.Run(when, func(t *testing.T) {
			withState(t, partitions, func(t *testing.T, w *world) {
				w.sendRecords(aged("work", aDay+time.Second, "a=order"), aged("work", aDay, "bad=order"), aged("work", aDay-time.Second, "b=order"))
				if when == "record" {
					w.Send("work", 0, "bad=pay other=")
				}
				test(t, w)
				if when == "record" {
					w.wantOutput("bad:paid a:cancelled b:cancelled")
					return
				}
				w.wantOutput("a:cancelled b:cancelled")
				w.wantChangelog(map[string]string{"bad": "open"})
			})
		})
	}
}

func TestBadTimerIsADeadLetterAndItsRecordIsNot(t *testing.T) {
	testutil.SkipIfShort(t)
	for name, fail := range map[string]handleFunc{
		"error":          failWith(errors.New("bad")),
		"invalid output": func(context.Context, *kgo.Record) ([]*kgo.Record, error) { return []*kgo.Record{nil}, nil },
	} {
		t.Run(name, func(t *testing.T) {
			withBadTimer(t, 1, func(t *testing.T, w *world) {
				w.startOrders("a", onBadTimer(fail), concurrently).awaitReport("the timer for 1999-12-31T00:01:0")
				if dead := w.CommittedRecords("dead"); len(dead) != 1 || string(dead[0].Value) != "open" {
					t.Errorf("the dead letters are %v", dead)
				}
			})
		})
	}
}

func TestOperatorSkipsATimerAndNoRecord(t *testing.T) {
	testutil.SkipIfShort(t)
	for name, fail := range map[string]handleFunc{
		"error":  failWith(errors.New("bad")),
		"outage": failWith(kafka.ErrRetry),
		"hang": func(ctx context.Context, _ *kgo.Record) ([]*kgo.Record, error) {
			<-ctx.Done()
			return nil, ctx.Err()
		},
		"endless": func(ctx context.Context, r *kgo.Record) ([]*kgo.Record, error) {
			kafka.StateOf(ctx).SetTimer(r.Key, r.Timestamp)
			return nil, nil
		},
	} {
		t.Run(name, func(t *testing.T) {
			withBadTimer(t, 1, func(t *testing.T, w *world) {
				worker := w.startOrders("a", onBadTimer(fail), func(c *kafka.WorkerConfig) { c.DeadLetterTopic = "" })
				o := w.operator()
				status := o.awaitTimer()
				w.Send("work", 0, "other=")
				time.Sleep(40 * time.Second)
				w.wantOffset(3)
				if status.Record != nil || worker.node.Heard("drop the record") > 0 {
					t.Errorf("a record is blamed: %+v", status)
				}
				o.wantOutcome(o.skipTimer(status), sinkctl.Applied)
				running := o.await("the block ends", func(s *sinkctl.Status) bool { return s.Timer == "" && s.Position.Request != "" })
				running.Timer = status.Timer
				o.wantOutcome(o.skipTimer(running), sinkctl.Moved)
			})
		})
	}
}

func TestTimerOutlastsAnOutage(t *testing.T) {
	withState(t, 1, func(t *testing.T, w *world) {
		w.sendRecords(aged("work", payWithin, "a=order"))
		repaired := time.Now().Add(time.Minute)
		w.startOrders("a", onTimer(func(ctx context.Context, r *kgo.Record) ([]*kgo.Record, error) {
			if time.Now().Before(repaired) {
				return nil, kafka.ErrRetry
			}
			return cancelOrder(ctx, r)
		}))
		w.wantOutput("a:cancelled")
		o := w.operator()
		testutil.Until(t, 2*time.Second, "the next status shows that the partition runs", func() bool {
			return sinkctl.StatusOf(o.log, steered).State == sinkctl.Running
		})
	})
}

func TestTimerSurvivesTheDeadLetterOfItsKeysRecord(t *testing.T) {
	withState(t, 1, func(t *testing.T, w *world) {
		w.sendRecords(aged("work", payWithin, "a=order"), aged("work", 0, "a=bad"))
		w.startHandler("a", func(ctx context.Context, r *kgo.Record) ([]*kgo.Record, error) {
			if string(r.Value) == "bad" {
				return nil, kafka.ErrBadRecord
			}
			return takeOrders(ctx, r)
		}, stateful, onTimer(cancelOrder))
		w.wantOutput("a:cancelled")
	})
}

func TestSetTimerWithoutOnTimerBlocks(t *testing.T) {
	withState(t, 1, func(t *testing.T, w *world) {
		w.Send("work", 0, "a=order")
		w.startHandler("a", takeOrders, stateful).awaitReport("must be set for State.SetTimer")
		w.wantOffset(0)
	})
}

// The timer is so overdue that the first idle owner fires it only after a minute.
func TestFatalTimerIsQuarantinedAndNamed(t *testing.T) {
	withBadTimer(t, 1, func(t *testing.T, w *world) {
		crashed := make(chan struct{}, 1)
		start := func() *testWorker {
			var network kafkatest.Link
			crash := sync.OnceFunc(func() {
				network.Cut()
				crashed <- struct{}{}
			})
			return w.startWorker("a", func(c *kafka.WorkerConfig) {
				c.Handle = takeOrders
				stateful(c)
				onBadTimer(func(context.Context, *kgo.Record) ([]*kgo.Record, error) {
					crash()
					return nil, kafka.ErrRetry
				})(c)
			}, kgo.Dialer(network.Dialer(kafkatest.LingerAfterCut(&network, w.Dial))), kgo.FetchMaxWait(fetch.DefaultWait))
		}
		worker := start()
		for began := time.Now(); worker.node.Heard("tenure sink skip g work/0 timer-") == 0; {
			select {
			case <-crashed:
				_ = worker.Close(ctxutil.Cancelled)
				worker = start()
			case <-time.After(time.Second):
			}
			if time.Since(began) > 5*time.Minute {
				t.Fatal("the process still crashes")
			}
		}
		o := w.operator()
		o.wantOutcome(o.skipTimer(o.awaitTimer()), sinkctl.Applied)
	})
}

func TestSeekPrecedesTheTimersThatWereDue(t *testing.T) {
	testutil.SkipIfShort(t)
	withState(t, 1, func(t *testing.T, w *world) {
		w.sendRecords(aged("xtra", aDay+time.Second, "bad=pay"), aged("work", aDay, "bad=order"))
		failing := onBadTimer(failWith(kafka.ErrRetry))
		first := w.startOrders("first", failing, joined)
		o := w.operator()
		o.await("the status shows the wait", func(s *sinkctl.Status) bool { return !s.TimersLate.IsZero() && s.Timer == "" })
		blocked := o.awaitTimer()
		first.stop()
		w.startOrders("second", failing, joined)
		time.Sleep(15 * time.Second)
		if s := sinkctl.StatusOf(o.log, steered); s.Token == blocked.Token || s.Timer != blocked.Timer {
			t.Errorf("the next owner has the status %+v", s)
		}
		payments := o.of("xtra/0")
		payments.wantOutcome(payments.send(sinkctl.Seek, sinkctl.StatusOf(o.log, "xtra/0"), 0), sinkctl.Applied)
		w.wantOutput("bad:late bad:paid")
		o.await("no timer is late", func(s *sinkctl.Status) bool { return s.TimersLate.IsZero() })
	})
}

func TestTimerFromAMissingTimestampIsAnError(t *testing.T) {
	withState(t, 1, func(t *testing.T, w *world) {
		order := aged("work", 0, "a=order")
		order.Timestamp = time.UnixMilli(-1)
		w.sendRecords(order)
		w.startOrders("a").awaitReport("LogAppendTime")
		w.wantChangelog(map[string]string{})
	})
}
