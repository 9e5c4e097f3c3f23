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
		Linger(t)
		test(t)
	})
}

// Linger lets an hour of virtual time pass after the clean-ups that are registered later, so that the drivers' goroutines end.
// A minute is too short. While nodes are down, a closed gocql session chooses at random between stopping and another round of
// reconnecting, and each round takes 3 s for each node.
func Linger(t testing.TB) {
	t.Cleanup(func() { time.Sleep(time.Hour) })
}
