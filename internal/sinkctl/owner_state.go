package sinkctl

import (
	"cmp"
	"sync"
	"time"

	"github.com/tenure-go/tenure/internal/quarantine"
	"github.com/tenure-go/tenure/internal/wake"
	"github.com/tenure-go/tenure/ownership"
)

const (
	// slowAfter is how long a call may run before the status says since when. An operator's request then interrupts it.
	slowAfter = 15 * time.Second
	// healthyAfter is how long a partition must wait for records before an earlier failure counts as ended.
	healthyAfter = 3 * time.Second
)

// ownerState is what a partition is doing under one tenure. It outlives the retries of Work, so that a partition that keeps
// failing has one status, instead of one per attempt.
type ownerState struct {
	token   ownership.Token
	timing  ownership.Timing
	changed wake.Signal

	mu          sync.Mutex
	position    *Position // nil until it has been read
	change      *Change
	current     *int64 // the offset of the record that a Worker is processing, if that is known
	failure     failure
	kind        Kind
	seekPause   string
	paused      bool
	hold        quarantine.Hold
	reset       *Reset
	isOpen      bool // records are being fetched
	hasRun      bool // the partition was open, paused or moved; otherwise a stop leaves the previous status, which may be a quarantine
	isStopped   bool
	isWaiting   bool      // for records or a retry
	since       time.Time // when the current wait or operation began
	interrupted time.Time // when an operator's request stopped the running work, or zero
	outage      outage
}

// outage says why the operation that began at since does not return.
type outage struct {
	since time.Time
	cause string
}

// failure describes the attempts that have failed at the current position.
type failure struct {
	attempts int
	cause    string
	record   *int64
	bad      bool
}

// update changes the state, and wakes the monitor.
func (s *ownerState) update(change func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	change()
	s.changed.Notify()
}

// Working starts a takeover or a write.
func (s *ownerState) Working() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.isStopped = false
	s.isWaiting = false
	s.since = time.Now()
}

// Waiting starts a wait for records.
func (s *ownerState) Waiting() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.isWaiting = true
	s.since = time.Now()
}

// MoveTo records a stored position. Progress ends a failure.
func (s *ownerState) MoveTo(to Position) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.position != nil && (s.position.Next != to.Next || s.position.TopicID != to.TopicID) && s.failure.attempts > 0 {
		s.failure = failure{}
		s.changed.Notify()
	}
	if s.position != nil && s.position.Next < to.Next && !s.isWaiting { // a long batch that commits is not slow
		s.since = time.Now()
	}
	s.hasRun = s.hasRun || s.position != nil && *s.position != to
	s.position = &to
}

// Inspected records a stored position and its block, which may be nil.
func (s *ownerState) Inspected(at Position, change *Change) {
	s.MoveTo(at)
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.change != nil { // the failures were those of the block
		s.failure = failure{}
	}
	s.change = change
}

// SetCurrentRecord takes the offset to name if the call is slow, or nil.
func (s *ownerState) SetCurrentRecord(offset *int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.current = offset
}

// Opened records that records are being fetched.
func (s *ownerState) Opened() {
	s.update(func() {
		s.isOpen = true
		s.hasRun = true
	})
}

// Stopped records that the work was cancelled.
func (s *ownerState) Stopped() { s.update(func() { s.isStopped = true }) }

// Closed ends a call of Work.
func (s *ownerState) Closed() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.isOpen = false
	s.interrupted = time.Time{}
}

// Failed records a failed attempt. record may be nil, and bad means that it is the cause.
func (s *ownerState) Failed(cause string, record *int64, bad bool) {
	s.update(func() {
		s.failure = failure{attempts: s.failure.attempts + 1, cause: cause, record: record, bad: bad}
		s.isWaiting = true
		s.since = time.Now()
	})
}

// SetKind describes the program.
func (s *ownerState) SetKind(k Kind) { s.update(func() { s.kind = k }) }

// Position returns the last stored position, which is zero until it has been read.
func (s *ownerState) Position() Position {
	s.mu.Lock()
	defer s.mu.Unlock()
	return *cmp.Or(s.position, &Position{})
}

// WorkingSince returns when the current takeover or write began. It returns false during a wait.
func (s *ownerState) WorkingSince() (time.Time, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.since, s.isWorking()
}

func (s *ownerState) isWorking() bool { return !s.isWaiting && !s.since.IsZero() }

// HasChange reports whether a change of the input blocks the partition.
func (s *ownerState) HasChange() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.change != nil
}

// SetReset takes nil if there is none.
func (s *ownerState) SetReset(r *Reset) { s.update(func() { s.reset = r }) }

// IsNew reports that this tenure has not read a position yet.
func (s *ownerState) IsNew() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.position == nil
}

// isHanging reports whether the current call waits for an outage. With orSlow, any slow call counts too.
func (s *ownerState) isHanging(orSlow bool) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.hasOutage() || orSlow && s.isSlow()
}

// isSlow leaves an operator time to skip a Worker's record before the watchdog ends the tenure.
func (s *ownerState) isSlow() bool {
	limit := slowAfter
	if s.kind.Worker && s.timing.Stall > 0 {
		limit = min(limit, s.timing.Stall/2)
	}
	return s.isWorking() && !s.isStopped && time.Since(s.since) >= limit
}

// SetOutage says why the operation that began at since does not return. It reports whether that is new.
func (s *ownerState) SetOutage(since time.Time, cause string) (isNew bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	isNew = !s.outage.since.Equal(since)
	s.outage = outage{since: since, cause: cause}
	return isNew
}

func (s *ownerState) hasOutage() bool {
	return s.isWorking() && !s.isStopped && s.outage.since.Equal(s.since)
}

// NextToRead returns the offset from which lag is counted. The stored offset of a recreated topic would hide the lag.
func (s *ownerState) NextToRead(fallback int64) int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case s.change != nil:
		return s.change.Next
	case s.position != nil:
		return s.position.Next
	}
	return fallback
}

// status returns what to publish. State is "" if there is nothing to say yet.
func (s *ownerState) status() Status {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.isOpen && s.isWaiting && time.Since(s.since) >= healthyAfter && s.failure.record == nil { // a failing record is about to arrive
		s.failure = failure{}
	}
	status := Status{Token: s.token, Position: s.position, Change: s.change, Reset: s.reset, Kind: s.kind}
	if s.hasOutage() || s.isSlow() {
		status.Since = s.since.UTC().Truncate(time.Second)
		status.Record = s.current
	}
	switch {
	case s.seekPause != "" || s.paused:
		status.State = Paused
		status.SeekPause = s.seekPause
		status.ObeysPause = s.paused
		status.Record = s.failure.record
	case s.hold.Err() != nil:
		status.State = Blocked
		status.Cause = "the partition keeps crashing its process"
		status.Quarantine = s.hold.Until
		if fatal := s.hold.Record; fatal.Next > 0 && fatal.From == s.position.Next {
			status.Record = new(fatal.Next - 1)
		}
	case !s.interrupted.IsZero() && time.Since(s.interrupted) >= s.timing.Drain:
		status.State = Stalled
	case s.hasOutage():
		status.State = Failing
		status.Cause = s.outage.cause
	case s.change != nil && s.failure.attempts > 0: // without a failure, Config.Accept has not answered
		status.State = Blocked
	case s.failure.bad, s.failure.attempts > 1: // one failure is often a restart
		status.State = Failing
		if s.failure.bad {
			status.State = Blocked
		}
		status.Record = cmp.Or(s.failure.record, status.Record)
		status.Cause = s.failure.cause
	case s.isStopped && s.hasRun:
		status.State = Stopped
	case s.isOpen, s.isSlow():
		status.State = Running
	}
	return status
}
