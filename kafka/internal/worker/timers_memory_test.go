package worker_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/testing/testutil"
)

// orderBytes is at least what the state counts for an open order with a short key.
const orderBytes = 210

// orderBacklog returns a day-old backlog with one order in each second, spread over the partitions.
func orderBacklog(orders, partitions int) (records []*kgo.Record) {
	for i := range orders {
		r := aged("work", aDay-time.Duration(i)*time.Second, fmt.Sprint(i, "=order"))
		r.Partition = int32(i % partitions)
		records = append(records, r)
	}
	return records
}

func (h *testWorker) wantCancelledWithoutABlock(orders int) {
	w := h.w
	w.T.Helper()
	w.Until("all orders are cancelled", func() bool { return len(w.CommittedRecords("out")) == orders })
	if h.node.Heard("MaxStateBytes") > 0 {
		w.T.Error("the state was reported as full")
	}
}

func TestDueTimersFireBeforeTheStateIsFull(t *testing.T) {
	testutil.SkipIfShort(t)
	for _, c := range []struct{ partitions, concurrency, fittingOrders int }{{1, 1, 900}, {1, 16, 900}, {1, 1, 62}, {12, 1, 900}} {
		t.Run(fmt.Sprint(c), func(t *testing.T) {
			withState(t, c.partitions, func(t *testing.T, w *world) {
				orders := 2*c.fittingOrders + 100
				w.sendRecords(orderBacklog(orders, c.partitions)...)
				worker := w.startOrders("a", withConcurrency(c.concurrency), limitState(int64(c.fittingOrders)*orderBytes))
				worker.wantCancelledWithoutABlock(orders)
			})
		})
	}
}

// The earlier records say nothing about the size of the next ones, and their timestamps make no timer due.
func TestDueTimersMakeRoomForASuddenlyLargeValue(t *testing.T) {
	testutil.SkipIfShort(t)
	for _, concurrency := range []int{1, 16} {
		withState(t, 1, func(t *testing.T, w *world) {
			records := ignored(100, aDay)
			for i := range 5 {
				key := strings.Repeat(fmt.Sprint(i), 6000)
				records = append(records, aged("work", aDay-time.Duration(i)*time.Hour, key+"=order"))
			}
			w.sendRecords(records...)
			w.startOrders("a", withConcurrency(concurrency), limitState(10_000)).wantCancelledWithoutABlock(5)
		})
	}
}

func TestFullStateFiresNoTimerEarly(t *testing.T) {
	testutil.SkipIfShort(t)
	for _, concurrency := range []int{1, 16} {
		withState(t, 1, func(t *testing.T, w *world) {
			w.sendRecords(append(orderBacklog(200, 1), aged("work", aDay, "0=pay"))...)
			small := w.startOrders("small", withConcurrency(concurrency), limitState(100*orderBytes))
			small.awaitReport("MaxStateBytes")
			time.Sleep(2 * time.Minute)
			small.stop()
			w.startOrders("large")
			w.Until("all orders have ended", func() bool { return len(w.CommittedRecords("out")) == 200 })
			if first := string(w.CommittedRecords("out")[0].Value); first != "0:paid" {
				t.Errorf("the first output is %s", first)
			}
		})
	}
}

func TestOpenTransactionStopsNoRecordWhileTheStateHasRoom(t *testing.T) {
	testutil.SkipIfShort(t)
	withState(t, 1, func(t *testing.T, w *world) {
		finish := w.sendUncommitted(aged("xtra", aDay, "0=pay"))
		w.sendRecords(orderBacklog(800, 1)...)
		w.startOrders("a", joined, limitState(1000*orderBytes))
		w.untilCommitted(1, 800)
		w.wantOutput("")
		finish(kgo.TryCommit)
		w.Until("all orders have ended", func() bool { return len(w.CommittedRecords("out")) == 800 })
	})
}
