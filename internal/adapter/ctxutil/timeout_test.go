package ctxutil

import (
	"testing"
	"testing/synctest"
	"time"
)

// isAnswered sends a request to a store that needs the given time.
func isAnswered(t *testing.T, timeout *Timeout, latency time.Duration) bool {
	ctx, end := timeout.Request(t.Context())
	defer end()
	select {
	case <-time.After(latency):
		return true
	case <-ctx.Done():
		return false
	}
}

func TestTimeoutDoublesUpToItsLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		timeout := NewTimeout(2 * time.Second)
		for _, want := range []time.Duration{2 * time.Second, 4 * time.Second, 8 * time.Second, 8 * time.Second} {
			began := time.Now()
			if isAnswered(t, timeout, time.Hour) || time.Since(began) != want {
				t.Fatalf("the request ended after %v, want a timeout after %v", time.Since(began), want)
			}
		}
		time.Sleep(64 * time.Second)
		if got := timeout.Next(); got != 2*time.Second {
			t.Errorf("after 64 s the timeout is %v, want 2s", got)
		}
	})
}

func TestSlowWritesFinishBetweenQuickReads(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		timeout := NewTimeout(2 * time.Second)
		for write := range 20 {
			if got := isAnswered(t, timeout, 3*time.Second); got != (write > 0) {
				t.Fatalf("write %d: answered = %v", write, got)
			}
			for range 100 {
				isAnswered(t, timeout, 100*time.Millisecond)
			}
		}
	})
}
