// Package outage has a failing dependency for the simulations of leaders, and the limits that such a leader must meet.
package outage

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/tenure-go/tenure/internal/base/retry"
	"github.com/tenure-go/tenure/internal/base/storewatch"
	"github.com/tenure-go/tenure/internal/fencing/writeguard"
	"github.com/tenure-go/tenure/ownership"
)

// Kind is how a dependency fails, and how the work reacts.
type Kind string

// The kinds of outages.
const (
	Refused  Kind = "refused"   // The call returns a recoverable error at once.
	TimedOut Kind = "timed-out" // The call returns a recoverable error after 10 s.
	Retried  Kind = "retried"   // A fence retries attempts of 5 s.
	Hung     Kind = "hung"      // A fence waits for an answer, and fails to connect each second.
	Ignored  Kind = "ignored"   // The work takes over and writes again after each refused write, without returning.
)

// Kinds has all kinds.
var Kinds = []Kind{Refused, TimedOut, Retried, Hung, Ignored}

// ErrDown is the error of a call during an outage.
var ErrDown = ownership.Recoverable(errors.New("the dependency is down"))

var errUnreachable = errors.New("the dependency is unreachable")

// Call returns nil once isDown is false, and otherwise behaves as the kind says. It reports no success.
func (k Kind) Call(ctx context.Context, isDown func() bool) error {
	server := &storewatch.Server{}
	defer storewatch.Watch(ctx, server, "the dependency")()
	for isDown() {
		began := time.Now()
		pause := time.Second
		switch k {
		case Refused:
			return ErrDown
		case TimedOut:
			return errors.Join(ErrDown, retry.Sleep(ctx, 10*time.Second))
		case Retried:
			pause = 5 * time.Second
		case Ignored:
			_ = writeguard.ReportFailure(ctx, ErrDown)
		}
		if err := retry.Sleep(ctx, pause); err != nil {
			return err
		}
		if k != Ignored {
			server.Failed(began, errUnreachable)
		}
	}
	return nil
}

// The limits of a leader with a failing dependency.
const (
	ShortestTurn = 30 * time.Second // Between two tenures.
	ReplacedIn   = 45 * time.Second // From the first call in an outage to the first write of a healthy standby.
	ResumedIn    = 15 * time.Second // From the end of an outage to the next write.
)

// History is what has happened to one resource, in order.
type History struct {
	Tenures, Writes []time.Time
	// Interval is the work's pause between two calls, during which it cannot notice an outage.
	Interval time.Duration
}

// Check returns an error if the history breaks a limit. The outage lasts from began to ended, which is longer than ReplacedIn.
// hasStandby says that some replica was healthy.
func (h History) Check(began, ended time.Time, hasStandby bool) error {
	var errs []error
	moves := 0
	for i := 1; i < len(h.Tenures); i++ {
		at := h.Tenures[i]
		if at.Before(began) {
			continue
		}
		moves++
		if turn := at.Sub(h.Tenures[i-1]); turn < ShortestTurn || at.Sub(began) < ShortestTurn {
			errs = append(errs, fmt.Errorf("a tenure began %v after the previous one, and %v into the outage", turn, at.Sub(began)))
		}
	}
	if hasStandby && moves > 1 || !hasStandby && moves == 0 {
		errs = append(errs, fmt.Errorf("the resource has changed hands %d times", moves))
	}
	if pause := h.LongestPause(began); hasStandby && pause > h.Interval+ReplacedIn {
		errs = append(errs, fmt.Errorf("nothing was written for %v", pause))
	}
	if wait := h.Resumed(ended); wait > ResumedIn {
		errs = append(errs, fmt.Errorf("the work resumed %v after the outage", wait))
	}
	return errors.Join(errs...)
}

// LongestPause returns the longest wait for a write after an instant.
func (h History) LongestPause(from time.Time) (longest time.Duration) {
	for _, at := range h.Writes {
		if at.After(from) {
			longest = max(longest, at.Sub(from))
			from = at
		}
	}
	return longest
}

// Resumed returns the time from an instant to the next write, or a day if there is none.
func (h History) Resumed(from time.Time) time.Duration {
	for _, at := range h.Writes {
		if !at.Before(from) {
			return at.Sub(from)
		}
	}
	return 24 * time.Hour
}

// Until returns the history without the tenures after an instant, such as those of a shutdown.
func (h History) Until(end time.Time) History {
	h.Tenures = slices.DeleteFunc(slices.Clone(h.Tenures), end.Before)
	return h
}
