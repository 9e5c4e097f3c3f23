package worker_test

import (
	"context"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka"
)

func TestPausedTopicKeepsItsPlaceInAJoin(t *testing.T) {
	testutil.SkipIfShort(t)
	for name, limit := range map[string]func(*kafka.WorkerConfig){
		"records": func(c *kafka.WorkerConfig) { c.MaxBatch, c.MaxBuffered = 10, 100 },
		"memory":  func(c *kafka.WorkerConfig) { c.MaxBufferedBytes = 16 << 20 },
	} {
		t.Run(name, func(t *testing.T) {
			withState(t, 1, func(t *testing.T, w *world) {
				testutil.Must(t, w.Cluster.MoveTopicPartition("work", 0, 0))
				testutil.Must(t, w.Cluster.MoveTopicPartition("xtra", 0, 0))
				var handled, place atomic.Int32
				w.startWorker("a", func(c *kafka.WorkerConfig) {
					joined(c)
					limit(c)
					c.Handle = func(_ context.Context, r *kgo.Record) ([]*kgo.Record, error) {
						if handled.Add(1) == 1 {
							time.Sleep(9 * time.Second)
						}
						if r.Topic == "xtra" {
							place.Store(handled.Load())
						}
						return nil, nil
					}
				}, kgo.FetchMaxWait(5*time.Second))
				time.Sleep(time.Minute)
				for range 30 {
					w.Send("work", 0, strings.Repeat("a="+strings.Repeat("1", 40_000)+" ", 10))
					time.Sleep(100 * time.Millisecond)
				}
				time.Sleep(3 * time.Second)
				w.Send("xtra", 0, "a=2")
				w.Until("all records are handled", func() bool { return handled.Load() == 301 })
				if passed := 301 - place.Load(); passed > 0 {
					t.Errorf("the last record has passed %d", passed)
				}
			})
		})
	}
}

func TestJoinWaitsForRecordsThatNoFetchHasShown(t *testing.T) {
	testutil.SkipIfShort(t)
	inEachForm(t, func(t *testing.T, w *world, form func(*kafka.WorkerConfig)) {
		fetches := w.delayXtra()
		w.startHandler("a", concatenate, stateful, joined, form)
		time.Sleep(time.Minute)
		w.sendInTurns()
		time.Sleep(time.Minute)
		fetches.Open()
		w.wantOutput(turnsOutput)
	})
}

func TestJoinFindsTheBacklogOfANewLeader(t *testing.T) {
	withState(t, 1, func(t *testing.T, w *world) {
		fetches := w.delayXtra()
		w.startHandler("a", concatenate, stateful, joined)
		time.Sleep(time.Minute)
		testutil.Must(t, w.Cluster.MoveTopicPartition("xtra", 0, 2))
		w.sendInTurns()
		time.Sleep(2 * time.Second)
		fetches.Open()
		w.wantOutput(turnsOutput)
	})
}

func TestSilentLeaderStopsOnlyItsOwnJoins(t *testing.T) {
	withState(t, 2, func(t *testing.T, w *world) {
		var handled [2]atomic.Int32
		silent := (w.Cluster.CoordinatorFor("g") + 1) % 3
		for _, topic := range []string{"work", "xtra"} {
			for p := range int32(2) {
				testutil.Must(t, w.Cluster.MoveTopicPartition(topic, p, w.Cluster.CoordinatorFor("g")))
			}
		}
		testutil.Must(t, w.Cluster.MoveTopicPartition("xtra", 0, silent))
		worker := w.startHandler("a", func(_ context.Context, r *kgo.Record) ([]*kgo.Record, error) {
			handled[r.Partition].Add(1)
			return nil, nil
		}, joined)
		time.Sleep(time.Minute)
		ends := w.NewGate(func(r kmsg.Request) bool {
			return slices.ContainsFunc(r.(*kmsg.ListOffsetsRequest).Topics, func(t kmsg.ListOffsetsRequestTopic) bool {
				return t.Topic == "xtra" && t.Partitions[0].Partition == 0
			})
		}, kmsg.ListOffsets)
		ends.Close()
		w.Send("work", 0, "a=1")
		time.Sleep(time.Second)
		w.Send("work", 1, "a=1")
		time.Sleep(200 * time.Millisecond)
		if handled[0].Load() != 0 || handled[1].Load() != 1 {
			t.Errorf("the partitions have handled %d and %d records, want 0 and 1", handled[0].Load(), handled[1].Load())
		}
		time.Sleep(15 * time.Second)
		ends.Open()
		worker.awaitReport("the join waits for the end offset of xtra/0")
		w.Until("the join continues", func() bool { return handled[0].Load() > 0 })
	})
}

func TestIdleJoinedTopicCostsNoWaitAndFewRequests(t *testing.T) {
	testutil.SkipIfShort(t)
	withState(t, 12, func(t *testing.T, w *world) {
		var requests, handled atomic.Int32
		w.startHandler("a", func(_ context.Context, r *kgo.Record) ([]*kgo.Record, error) {
			if waited := time.Since(r.Timestamp); waited > 20*time.Millisecond {
				t.Errorf("a record has waited %v", waited)
			}
			handled.Add(1)
			return nil, nil
		}, joined)
		time.Sleep(time.Minute)
		w.NewGate(func(r kmsg.Request) bool {
			if r.(*kmsg.ListOffsetsRequest).Topics[0].Partitions[0].CurrentLeaderEpoch >= 0 { // Those for the lag have none.
				requests.Add(1)
			}
			return false
		}, kmsg.ListOffsets)
		began := time.Now()
		for i := range int32(100) {
			w.Send("work", i%12, "a=1")
			time.Sleep(20 * time.Millisecond)
		}
		limit := 3 * (2 + int32(time.Since(began)/(100*time.Millisecond)))
		time.Sleep(time.Minute)
		if requests.Load() > limit || handled.Load() != 100 {
			t.Errorf("%d records have cost %d requests, want 100 and at most %d", handled.Load(), requests.Load(), limit)
		}
	})
}
