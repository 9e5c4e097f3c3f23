package partition

import (
	"cmp"
	"time"

	"github.com/tenure-go/tenure/internal/quarantine"
	"github.com/tenure-go/tenure/internal/sinkctl"
)

// slowAfter is how long a call may run before the status says since when. An operator's request then interrupts it.
const slowAfter = 15 * time.Second

// step is what a Loop is doing.
type step uint8

const (
	waiting step = iota // for a retry, an operator or the quarantine
	polling             // for records
	working             // in a takeover or a write
	stopped             // The tenure is not held.
)

// state is what the status describes. It outlives the attempts, so that a partition that keeps failing has one status, instead
// of one per attempt.
type state struct {
	position *sinkctl.Position // nil until it has been read
	change   *sinkctl.Change
	reset    *sinkctl.Reset
	orders   sinkctl.Orders // that the Loop obeys
	hold     quarantine.Hold
	failure  *failure
	// active is set once this tenure has started the Target, obeyed a pause or decided a request. Until then the previous owner's
	// status stays published, so that a quarantine remains visible.
	active bool

	step        step
	since       time.Time // when the step began, or last moved the position
	unanswered  time.Time // when the monitor last found that the database does not respond to the step, or zero
	interrupted time.Time // when an operator's orders stopped the attempt, or zero
}

// failure describes the attempts that keep failing at the current position.
type failure struct {
	cause  string
	record *int64
	bad    bool // The record is the cause.
}

func (s *state) begin(next step) {
	s.step = next
	s.since = time.Now()
	s.unanswered = time.Time{}
}

// moveTo takes a stored position. Progress ends a failure, and a long batch that commits is not slow.
func (s *state) moveTo(to sinkctl.Position) {
	if was := s.position; was != nil && (was.Next != to.Next || was.TopicID != to.TopicID) {
		s.failure = nil
		s.begin(s.step)
	}
	s.position = &to
}

func (s state) hasOutage() bool { return !s.unanswered.IsZero() }

// fatalRecord returns the offset of the next record if the quarantine knows that it crashes the process, or nil.
func (s state) fatalRecord() *int64 {
	if fatal := s.hold.Record; fatal.Next > 0 && fatal.From == s.position.Next {
		return new(fatal.Next - 1)
	}
	return nil
}

func (l *Loop) snapshot() state {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.state
}

// update changes the state, and wakes the monitor.
func (l *Loop) update(change func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	change()
	l.changed.Notify()
}

func (l *Loop) begin(next step) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.state.begin(next)
}

// Loaded takes the position that the Target has read, and the change of the log that blocks it, or nil.
func (l *Loop) Loaded(at sinkctl.Position, change *sinkctl.Change) {
	l.update(func() {
		if l.change != nil { // The failures were those of the block.
			l.failure = nil
		}
		l.change = change
		l.moveTo(at)
	})
}

// SetReset takes nil if there is none.
func (l *Loop) SetReset(r *sinkctl.Reset) { l.update(func() { l.reset = r }) }

// Position returns the last stored position, which is zero until it has been read.
func (l *Loop) Position() sinkctl.Position {
	return *cmp.Or(l.snapshot().position, &sinkctl.Position{})
}

// NextToRead returns the offset from which lag is counted. The stored offset of a recreated topic would hide the lag.
func (l *Loop) NextToRead(fallback int64) int64 {
	switch s := l.snapshot(); {
	case s.change != nil:
		return s.change.Next
	case s.position != nil:
		return s.position.Next
	}
	return fallback
}

// isSlow leaves an operator time to skip a Worker's record before the watchdog ends the tenure.
func (l *Loop) isSlow(s state) bool {
	limit := slowAfter
	if l.Target.Kind().Worker && l.Timing.Stall > 0 {
		limit = min(limit, l.Timing.Stall/2)
	}
	return s.step == working && time.Since(s.since) >= limit
}

// status returns what to publish, without the token. State is "" if there is nothing to say yet. current is as in Target.Activity.
func (l *Loop) status(current *int64) sinkctl.Status {
	s := l.snapshot()
	status := sinkctl.Status{Position: s.position, Change: s.change, Reset: s.reset, Kind: l.Target.Kind()}
	if s.hasOutage() || l.isSlow(s) {
		status.Since = s.since.UTC().Truncate(time.Second)
		status.Record = current
	}
	switch {
	case s.orders.IsPaused():
		status.State = sinkctl.Paused
		status.SeekPause = s.orders.SeekPause
		status.ObeysPause = s.orders.Paused
		status.Record = cmp.Or(s.failure, &failure{}).record
	case s.hold.Err() != nil:
		status.State = sinkctl.Blocked
		status.Cause = "the partition keeps crashing its process"
		status.Quarantine = s.hold.Until
		status.Record = s.fatalRecord()
	case !s.interrupted.IsZero() && time.Since(s.interrupted) >= l.Timing.Drain:
		status.State = sinkctl.Stalled
	case s.hasOutage():
		status.State = sinkctl.Failing
		status.Cause = errNoResponse.Error()
	case s.change != nil:
		status.State = sinkctl.Blocked
	case s.failure != nil:
		status.State = sinkctl.Failing
		if s.failure.bad {
			status.State = sinkctl.Blocked
		}
		status.Record = cmp.Or(s.failure.record, status.Record)
		status.Cause = s.failure.cause
	case s.active && s.step == stopped:
		status.State = sinkctl.Stopped
	case s.active, l.isSlow(s):
		status.State = sinkctl.Running
	}
	return status
}
