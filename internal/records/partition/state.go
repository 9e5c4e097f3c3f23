package partition

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/tenure-go/tenure/internal/records/sinkctl"
	"github.com/tenure-go/tenure/internal/sharding/quarantine"
	"github.com/tenure-go/tenure/internal/sharding/supervise"
)

// slowAfter is how long a call may run before the status says since when. An operator's request then interrupts it.
const slowAfter = 15 * time.Second

// step is what a Loop is doing.
type step uint8

const (
	waiting   step = iota // for a retry, an operator or the quarantine
	polling               // for records
	working               // in a takeover or a write
	restoring             // the state of a Worker
	stopped               // The tenure is not held.
)

// state is what the status describes. It outlives the attempts, so that a partition that keeps failing has one status, instead
// of one per attempt.
type state struct {
	positions  []sinkctl.Position // by input; nil until they have been read. Snapshots share it.
	inherited  *sinkctl.Position  // of a sink's previous owner, or nil
	change     *sinkctl.Change
	lastStates []sinkctl.LastState // by input. Snapshots share it.
	settled    bool                // lastStates become final when the work stops.
	// These are as lastStates and settled.
	lastOffsets    []sinkctl.LastOffset
	offsetsSettled bool

	reset   *sinkctl.Reset
	orders  inputOrders // that the Loop obeys
	hold    quarantine.Hold
	failure *failure
	// active is set once this tenure has started the Target, obeyed a pause or decided a request. Until then the previous owner's
	// status stays published, so that a quarantine remains visible.
	active bool

	step        step
	restored    *int      // as in sinkctl.Status
	since       time.Time // when the step began, or last moved the position
	unanswered  time.Time // when the monitor last found that the database does not respond to the step, or zero
	reported    time.Time // when the step was last reported as a long call
	timersLate  time.Time // as in sinkctl.Status
	interrupted time.Time // when an operator's orders stopped the attempt, or zero
	catchUp     catchUp

	longTransactions map[int]*int64 // by input, as in sinkctl.Status. Snapshots share it.
}

// failure describes the attempts that keep failing at the current position.
type failure struct {
	cause  string
	record *int64
	timer  sinkctl.Timer
	input  int  // of the record
	bad    bool // The record or timer is the cause, or the error is from Blocked.
}

func (s *state) begin(next step) {
	s.step = next
	s.since = time.Now()
	s.unanswered = time.Time{}
}

// moveTo takes a stored position. Progress ends a failure, and a long batch that commits is not slow.
func (s *state) moveTo(input int, to sinkctl.Position) {
	if was := s.positions[input]; was.Next != to.Next || was.TopicID != to.TopicID {
		s.failure = nil
		s.begin(s.step)
	}
	s.positions = slices.Clone(s.positions)
	s.positions[input] = to
}

func (s state) hasOutage() bool { return !s.unanswered.IsZero() }

// fatalRecord returns the offset of the next record if the quarantine knows that it crashes the process, or nil.
func (s state) fatalRecord() (offset *int64, input int) {
	fatal := s.hold.Record
	if at := s.position(fatal.Input); fatal.Next > 0 && at != nil && fatal.From == at.Next {
		return new(fatal.Next - 1), fatal.Input
	}
	return nil, 0
}

// position returns nil if it has not been read.
func (s state) position(input int) *sinkctl.Position {
	if input < 0 || input >= len(s.positions) {
		return nil
	}
	return &s.positions[input]
}

// changeOf returns the change that blocks all inputs, or nil. Its Next is for the first input, and the others stay where they are.
func (s state) changeOf(input int) *sinkctl.Change {
	if s.change == nil || input == 0 {
		return s.change
	}
	change := *s.change
	change.Next = s.positions[input].Next
	return &change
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

// Loaded takes the change that blocks the partition, or nil, and the position that the Target has read for each input.
func (l *Loop) Loaded(change *sinkctl.Change, positions ...sinkctl.Position) {
	l.update(func() {
		if l.change != nil { // The failures were those of the block.
			l.failure = nil
		}
		l.change = change
		if l.positions == nil {
			l.positions = positions
		}
		for input, at := range positions {
			l.moveTo(input, at)
		}
	})
}

// SetReset takes nil if there is none.
func (l *Loop) SetReset(r *sinkctl.Reset) { l.update(func() { l.reset = r }) }

// Position returns the last stored position, which is zero until it has been read.
func (l *Loop) Position(input int) sinkctl.Position {
	return *cmp.Or(l.snapshot().position(input), &sinkctl.Position{})
}

// inheritPosition must precede this tenure's first status, which replaces the previous owner's.
func (l *Loop) inheritPosition() {
	previous := sinkctl.StatusOf(l.Log, l.Inputs[0])
	if previous != nil && !previous.Worker && !l.Target.Kind().Worker {
		l.update(func() { l.inherited = cmp.Or(previous.Position, previous.LastPosition) })
	}
}

// LastPosition returns the last position that this or an earlier owner of a sink's partition has known, or the zero value.
func (l *Loop) LastPosition() sinkctl.Position {
	s := l.snapshot()
	return *cmp.Or(s.position(0), s.inherited, &sinkctl.Position{})
}

// NextToRead returns the offset from which lag is counted. The stored offset of a recreated topic would hide the lag.
func (l *Loop) NextToRead(input int, fallback int64) int64 {
	switch s := l.snapshot(); {
	case s.change != nil:
		return s.changeOf(input).Next
	case s.positions != nil:
		return s.positions[input].Next
	}
	return fallback
}

// AwaitsTransaction records that an input has waited long for the transaction that begins at an offset.
func (l *Loop) AwaitsTransaction(input int, offset int64) {
	l.update(func() {
		offsets := map[int]*int64{}
		maps.Copy(offsets, l.longTransactions)
		offsets[input] = &offset
		l.longTransactions = offsets
	})
}

// isSlow leaves an operator time to skip a Worker's record before the watchdog ends the tenure.
func (l *Loop) isSlow(s state) bool {
	limit := slowAfter
	if l.Target.Kind().Worker && l.Timing.Stall > 0 {
		limit = min(limit, l.Timing.Stall/2)
	}
	return s.step == working && time.Since(s.since) >= limit
}

// status returns what to publish for an input, without the token. State is "" if there is nothing to say yet.
func (l *Loop) status(input int, current call) sinkctl.Status {
	s := l.snapshot()
	status, recordInput := l.sharedStatus(s, current)
	status.Position = s.position(input)
	if status.Position == nil {
		status.LastPosition = s.inherited
	}
	status.Change = s.changeOf(input)
	status.LongTransaction = s.longTransactions[input]
	status.LastState = s.lastState(input)
	status.LastOffset = s.lastOffset(input)
	if input > 0 {
		status.JoinedTo = l.Inputs[0]
	}
	if status.Record != nil && recordInput != input {
		status.Record = nil
		status.Cause = "a record of " + l.Inputs[recordInput] + " fails"
	}
	if status.Timer != "" && input > 0 {
		status.Timer = ""
		status.Cause = "a timer of " + l.Inputs[0] + " fails"
	}
	if input == 0 && status.State == sinkctl.Running && status.Since.IsZero() && s.catchUp.isLong() {
		status.Timer = sinkctl.MissedPeriods
	}
	if paused := slices.IndexFunc(s.orders, sinkctl.Orders.IsPaused); paused >= 0 {
		status.SeekPause = s.orders[input].SeekPause
		status.ObeysPause = s.orders[input].Paused
		if !s.orders[input].IsPaused() {
			status.Cause = "it is joined with " + l.Inputs[paused] + ", which is paused"
		}
	}
	return status
}

// sharedStatus returns the part of the status that all inputs have in common, and the input of its Record.
func (l *Loop) sharedStatus(s state, current call) (status sinkctl.Status, recordInput int) {
	status = sinkctl.Status{Reset: s.reset, TimersLate: s.timersLate, Kind: l.Target.Kind()}
	if s.hasOutage() || l.isSlow(s) {
		status.Since = s.since.UTC().Truncate(time.Second)
		status.Record = current.record
		status.Timer = current.timer
	}
	if status.Record != nil {
		recordInput = l.Source.NextInput()
	}
	failure := cmp.Or(s.failure, &failure{})
	switch {
	case s.orders.isPaused():
		status.State = sinkctl.Paused
		status.Timer = failure.timer
		status.Record = failure.record
		recordInput = failure.input
	case s.hold.Err() != nil:
		status.State = sinkctl.Blocked
		status.Cause = "the partition keeps crashing its process"
		status.Quarantine = s.hold.Until
		status.Timer = sinkctl.Timer(s.hold.Record.Timer)
		status.Record, recordInput = s.fatalRecord()
	case !s.interrupted.IsZero() && time.Since(s.interrupted) >= l.Timing.Drain:
		status.State = sinkctl.Stalled
	case s.hasOutage():
		status.State = sinkctl.Failing
		status.Cause = supervise.ErrNoResponse.Error()
	case s.change != nil:
		status.State = sinkctl.Blocked
	case s.failure != nil:
		status.State = sinkctl.Failing
		if failure.bad {
			status.State = sinkctl.Blocked
		}
		if failure.record != nil || failure.timer != "" {
			status.Timer = failure.timer
			status.Record = failure.record
			recordInput = failure.input
		}
		status.Cause = failure.cause
	case s.restored != nil:
		status.State = sinkctl.Running
		status.Restored = s.restored
	case s.active && s.step == stopped:
		status.State = sinkctl.Stopped
	case s.active, l.isSlow(s):
		status.State = sinkctl.Running
	}
	return status, recordInput
}
