package supervise

import (
	"sync/atomic"
	"testing"
	"time"
)

func TestWaitForAVerdictIsNoStall(t *testing.T) {
	withMember(t, func(m member) {
		var waits atomic.Bool
		waits.Store(true)
		m.start(0)
		m.update(0, func(e *entry, _ time.Time) { e.awaitsVerdict = waits.Load })
		m.cancelled(0)
		time.Sleep(time.Minute)
		if r := m.Report(); !r.Normal() {
			m.Errorf("while the work waits for the backend: %+v", r)
		}
		waits.Store(false)
		time.Sleep(time.Minute)
		if c := m.condition(0); c.State != Stalled {
			m.Errorf("a minute after the verdict: %+v", c)
		}
	})
}

func TestSlowBackendMovesNothing(t *testing.T) {
	withMember(t, func(m member) {
		m.start(0)
		for try := range 100 {
			delay := m.attemptFailed(0, try+1, SlowBackend(errBroken)).delay
			time.Sleep(delay)
			if r := m.Report(); delay > time.Second || !r.Normal() {
				m.Fatalf("attempt %d waits for %v, and the report is %+v", try+1, delay, r)
			}
			m.attempting(0)
		}
	})
}

// silentUntilRefused runs a shard whose storage is silent until the member gives it up, and returns how long that took. The next owner
// then reports the given state.
func (m member) silentUntilRefused(next State) time.Duration {
	m.start(0)
	began := time.Now()
	for !m.Refuses(0) {
		time.Sleep(time.Second)
		m.Unanswered(0, StorageCall, time.Now())
		time.Sleep(time.Millisecond)
	}
	took := time.Since(began).Truncate(time.Second)
	m.stop(0)
	m.Observe([]Report{newReport(map[int]Condition{0: {State: next}})}, 1)
	time.Sleep(time.Minute)
	m.Observe(nil, 1)
	time.Sleep(5 * time.Minute)
	return took
}

func TestToleranceOfSilenceGrows(t *testing.T) {
	withMember(t, func(m member) {
		for _, want := range []time.Duration{18 * time.Second, 90 * time.Second, 6 * time.Minute, 24 * time.Minute} {
			if got := m.silentUntilRefused(Failing); got < want || got > want+3*time.Second {
				m.Fatalf("the shard was refused after %v, want %v", got, want)
			}
		}
	})
}

func TestMoveThatHelpsRaisesNoTolerance(t *testing.T) {
	withMember(t, func(m member) {
		first := m.silentUntilRefused(Starting)
		if second := m.silentUntilRefused(Running); second != first {
			m.Errorf("the shard was refused after %v, and then after %v", first, second)
		}
	})
}
