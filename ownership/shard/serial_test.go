package shard_test

import (
	"context"
	"errors"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tenure-go/tenure/internal/fencing/writeguard"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/shard"
)

// startKey runs a call of DoKey until it blocks. The result waits for its error.
func (l *loader) startKey(ctx context.Context, key string, f func(context.Context, int32) error) (wait func() error) {
	result := make(chan error, 1)
	go func() { result <- l.DoKey(ctx, key, f) }()
	synctest.Wait()
	return func() error { return <-result }
}

func sleeping(d time.Duration) func(context.Context, int32) error {
	return func(context.Context, int32) error {
		time.Sleep(d)
		return nil
	}
}

func (l *loader) mustNotRun(context.Context, int32) error {
	l.Error("the function ran")
	return nil
}

func TestCallsForOneKeyTakeTurnsInOrder(t *testing.T) {
	withLoader(t, nil, func(l *loader) {
		l.wantState(1)
		began := time.Now()
		var mu sync.Mutex
		var order []int
		var last func() error
		for i := range 5 {
			last = l.startKey(l.Context(), "a", func(context.Context, int32) error {
				time.Sleep(time.Second)
				mu.Lock()
				defer mu.Unlock()
				order = append(order, i)
				return nil
			})
		}
		testutil.Must(l, l.DoKey(l.Context(), "b", sleeping(0)))
		if took := time.Since(began); took != 0 {
			l.Errorf("another key waited for %v", took)
		}
		testutil.Must(l, last())
		if took := time.Since(began); took != 5*time.Second || !slices.Equal(order, []int{0, 1, 2, 3, 4}) {
			l.Errorf("the calls ran in the order %v, and took %v", order, took)
		}
	})
}

func TestACallThatStopsWaitingDoesNotRun(t *testing.T) {
	withLoader(t, nil, func(l *loader) {
		l.wantState(1)
		began := time.Now()
		ctx, cancel := context.WithTimeout(l.Context(), time.Second)
		defer cancel()
		l.startKey(l.Context(), "a", sleeping(5*time.Second))
		impatient := l.startKey(ctx, "a", l.mustNotRun)
		patient := l.startKey(l.Context(), "a", sleeping(0))
		for _, err := range []error{impatient(), l.DoKey(ctx, "idle", l.mustNotRun)} {
			if !errors.Is(err, shard.ErrUnavailable) || !errors.Is(err, context.DeadlineExceeded) || time.Since(began) != time.Second {
				l.Errorf("got %v after %v", err, time.Since(began))
			}
		}
		if err := patient(); err != nil || time.Since(began) != 5*time.Second {
			l.Errorf("the next call returned %v after %v", err, time.Since(began))
		}
	})
}

func TestCloseEndsTheWaitForATurn(t *testing.T) {
	withLoader(t, nil, func(l *loader) {
		l.wantState(1)
		began := time.Now()
		l.startKey(l.Context(), "a", sleeping(5*time.Second))
		waiting := l.startKey(l.Context(), "a", l.mustNotRun)
		var closing sync.WaitGroup
		defer closing.Wait()
		closing.Go(func() { _ = l.Close(l.Context()) })
		if err := waiting(); !errors.Is(err, shard.ErrUnavailable) || !errors.Is(err, ownership.ErrClosed) || time.Since(began) != 0 {
			l.Errorf("got %v after %v", err, time.Since(began))
		}
	})
}

func TestOnlyTheTenureCancelsARunningCall(t *testing.T) {
	type key struct{}
	withLoader(t, nil, func(l *loader) {
		l.wantState(1)
		ctx, cancel := context.WithTimeout(context.WithValue(l.Context(), key{}, "value"), time.Second)
		defer cancel()
		time.AfterFunc(time.Minute, l.store.Cut)
		defer l.store.Heal()
		err := l.DoKey(ctx, "a", func(ctx context.Context, _ int32) error {
			if _, limited := ctx.Deadline(); limited || ctx.Value(key{}) != "value" {
				l.Error("the context has the caller's deadline, or lacks its values")
			}
			<-ctx.Done()
			return context.Cause(ctx)
		})
		if !errors.Is(err, ownership.ErrNotHeld) {
			l.Errorf("the context ended with %v", err)
		}
	})
}

func TestTheNextTurnGetsANewState(t *testing.T) {
	withLoader(t, nil, func(l *loader) {
		for i, failure := range []error{shard.ErrReload, ownership.ErrUnknown, writeguard.ErrNotVisible, nil} {
			l.wantState(int32(i + 1))
			go func() {
				defer func() { _ = recover() }()
				_ = l.DoKey(l.Context(), "a", func(context.Context, int32) error {
					time.Sleep(time.Second)
					if failure == nil {
						panic("boom")
					}
					return failure
				})
			}()
			synctest.Wait()
			testutil.Must(l, l.DoKey(l.Context(), "a", func(_ context.Context, state int32) error {
				if state != int32(i+2) {
					l.Errorf("after %v, the next call got state %d", failure, state)
				}
				return nil
			}))
		}
	})
}

func TestNestedDoKeyIsRefused(t *testing.T) {
	withLoader(t, nil, func(l *loader) {
		var detached context.Context
		testutil.Must(l, l.DoKey(l.Context(), "a", func(ctx context.Context, _ int32) error {
			detached = context.WithoutCancel(ctx)
			ctx, cancel := context.WithTimeout(ctx, time.Second)
			defer cancel()
			for _, key := range []string{"a", "b"} {
				if err := l.DoKey(ctx, key, l.mustNotRun); !errors.Is(err, ownership.ErrInvalid) {
					l.Errorf("key %s: %v", key, err)
				}
			}
			return nil
		}))
		testutil.Must(l, l.DoKey(detached, "a", sleeping(0)))
		var none context.Context
		for _, err := range []error{l.DoKey(none, "a", l.mustNotRun), l.DoKey(l.Context(), "a", nil)} {
			if !errors.Is(err, ownership.ErrInvalid) {
				l.Errorf("a nil argument: %v", err)
			}
		}
	})
}
