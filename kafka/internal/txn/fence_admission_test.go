package txn

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
)

func TestFenceLimitsTransactionsInFlight(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newTxnFixture(t, Config{})
		var writers []*Writer
		for i := range maxInFlight + 10 {
			writers = append(writers, s.writerOf(fmt.Sprint(i)))
		}
		commits := newGate(s.c, nil, kmsg.EndTxn)
		commits.close()
		var writes sync.WaitGroup
		for _, writer := range writers {
			writes.Go(func() {
				if v, err := writer.Write(s.ctx(), &kgo.Record{Topic: "payments"}); err != nil {
					t.Errorf("%v: %v", v, err)
				}
			})
		}
		time.Sleep(300 * time.Millisecond)
		synctest.Wait()
		if written := s.c.PartitionInfo("payments", 0).HighWatermark; written > maxInFlight {
			t.Errorf("%d transactions are open", written)
		}
		commits.open()
		writes.Wait()
	})
}

func TestLimitRecoversAfterCongestion(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newTxnFixture(t, Config{})
		f := s.fence
		writer := s.writerOf("name")
		write := func() {
			_, err := writer.Write(s.ctx(), &kgo.Record{Topic: "payments"})
			testutil.Must(t, err)
		}
		f.admission.observe(maxInFlight, 4*f.admission.target)
		if got := f.admission.limit.Load(); got != maxInFlight/4 {
			t.Errorf("the limit is %d after transactions that took four times the target, want %d", got, maxInFlight/4)
		}
		f.admission.observe(1, 4*f.admission.target)
		if got := f.admission.limit.Load(); got != minInFlight {
			t.Errorf("the limit is %d after a slow transaction that ran alone, want %d", got, minInFlight)
		}
		write()
		if got := f.admission.limit.Load(); got != maxInFlight {
			t.Errorf("the limit is %d after the congestion, want %d", got, maxInFlight)
		}
	})
}

func TestUnavailablePartitionDoesNotBlockOtherWrites(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newTxnFixture(t, Config{})
		f := s.fence
		healthy := s.writerOf("healthy")
		var stuck []*Writer
		for i := range maxInFlight {
			stuck = append(stuck, s.writerOf(fmt.Sprint(i)))
		}
		outage := s.c.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Produce}, Err: kerr.NotEnoughReplicas, Count: -1, When: func(r kmsg.Request) bool {
			return r.(*kmsg.ProduceRequest).Topics[0].Topic == "payments"
		}})
		var writes sync.WaitGroup
		defer writes.Wait()
		defer outage.Remove()
		for _, writer := range stuck {
			writes.Go(func() { _, _ = writer.Write(s.ctx(), &kgo.Record{Topic: "payments"}) })
		}
		time.Sleep(300 * time.Millisecond)
		synctest.Wait()

		ctx, cancel := context.WithTimeout(t.Context(), 2*f.client.Timeout)
		defer cancel()
		if v, err := healthy.Write(ctx, &kgo.Record{Topic: "out"}); err != nil {
			t.Errorf("%v: %v", v, err)
		}
	})
}

// writerOf takes over a slot of its own.
func (s *txnFixture) writerOf(slot string) *Writer {
	g := newFakeGrant(1, s.live())
	s.t.Cleanup(func() { g.lose(ownership.ErrClosed) })
	w, err := s.fence.TakeOverSlot(s.ctx(), g, slot)
	testutil.Must(s.t, err)
	return w
}
