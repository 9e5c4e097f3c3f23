package retry

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

func TestBackoffDoublesUpToMax(t *testing.T) {
	b := Backoff{Min: time.Second, Max: 5 * time.Second}
	for range 100 {
		for _, seconds := range []time.Duration{1, 2, 4, 5, 5} {
			if d, ceiling := b.Next(), seconds*time.Second; d < ceiling/2 || d > ceiling {
				t.Fatalf("delay %v, want %v to %v", d, ceiling/2, ceiling)
			}
		}
		b.Reset()
	}
}

func TestZeroBackoffDoesNotSpin(t *testing.T) {
	if d := new(Backoff).Next(); d <= 0 {
		t.Fatalf("delay %v, want a positive one", d)
	}
}

func TestJitterSpreadsDelays(t *testing.T) {
	var delays []time.Duration
	for range 1000 {
		delays = append(delays, Jitter(time.Second))
	}
	shortest := slices.Min(delays)
	longest := slices.Max(delays)
	if shortest < 500*time.Millisecond || longest > 1500*time.Millisecond || longest-shortest < 900*time.Millisecond {
		t.Errorf("the delays range from %v to %v, want about 0.5 to 1.5 s", shortest, longest)
	}
}

func TestSleepReturnsTheCause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cause := errors.New("shutdown")
		ctx, cancel := context.WithTimeoutCause(t.Context(), time.Minute, cause)
		defer cancel()
		if err := Sleep(ctx, time.Second); err != nil {
			t.Fatal(err)
		}
		if err := Sleep(ctx, time.Hour); err != cause {
			t.Fatalf("got %v, want %v", err, cause)
		}
	})
}
