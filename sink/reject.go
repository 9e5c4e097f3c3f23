package sink

import (
	"context"
	"errors"
	"fmt"
	"net"
	"regexp"
	"slices"

	"github.com/gocql/gocql"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/ownership"
)

// ErrRetry marks an error of [Apply] that the record did not cause, such as an unreachable schema registry. The record is
// retried with backoff and does not reach Config.Reject. Context errors, network errors and Cassandra outages are treated
// the same way without it.
var ErrRetry = errors.New("temporary failure")

// ErrRejected reaches the OnTrouble hooks, together with a *[RecordError], for each record that Config.Reject has skipped
// or replaced.
var ErrRejected = errors.New("rejected")

// RecordError is the error of a record that cannot be written.
type RecordError struct {
	Record *kgo.Record
	Err    error
}

func (e *RecordError) Error() string {
	return fmt.Sprintf("record at offset %d of %s/%d: %.1500v", e.Record.Offset, e.Record.Topic, e.Record.Partition, e.Err)
}

func (e *RecordError) Unwrap() error { return e.Err }

// causedByRecord reports whether a write failed because of its own content, so that it would always fail. An invalid
// statement text is a fault of the deployment, and would fail every record.
func causedByRecord(err error) bool {
	return !errors.Is(err, ownership.ErrUnknown) && !errors.Is(err, cassandra.ErrStatementText) &&
		(errors.Is(err, cassandra.ErrStatement) || errors.Is(err, cassandra.ErrCondition))
}

var transientErrors = []error{
	ErrRetry, context.Canceled, context.DeadlineExceeded, ownership.ErrNotHeld,
	gocql.ErrNoConnections, gocql.ErrConnectionClosed, gocql.ErrTimeoutNoResponse, gocql.ErrTooManyTimeouts,
	gocql.ErrNoStreams, gocql.ErrSessionClosed, gocql.ErrUnavailable,
}

// schemaError matches the invalid requests that a node with an outdated schema or a wrong name causes.
var schemaError = regexp.MustCompile(`(?i)^(unconfigured|unknown|undefined|no keyspace|keyspace|table) `)

// isTransient reports whether an error of Apply comes from its environment rather than from the record.
func isTransient(err error) bool {
	if _, ok := errors.AsType[*net.OpError](err); ok {
		return true
	}
	if request := gocql.RequestError(nil); errors.As(err, &request) {
		return request.Code() != gocql.ErrCodeInvalid || schemaError.MatchString(request.Message())
	}
	return slices.ContainsFunc(transientErrors, func(target error) bool { return errors.Is(err, target) })
}

// invalidKey matches the server's errors for a key value. Other invalid requests are faults of the query's text.
var invalidKey = regexp.MustCompile(`(?i)^(key may not be empty|key length of|invalid (null|unset) value|invalid byte for ascii|invalid version for timeuuid|string didn't validate)`)

// isInvalidKey reports whether Load failed because Cassandra cannot store the key that it was given.
func isInvalidKey(err error) bool {
	if _, ok := errors.AsType[gocql.MarshalError](err); ok {
		return true
	}
	var request gocql.RequestError
	return errors.As(err, &request) && invalidKey.MatchString(request.Message())
}

// reject asks Config.Reject about a record, commits the replacement and reports the record to the hooks.
func (s *runner) reject(t *ownership.Tenure, r *kgo.Record, cause error, commit func([]cassandra.Statement) error) error {
	cause = &RecordError{Record: r, Err: cause}
	if s.cfg.Reject == nil {
		return fmt.Errorf("%w; fix the cause, or set Config.Reject to skip such records", cause)
	}
	stmts, err := s.cfg.Reject(r, cause)
	if err == nil {
		err = commit(stmts)
	}
	if err == nil {
		e := ownership.TroubleEvent{Resource: t.Resource(), Owner: t.Owner(), Attempt: 1, Err: fmt.Errorf("%w: %w", ErrRejected, cause)}
		ownership.Each(s.cfg.Kafka.Hooks, func(h ownership.HookTrouble) { h.OnTrouble(e) })
		return nil
	}
	if errors.Is(err, cause) {
		return err
	}
	return errors.Join(err, cause)
}
