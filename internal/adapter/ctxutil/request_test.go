package ctxutil

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

func TestNextRequestRestartsOnlyTheRequestTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		caller, cancel := context.WithTimeout(t.Context(), 4*time.Second)
		defer cancel()
		request, cancel := WithRequestTimeout(caller, 2*time.Second)
		defer cancel()
		derived, cancel := context.WithCancel(request)
		defer cancel()
		wantRemaining := func(ctx context.Context, want time.Duration) {
			t.Helper()
			next, cancel := NextRequest(ctx)
			defer cancel()
			if deadline, _ := next.Deadline(); time.Until(deadline) != want {
				t.Errorf("the next request has %v, want %v", time.Until(deadline), want)
			}
		}

		time.Sleep(time.Second)
		wantRemaining(request, 2*time.Second)
		wantRemaining(derived, time.Second)
		wantRemaining(caller, 3*time.Second)
		time.Sleep(2 * time.Second)
		wantRemaining(request, time.Second)
	})
}
