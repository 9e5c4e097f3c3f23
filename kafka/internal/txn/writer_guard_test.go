package txn

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tenure-go/tenure/internal/testing/guardtest"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership/fence"
)

func TestWritesUseTheRequestsGuard(t *testing.T) {
	eachProtocol(t, func(t *testing.T, s *txnFixture) {
		w, g := s.writer(1)
		write := func(ctx context.Context) (fence.Verdict, error) { return w.Write(ctx, text("a")...) }
		guardtest.Refused(t, write)

		interrupted := func(ctx context.Context) (fence.Verdict, error) {
			sent := s.net.count(kmsg.EndTxn)
			s.net.next(kmsg.EndTxn, slices.Repeat([]loss{loseAnswer}, 200)...)
			defer s.net.next(kmsg.EndTxn)
			ctx, cancel := context.WithCancel(ctx)
			go func() {
				defer cancel()
				for s.net.count(kmsg.EndTxn) == sent && ctx.Err() == nil {
					time.Sleep(time.Millisecond)
				}
			}()
			defer cancel()
			return write(ctx)
		}
		guardtest.Settles(t, interrupted, w.Settle)
		guardtest.SettlingCountsAsSuccess(t, interrupted, w.Settle)
		guardtest.CountsAsSuccess(t, write)

		_, err := w.f.TakeOverSlot(testContext(t), g, "orders/0")
		testutil.Must(t, err)
		guardtest.Discards(t, write)
	})
}
