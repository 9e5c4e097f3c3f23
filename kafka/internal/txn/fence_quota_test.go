package txn

import (
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tenure-go/tenure/kafka/internal/kafkatest"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
)

func throttledWriter(t *testing.T, cfg Config, rate int64) (*Writer, *kafkatest.Quota) {
	s := newTxnFixture(t, cfg)
	q := &kafkatest.Quota{Timeout: ErrTimeout}
	q.Rate.Store(rate)
	var err error
	if s.fence, err = Open(s.ctx(), testGroup(ownership.Hooks{q}), cfg, append(s.opts, q.Dialer(s.net.virtual.DialContext))...); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.fence.Close)
	w, _ := s.writer(1)
	return w, q
}

func TestThrottledWritesAreSentOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, q := throttledWriter(t, Config{TransactionTimeout: 4 * time.Second}, 100_000)
		if _, err := w.Write(t.Context(), kafkatest.Kilobytes(700)...); err != nil { // throttled for longer than the timeout
			t.Fatal(err)
		}
		var callers sync.WaitGroup
		for range 30 {
			callers.Go(func() {
				if v, err := w.Write(t.Context(), kafkatest.Kilobytes(100)...); v != fence.Accepted {
					t.Error(v, err)
				}
			})
		}
		callers.Wait()
		q.WantNoWaste(t, 3_700_000)
		if n := q.Reports.Load(); n != 1 {
			t.Errorf("%d reports within a minute, want 1", n)
		}
	})
}

func TestLargeThrottledWrite(t *testing.T) {
	for timeout, want := range map[time.Duration]fence.Verdict{0: fence.Accepted, 15 * time.Second: fence.NotApplied} {
		synctest.Test(t, func(t *testing.T) {
			w, q := throttledWriter(t, Config{TransactionTimeout: timeout}, 150_000)
			if _, err := w.Write(t.Context(), kafkatest.Kilobytes(1)...); err != nil {
				t.Fatal(err)
			}
			v, err := w.Write(t.Context(), kafkatest.Kilobytes(2500)...)
			if v != want || v == fence.NotApplied && !strings.Contains(err.Error(), "split this write") {
				t.Errorf("timeout %v: got %v, %v; want %v", timeout, v, err, want)
			}
			if v == fence.Accepted {
				q.WantNoWaste(t, 2_501_000)
			}
		})
	}
}
