package lease_test

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/tenure-go/tenure/internal/testing/overload"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/lease"
)

func TestOverloadedLockKeepsItsRate(t *testing.T) {
	testutil.FullOnly(t)
	for _, load := range overload.Loads {
		t.Run(load.Name, func(t *testing.T) {
			scenario(t, func(w *world) {
				var processes []ownership.Ownership
				for _, name := range numbered("p", load.Processes+1) {
					processes = append(processes, w.process(name, defaults, withoutTrouble(w)).delay(2500*time.Microsecond))
				}
				load.Check(w, processes, "a", 4*time.Second)
			})
		})
	}
}

// withoutTrouble fails the test if the process reports trouble.
func withoutTrouble(w *world) func(*lease.Config) {
	return func(c *lease.Config) { c.Hooks = append(c.Hooks, troubleFailsTest{w}) }
}

type troubleFailsTest struct{ w *world }

func (h troubleFailsTest) OnTrouble(e ownership.TroubleEvent) { h.w.Errorf("trouble: %v", e.Err) }

func TestManyRunsCostNoMoreThanAcquire(t *testing.T) {
	const calls = 200
	cost := func(turn func(*process) error) (n int) {
		scenario(t, func(w *world) {
			p := w.process("p", defaults).delay(time.Millisecond)
			var running sync.WaitGroup
			for range calls {
				running.Go(func() {
					if err := turn(p); err != nil {
						w.Error(err)
					}
				})
			}
			running.Wait()
			n = requests(p)
		})
		return n
	}
	withAcquire := cost(func(p *process) error {
		held, err := p.Acquire(p.w.Context(), "a")
		if err != nil {
			return err
		}
		time.Sleep(overload.Hold)
		return held.Release(p.w.Context())
	})
	withRun := cost(func(p *process) error {
		return ownership.Run(p.w.Context(), p, "a", func(context.Context, *ownership.Tenure) error {
			time.Sleep(overload.Hold)
			return nil
		})
	})
	t.Logf("%d calls of Run cost %d requests, and those of Acquire %d", calls, withRun, withAcquire)
	if withRun > withAcquire*11/10 {
		t.Fail()
	}
}
