package cqlclient

import (
	"errors"
	"fmt"
	"slices"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/internal/drivers/cqlerror"
	"github.com/tenure-go/tenure/ownership"
)

// notSentError marks an error that occurred before the request was sent.
type notSentError struct{ err error }

func (e *notSentError) Error() string { return e.err.Error() }
func (e *notSentError) Unwrap() error { return e.err }

var errRepeated = errors.New("the driver has repeated a conditional statement despite its retry policy")

// unlessRepeated returns the error of a conditional statement that the driver has executed at most once. Otherwise the last
// response proves nothing, even a success: an earlier attempt may have been applied, or may still arrive. So the error that
// replaces it does not wrap err.
func unlessRepeated(attempts int, err error) error {
	switch {
	case attempts <= 1:
		return err
	case err == nil:
		return errRepeated
	}
	return fmt.Errorf("%w, and the last attempt failed: %v", errRepeated, err)
}

// forkError is the wrapper that ScyllaDB's fork puts around every error of a request.
type forkError interface {
	PotentiallyExecuted() bool
	Unwrap() error
}

// forkNoConnection has the texts of the fork's errors for a host that it skips. gocql does not export these errors.
var forkNoConnection = []string{
	"gocql: host is nil or down",
	"gocql: host does not have a pool",
	"gocql: host pool does not have connections",
}

// plainError converts an error of the fork to the one that gocql returns. It drops the wrapper, whose text says "potentially
// executed: false" even for a write timeout.
func plainError(err error) error {
	wrapper, ok := err.(forkError)
	if !ok || wrapper.Unwrap() == nil {
		return err
	}
	if slices.Contains(forkNoConnection, wrapper.Unwrap().Error()) && !wrapper.PotentiallyExecuted() {
		return gocql.ErrNoConnections
	}
	return wrapper.Unwrap()
}

// OutcomeOf classifies the error of a conditional statement that was sent once. Only the listed errors prove
// NotApplied. In particular, these are Unknown:
//
//   - Write timeouts and failures. Protocol 4 reports them in the same way before and after the Paxos decision.
//   - Unavailable at the commit consistency, and Overloaded. Both can occur after the proposal was accepted.
//   - Context errors. gocql returns the same error before and after sending.
//   - Connection and decoding errors.
func OutcomeOf(err error) ownership.Outcome {
	if err == nil {
		return ownership.Applied
	}
	var notSent *notSentError
	var marshal gocql.MarshalError
	var unavailable *gocql.RequestErrUnavailable
	request, responded := cqlerror.AsServer(err)
	switch {
	case errors.As(err, &notSent),
		errors.As(err, &marshal), // gocql marshals before it sends
		errors.Is(err, gocql.ErrNoConnections),
		errors.Is(err, gocql.ErrNoStreams),
		errors.Is(err, gocql.ErrSessionClosed),
		errors.Is(err, gocql.ErrTooManyStmts),
		errors.Is(err, gocql.ErrUseStmt):
		return ownership.NotApplied
	case errors.As(err, &unavailable):
		if isSerial(unavailable.Consistency) {
			return ownership.NotApplied // Paxos did not start
		}
		return ownership.Unknown
	case responded:
		switch request.Code() {
		case gocql.ErrCodeSyntax, gocql.ErrCodeInvalid, gocql.ErrCodeUnauthorized, gocql.ErrCodeConfig,
			gocql.ErrCodeBootstrapping:
			return ownership.NotApplied
		}
	}
	return ownership.Unknown
}

func isSerial(c gocql.Consistency) bool {
	return c == gocql.Consistency(gocql.Serial) || c == gocql.Consistency(gocql.LocalSerial)
}
