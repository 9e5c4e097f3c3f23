package kafka

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tenure-go/tenure/internal/base/access"
	"github.com/tenure-go/tenure/internal/base/lockcall"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka/internal/slotgroup"
	"github.com/tenure-go/tenure/ownership"
)

func TestWithLocksIsRefusedInTheSlotMode(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		n := newSlotsWorld(t, 4).start("a")
		began := time.Now()
		result, err := ownership.WithLocks(t.Context(), n, []string{"a", "b"}, time.Minute, func(context.Context, []*ownership.Tenure) error { return nil })
		if result != ownership.NotRun || !errors.Is(err, errSeveralSlots) || !errors.Is(err, ownership.ErrInvalid) || time.Since(began) > 0 {
			t.Errorf("WithLocks: %v, %v, after %v", result, err, time.Since(began))
		}
	})
}

// waitCounter counts the results of waits, as the metrics hook does.
type waitCounter struct {
	access.Dynamic[waitCounts]
}

func (*waitCounter) OnClaim(ownership.ClaimEvent) {}

type waitCounts struct{ acquired, busy, others atomic.Int64 }

func (c *waitCounts) LockHeld(bool, time.Duration) {}

func (c *waitCounts) LockWaited(result lockcall.WaitResult, _ time.Duration) {
	switch result {
	case lockcall.Acquired:
		c.acquired.Add(1)
	case lockcall.Busy:
		c.busy.Add(1)
	default:
		c.others.Add(1)
	}
}

// The work is shorter than a request, so the log shows no holder for much of the time.
func TestTimeoutsOfAnOverloadedLockAreReportedAsBusy(t *testing.T) {
	inQueueWorld(t, func(t *testing.T, w *world) {
		var hook waitCounter
		w.Dial = withLatency(w.Dial, 5*time.Millisecond)
		n := w.start("a", func(c *Config, _ *slotgroup.Role) { c.Hooks = ownership.Hooks{&hook} })
		work := func(context.Context, *ownership.Tenure) error { return nil }
		_, err := ownership.TryWithLock(t.Context(), n, "r", work)
		testutil.Must(t, err)
		var calls sync.WaitGroup
		for range 500 {
			time.Sleep(2100 * time.Microsecond)
			calls.Go(func() { _, _ = ownership.WithLock(t.Context(), n, "r", 200*time.Millisecond, work) })
		}
		calls.Wait()
		c := access.Of(&hook)
		if c.busy.Load() == 0 || c.acquired.Load()+c.busy.Load() != 501 {
			t.Errorf("%d calls have got the lock, %d have found it busy, and %d have failed", c.acquired.Load(), c.busy.Load(), c.others.Load())
		}
	})
}

func TestUnansweredReleaseIsNoBusyLock(t *testing.T) {
	inQueueWorld(t, func(t *testing.T, w *world) {
		n := w.start("a")
		defer n.Link.Heal()
		cut := func(context.Context, *ownership.Tenure) error {
			n.Link.Cut()
			return nil
		}
		_, err := ownership.WithLock(t.Context(), n, "r", 0, cut)
		testutil.Must(t, err)
		for range 8 {
			_, err := ownership.WithLock(t.Context(), n, "r", time.Second, cut)
			if err == nil || errors.Is(err, ownership.ErrHeld) {
				t.Errorf("the error is %v", err)
			}
		}
	})
}
