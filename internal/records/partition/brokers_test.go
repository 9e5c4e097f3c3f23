package partition

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/tenure-go/tenure/internal/sharding/supervise"
	"github.com/tenure-go/tenure/ownership"
)

func TestWaitForTheBrokersIsNoOutageOfTheDatabase(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newWatchedLoop(t, ownership.Timing{})
		l.begin(working)
		_ = l.AwaitBrokers(func() error {
			l.wantReportsAfter(time.Minute, 0)
			return nil
		})
		l.wantReportsAfter(supervise.MaxStorageSilence-time.Second, 0)
		l.wantReportsAfter(time.Second, 1)
	})
}
