package txn

import (
	"context"
	"errors"
	"maps"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership/fence"
)

func TestUnappliedWriteIsRetried(t *testing.T) {
	for _, fault := range []kfake.Fault{
		{Keys: []kmsg.Key{kmsg.Produce}, Err: kerr.NotEnoughReplicas},
		{Keys: []kmsg.Key{kmsg.Produce}, Err: kerr.TransactionAbortable},
		{Keys: []kmsg.Key{kmsg.TxnOffsetCommit}, Err: kerr.CoordinatorLoadInProgress},
	} {
		eachProtocol(t, func(t *testing.T, s *txnFixture) {
			w, _ := s.writer(1)
			fault.Count = -1
			h := s.c.Fault(fault)
			time.AfterFunc(40*time.Second, func() { h.Remove() })
			ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
			defer cancel()
			if v, err := w.Write(ctx, text("impatient")...); v != fence.NotApplied || !errors.Is(err, fault.Err) || !errors.Is(err, ctx.Err()) {
				t.Error(v, err)
			}
			if v, err := w.Write(testContext(t), text("patient")...); v != fence.Accepted {
				t.Error(v, err)
			}
			if got := s.committed("out"); !maps.Equal(got, map[string]int{"patient": 1}) {
				t.Errorf("%v: committed %v", fault.Err, got)
			}
		})
	}
}

// A caller that gives up during an outage is told NotApplied, so its records must not be committed
// with those of the callers that stay.
func TestWithdrawnWrite(t *testing.T) {
	eachProtocol(t, func(t *testing.T, s *txnFixture) {
		w, _ := s.writer(1)
		h := s.c.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Produce}, Err: kerr.NotEnoughReplicas, Count: -1})
		w.queue.RecordBatch(2, time.Second)
		var staying sync.WaitGroup
		staying.Go(func() { _, _ = w.Write(testContext(t), text("stays")...) })
		ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
		defer cancel()
		if v, err := w.Write(ctx, text("leaves")...); v != fence.NotApplied {
			t.Error(v, err)
		}
		h.Remove()
		staying.Wait()
		if got := s.committed("out"); !maps.Equal(got, map[string]int{"stays": 1}) {
			t.Errorf("committed %v", got)
		}
	})
}

// No broker takes records of one partition. Who writes to it is told so when time is up, and
// whoever shares the transaction has it all the same.
func TestLeaderlessPartition(t *testing.T) {
	eachProtocol(t, func(t *testing.T, s *txnFixture) {
		w, _ := s.writer(1)
		w.f.cfg.Partitioner = kgo.ManualPartitioner()
		bad := &kgo.Record{Topic: "orders", Value: []byte("bad")}
		good := &kgo.Record{Topic: "out", Value: []byte("good")}
		// The fault fails a whole request, so the two partitions need different leaders. kfake chooses them at random.
		testutil.Must(t, s.c.MoveTopicPartition(bad.Topic, 0, 0))
		testutil.Must(t, s.c.MoveTopicPartition(good.Topic, 0, 1))
		s.c.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Produce}, Err: kerr.NotLeaderForPartition, Count: -1, When: func(r kmsg.Request) bool {
			return r.(*kmsg.ProduceRequest).Topics[0].Topic == "orders"
		}})
		w.queue.RecordBatch(2, time.Second) // both in one group
		var both sync.WaitGroup
		both.Go(func() {
			if v, err := w.Write(testContext(t), bad); v != fence.NotApplied || !errors.Is(err, kerr.NotLeaderForPartition) {
				t.Error(v, err)
			}
		})
		both.Go(func() {
			ctx, cancel := context.WithTimeout(t.Context(), w.f.cfg.TransactionTimeout) // It waits for one transaction only.
			defer cancel()
			if v, err := w.Write(ctx, good); v != fence.Accepted {
				t.Error(v, err)
			}
		})
		both.Wait()
		if found := s.committed("out"); !maps.Equal(found, map[string]int{"good": 1}) {
			t.Errorf("in the log is %v", found)
		}
	})
}
