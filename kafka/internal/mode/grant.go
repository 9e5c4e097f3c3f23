package mode

import (
	"errors"
	"time"

	"github.com/tenure-go/tenure/kafka/internal/txnclient"
	"github.com/tenure-go/tenure/ownership"
)

// A Grant is what a fence needs to commit under a tenure.
type Grant interface {
	Tenure() *ownership.Tenure
	// GroupMeta returns the membership for a commit that starts now. ok is false once the tenure is [Finished].
	GroupMeta() (_ txnclient.GroupMeta, ok bool)
	// Assignment identifies one unbroken period in which the group assigns the slot to this process. Two Writers may share a
	// producer epoch only within one period, because another process may have used the transactional id in between.
	Assignment() uint64
	// LogPosition returns how far the process has read the claims log.
	LogPosition() int64
	// Revalidate makes the tenure Suspect until a new renewal succeeds.
	Revalidate(cause error)
	// EvictionError returns an error if the coordinator has ended the tenure. That includes a tenure that expired before
	// the process learned of its eviction.
	EvictionError() error
}

// Finished reports whether t has ended and is not draining, so that it can never commit again.
func Finished(t *ownership.Tenure) bool { return t.State().Terminal() && t.CanCommit() != nil }

// ErrReassigned is exported and documented by package kafka.
var ErrReassigned = errors.New("a rebalance revoked the slot")

// EndedInOrder reports whether a rebalance, Close or Release has ended a tenure.
func EndedInOrder(cause error) bool {
	return errors.Is(cause, ErrReassigned) || errors.Is(cause, ownership.ErrClosed) || errors.Is(cause, ownership.ErrReleased)
}

// Deadlines returns the safe deadline of a session that can expire at the given time, and when its tenures are lost.
func Deadlines(timing ownership.Timing, expiry time.Time) (safe, end time.Time) {
	renewed := expiry.Add(-timing.TTL)
	return timing.Safe(renewed), timing.End(renewed)
}
