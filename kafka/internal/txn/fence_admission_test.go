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

	"github.com/tenure-go/tenure/internal/testutil"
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
		writeMany := func() {
			for range maxInFlight {
				_, err := writer.Write(s.ctx(), &kgo.Record{Topic: "payments"})
				testutil.Must(t, err)
			}
		}
		limit := func() int { return maxInFlight - len(f.admission.withheld) }
		s.c.ControlKey(int16(kmsg.EndTxn), func(kmsg.Request) (kmsg.Response, error, bool) {
			s.c.DropControl()
			s.c.SleepControl(func() { time.Sleep(f.client.Timeout * 3 / 4) })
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
