package txn

import (
	"cmp"
	"context"
	"errors"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka/internal/kafkatest"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
)

func throttledWriter(t *testing.T, cfg Config, rate int64, faults ...kfake.Fault) (*Writer, *kafkatest.Quota) {
	// kfake keeps the timeout from the first InitProducerID of a transactional id, whereas a broker takes the latest. So a first
	// Writer registers the id with the longest timeout that the Writer under test can ask for.
	s := newTxnFixture(t, Config{TransactionTimeout: cmp.Or(cfg.TransactionTimeout, longTransactionTimeout)})
	s.writer(1)
	for _, fault := range faults {
		s.c.Fault(fault)
	}
	q := &kafkatest.Quota{Timeout: ErrTimeout}
	q.Rate.Store(rate)
	var err error
	if s.fence, err = Open(s.ctx(), testGroup(ownership.Hooks{q}), cfg, append(s.opts, q.Dialer(s.net.virtual.DialContext))...); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.fence.Close)
	w, _ := s.writer(2)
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

func topicLimit(bytes int) kfake.Fault {
	return kfake.Fault{Keys: []kmsg.Key{kmsg.Produce}, Err: kerr.MessageTooLarge, Count: -1, When: func(r kmsg.Request) bool {
		return len(r.(*kmsg.ProduceRequest).Topics[0].Partitions[0].Records) > bytes
	}}
}

// Each write is below MaxBatchBytes, but needs several requests. The quota delays them for longer than the default timeout.
func TestThrottledWriteWithSmallBatches(t *testing.T) {
	const rate = 10_000
	// start returns a Writer whose first write has met the quota.
	start := func(t *testing.T, faults ...kfake.Fault) (*Writer, *kafkatest.Quota) {
		w, q := throttledWriter(t, Config{}, rate, faults...)
		_, err := w.Write(t.Context(), kafkatest.Kilobytes(40)...)
		testutil.Must(t, err)
		return w, q
	}
	writeOnce := func(t *testing.T, w *Writer, q *kafkatest.Quota, records, changelog []*kgo.Record) {
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
		defer cancel()
		q.ResetSent()
		if v, err := w.Commit(ctx, records, nil, changelog...); v != fence.Accepted {
			t.Error(v, err)
		}
		q.WantNoWaste(t, 1000*int64(len(records)+len(changelog)))
	}
	t.Run("slow link", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			w, q := start(t)
			w.f.client.Window.Observe(256_000, time.Second)
			writeOnce(t, w, q, kafkatest.Kilobytes(250), nil)
		})
	})
	t.Run("low limit of the topic", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			w, q := start(t, topicLimit(30_000))
			writeOnce(t, w, q, kafkatest.Kilobytes(250), nil)
		})
	})
	t.Run("changelog", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			w, q := start(t)
			writeOnce(t, w, q, nil, kafkatest.Kilobytes(700))
		})
	})
}

// No single delay is long enough to shrink the window, so only the timeout shows that the write is too large.
func TestWriteWithManyShortThrottles(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, q := throttledWriter(t, Config{}, 0, topicLimit(8_000))
		_, err := w.Write(t.Context(), kafkatest.Kilobytes(900)...)
		testutil.Must(t, err)
		q.Rate.Store(20_000)
		ctx, cancel := context.WithTimeout(t.Context(), 70*time.Second) // One timeout and one retry take 57 s.
		defer cancel()
		if v, err := w.Write(ctx, kafkatest.Kilobytes(900)...); v != fence.Accepted {
			t.Error(v, err)
		}
	})
}

// Tenure never extends a TransactionTimeout that the user has set. A write that the quota delays beyond it must therefore fail
// with a remedy instead of retrying, and the remedy must work.
func TestThrottledWriteWithSmallBatchesAndFixedTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, _ := throttledWriter(t, Config{TransactionTimeout: 15 * time.Second}, 10_000, topicLimit(30_000))
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
		defer cancel()
		v, err := w.Write(ctx, kafkatest.Kilobytes(250)...)
		if v != fence.NotApplied || !errors.Is(err, ownership.ErrRecoverable) || !strings.Contains(err.Error(), "split this write") {
			t.Fatalf("got %v, %v; want a recoverable refusal that says to split the write", v, err)
		}
		for range 10 {
			_, err = w.Write(ctx, kafkatest.Kilobytes(25)...)
			testutil.Must(t, err)
		}
	})
}

// One request cannot time out under a quota, and the long timeout would delay consumers after a crash.
func TestThrottledWriteWithOneBatchKeepsItsTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, _ := throttledWriter(t, Config{}, 10_000)
		for range 3 {
			_, err := w.Write(t.Context(), kafkatest.Kilobytes(250)...)
			testutil.Must(t, err)
		}
		if got, want := w.producer.timeout, w.f.cfg.TransactionTimeout; got != want {
			t.Errorf("the transaction timeout is %v, want %v", got, want)
		}
	})
}
