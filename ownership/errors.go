package ownership

import (
	"errors"
	"fmt"
	"time"

	"github.com/tenure-go/tenure/ownership/internal/ending"
)

// These errors say why work stopped or cannot start. Match them with errors.Is, on a method's error or on
// context.Cause of a tenure's Context.
var (
	// ErrNotHeld matches the errors of a Suspect, Lost or Released tenure. Stop writing.
	ErrNotHeld = errors.New("the tenure is not held")
	// ErrSuspect means that ownership is unconfirmed. The tenure may become Held again, with the same token.
	ErrSuspect = ending.ErrSuspect
	// ErrLost means that the tenure has ended permanently. Acquire the resource again.
	ErrLost = ending.ErrLost
	// ErrReleased means that the owner released the tenure. Releasing a Suspect tenure makes it Lost, because
	// another process may already own the resource; its error then also matches ErrLost.
	ErrReleased = ending.ErrReleased

	// ErrExpired means that the deadline passed without a successful renewal.
	ErrExpired = errors.New("the lease was not renewed before its deadline")
	// ErrRefused means that the backend no longer recognises the lease.
	ErrRefused = errors.New("the backend refused the lease")
	// ErrRevoked means that an operator revoked the tenure.
	ErrRevoked = errors.New("the tenure was revoked by an operator")
	// ErrStalled means that the work reported no progress within [Timing].Stall, or that it kept failing and then
	// ignored its cancellation.
	ErrStalled = errors.New("the work made no progress")

	// ErrHeld means that the resource has an owner, or that earlier waiters come first. The error is a [*HeldError].
	ErrHeld = errors.New("the resource is held")
	// ErrQueueFull means that a limit on waiters or on names in use was reached. The error also matches [ErrInvalid],
	// and names the limit. The same call can succeed later, so [Run] retries it.
	ErrQueueFull = errors.New("the queue is full")
	// ErrClosed means that the Ownership is closed or closing.
	ErrClosed = ending.ErrClosed
	// ErrDraining means that the tenure has ended but its work has not. The grant is released when the work ends or
	// its safe deadline passes.
	ErrDraining = errors.New("the work has not ended yet")
	// ErrUnknown means that a request was sent and may or may not have been applied. Tenure resolves a claim or
	// release in the background. For a fenced write, pass the error to the writer's Settle method.
	ErrUnknown = errors.New("the outcome is unknown")
	// ErrThrottled is reported to OnTrouble when a server delays writes to enforce a quota. The writes continue.
	ErrThrottled = errors.New("a quota is exceeded")
	// ErrQuarantined is reported to OnTrouble, every 30 s, for a partition or shard that is held back because processes
	// keep crashing when they start it.
	ErrQuarantined = errors.New("quarantined")
	// ErrRecoverable means that the same work can succeed later, after a new takeover or an operator's repair on the server.
	// Examples are a revoked permission, a dropped table and an erased fence. [Run] retries work that returns such an error.
	// An error that a call's own statements or data cause never matches.
	ErrRecoverable = errors.New("recoverable")
	// ErrInvalid reports invalid input. The error contains an [*InvalidError], unless a server or driver refused the
	// input.
	ErrInvalid = errors.New("invalid")
)

// Recoverable returns an error that has the text of err, and matches both err and [ErrRecoverable]. It returns nil for nil.
func Recoverable(err error) error {
	if err == nil {
		return nil
	}
	return &recoverableError{err}
}

type recoverableError struct{ error }

func (e *recoverableError) Unwrap() error { return e.error }

func (e *recoverableError) Is(target error) bool { return target == ErrRecoverable }

// InvalidError describes one invalid argument or field.
type InvalidError struct {
	Field  string // the name of the argument or field
	Value  string // its value, shortened
	Rule   string // what must hold
	Remedy string // what to do; may be empty
}

// Invalid returns an *InvalidError. All packages use it, so that their errors have one format. Combine several with
// errors.Join.
func Invalid(field string, value any, rule, remedy string) error {
	return &InvalidError{Field: field, Value: fmt.Sprint(value), Rule: rule, Remedy: remedy}
}

// Error names the field, its value, the rule and what to do.
func (e *InvalidError) Error() string {
	s := fmt.Sprintf("%s is %s: it %s", e.Field, e.Value, e.Rule)
	if e.Remedy != "" {
		s += "; " + e.Remedy
	}
	return s
}

// Is makes errors.Is(err, ErrInvalid) true.
func (e *InvalidError) Is(target error) bool { return target == ErrInvalid }

var errNilContext = Invalid("ctx", "nil", "must not be nil", "pass context.Background() if there is no other")

// HeldError says who holds the resource that could not be acquired. After a wait, Holder is the last one that was seen. It is
// vacant if the call knows only that others were ahead of it.
type HeldError struct {
	Holder Holder
}

// Error names the holder and what to do.
func (e *HeldError) Error() string {
	if e.Holder.Vacant() {
		return fmt.Sprintf("%s is busy with earlier calls; try again later", e.Holder.Resource)
	}
	return fmt.Sprintf("%s is held by %s under token %d%s; try again later",
		e.Holder.Resource, e.Holder.Owner, e.Holder.Token, e.Holder.revocationNote())
}

// Is makes errors.Is(err, ErrHeld) true.
func (e *HeldError) Is(target error) bool { return target == ErrHeld }

// NotHeldError is the error of [Tenure.Ensure], and the cause of a tenure's cancelled Context. It unwraps to the
// reason why the tenure left Held.
type NotHeldError struct {
	Resource  string
	Token     Token
	State     State
	Remaining time.Duration // until the safe deadline, less than was asked for; 0 unless State is Held
	Cause     error         // why; nil while State is Acquiring or Held
}

// Error names the state, its cause and the remedy.
func (e *NotHeldError) Error() string {
	s := fmt.Sprintf("%s (token %d) is %s", e.Resource, e.Token, e.State)
	switch e.State {
	case Acquiring:
		s += ": wait until the claim is confirmed"
	case Held:
		return fmt.Sprintf("%s for only %v more, which is less than requested; try again after the next renewal", s, e.Remaining)
	case Suspect:
		s += ": stop work until a renewal confirms it"
	case Lost, Released:
		s += ": stop, and acquire it again for a new token"
	}
	if e.Cause != nil {
		s += ": " + e.Cause.Error()
	}
	return s
}

// Is matches ErrNotHeld and the sentinel of the state.
func (e *NotHeldError) Is(target error) bool {
	switch target {
	case ErrNotHeld:
		return true
	case ErrSuspect:
		return e.State == Suspect
	case ErrLost:
		return e.State == Lost
	case ErrReleased:
		return e.State == Released
	}
	return false
}

// Unwrap returns the Cause.
func (e *NotHeldError) Unwrap() error { return e.Cause }
