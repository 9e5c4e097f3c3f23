package sink

import (
	"context"
	"database/sql/driver"
	"errors"
	"io"
	"io/fs"
	"net"
	"net/url"
	"regexp"
	"slices"
	"syscall"

	"github.com/gocql/gocql"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/internal/cqlvalue"
	"github.com/tenure-go/tenure/internal/usercode"
	"github.com/tenure-go/tenure/ownership"
)

// causedByRecord reports whether a write failed because of its own content, so that it would always fail.
func causedByRecord(err error) bool {
	// An ErrStatement can wrap the error of a value's MarshalCQL, which may have called a service.
	return (errors.Is(err, cassandra.ErrStatement) || errors.Is(err, cassandra.ErrCondition)) && !causedByDeployment(err)
}

// causedByCallbackInput reports whether the record is to blame for an error of Apply or Key.
func causedByCallbackInput(err error) bool {
	if panicked, ok := errors.AsType[*usercode.PanicError](err); ok { // Key has no other way to fail
		err = panicked.Cause
	}
	if causedByDeployment(err) {
		return false
	}
	// These come from the callback's own queries.
	if marshal, ok := errors.AsType[gocql.MarshalError](err); ok {
		return causedByRecord(cqlvalue.Blame(marshal))
	}
	if request := gocql.RequestError(nil); errors.As(err, &request) {
		return invalidKey.MatchString(request.Message())
	}
	return !hasType[gocql.UnmarshalError](err)
}

// invalidKey matches the server's errors for a key value. Other invalid requests are faults of the query's text.
var invalidKey = regexp.MustCompile(`(?i)^(key may not be empty|key length of|invalid (null|unset) value|invalid byte for ascii|invalid version for timeuuid|string didn't validate)`)

// isInvalidKey reports whether Load failed because Cassandra cannot store the key that it was given.
func isInvalidKey(err error) bool {
	var request gocql.RequestError
	fromQuery := errors.Is(err, cassandra.ErrStatement) || hasType[gocql.MarshalError](err) || errors.As(err, &request)
	return fromQuery && causedByCallbackInput(err)
}

// mayBeClosedConnection reports whether an error can come from a connection as well as from a record. Decoders return these
// errors for a truncated record. gocql and other clients return them for a request whose connection the server has closed.
func mayBeClosedConnection(err error) bool {
	return errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF)
}

var deploymentErrors = []error{
	ErrRetry, cassandra.ErrStatementText, ownership.ErrUnknown, ownership.ErrNotHeld,
	context.Canceled, context.DeadlineExceeded, net.ErrClosed, io.ErrClosedPipe, driver.ErrBadConn,
	gocql.ErrNoConnections, gocql.ErrConnectionClosed, gocql.ErrTimeoutNoResponse, gocql.ErrTooManyTimeouts,
	gocql.ErrNoStreams, gocql.ErrSessionClosed, gocql.ErrUnavailable,
	kgo.ErrClientClosed, kgo.ErrRecordTimeout, kgo.ErrRecordRetries, kgo.ErrMaxBuffered,
}

// grpcOutage matches the text of a gRPC status, so that this package need not import gRPC.
var grpcOutage = regexp.MustCompile(`^rpc error: code = (Unavailable|DeadlineExceeded|Canceled|ResourceExhausted|Aborted|Internal|Unimplemented|Unauthenticated|PermissionDenied) `)

// gocqlFailure matches the errors of gocql that have no variable or type, such as a failed heartbeat or a wrong number of values.
var gocqlFailure = regexp.MustCompile(`^(gocql: |unable to read frame body)`)

// causedByDeployment reports whether an error is known to come from the program or its environment, so that it would fail good
// records too. No such list is complete, which is why Config.MaxConsecutiveRejections exists.
func causedByDeployment(err error) bool {
	return slices.ContainsFunc(deploymentErrors, func(target error) bool { return errors.Is(err, target) }) || isOutage(err)
}

// isOutage examines every error in err's tree. errors.As would stop at the first one with a Timeout method.
func isOutage(err error) bool {
	switch e := err.(type) {
	case nil:
		return false
	case *url.Error:
		return e.Op != "parse"
	case *net.OpError, *net.DNSError, *fs.PathError, syscall.Errno:
		return true
	case *kerr.Error:
		return e.Retriable
	}
	if e, ok := err.(interface{ Timeout() bool }); ok && e.Timeout() {
		return true
	}
	if e, ok := err.(interface{ Temporary() bool }); ok && e.Temporary() {
		return true
	}
	if e, ok := err.(interface{ Unwrap() []error }); ok {
		return slices.ContainsFunc(e.Unwrap(), isOutage)
	}
	return grpcOutage.MatchString(err.Error()) || gocqlFailure.MatchString(err.Error()) || isOutage(errors.Unwrap(err))
}

func hasType[E error](err error) bool {
	_, ok := errors.AsType[E](err)
	return ok
}
