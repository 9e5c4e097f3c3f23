package writeguard

import (
	"errors"

	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
)

// ErrNotVisible is cassandra.ErrNotVisible. It is defined here so that package shard needs no driver.
var ErrNotVisible = errors.New("the write is committed but not yet fully visible")

// ErrDiscarded is the error of a write that a guard refuses.
var ErrDiscarded = errors.New("the write was not sent, because the shard's state may differ from the stored data and was discarded; " +
	"return this error, and send the request again")

// Unusable marks an error after which a writer needs a new takeover.
func Unusable(err error) error { return &unusableError{err} }

type unusableError struct{ error }

func (e *unusableError) Unwrap() error { return e.error }

// MayHaveApplied reports whether a write that failed with err may have taken effect.
func MayHaveApplied(err error) bool {
	return errors.Is(err, ownership.ErrUnknown) || errors.Is(err, ErrNotVisible)
}

// NeedsReload reports whether a state may differ from the stored data after a write has failed with err.
func NeedsReload(err error) bool {
	if err == nil {
		return false
	}
	_, unusable := errors.AsType[*unusableError](err)
	return unusable || MayHaveApplied(err) || errors.Is(err, fence.ErrStale)
}
