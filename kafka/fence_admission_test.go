package kafka

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tenure-go/tenure/internal/testutil"
	"github.com/tenure-go/tenure/ownership"
)

func TestFenceLimitsTransactionsInFlight(t *testing.T) {
	inQueueWorld(t, func(t *testing.T, w *world) {
		a := w.start("a")
		f := w.fence(a)
		var writers []*Writer
		for i := range maxInFlight + 10 {
			writers = append(writers, w.writerOf(f, a.acquire(fmt.Sprint(i))))
		}
		commits := newGate(w, nil, kmsg.EndTxn)
		commits.close()
		var writes sync.WaitGroup
		for _, writer := range writers {
			writes.Go(func() {
				if v, err := writer.Write(w.ctx(), &kgo.Record{Topic: "work"}); err != nil {
					t.Errorf("%v: %v", v, err)
				}
			})
		}
		settle()
		if written := w.cluster.PartitionInfo("work", 0).HighWatermark; written > maxInFlight {
			t.Errorf("%d transactions are open", written)
		}
		commits.open()
		writes.Wait()
	})
}

func TestBurstDoesNotOverloadSlowBrokers(t *testing.T) {
	const (
		names       = 200
		requestTime = 60 * time.Millisecond
	)
	keys := []kmsg.Key{kmsg.InitProducerID, kmsg.Produce, kmsg.TxnOffsetCommit, kmsg.EndTxn}
	inQueueWorld(t, func(t *testing.T, w *world) {
		a := w.start("a")
		f := w.fence(a)
		var tenures []*ownership.Tenure
		for i := range names {
			tenures = append(tenures, a.acquire(fmt.Sprint(i)))
		}
		for _, key := range keys {
			w.cluster.ControlKey(int16(key), func(kmsg.Request) (kmsg.Response, error, bool) {
				w.cluster.KeepControl()
				w.cluster.SleepControl(func() { time.Sleep(requestTime) })
				return nil, nil, false
			})
		}

		// The writes have as long as all their requests would take on one connection.
		ctx, cancel := context.WithTimeout(t.Context(), names*time.Duration(len(keys))*requestTime)
		defer cancel()
		var writes sync.WaitGroup
		var failures atomic.Int64
		for _, held := range tenures {
			writes.Go(func() {
				writer, err := f.TakeOver(ctx, held)
				if err == nil {
					_, err = writer.Write(ctx, &kgo.Record{Topic: "work"})
				}
				if err != nil {
					failures.Add(1)
				}
			})
		}
		writes.Wait()
		if n := failures.Load(); n > 0 {
			t.Errorf("%d of %d writes failed", n, names)
		}
	})
}

func TestUnavailablePartitionDoesNotBlockOtherWrites(t *testing.T) {
	inQueueWorld(t, func(t *testing.T, w *world) {
		_, err := w.admin().CreateTopic(w.ctx(), 1, 3, nil, "healthy")
		testutil.Must(t, err)
		a := w.start("a")
		f := w.fence(a)
		healthy := w.writerOf(f, a.acquire("healthy"))
		var stuck []*Writer
		for i := range maxInFlight {
			stuck = append(stuck, w.writerOf(f, a.acquire(fmt.Sprint(i))))
		}
		outage := w.cluster.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Produce}, Err: kerr.NotEnoughReplicas, Count: -1, When: func(r kmsg.Request) bool {
			return r.(*kmsg.ProduceRequest).Topics[0].Topic == "work"
		}})
		var writes sync.WaitGroup
		defer writes.Wait()
		defer outage.Remove()
		for _, writer := range stuck {
			writes.Go(func() { _, _ = writer.Write(w.ctx(), &kgo.Record{Topic: "work"}) })
		}
		settle()

		ctx, cancel := context.WithTimeout(t.Context(), 2*f.client.Timeout)
		defer cancel()
		if v, err := healthy.Write(ctx, &kgo.Record{Topic: "healthy"}); err != nil {
			t.Errorf("%v: %v", v, err)
		}
	})
}
