// Package guardtest checks that a fence's writer uses the guard of its request, and reports to the monitor of a leader or job.
package guardtest

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tenure-go/tenure/internal/fencing/writeguard"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership/fence"
	"github.com/tenure-go/tenure/ownership/fence/fencetest"
)

// Write makes one valid write.
type Write func(context.Context) (fence.Verdict, error)

// discards reports whether a request discards its state.
func discards(t testing.TB, request func(context.Context)) bool {
	var discarded atomic.Bool
	ctx, r := writeguard.New(time.Minute, func(error) { discarded.Store(true) }).Begin(t.Context())
	request(ctx)
	r.End()
	return discarded.Load()
}

// Refused checks that a discarded state cannot write.
func Refused(t testing.TB, write Write) {
	t.Helper()
	guard := writeguard.New(time.Minute, func(error) {})
	ctx, r := guard.Begin(t.Context())
	defer r.End()
	guard.Discard(nil)
	if v, err := write(ctx); v != fence.NotApplied || !errors.Is(err, writeguard.ErrDiscarded) {
		t.Errorf("a write from a discarded state: %v, %v", v, err)
	}
}

// Discards checks that a request discards its state if it ignores the failure of write.
func Discards(t testing.TB, write Write) {
	t.Helper()
	var err error
	if !discards(t, func(ctx context.Context) { _, err = write(ctx) }) {
		t.Errorf("the state was kept after the error %v", err)
	}
}

// Settles checks that a request keeps its state if it settles the failure of write. settle gets another context.
func Settles(t testing.TB, write Write, settle func(context.Context, error) (fence.Verdict, error)) {
	t.Helper()
	discarded := discards(t, func(ctx context.Context) {
		v, err := write(ctx)
		if !writeguard.MayHaveApplied(err) {
			t.Fatalf("the write has nothing to settle: %v, %v", v, err)
		}
		if v, err = settle(t.Context(), err); writeguard.MayHaveApplied(err) {
			t.Fatalf("the write was not settled: %v, %v", v, err)
		}
	})
	if discarded {
		t.Error("the state was discarded after its write was settled")
	}
}

// Run makes all checks on a fence with operation ids. Without Strike, it leaves out those of unknown outcomes.
func Run(t testing.TB, place *fencetest.Place) {
	stamp := fence.Stamp{Resource: "guardtest", Owner: "owner", Token: 1}
	w, err := place.TakeOver(t.Context(), stamp)
	testutil.Must(t, err)
	write := func(ctx context.Context) (fence.Verdict, error) { return w.Write(ctx, "", "effect") }
	Refused(t, write)
	CountsAsSuccess(t, write)

	if place.Strike != nil {
		interrupted := func(operation string) Write {
			return func(ctx context.Context) (fence.Verdict, error) { return interrupt(ctx, place, w, operation) }
		}
		Settles(t, interrupted("settled"), w.Settle)
		SettlingCountsAsSuccess(t, interrupted("monitored"), w.Settle)
		Discards(t, interrupted("ignored"))
		if discards(t, func(ctx context.Context) {
			_, _ = interrupt(ctx, place, w, "repeated")
			_, err := w.Write(ctx, "repeated", "effect")
			testutil.Must(t, err)
		}) {
			t.Error("the state was discarded after its operation was repeated")
		}
	}

	IsNoSuccess(t, func(ctx context.Context) error {
		_, err := place.TakeOver(ctx, stamp)
		return err
	})
	Discards(t, write)
}

// interrupt cancels a write while its answer is held back.
func interrupt(ctx context.Context, place *fencetest.Place, w fencetest.Writer, operation string) (fence.Verdict, error) {
	if v, err := w.Write(ctx, "", "effect"); err != nil { // This resolves any earlier write, which the fault would hit.
		return v, err
	}
	strike := place.Strike(1, -1, fencetest.HoldAnswer)
	defer strike.Release()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	go func() {
		select {
		case <-strike.Hit:
			cancel()
		case <-ctx.Done():
		}
	}()
	return w.Write(ctx, operation, "effect")
}
