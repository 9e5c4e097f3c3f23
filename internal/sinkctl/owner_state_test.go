package sinkctl

import (
	"testing"
	"testing/synctest"
	"time"
)

// Monitor runs in its own goroutine, so it can read the status before the first call of Working has set a start time.
func TestSlowCallIsNotStalled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var s ownerState
		if s.isSlow() {
			t.Error("the partition is slow before its first call")
		}
		began := time.Now()
		s.Working()
		time.Sleep(slowAfter - time.Second)
		if s.isSlow() {
			t.Error("the call is slow too early")
		}
		time.Sleep(time.Hour)
		if status := s.status(); status.State != Running || !status.Since.Equal(began) {
			t.Errorf("the status is %+v", status)
		}
	})
}
