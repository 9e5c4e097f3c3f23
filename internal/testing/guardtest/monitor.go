package guardtest

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tenure-go/tenure/internal/base/retry"
	"github.com/tenure-go/tenure/internal/base/storewatch"
	"github.com/tenure-go/tenure/internal/testing/outage"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership/fence"
)

// successes returns how many successes a call reports to its monitor.
func successes(t testing.TB, call func(context.Context) error) int32 {
	t.Helper()
	var count atomic.Int32
	ctx, monitor := storewatch.NewMonitor(t.Context(), storewatch.Callbacks{OnSuccess: func() { count.Add(1) }})
	defer monitor.Close()
	testutil.Must(t, call(ctx))
	return count.Load()
}

// IsNoSuccess checks that a takeover or read reports no success.
func IsNoSuccess(t testing.TB, call func(context.Context) error) {
	t.Helper()
	if n := successes(t, call); n != 0 {
		t.Errorf("the call has reported %d successes", n)
	}
}

// CountsAsSuccess checks that an accepted write reports a success.
func CountsAsSuccess(t testing.TB, write Write) {
	t.Helper()
	n := successes(t, func(ctx context.Context) error {
		_, err := write(ctx)
		return err
	})
	if n != 1 {
		t.Errorf("an accepted write has reported %d successes", n)
	}
}

// SettlingCountsAsSuccess checks that settle reports a success if it finds that the failed write was accepted.
func SettlingCountsAsSuccess(t testing.TB, write Write, settle func(context.Context, error) (fence.Verdict, error)) {
	t.Helper()
	verdict, err := write(t.Context())
	if err == nil {
		t.Fatalf("the write has nothing to settle: %v", verdict)
	}
	CountsAsSuccess(t, func(ctx context.Context) (fence.Verdict, error) { return settle(ctx, err) })
}

// ReachesLimit checks that work which repeats a failing call, and ignores its errors, is noticed in time. It takes over 30 s.
func ReachesLimit(t testing.TB, call func(context.Context) error) {
	t.Helper()
	errLimit := errors.New("the limit was reached")
	ctx, giveUp := context.WithCancelCause(t.Context())
	defer giveUp(nil)
	ctx, cancel := context.WithTimeout(ctx, outage.ReplacedIn)
	defer cancel()
	ctx, monitor := storewatch.NewMonitor(ctx, storewatch.Callbacks{OnLimit: func(storewatch.Failure) { giveUp(errLimit) }})
	defer monitor.Close()
	monitor.Started()
	began := time.Now()
	var last error
	for ctx.Err() == nil {
		last = call(ctx)
		_ = retry.Sleep(ctx, time.Second)
	}
	if took := time.Since(began); context.Cause(ctx) != errLimit || took < storewatch.Limit {
		t.Errorf("the work ended after %v with %v; its last error was %v", took, context.Cause(ctx), last)
	}
}
