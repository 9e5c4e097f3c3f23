package fence

import (
	"errors"
	"fmt"
	"time"

	"github.com/tenure-go/tenure/ownership"
)

// Stamp identifies the tenure under which a write is made.
type Stamp struct {
	Resource string
	Owner    string
	Token    ownership.Token
}

// StampOf returns the stamp of a tenure. The tenure need not be Held, because the fence decides whether to accept a
// late write.
func StampOf(t *ownership.Tenure) Stamp {
	return Stamp{Resource: t.Resource(), Owner: t.Owner().String(), Token: t.Token()}
}

// Validate returns an [ownership.ErrInvalid] for a stamp that cannot come from a grant.
func (s Stamp) Validate() error {
	if s.Token.Valid() {
		return nil
	}
	return ownership.Invalid("Stamp.Token", s.Token, "must be greater than 0", "take the stamp from a tenure with StampOf")
}

// Verdict is a fence's answer to one write. The zero value is Unknown.
type Verdict uint8

const (
	// Unknown means that the write may or may not have been applied. The error is [ownership.ErrUnknown]. Settle the
	// write before sending another.
	Unknown Verdict = iota
	// Accepted means that the write was applied once.
	Accepted
	// Duplicate means that an earlier delivery of the operation was applied, under any token. This write changed
	// nothing, and its token is not stale.
	Duplicate
	// Stale means that the fence has a higher token, so neither this write nor a later one with its token is
	// applied. It takes precedence over Duplicate. The error is a [StaleError].
	Stale
	// NotApplied means that the write changed nothing, for the reason in the error. It is safe to retry.
	NotApplied
)

// String returns the verdict in lower case.
func (v Verdict) String() string {
	switch v {
	case Unknown:
		return "unknown"
	case Accepted:
		return "accepted"
	case Duplicate:
		return "duplicate"
	case Stale:
		return "stale"
	case NotApplied:
		return "not applied"
	}
	return fmt.Sprintf("Verdict(%d)", uint8(v))
}

// ErrStale is matched by every *[StaleError].
var ErrStale = errors.New("the token is stale")

// StaleError reports a token below the highest one that the store has accepted. Stop writing and acquire the
// resource again. If no newer owner exists (see Ahead), the store's token comes from elsewhere: set the
// backend's TokenFloor above Current.
type StaleError struct {
	// Resource names what refused the write, such as a table and partition.
	Resource string
	// Token is the write's token.
	Token ownership.Token
	// Current is the fence's token, or 0 if the store did not return it.
	Current ownership.Token
	// Applied says whether an earlier delivery of the operation took effect. It is Unknown if the store cannot
	// tell.
	Applied ownership.Outcome
	// Ahead reports that the tenure was still Held when the write was refused. Either clocks differ by more than
	// ownership.Timing.Skew, or the backend has lost the grant, or two resources share one fence, or the store's token
	// comes from another lock or a later claims topic.
	Ahead bool
}

// Error names both tokens and what to do.
func (e *StaleError) Error() string {
	current := "a higher one"
	if e.Current.Valid() {
		current = "token " + e.Current.String()
	}
	text := fmt.Sprintf("%s refused token %d: it has accepted %s; stop writing, because a newer owner has taken over", e.Resource, e.Token, current)
	if e.Ahead {
		text = fmt.Sprintf("%s refused token %d, whose tenure is held: it has accepted %s; "+
			"if Tenure's tables were truncated or restored, restart this owner; "+
			"if clocks differ by more than Timing.Skew, synchronize them; "+
			"if two resources or services share this fence, separate them; "+
			"if that token is from another lock, cluster or claims topic, set the backend's TokenFloor above it", e.Resource, e.Token, current)
	}
	if e.Applied != ownership.Unknown {
		text += "; the operation had " + map[ownership.Outcome]string{ownership.Applied: "taken effect", ownership.NotApplied: "not taken effect"}[e.Applied]
	}
	return text
}

// Is makes errors.Is(err, ErrStale) true.
func (e *StaleError) Is(target error) bool { return target == ErrStale }

// HookVerdict is called for every verdict of a fence. Add it to [ownership.Hooks].
type HookVerdict interface {
	OnVerdict(VerdictEvent)
}

// The values of [ownership.UnknownEvent.Op] that every fence reports.
const (
	OpTakeOver = "take over"
	OpWrite    = "end transaction"
)

// VerdictEvent is one verdict.
type VerdictEvent struct {
	Stamp   Stamp
	Verdict Verdict
	Err     error
	// Observed marks the verdict that a fence in observe mode would have given. The write was sent anyway, and its
	// result is a separate event.
	Observed bool
	// Latency is how long the caller waited for a write. It is 0 for other events, such as a refused takeover.
	Latency time.Duration
}
