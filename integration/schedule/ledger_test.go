//go:build linux

package schedule_test

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/schedule"
)

// ledger notes the runs of all replicas in the test's own process.
type ledger struct {
	t    testing.TB
	mu   sync.Mutex
	runs map[string][]time.Time // The ticks of each job, in the order of their runs.
}

func newLedger(t testing.TB) *ledger { return &ledger{t: t, runs: map[string][]time.Time{}} }

// job returns a job that notes its ticks. An interrupted run is not noted, because its tick must run again.
// A test can stop the job after a run has noted its tick and before it returns. Without ShutdownGrace, that tick would run again.
func (l *ledger) job(name string, ticks schedule.Schedule) schedule.Job {
	note := func(ctx context.Context, _ *ownership.Tenure, tick time.Time) error {
		l.mu.Lock()
		defer l.mu.Unlock()
		if ctx.Err() == nil {
			l.runs[name] = append(l.runs[name], tick)
		}
		return nil
	}
	return schedule.Job{Name: name, Schedule: ticks, Run: note, ShutdownGrace: patience}
}

func (l *ledger) ticks(name string) []time.Time {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.runs[name])
}

// awaitTicks waits until each job has run count ticks that are still in the future.
func (l *ledger) awaitTicks(count int, names ...string) {
	l.t.Helper()
	now := time.Now()
	for _, name := range names {
		testutil.Await(l.t, patience, func() error {
			later := slices.DeleteFunc(l.ticks(name), func(tick time.Time) bool { return !tick.After(now) })
			if len(later) < count {
				return fmt.Errorf("%s has run %d ticks after %v, want %d", name, len(later), now, count)
			}
			return nil
		})
	}
}

// wantNoRepeat checks that the ticks of each job strictly increase.
func (l *ledger) wantNoRepeat(names ...string) {
	l.t.Helper()
	for _, name := range names {
		ticks := l.ticks(name)
		for i := 1; i < len(ticks); i++ {
			if !ticks[i].After(ticks[i-1]) {
				l.t.Errorf("%s ran tick %v after tick %v", name, ticks[i], ticks[i-1])
			}
		}
	}
}

func (l *ledger) wantOneRun(names ...string) {
	l.t.Helper()
	for _, name := range names {
		if ticks := l.ticks(name); len(ticks) != 1 {
			l.t.Errorf("%s ran the ticks %v, want one run", name, ticks)
		}
	}
}
