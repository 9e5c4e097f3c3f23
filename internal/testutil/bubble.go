package testutil

import (
	"testing"
	"testing/synctest"
	"time"
)

// Bubble runs a test in virtual time, where a stalled machine cannot end a TTL or a timeout. Its fakes must use no sockets.
// Unlike [synctest.Test], it lets time pass after the last clean-up, because the drivers' goroutines outlive their clients.
func Bubble(t *testing.T, test func(*testing.T)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		t.Cleanup(func() { time.Sleep(time.Minute) })
		test(t)
	})
}
