package testutil

import (
	"errors"
	"testing"
	"time"
)

// The pause between two checks grows with the time that a check takes, so that polling puts little load on a server.
const (
	minPause    = 10 * time.Millisecond
	maxPause    = 100 * time.Millisecond
	pauseFactor = 10
)

// Poll calls check until it returns nil or the limit has passed, and returns its last result. The last call starts after
// the limit, so a stalled test process does not fail on an old result. Poll also works in virtual time.
func Poll(limit time.Duration, check func() error) error {
	deadline := time.Now().Add(limit)
	for {
		start := time.Now()
		err := check()
		if err == nil || !start.Before(deadline) {
			return err
		}
		pause := pauseFactor * time.Since(start)
		time.Sleep(min(max(pause, minPause), maxPause))
	}
}

// Await waits until check returns nil. After the limit, it ends the test with the last error.
func Await(t testing.TB, limit time.Duration, check func() error) {
	t.Helper()
	if err := Poll(limit, check); err != nil {
		t.Fatalf("timed out after %v: %v", limit, err)
	}
}

// Until waits for a condition, which what describes. After the limit, it ends the test.
func Until(t testing.TB, limit time.Duration, what string, condition func() bool) {
	t.Helper()
	unmet := errors.New("waiting until " + what)
	Await(t, limit, func() error {
		if !condition() {
			return unmet
		}
		return nil
	})
}
