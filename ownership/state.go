package ownership

import (
	"fmt"
	"time"
)

// State is the state of a tenure. Only Held permits work.
type State uint8

const (
	// Acquiring means that the claim is not confirmed yet. The next state is Held or Lost.
	Acquiring State = iota + 1
	// Held means that this process owns the resource until the safe deadline. The next state is Suspect, Lost or
	// Released.
	Held
	// Suspect means that ownership is unconfirmed, so work must stop. The next state is Held or Lost.
	Suspect
	// Lost means that the tenure ended without an orderly release. It is terminal.
	Lost
	// Released means that the owner released the tenure while it was Held. It is terminal.
	Released
)

// Terminal reports whether no state can follow s.
func (s State) Terminal() bool { return s == Lost || s == Released }

// String returns the state in lower case.
func (s State) String() string {
	switch s {
	case Acquiring:
		return "acquiring"
	case Held:
		return "held"
	case Suspect:
		return "suspect"
	case Lost:
		return "lost"
	case Released:
		return "released"
	}
	return fmt.Sprintf("State(%d)", uint8(s))
}

// term is the part of a tenure that changes: its state and its two deadlines.
type term struct {
	state State
	safe  time.Time // the safe deadline
	end   time.Time // the hard deadline plus the grace; zero: not bounded yet
}

type eventKind uint8

const (
	evTick    eventKind = iota // time has passed
	evProof                    // the backend confirmed uninterrupted ownership
	evDoubt                    // the adapter cannot confirm ownership
	evLose                     // a refusal, higher token, revocation or stall
	evRelease                  // the owner releases the tenure
)

type event struct {
	kind      eventKind
	safe, end time.Time // of evProof
}

// step decides every state transition. It is pure: the caller stores the result, and then cancels the work.
//
//	           proof  doubt    lose  release   past safe  past end
//	Acquiring  Held   -        Lost  Lost      -          Lost
//	Held       -      Suspect  Lost  Released  Suspect    Lost
//	Suspect    Held   -        Lost  Lost      -          Lost
//
// TestStep checks these invariants for every state, event and time:
//  1. Lost and Released are terminal.
//  2. Deadlines are applied before the event, so no event revives a tenure after end.
//  3. safe and end never move backwards, and safe is never after end.
//  4. A proof whose own safe deadline has passed does not make the tenure Held.
//  5. Releasing a tenure that is not Held makes it Lost.
//  6. A second tick at the same time changes nothing.
func (t term) step(now time.Time, ev event) term {
	switch {
	case t.state.Terminal():
		return t // late events are normal
	case !t.end.IsZero() && !now.Before(t.end): // the lease and its grace period have passed
		t.state = Lost
		return t
	case t.state == Held && !now.Before(t.safe):
		t.state = Suspect
	}
	switch ev.kind {
	case evTick: // the deadlines were applied above
	case evProof:
		t.safe = later(t.safe, ev.safe)
		t.end = later(later(t.end, ev.end), t.safe)
		switch {
		case !now.Before(t.end): // the claim's first confirmation came too late
			t.state = Lost
		case now.Before(ev.safe):
			t.state = Held
		}
	case evDoubt:
		if t.state == Held {
			t.state = Suspect
		}
	case evLose:
		t.state = Lost
	case evRelease:
		if t.state == Held {
			t.state = Released
		} else {
			t.state = Lost
		}
	}
	return t
}

func later(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}

func earlier(a, b time.Time) time.Time {
	if b.Before(a) {
		return b
	}
	return a
}
