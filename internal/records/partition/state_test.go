package partition

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/tenure-go/tenure/internal/records/sinkctl"
)

// sinkTarget has only a Kind.
type sinkTarget struct{ Target }

func (sinkTarget) Kind() sinkctl.Kind { return sinkctl.Kind{} }

// The monitor runs in its own goroutine, so it can read the status before the first step has set a start time.
func TestSlowCallIsNotStalled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := Loop{Target: sinkTarget{}}
		if l.isSlow(l.snapshot()) {
			t.Error("the partition is slow before its first call")
		}
		began := time.Now()
		l.Writing()
		time.Sleep(slowAfter - time.Second)
		if l.isSlow(l.snapshot()) {
			t.Error("the call is slow too early")
		}
		time.Sleep(time.Hour)
		if status := l.status(0, call{}); status.State != sinkctl.Running || !status.Since.Equal(began) {
			t.Errorf("the status is %+v", status)
		}
	})
}
