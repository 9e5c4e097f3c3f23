package worker_test

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/records/sinkctl"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/kafka/internal/kafkatest"
	"github.com/tenure-go/tenure/kafka/internal/worker"
)

func TestTimerAndAddressConfigFaults(t *testing.T) {
	group := kafka.Config{Group: "g", Topics: []string{"work"}, Owner: "o"}
	_, err := kafka.NewWorker(t.Context(), kafka.WorkerConfig{Config: group, Handle: takeOrders, OnTimer: cancelOrder})
	kafkatest.WantFaults(t, err, "WorkerConfig.StateTopic")
	_, err = kafka.NewWorker(t.Context(), kafka.WorkerConfig{Config: group, Work: copying, OnTimer: cancelOrder, StateTopic: "state", Address: "a\n"})
	kafkatest.WantFaults(t, err, "WorkerConfig.Handle", "WorkerConfig.Address")
}

func (w *world) wantStateVersion(version int) {
	w.T.Helper()
	offsets, err := w.Admin().FetchOffsets(w.Ctx(), "g")
	testutil.Must(w.T, err)
	metadata := offsets["work"][0].Metadata
	if !strings.Contains(metadata, fmt.Sprintf(`"state":{"v":%d,`, version)) || strings.Contains(metadata, "timers") != (version == 2) {
		w.T.Errorf("the metadata is %s, want version %d", metadata, version)
	}
}

func TestTimersMoveWithTheirPartitionAndFireOnce(t *testing.T) {
	withState(t, 1, func(t *testing.T, w *world) {
		w.Send("work", 0, "c=order a=order =order b=order c=order a=pay")
		first := w.startOrders("first")
		w.wantOutput("a:paid")
		first.stop()
		w.wantStateVersion(2)
		second := w.startOrders("second")
		w.wantOutput("a:paid :cancelled b:cancelled c:cancelled")
		second.stop()
		w.startOrders("third")
		time.Sleep(20 * time.Second)
		w.wantOutput("a:paid :cancelled b:cancelled c:cancelled")
		w.wantChangelog(map[string]string{})
		w.wantStateVersion(1)
	})
}

func TestTimerThatAnEarlierOneHasMovedDoesNotFire(t *testing.T) {
	withState(t, 1, func(t *testing.T, w *world) {
		w.sendRecords(aged("work", payWithin+time.Second, "a=order"), aged("work", payWithin, "b=order"))
		w.startOrders("a", onTimer(func(ctx context.Context, r *kgo.Record) ([]*kgo.Record, error) {
			kafka.StateOf(ctx).SetTimer([]byte("b"), time.Now().Add(aDay))
			return cancelOrder(ctx, r)
		}))
		w.wantOutput("a:cancelled")
	})
}

func TestRepeatingTimerCatchesUpBeforeItsKeysRecord(t *testing.T) {
	for _, repeats := range []int{3, worker.MaxSharedTimers + 20} {
		withState(t, 1, func(t *testing.T, w *world) {
			w.sendRecords(aged("work", aDay, "a=order"), aged("work", aDay-time.Duration(repeats)*payWithin, "a=pay"))
			w.startOrders("a", onTimer(func(ctx context.Context, r *kgo.Record) ([]*kgo.Record, error) {
				kafka.StateOf(ctx).SetTimer(r.Key, r.Timestamp.Add(payWithin))
				return kafkatest.Text("reminder"), nil
			}))
			w.wantOutput(strings.Repeat("reminder ", repeats) + "a:paid")
		})
	}
}

func TestPausedPartitionFiresNoTimer(t *testing.T) {
	withState(t, 1, func(t *testing.T, w *world) {
		w.sendRecords(aged("work", payWithin-20*time.Second, "a=order"))
		w.startOrders("a")
		w.untilCommitted(1, 1)
		o := w.operator()
		o.setPaused(true)
		time.Sleep(30 * time.Second)
		w.wantOutput("")
		o.setPaused(false)
		w.wantOutput("a:cancelled")
	})
}

func TestWorkerWithoutOnTimerKeepsTimersUntilAnAccept(t *testing.T) {
	withState(t, 1, func(t *testing.T, w *world) {
		var records []*kgo.Record
		want := map[string]string{}
		for i := range 300 { // They need several commits.
			key := fmt.Sprintf("%05000d", i)
			records = append(records, aged("work", -aDay, key+"=order"))
			want[key] = "open"
		}
		w.sendRecords(records...)
		first := w.startOrders("first")
		w.untilCommitted(1, 300)
		second := w.startHandler("second", kafkatest.CopyPair, stateful, func(c *kafka.WorkerConfig) { c.MaxBufferedBytes = 1 << 20 })
		second.awaitReport("use of OnTimer")
		first.stop()
		w.Send("work", 0, "a=1 b=2")
		o := w.operator()
		o.wantOutcome(o.send(sinkctl.Seek, o.awaitChange(sinkctl.Timers), 301), sinkctl.Applied)
		w.wantOutput("")
		w.wantStateVersion(2)
		o.wantOutcome(o.send(sinkctl.Accept, o.awaitChange(sinkctl.Timers), 301), sinkctl.Applied)
		w.wantOutput("b=2")
		w.wantStateVersion(1)
		w.wantChangelog(want)
		second.stop()
		w.Send("work", 0, "c=3")
		w.startHandler("third", kafkatest.CopyPair, stateful)
		w.wantOutput("b=2 c=3")
	})
}

// The program compares the timer with the deadline that it has stored, and sets it again if it is early.
func TestTimerDoesNotFireBeforeItsFractionOfAMillisecond(t *testing.T) {
	withState(t, 1, func(t *testing.T, w *world) {
		deadline := time.Now().Add(10*time.Second + 300*time.Microsecond)
		w.Send("work", 0, "a=1")
		w.startHandler("a", func(ctx context.Context, r *kgo.Record) ([]*kgo.Record, error) {
			kafka.StateOf(ctx).SetTimer(r.Key, deadline)
			return nil, nil
		}, stateful, onTimer(func(ctx context.Context, r *kgo.Record) ([]*kgo.Record, error) {
			if r.Timestamp.Before(deadline) {
				kafka.StateOf(ctx).SetTimer(r.Key, deadline)
				return nil, nil
			}
			return kafkatest.Text("expired"), nil
		}))
		w.wantOutput("expired")
	})
}

// The timers of both keys have a year of periods to fire: in a round, or before a later record of their key.
func TestOperatorSkipsTheMissedPeriodsOfAllKeys(t *testing.T) {
	for _, waiting := range []string{"other", "a"} {
		withState(t, 1, func(t *testing.T, w *world) {
			began := time.Now()
			w.sendRecords(aged("work", 365*aDay, "a=order"), aged("work", 365*aDay, "b=order"))
			var lastOfB atomic.Pointer[time.Time]
			worker := w.startOrders("a", onTimer(func(ctx context.Context, r *kgo.Record) ([]*kgo.Record, error) {
				time.Sleep(100 * time.Millisecond)
				kafka.StateOf(ctx).SetTimer(r.Key, r.Timestamp.Add(payWithin))
				if string(r.Key) == "b" {
					lastOfB.Store(&r.Timestamp)
				}
				return nil, nil
			}))
			if waiting == "other" {
				w.Until("the timers fire", func() bool { return lastOfB.Load() != nil })
			}
			w.Send("work", 0, waiting+"= last=pay")
			worker.awaitReport("tenure sink skip g work missed-periods")
			o := w.operator()
			o.wantOutcome(o.skipTimer(o.awaitTimer()), sinkctl.Applied)
			w.wantOutput("last:late")
			skipped := time.Now()
			w.Until("the timer repeats", func() bool { return lastOfB.Load() != nil && lastOfB.Load().After(skipped) })
			if phase := lastOfB.Load().Sub(began.Truncate(time.Millisecond)) % payWithin; phase != 0 {
				t.Errorf("the period has moved by %v", phase)
			}
			if s := sinkctl.StatusOf(o.log, steered); s.Timer != "" {
				t.Errorf("the status still names %s", s.Timer)
			}
		})
	}
}
