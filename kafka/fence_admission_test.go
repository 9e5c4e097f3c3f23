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
		requestTime = 150 * time.Millisecond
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

func TestLimitRecoversAfterCongestion(t *testing.T) {
	inQueueWorld(t, func(t *testing.T, w *world) {
		a := w.start("a")
		f := w.fence(a)
		writer := w.writerOf(f, a.acquire("name"))
		writeMany := func() {
			for range maxInFlight {
				_, err := writer.Write(w.ctx(), &kgo.Record{Topic: "work"})
				testutil.Must(t, err)
			}
		}
		limit := func() int { return maxInFlight - len(f.admission.withheld) }
		w.cluster.ControlKey(int16(kmsg.EndTxn), func(kmsg.Request) (kmsg.Response, error, bool) {
			w.cluster.DropControl()
			w.cluster.SleepControl(func() { time.Sleep(f.client.Timeout * 3 / 4) })
			return nil, nil, false
		})

		writeMany()
		if got := limit(); got != minInFlight {
			t.Errorf("the limit is %d after a slow response, want %d", got, minInFlight)
		}
		time.Sleep(2 * f.client.Timeout)
		writeMany()
		if got := limit(); got != maxInFlight {
			t.Errorf("the limit is %d after the congestion, want %d", got, maxInFlight)
		}
	})
}

func TestBurstOfTakeoversLooksUpFormerSlotsOnce(t *testing.T) {
	inQueueWorld(t, func(t *testing.T, w *world) {
		a := w.start("a")
		f := w.fence(a)
		var tenures []*ownership.Tenure
		for i := range 20 {
			tenures = append(tenures, a.acquire(fmt.Sprint(i)))
		}
		var lookups atomic.Int64
		w.cluster.ControlKey(int16(kmsg.Metadata), func(r kmsg.Request) (kmsg.Response, error, bool) {
			w.cluster.KeepControl()
			topics := r.(*kmsg.MetadataRequest).Topics
			if len(topics) == 1 && topics[0].Topic != nil && *topics[0].Topic == f.own.cfg.slotsTopic() {
				lookups.Add(1)
				w.cluster.SleepControl(func() { time.Sleep(time.Millisecond) })
			}
			return nil, nil, false
		})

		var takeovers sync.WaitGroup
		for _, held := range tenures {
			takeovers.Go(func() {
				if _, err := f.TakeOver(w.ctx(), held); err != nil {
					t.Error(err)
				}
			})
		}
		takeovers.Wait()
		if n := lookups.Load(); n != 1 {
			t.Errorf("the takeovers looked up the slots topic %d times", n)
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
