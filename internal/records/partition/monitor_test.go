package partition

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/tenure-go/tenure/internal/sharding/supervise"
	"github.com/tenure-go/tenure/ownership"
)

// watchedLoop is a Loop that records its reports of trouble.
type watchedLoop struct {
	*Loop
	t       *testing.T
	reports []ownership.TroubleEvent
}

func newWatchedLoop(t *testing.T, timing ownership.Timing) *watchedLoop {
	l := &watchedLoop{t: t}
	l.Loop = NewLoop(Config{
		Tenure:     ownership.NewDriver(ownership.DriverConfig{Resource: "in/0", Token: 1}).Tenure(),
		Supervisor: supervise.New(supervise.Partitions, timing.WithDefaults()),
		OnTrouble:  func(e ownership.TroubleEvent) { l.reports = append(l.reports, e) },
	})
	return l
}

func (l *watchedLoop) wantReportsAfter(wait time.Duration, want int) {
	l.t.Helper()
	time.Sleep(wait)
	l.checkHealth(time.Time{})
	if len(l.reports) != want {
		l.t.Fatalf("the reports are %+v, want %d", l.reports, want)
	}
}

func TestWaitForTheDatabaseDoesNotFollowTheTTL(t *testing.T) {
	for _, ttl := range []time.Duration{6 * time.Second, 15 * time.Second, time.Minute} {
		synctest.Test(t, func(t *testing.T) {
			l := newWatchedLoop(t, ownership.Timing{TTL: ttl})
			l.begin(working)
			l.wantReportsAfter(7*time.Second-time.Nanosecond, 0)
			l.wantReportsAfter(time.Nanosecond, 1)
		})
	}
}
