package partition

import (
	"errors"
	"time"

	"github.com/tenure-go/tenure/internal/records/sinkctl"
	"github.com/tenure-go/tenure/ownership"
)

// lateTimers is the delay that the status shows, until it has fallen to half. Each change lengthens the claims log.
const lateTimers = 30 * time.Second

func (l *Loop) checkTimers() {
	delay := l.TimerDelay()
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case delay < lateTimers/2:
		l.timersLate = time.Time{}
	case delay >= lateTimers && l.timersLate.IsZero():
		l.timersLate = time.Now().UTC().Truncate(time.Second)
	}
}

// longCatchUp is how long missed periods may fire before the hooks and the status name them. It is also the time between two reports.
const longCatchUp = 10 * time.Second

// catchUp describes the commits in which OnTimer has set an overdue timer, since the partition last had no due timer.
type catchUp struct{ first, last, reported time.Time }

// isLong reports whether such commits have delayed the records for long, and continue.
func (c catchUp) isLong() bool {
	return c.last.Sub(c.first) >= longCatchUp && time.Since(c.last) < longCatchUp
}

// Fired follows a commit of timers, which is progress although it moves no position.
func (l *Loop) Fired(setOverdueTimer bool) {
	l.mu.Lock()
	l.failure = nil
	l.state.begin(l.step)
	if setOverdueTimer {
		l.catchUp.last = time.Now()
		if l.catchUp.first.IsZero() {
			l.catchUp.first = l.catchUp.last
		}
	}
	l.mu.Unlock()
	l.succeeded()
}

// NoTimersDue records that no timer precedes the next batch of records.
func (l *Loop) NoTimersDue() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.catchUp = catchUp{}
}

// reportMissedPeriods does not use Report, because the next commit of timers would then count as a recovery.
func (l *Loop) reportMissedPeriods() {
	c := l.snapshot().catchUp
	if !c.isLong() || time.Since(c.reported) < longCatchUp {
		return
	}
	l.update(func() { l.catchUp.reported = time.Now() })
	event := l.event(ownership.TroubleWaiting, errors.New(sinkctl.MissedPeriodsAdvice(l.Group, l.Inputs[0])))
	event.Waited = time.Since(c.first)
	l.OnTrouble(event)
}
