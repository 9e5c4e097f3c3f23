package groupcommit

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
)

var errTest = errors.New("test")

// fixture is a queue whose batches take a second. The outcome of the call "lost" stays unknown until resolvable is set.
type fixture struct {
	*testing.T
	*Queue[string]
	batches    []string
	pending    []*Call[string]
	resolvable atomic.Bool
	wg         sync.WaitGroup
}

func run(t *testing.T, cfg Config[string], test func(*fixture)) {
	synctest.Test(t, func(t *testing.T) {
		f := &fixture{T: t}
		cfg.MaxQueued, cfg.MaxBatch = Size{8, 100}, Size{3, 100}
		cfg.Commit = func(_ context.Context, calls []*Call[string]) {
			names := ""
			for _, c := range f.MarkSent(calls) {
				names += c.Value
			}
			f.batches = append(f.batches, names)
			if time.Sleep(time.Second); names == "lost" {
				f.pending = calls
				return
			}
			f.Finish(calls, fence.Accepted, nil)
		}
		cfg.Pending = func() bool { return f.pending != nil }
		cfg.Resolve = func(context.Context) error {
			if !f.resolvable.Load() {
				return errTest
			}
			f.Finish(f.pending, fence.Accepted, nil)
			f.pending = nil
			return nil
		}
		f.Queue = New(cfg)
		test(f)
		f.wg.Wait()
		time.Sleep(time.Minute)
		f.Inspect(func(s Stats) {
			if s != (Stats{}) {
				t.Errorf("left over: %+v", s)
			}
		})
	})
}

// submit starts a call and returns when it is blocked.
func (f *fixture) submit(ctx context.Context, c Call[string], want fence.Verdict, wantErr error) {
	c.Rows = max(c.Rows, 1)
	f.wg.Go(func() {
		if v, err := f.Submit(ctx, &c, nil); v != want || !errors.Is(err, wantErr) {
			f.Errorf("%s: %v, %v; want %v, %v", c.Value, v, err, want, wantErr)
		}
	})
	synctest.Wait()
}

func TestBatchSelection(t *testing.T) {
	run(t, Config[string]{}, func(f *fixture) {
		for _, c := range []Call[string]{
			{Value: "a"}, {Value: "b", ID: "1", Keys: []string{"x"}}, {Value: "c", Keys: []string{"x", "y"}}, {Value: "d", Keys: []string{"y"}}, {Value: "e"},
		} {
			f.submit(f.Context(), c, fence.Accepted, nil)
		}
		f.submit(f.Context(), Call[string]{Value: "B", ID: "1"}, fence.Duplicate, nil)
		f.submit(f.Context(), Call[string]{Value: "f", Alone: true}, fence.Accepted, nil)
		f.submit(f.Context(), Call[string]{Value: "g", Size: Size{Rows: 20}}, fence.Accepted, nil)
		if f.wg.Wait(); fmt.Sprint(f.batches) != "[a be c d f g]" {
			f.Error(f.batches)
		}
	})
}

func TestCallerLeaves(t *testing.T) {
	for want, cfg := range map[fence.Verdict]Config[string]{
		fence.Unknown:    {},
		fence.Accepted:   {Grace: 2 * time.Second},
		fence.NotApplied: {Leave: func(*Call[string]) (fence.Verdict, error) { return fence.NotApplied, errTest }},
	} {
		run(t, cfg, func(f *fixture) {
			ctx, cancel := context.WithCancelCause(f.Context())
			f.submit(ctx, Call[string]{Value: "sent"}, want, map[fence.Verdict]error{fence.Unknown: ownership.ErrUnknown, fence.NotApplied: errTest}[want])
			f.submit(ctx, Call[string]{Value: "queued"}, fence.NotApplied, ownership.ErrNotHeld)
			f.submit(ctx, Call[string]{Value: "blocked", Size: Size{Rows: 8}}, fence.NotApplied, context.Canceled)
			cancel(ownership.ErrNotHeld)
		})
	}
}

func TestLifetimeReleasesCallers(t *testing.T) {
	run(t, Config[string]{}, func(f *fixture) {
		lifetime, cancel := context.WithCancel(f.Context())
		f.cfg.Lifetime = lifetime
		f.submit(f.Context(), Call[string]{}, fence.Unknown, ownership.ErrClosed)
		f.submit(f.Context(), Call[string]{}, fence.NotApplied, ownership.ErrClosed)
		cancel()
	})
}

func TestBreak(t *testing.T) {
	run(t, Config[string]{}, func(f *fixture) {
		f.submit(f.Context(), Call[string]{}, fence.Accepted, nil)
		f.submit(f.Context(), Call[string]{}, fence.NotApplied, errTest)
		f.Break(errTest)
		f.Break(fence.ErrStale)
		f.Break(errTest)
		f.submit(f.Context(), Call[string]{}, fence.Stale, fence.ErrStale)
	})
}

func TestFailedResolveCanBeSettledLater(t *testing.T) {
	run(t, Config[string]{}, func(f *fixture) {
		v, err := f.Submit(f.Context(), &Call[string]{Value: "lost"}, nil)
		if v != fence.Unknown || !errors.Is(err, errTest) {
			f.Fatal(v, err)
		}
		f.submit(f.Context(), Call[string]{}, fence.NotApplied, errTest)
		f.wg.Wait()
		f.resolvable.Store(true)
		if _, err := New(f.cfg).Settle(f.Context(), err); !errors.Is(err, ownership.ErrInvalid) {
			f.Errorf("another queue: %v", err)
		}
		if v, err := f.Settle(f.Context(), err); v != fence.Accepted {
			f.Error(v, err)
		}
	})
}

// A permanently unknown verdict that arrives as the caller leaves is returned, and Settle repeats it.
func TestVerdictWhileLeaving(t *testing.T) {
	run(t, Config[string]{}, func(f *fixture) {
		c := &Call[string]{}
		ctx, cancel := context.WithCancel(f.Context())
		time.AfterFunc(time.Millisecond, func() {
			f.Inspect(func(Stats) {
				cancel()
				f.finish(c, fence.Unknown, errTest)
			})
		})
		_, first := f.Submit(ctx, c, nil)
		if v, err := f.Settle(f.Context(), first); v != fence.Unknown || !errors.Is(first, errTest) || !errors.Is(err, errTest) {
			f.Error(v, first, err)
		}
	})
}

func TestCancelledStepTakesNoCalls(t *testing.T) {
	q := New(Config[string]{MaxBatch: Size{3, 100}})
	q.calls = []*Call[string]{{}}
	cancelled, cancel := context.WithCancel(t.Context())
	cancel()
	for _, q.lingerUntil = range []time.Time{time.Now().Add(time.Hour), {}} {
		if q.lingerFor = 2; len(q.nextBatch(cancelled)) != 0 {
			t.Error("a call was taken under a cancelled context")
		}
	}
	if len(q.nextBatch(t.Context())) != 1 {
		t.Error("the next step did not take the call")
	}
}
