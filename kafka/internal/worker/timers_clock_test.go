package worker_test

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka"
)

func TestOwnTimerFiresBeforeALaterRecord(t *testing.T) {
	for _, concurrency := range []int{1, 8} {
		withState(t, 1, func(t *testing.T, w *world) {
			w.sendRecords(aged("work", aDay, "a=order"), aged("work", aDay, "b=order"),
				aged("work", aDay-payWithin+time.Millisecond, "a=pay"), aged("work", aDay-payWithin, "b=pay"))
			w.startOrders("a", withConcurrency(concurrency))
			w.wantOutput("a:paid b:cancelled b:late")
		})
	}
}

func TestFutureTimestampFiresNoTimerEarly(t *testing.T) {
	withState(t, 1, func(t *testing.T, w *world) {
		w.sendRecords(aged("work", payWithin-20*time.Second, "a=order"), aged("work", -30*time.Second, "a=pay"))
		w.startOrders("a")
		w.wantOutput("a:paid")
	})
}

// Both timers are overdue. The clock of a's producer is wrong, and that of b's is only a little fast.
func TestTimestampFarInTheFutureFiresNoOverdueTimer(t *testing.T) {
	for _, concurrency := range []int{1, 8} {
		withState(t, 1, func(t *testing.T, w *world) {
			w.sendRecords(aged("work", aDay, "a=order"), aged("work", aDay, "b=order"),
				aged("work", -2*time.Minute, "a=pay"), aged("work", -30*time.Second, "b=pay"))
			w.startOrders("a", withConcurrency(concurrency))
			w.wantOutput("a:paid b:cancelled b:late")
		})
	}
}

func TestWrongTimestampInABacklogFiresNoOtherTimer(t *testing.T) {
	withState(t, 1, func(t *testing.T, w *world) {
		w.sendRecords(aged("work", aDay, "a=order"), aged("work", -aDay, "wrong="))
		w.sendRecords(ignored(12_000, aDay)...)
		w.sendRecords(aged("work", aDay, "a=pay"))
		w.startOrders("a")
		w.wantOutput("a:paid")
	})
}

func TestRecordsWithoutTimestampsDelayNoTimer(t *testing.T) {
	withState(t, 1, func(t *testing.T, w *world) {
		w.startOrders("a")
		w.sendRecords(aged("work", payWithin-10*time.Second, "a=order"))
		for range 30 {
			w.sendRecords(&kgo.Record{Topic: "work", Key: []byte("a"), Timestamp: time.UnixMilli(-1)})
			time.Sleep(500 * time.Millisecond)
		}
		if output := w.CommittedRecords("out"); len(output) != 1 || time.Since(output[0].Timestamp) < 3*time.Second {
			t.Errorf("the output is %v", output)
		}
	})
}

func TestTimerWaitsForAnOpenTransaction(t *testing.T) {
	for end, want := range map[kgo.TransactionEndTry]string{kgo.TryCommit: "a:paid", kgo.TryAbort: "a:cancelled"} {
		for _, topic := range []string{"work", "xtra"} {
			withState(t, 1, func(t *testing.T, w *world) {
				w.startOrders("a", joined)
				w.sendRecords(aged("work", payWithin-10*time.Second, "a=order"))
				finish := w.sendUncommitted(aged(topic, 0, "a=pay"))
				time.Sleep(30 * time.Second)
				finish(end)
				w.wantOutput(want)
			})
		}
	}
}

func TestRecordOnItsWayGetsASecond(t *testing.T) {
	withState(t, 1, func(t *testing.T, w *world) {
		w.startOrders("a")
		time.Sleep(10 * time.Second)
		w.sendRecords(aged("work", payWithin-time.Millisecond, "a=order"))
		payment := aged("work", time.Second, "a=pay")
		for range 4 {
			time.Sleep(200 * time.Millisecond)
			w.sendRecords(ignored(5000, 0)...)
		}
		w.sendRecords(payment)
		w.wantOutput("a:paid")
	})
}

// In both cases, the join delivers more than a round of orders before the payment.
func TestTimerWaitsForAnInputThatTheJoinHasPassed(t *testing.T) {
	for _, cause := range []string{"transaction", "timestamp"} {
		t.Run(cause, func(t *testing.T) {
			withState(t, 1, func(t *testing.T, w *world) {
				payment := aged("xtra", aDay-time.Second, "a=pay")
				finish := func(kgo.TransactionEndTry) {}
				if cause == "transaction" {
					finish = w.sendUncommitted(payment)
				} else {
					w.sendRecords(aged("xtra", -aDay, "wrong="), payment)
				}
				w.sendRecords(aged("work", aDay, "a=order"))
				w.sendRecords(ignored(20_000, time.Hour)...)
				w.startOrders("a", joined)
				time.Sleep(20 * time.Second)
				finish(kgo.TryCommit)
				w.wantOutput("a:paid")
			})
		})
	}
}

func TestReplayFreesMemoryOnItsWay(t *testing.T) {
	testutil.SkipIfShort(t)
	const orders = 40_000
	for name, inputs := range map[string]func(*kafka.WorkerConfig){"one topic": stateful, "sparse join": joined} {
		t.Run(name, func(t *testing.T) {
			withState(t, 1, func(t *testing.T, w *world) {
				var records []*kgo.Record
				for i := range orders {
					records = append(records, aged("work", aDay-time.Duration(i)*time.Second, fmt.Sprint(i, "=order")))
				}
				w.sendRecords(append(records, aged("xtra", 0, "other="))...)
				worker := w.startOrders("a", inputs, limitState(orders/2*210), func(c *kafka.WorkerConfig) {
					c.Handle = func(ctx context.Context, r *kgo.Record) ([]*kgo.Record, error) {
						if r.Offset%1000 == 0 {
							time.Sleep(50 * time.Millisecond)
						}
						return takeOrders(ctx, r)
					}
				})
				time.Sleep(80 * time.Second)
				if n := len(w.CommittedRecords("out")); n != orders || worker.node.Heard("MaxStateBytes") > 0 {
					t.Errorf("%d timers have fired", n)
				}
			})
		})
	}
}

func TestPauseOfAReplayingProducerFiresNoTimer(t *testing.T) {
	withState(t, 1, func(t *testing.T, w *world) {
		w.startOrders("a")
		time.Sleep(70 * time.Second)
		w.sendRecords(aged("work", aDay, "a=order"), aged("work", aDay, "b=order"))
		time.Sleep(30 * time.Second)
		w.sendRecords(aged("work", aDay, "a=pay"))
		w.wantOutput("a:paid b:cancelled")
	})
}

// The old record comes at each phase of the rounds. Its timer must wait a second for other old records, and not for the rest of a round too.
func TestTimerOfAnOldRecordFiresASecondAfterItInLiveTraffic(t *testing.T) {
	testutil.SkipIfShort(t)
	withState(t, 1, func(t *testing.T, w *world) {
		fired := make(chan time.Time, 1)
		w.startOrders("a", onTimer(func(context.Context, *kgo.Record) ([]*kgo.Record, error) {
			fired <- time.Now()
			return nil, nil
		}))
		for order := range 5 {
			w.sendRecords(aged("work", aDay, fmt.Sprint(order, "=order")))
			sent := time.Now()
			for range 23 {
				time.Sleep(100 * time.Millisecond)
				w.Send("work", 0, "other=")
			}
			if waited := (<-fired).Sub(sent); order > 0 && (waited < time.Second || waited > 1400*time.Millisecond) {
				t.Errorf("the timer of order %d fired after %v", order, waited)
			}
		}
	})
}

// The first timers are overdue, as after a failover. That must not delay the later ones.
func TestIdleTimersAreAtMostThreeSecondsLate(t *testing.T) {
	withState(t, 1, func(t *testing.T, w *world) {
		w.sendRecords(aged("work", payWithin+10*time.Second, "a=order"))
		settled := time.Now().Add(20 * time.Second)
		var fired atomic.Int32
		w.startOrders("a", onTimer(func(ctx context.Context, r *kgo.Record) ([]*kgo.Record, error) {
			if late := time.Since(r.Timestamp); late < 0 || late > 3*time.Second && r.Timestamp.After(settled) {
				t.Errorf("a timer is %v late", late)
			}
			kafka.StateOf(ctx).SetTimer(r.Key, r.Timestamp.Add(700*time.Millisecond))
			fired.Add(1)
			return nil, nil
		}))
		w.Until("the timer has repeated", func() bool { return fired.Load() > 80 })
	})
}

func TestTimersFireWhileConcurrentCallsNeverPause(t *testing.T) {
	testutil.SkipIfShort(t)
	withState(t, 1, func(t *testing.T, w *world) {
		fired := make(chan time.Duration, 1)
		slow := func(ctx context.Context, r *kgo.Record) ([]*kgo.Record, error) {
			time.Sleep(500 * time.Millisecond)
			return takeOrders(ctx, r)
		}
		w.startHandler("a", slow, stateful, concurrently, onTimer(func(_ context.Context, r *kgo.Record) ([]*kgo.Record, error) {
			fired <- time.Since(r.Timestamp)
			return nil, nil
		}))
		w.sendRecords(aged("work", payWithin-10*time.Second, "a=order"))
		for i := range 100 {
			w.Send("work", 0, fmt.Sprint(i, "="))
			time.Sleep(200 * time.Millisecond)
		}
		if late := <-fired; late > 4*time.Second {
			t.Errorf("the timer is %v late", late)
		}
	})
}

func TestTimerDoesNotWaitForExpiredRecords(t *testing.T) {
	withState(t, 1, func(t *testing.T, w *world) {
		w.Send("work", 0, "a=order")
		first := w.startOrders("first")
		w.untilCommitted(1, 1)
		first.stop()
		w.Send("work", 0, "b= c=")
		w.deleteRecords(1, -1)
		w.startOrders("second")
		w.wantOutput("a:cancelled")
	})
}

// Each wrong timestamp makes the join deliver all orders before the payment.
func TestWrongTimestampsOfAJoinedInputFireNoOtherTimer(t *testing.T) {
	for _, wrong := range []int{2, 4999} {
		withState(t, 1, func(t *testing.T, w *world) {
			w.sendRecords(ignoredIn("xtra", wrong, -aDay)...)
			w.sendRecords(aged("xtra", aDay-time.Second, "a=pay"), aged("work", aDay, "a=order"))
			w.sendRecords(ignored(20_000, time.Hour)...)
			w.startOrders("a", joined)
			w.wantOutput("a:paid")
		})
	}
}

func TestFailureBetweenTwoFetchesFiresNoTimer(t *testing.T) {
	withState(t, 1, func(t *testing.T, w *world) {
		w.sendRecords(ignoredIn("xtra", 2, -aDay)...)
		w.sendRecords(aged("xtra", aDay-time.Second, "a=pay"), aged("work", aDay, "a=order"))
		w.sendRecords(ignored(20_000, time.Hour)...)
		testutil.Must(t, w.Cluster.MoveTopicPartition("work", 0, 0))
		testutil.Must(t, w.Cluster.MoveTopicPartition("xtra", 0, 1))
		xtra := w.Cluster.TopicInfo("xtra").TopicID
		laterFetches := w.NewGate(func(r kmsg.Request) (isLater bool) {
			for _, topic := range r.(*kmsg.FetchRequest).Topics {
				if topic.TopicID == xtra {
					topic.Partitions[0].PartitionMaxBytes = 1 // The response has one batch.
					isLater = topic.Partitions[0].FetchOffset > 0
				}
			}
			return isLater
		}, kmsg.Fetch)
		laterFetches.Close()
		w.startOrders("a", joined)
		w.Until("the orders are handled", func() bool { return w.offsets()[0] == 20_001 })
		time.Sleep(20 * time.Second)
		laterFetches.Open()
		w.wantOutput("a:paid")
	})
}

func TestTimerWaitsForTheRetriesOfProducersAfterAnOutage(t *testing.T) {
	testutil.SkipIfShort(t)
	withState(t, 1, func(t *testing.T, w *world) {
		w.sendRecords(aged("work", 0, "a=order"), aged("work", 0, "b=order"))
		worker := w.startOrders("a")
		w.untilCommitted(1, 2)
		payment := aged("work", 0, "a=pay")
		outage := w.Cluster.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.ListOffsets}, Topic: "work", Err: kerr.LeaderNotAvailable, Count: -1})
		time.Sleep(payWithin + 30*time.Second)
		worker.awaitReport("timers wait for the end offset of work/0")
		outage.Remove()
		time.Sleep(10 * time.Second)
		w.sendRecords(payment)
		w.wantOutput("a:paid b:cancelled")
	})
}
