package shard_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/memory"
	"github.com/tenure-go/tenure/ownership/shard"
)

// loader has one shard, whose state is the number of its load.
type loader struct {
	*testing.T
	*shard.Stateful[int32]
	store          *memory.Store
	loads, unloads atomic.Int32
}

func withLoader(t *testing.T, work func(context.Context, int, int32) error, test func(*loader)) {
	synctest.Test(t, func(t *testing.T) {
		l := &loader{T: t, store: memory.NewStore(memory.StoreOptions{})}
		backend, err := memory.Shards(l.store, "a")
		testutil.Must(t, err)
		l.Stateful, err = shard.JoinStateful(t.Context(), backend, shard.Config{Name: "set", Size: 1}, shard.Lifecycle[int32]{
			Load: func(context.Context, int, *ownership.Tenure) (int32, error) {
				if l.loads.Load() != l.unloads.Load() {
					t.Error("Load runs before the previous state was unloaded")
				}
				return l.loads.Add(1), nil
			},
			Work: work,
			Unload: func(context.Context, int, int32) error {
				l.unloads.Add(1)
				return nil
			},
		})
		testutil.Must(t, err)
		test(l)
		testutil.Must(t, l.Close(t.Context()))
		if l.loads.Load() != l.unloads.Load() {
			t.Errorf("%d loads and %d unloads", l.loads.Load(), l.unloads.Load())
		}
	})
}

func (l *loader) wantState(want int32) {
	l.Helper()
	testutil.Must(l, l.Do(l.Context(), 0, func(_ context.Context, state int32) error {
		if state != want {
			return fmt.Errorf("state %d, want %d", state, want)
		}
		return nil
	}))
}

func TestRequestsDiscardTheState(t *testing.T) {
	withLoader(t, nil, func(l *loader) {
		_ = l.Do(l.Context(), 0, func(context.Context, int32) error { return errors.New("bad input") })
		l.wantState(1)
		for state := range int32(100) {
			func() {
				defer func() { _ = recover() }()
				_ = l.Do(l.Context(), 0, func(context.Context, int32) error { panic("boom") })
				l.Error("the panic did not reach the caller")
			}()
			l.wantState(state + 2)
		}
		if s := l.Statuses()[0]; s.State == shard.Failing {
			l.Errorf("panics count as failures: %v", s)
		}
		for state := range int32(100) {
			_ = l.Do(l.Context(), 0, func(context.Context, int32) error { return fmt.Errorf("writing: %w", shard.ErrReload) })
			l.wantState(state + 102)
		}
		if s := l.Statuses()[0]; s.State != shard.Failing || !strings.HasPrefix(s.Error, "writing") {
			l.Errorf("after 10 s of reloads: %v", s)
		}
		if m := l.Members()[0]; !strings.HasPrefix(m.Error, "writing") {
			l.Errorf("the member has no error: %+v", m)
		}
		time.Sleep(10 * time.Second)
		if s := l.Statuses()[0]; s.State != shard.Running {
			l.Errorf("after the recovery: %v", s)
		}
	})
}

func TestFailedWorkLoadsAgainAfterItsRequests(t *testing.T) {
	work := func(_ context.Context, _ int, state int32) error {
		if state == 1 {
			time.Sleep(time.Second)
			panic("boom")
		}
		return nil
	}
	withLoader(t, work, func(l *loader) {
		testutil.Must(l, l.Do(l.Context(), 0, func(context.Context, int32) error {
			time.Sleep(5 * time.Second)
			if l.unloads.Load() > 0 {
				return errors.New("the state was unloaded during a request")
			}
			return nil
		}))
		l.wantState(2)
	})
}

func TestAnEndlessRequestDoesNotBlockAReload(t *testing.T) {
	withLoader(t, nil, func(l *loader) {
		l.wantState(1)
		go l.Do(l.Context(), 0, func(ctx context.Context, _ int32) error {
			<-ctx.Done()
			return nil
		})
		synctest.Wait()
		_ = l.Do(l.Context(), 0, func(context.Context, int32) error { return shard.ErrReload })
		l.wantState(2)
		time.Sleep(10 * time.Second)
		if status := l.Statuses()[0]; status.State != shard.Running || status.Token != 1 || l.Members()[0].Refused != 0 {
			l.Errorf("got %#v", status)
		}
	})
}

func TestStateIsLoadedAgainAfterDoubt(t *testing.T) {
	withLoader(t, nil, func(l *loader) {
		l.wantState(1)
		l.store.Cut()
		time.Sleep(ttl - time.Second/2) // Past the safe deadline.
		time.AfterFunc(time.Millisecond, l.store.Heal)
		l.wantState(2)
	})
}

func TestCloseEndsWaits(t *testing.T) {
	withLoader(t, nil, func(l *loader) {
		l.wantState(1)
		testutil.Must(l, l.RequestDrain(l.Context(), l.Owner())) // Unlike Drain, it is no shutdown, so requests keep waiting.
		time.Sleep(5 * time.Second)
		waits := make(chan error)
		go func() { waits <- l.Do(l.Context(), 0, func(context.Context, int32) error { return nil }) }()
		go func() {
			_, err := l.Await(l.Context(), 0, 1)
			waits <- err
		}()
		time.Sleep(time.Minute)
		before := l.store.Counts()[memory.OpPeekSession]
		time.Sleep(time.Minute)
		if rate := (l.store.Counts()[memory.OpPeekSession] - before) / 60; rate > 3 {
			l.Errorf("a long wait costs %d reads a second", rate)
		}
		testutil.Must(l, l.Close(l.Context()))
		for range 2 {
			if err := <-waits; !errors.Is(err, shard.ErrUnavailable) || !errors.Is(err, ownership.ErrClosed) {
				l.Errorf("got %v", err)
			}
		}
	})
}

func TestDrainWithoutABackend(t *testing.T) {
	withFleet(t, 4, func(f *fleet) {
		a := f.join("a", shard.Config{})
		f.want(time.Second, counts{"a": 4})
		a.store.Cut()
		if err := a.Drain(f.Context()); !errors.Is(err, ownership.ErrUnknown) || errors.Is(err, ownership.ErrDraining) {
			f.Errorf("Drain: %v", err)
		}
	})
}
