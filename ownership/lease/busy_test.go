package lease_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/memory"
)

// The work is shorter than a handover, so most waits end while the resource is vacant or a claim is in flight.
func TestEveryTimeoutOfABusyResourceMatchesErrHeld(t *testing.T) {
	for _, callsPerProcess := range []int{1, 4} {
		scenario(t, func(w *world) {
			var timeouts atomic.Int64
			var calls sync.WaitGroup
			for i := range 12 {
				p := w.process(fmt.Sprint("p", i), defaults).delay(2 * time.Millisecond)
				for j := range callsPerProcess {
					calls.Go(func() {
						for round := range 10 {
							maxWait := time.Duration(100+7*i+3*j+round) * time.Millisecond
							_, err := ownership.WithLock(w.Context(), p, "a", maxWait, func(context.Context, *ownership.Tenure) error {
								time.Sleep(5 * time.Millisecond)
								return nil
							})
							if err == nil {
								continue
							}
							timeouts.Add(1)
							if !errors.Is(err, ownership.ErrHeld) || !errors.Is(err, context.DeadlineExceeded) {
								w.Errorf("%d calls in each process: %v", callsPerProcess, err)
							}
						}
					})
				}
			}
			calls.Wait()
			testutil.Figure(t, "%d timeouts", timeouts.Load())
			if timeouts.Load() < 20 {
				w.Errorf("only %d calls have timed out", timeouts.Load())
			}
		})
	}
}

func TestTimeoutOfAFreeResourceDoesNotMatchErrHeld(t *testing.T) {
	scenario(t, func(w *world) {
		p := w.process("p", defaults).delay(20 * time.Millisecond)
		for maxWait := time.Millisecond; maxWait < 200*time.Millisecond; maxWait += 7 * time.Millisecond {
			_, err := ownership.WithLock(w.Context(), p, "a", maxWait, func(context.Context, *ownership.Tenure) error { return nil })
			if errors.Is(err, ownership.ErrHeld) {
				w.Errorf("after %v: %v", maxWait, err)
			}
			time.Sleep(time.Second)
		}
	})
}

func TestUnansweredReleaseDoesNotMatchErrHeld(t *testing.T) {
	scenario(t, func(w *world) {
		p := w.process("p", defaults)
		defer p.view.Heal()
		cut := func(context.Context, *ownership.Tenure) error {
			p.view.Cut()
			return nil
		}
		_, err := ownership.WithLock(w.Context(), p, "a", 0, cut)
		testutil.Must(w, err)
		for range 5 {
			_, err := ownership.WithLock(w.Context(), p, "a", time.Second, cut)
			if err == nil || errors.Is(err, ownership.ErrHeld) {
				w.Errorf("the error is %v", err)
			}
		}
	})
}

// The wait ends while the second name, which is free, is being claimed.
func TestSeveralLocksAreBusyOnlyIfOneOfThemWas(t *testing.T) {
	for _, busy := range []bool{true, false} {
		scenario(t, func(w *world) {
			p := w.process("p", defaults)
			defer p.view.Heal()
			if busy {
				first := w.process("q", defaults).acquire("a")
				time.AfterFunc(600*time.Millisecond, func() { _ = first.Release(context.Background()) })
			} else {
				p.view.Inject(memory.Fault{Op: memory.OpClaim, Times: 1, Mode: memory.Slow, Delay: 700 * time.Millisecond})
			}
			p.view.Inject(memory.Fault{Mode: memory.Hang, Times: -1, If: func(r memory.Request) bool { return r.Bucket == "b" }})
			_, err := ownership.WithLocks(w.Context(), p, []string{"a", "b"}, time.Second, func(context.Context, []*ownership.Tenure) error { return nil })
			if !errors.Is(err, context.DeadlineExceeded) || errors.Is(err, ownership.ErrHeld) != busy {
				w.Errorf("with a busy first name %v, the error is %v", busy, err)
			}
		})
	}
}
