package cqlclient

import (
	"errors"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/ownership"
)

// notSentError marks an error that occurred before the request was sent.
type notSentError struct{ err error }

func (e *notSentError) Error() string { return e.err.Error() }
func (e *notSentError) Unwrap() error { return e.err }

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
	var request gocql.RequestError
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
	case errors.As(err, &request):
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
