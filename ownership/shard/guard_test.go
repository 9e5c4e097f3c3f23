package shard_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tenure-go/tenure/internal/fencing/writeguard"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
	"github.com/tenure-go/tenure/ownership/shard"
)

// write stands for a fenced write with the given result.
func write(ctx context.Context, id string, v fence.Verdict, result error) error {
	_, err := writeguard.Write(ctx, writeguard.Operation{ID: id}, func() (fence.Verdict, error) { return v, result })
	return err
}

func writeAccepted(ctx context.Context, id string) error { return write(ctx, id, fence.Accepted, nil) }

func writeUnknown(ctx context.Context, id string) error {
	return write(ctx, id, fence.Unknown, ownership.ErrUnknown)
}

// start runs a request until it blocks. The result waits for its error.
func (l *loader) start(f func(context.Context) error) (wait func() error) {
	result := make(chan error, 1)
	go func() { result <- l.Do(l.Context(), 0, func(ctx context.Context, _ int32) error { return f(ctx) }) }()
	synctest.Wait()
	return func() error { return <-result }
}

func TestFailedWritesDiscardTheState(t *testing.T) {
	failures := []error{ownership.ErrUnknown, writeguard.ErrNotVisible, &fence.StaleError{}, writeguard.Unusable(errors.New("rival"))}
	withLoader(t, nil, func(l *loader) {
		state := int32(1)
		for range 25 {
			for _, failure := range failures {
				l.wantState(state)
				_ = l.start(func(context.Context) error { return fmt.Errorf("writing: %w", failure) })()
				l.wantState(state + 1)
				testutil.Must(l, l.start(func(ctx context.Context) error {
					_ = write(ctx, "", fence.Unknown, failure)
					return nil
				})())
				state += 2
			}
		}
		_ = l.start(func(ctx context.Context) error { return write(ctx, "", fence.NotApplied, context.Canceled) })()
		l.wantState(state)
		if m := l.Members()[0]; m.Refused != 0 {
			l.Errorf("clients that hang up made the member refuse its shard: %+v", m)
		}
	})
}

func TestWritesWaitUntilAnUnknownWriteIsSettled(t *testing.T) {
	settle := func(v fence.Verdict, result error) func(context.Context, error) {
		return func(_ context.Context, err error) { _ = writeguard.Settled(err, v, result) }
	}
	for name, c := range map[string]struct {
		then func(ctx context.Context, unknown error)
		kept bool
	}{
		"Accepted":     {settle(fence.Accepted, nil), true},
		"NotApplied":   {settle(fence.NotApplied, context.Canceled), true},
		"StillUnknown": {settle(fence.Unknown, ownership.ErrInvalid), false},
		"NotVisible":   {settle(fence.Accepted, writeguard.ErrNotVisible), false},
		"SecondSettle": {func(_ context.Context, err error) {
			err = writeguard.Settled(err, fence.Unknown, ownership.ErrUnknown)
			_ = writeguard.Settled(err, fence.Accepted, nil)
		}, true},
		"Repeated":       {func(ctx context.Context, _ error) { _ = write(ctx, "id", fence.Duplicate, nil) }, true},
		"RepeatNotSent":  {func(ctx context.Context, _ error) { _ = write(ctx, "id", fence.NotApplied, context.Canceled) }, false},
		"OtherOperation": {func(ctx context.Context, _ error) { _ = writeAccepted(ctx, "other") }, false},
	} {
		t.Run(name, func(t *testing.T) {
			withLoader(t, nil, func(l *loader) {
				l.wantState(1)
				began := time.Now()
				first := l.start(func(ctx context.Context) error {
					err := writeUnknown(ctx, "id")
					time.Sleep(time.Second)
					c.then(ctx, err)
					return nil
				})
				err := l.start(func(ctx context.Context) error { return writeAccepted(ctx, "") })()
				if took := time.Since(began); took != time.Second || (err == nil) != c.kept {
					l.Errorf("the other request's write returned %v after %v", err, took)
				}
				testutil.Must(l, first())
				l.wantState(map[bool]int32{true: 1, false: 2}[c.kept])
			})
		})
	}
}

func TestRequestsThatRepeatTheirWritesDoNotWaitForEachOther(t *testing.T) {
	withLoader(t, nil, func(l *loader) {
		l.wantState(1)
		var sent, failed sync.WaitGroup
		sent.Add(2)
		failed.Add(2)
		request := func(ctx context.Context) error {
			_, _ = writeguard.Write(ctx, writeguard.Operation{ID: "id"}, func() (fence.Verdict, error) {
				sent.Done()
				sent.Wait()
				return fence.Unknown, ownership.ErrUnknown
			})
			failed.Done()
			failed.Wait()
			return writeAccepted(ctx, "id")
		}
		first, second := l.start(request), l.start(request)
		testutil.Must(l, errors.Join(first(), second()))
		l.wantState(1)
	})
}

func TestTheWaitForAnUnsettledWriteEnds(t *testing.T) {
	withLoader(t, nil, func(l *loader) {
		l.wantState(1)
		endless := l.start(func(ctx context.Context) error {
			_ = writeUnknown(ctx, "")
			select {
			case <-ctx.Done():
				return nil
			case <-time.After(time.Hour):
				return errors.New("the request was not cancelled")
			}
		})
		err := l.start(func(ctx context.Context) error {
			ctx, cancel := context.WithTimeout(ctx, time.Second)
			defer cancel()
			return writeAccepted(ctx, "")
		})()
		if !errors.Is(err, context.DeadlineExceeded) {
			l.Errorf("a write with a deadline: %v", err)
		}
		if err := l.start(func(ctx context.Context) error { return writeAccepted(ctx, "") })(); !errors.Is(err, writeguard.ErrDiscarded) {
			l.Errorf("a write without a deadline: %v", err)
		}
		testutil.Must(l, endless())
		l.wantState(2)
	})
}

func TestOnlyRunningRequestsAreRefused(t *testing.T) {
	withLoader(t, nil, func(l *loader) {
		l.wantState(1)
		var detached context.Context
		testutil.Must(l, l.start(func(ctx context.Context) error {
			detached = context.WithoutCancel(ctx)
			return nil
		})())
		running := l.start(func(ctx context.Context) error {
			time.Sleep(time.Second)
			return writeAccepted(ctx, "")
		})
		_ = l.start(func(context.Context) error { return shard.ErrReload })()
		testutil.Must(l, writeAccepted(detached, ""))
		if err := running(); !errors.Is(err, writeguard.ErrDiscarded) {
			l.Errorf("a running request's write: %v", err)
		}
	})
}

func TestRequestsWriteDuringAMove(t *testing.T) {
	withLoader(t, nil, func(l *loader) {
		l.wantState(1)
		running := l.start(func(ctx context.Context) error {
			time.Sleep(3 * time.Second)
			return errors.Join(ctx.Err(), writeAccepted(ctx, ""))
		})
		testutil.Must(l, l.Drain(l.Context()))
		testutil.Must(l, running())
	})
}
