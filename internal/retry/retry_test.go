package retry

import (
	"context"
	"errors"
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
