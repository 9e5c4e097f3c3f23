package gocqlv2

import (
	"errors"

	v2 "github.com/apache/cassandra-gocql-driver/v2"
	"github.com/gocql/gocql"
)

// Error returns an error that also matches the variables and types of driver v2 in [errors.Is] and [errors.As]. It keeps its
// text and all that it matched before, so it can still be passed to Writer.Settle or returned to a sink.
//
// The exception is gocql.ErrNotFound itself, which becomes v2.ErrNotFound because programs compare it with ==. An error that
// contains none of gocql's, including nil, is returned unchanged.
func Error(err error) error {
	if err == gocql.ErrNotFound {
		return v2.ErrNotFound
	}
	if _, done := err.(*convertedError); done || !isFromGocql(err) {
		return err
	}
	return &convertedError{err}
}

// sentinels pairs the error variables of the two drivers. It omits those that driver v2 deprecates and never returns.
var sentinels = []struct{ gocql, v2 error }{
	{gocql.ErrCannotFindHost, v2.ErrCannotFindHost},
	{gocql.ErrConnectionClosed, v2.ErrConnectionClosed},
	{gocql.ErrFrameTooBig, v2.ErrFrameTooBig},
	{gocql.ErrHostAlreadyExists, v2.ErrHostAlreadyExists},
	{gocql.ErrKeyspaceDoesNotExist, v2.ErrKeyspaceDoesNotExist},
	{gocql.ErrNoConnections, v2.ErrNoConnections},
	{gocql.ErrNoConnectionsStarted, v2.ErrNoConnectionsStarted},
	{gocql.ErrNoHosts, v2.ErrNoHosts},
	{gocql.ErrNoKeyspace, v2.ErrNoKeyspace},
	{gocql.ErrNoMetadata, v2.ErrNoMetadata},
	{gocql.ErrNoStreams, v2.ErrNoStreams},
	{gocql.ErrNotFound, v2.ErrNotFound},
	{gocql.ErrSessionClosed, v2.ErrSessionClosed},
	{gocql.ErrTimeoutNoResponse, v2.ErrTimeoutNoResponse},
	{gocql.ErrTooManyStmts, v2.ErrTooManyStmts},
	{gocql.ErrUnavailable, v2.ErrUnavailable},
	{gocql.ErrUnknownRetryType, v2.ErrUnknownRetryType},
	{gocql.ErrUnsupported, v2.ErrUnsupported},
	{gocql.ErrUseStmt, v2.ErrUseStmt},
}

func isFromGocql(err error) bool {
	for _, pair := range sentinels {
		if errors.Is(err, pair.gocql) {
			return true
		}
	}
	return len(requestErrors(err)) > 0 || hasType[gocql.MarshalError](err) || hasType[gocql.UnmarshalError](err)
}

func hasType[E error](err error) bool {
	_, ok := errors.AsType[E](err)
	return ok
}

// convertedError answers for driver v2. Package errors finds everything else through Unwrap.
type convertedError struct{ error }

func (e *convertedError) Unwrap() error { return e.error }

func (e *convertedError) Is(target error) bool {
	for _, pair := range sentinels {
		if target == pair.v2 {
			return errors.Is(e.error, pair.gocql)
		}
	}
	return false
}

func (e *convertedError) As(target any) bool {
	switch target := target.(type) {
	case *v2.MarshalError:
		return errors.As(e.error, target) || copyText[gocql.MarshalError](e.error, target)
	case *v2.UnmarshalError:
		return errors.As(e.error, target) || copyText[gocql.UnmarshalError](e.error, target)
	case *v2.RequestError:
		found := requestErrors(e.error)
		if len(found) > 0 {
			*target = convertRequestError(found[0])
		}
		return len(found) > 0
	}
	return asRequestError(e.error, target)
}

// copyText finds an E in the tree of err, and stores its text in target.
func copyText[E error, T ~string](err error, target *T) bool {
	found, ok := errors.AsType[E](err)
	if ok {
		*target = T(found.Error())
	}
	return ok
}
