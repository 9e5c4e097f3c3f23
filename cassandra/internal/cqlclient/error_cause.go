package cqlclient

import (
	"errors"
	"regexp"
	"strings"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/internal/drivers/cqlerror"
)

// Cause says why a request failed. It decides whether a retry can help and who is to blame.
type Cause uint8

const (
	CauseNone          Cause = iota // no error
	CauseOutage                     // a timeout, overload, lost connection or unavailable replicas, also of system_auth
	CauseReplicaSchema              // a replica has not received a schema change yet
	CauseMissingTable               // the coordinator does not know the table or keyspace
	CauseUnknownName                // the coordinator does not know a column, field, type or function
	CauseServerFailure              // a node failed and did not say why
	CauseTombstones                 // a read exceeded tombstone_failure_threshold
	CauseStatement                  // the statement or its values are invalid
	CauseDenied                     // permissions or the cluster's configuration forbid the request
	CauseClosed                     // the session is closed
)

// Protocol 4 has one code for all invalid requests, so these patterns match the message. They are anchored because
// messages can quote the user's values.
var (
	missingTable = regexp.MustCompile(`(?i)^(unconfigured table|unknown (keyspace|table)|(keyspace|table) (\S+ )?(does not|doesn't) exist)`)
	unknownName  = regexp.MustCompile(`(?i)^(undefined (column )?name|unknown (identifier|column|field|type|function)|json values map contains unrecognized column)`)
	// A node that has not received an ALTER TYPE yet refuses a value with the new field.
	unknownField = regexp.MustCompile(`^(\S+Exception: )?(Invalid remaining data after end of UDT value|UDT value contained too many fields|Expected \d+ values? for )`)
	clusterRule  = regexp.MustCompile(`(?i)^(guardrail |consistency level)`)
	valueRule    = regexp.MustCompile(`(?i)^guardrail (\w*(value|term|collection\w*)_size|items_per_collection) `)
	// fromJson turns "" into an empty value, which a smallint, tinyint or duration cannot be.
	invalidJSONResult = regexp.MustCompile(`^java\.lang\.RuntimeException: Return of function system\.from_?json `)
)

var (
	// ErrUnknownName is the client's own error with CauseUnknownName.
	ErrUnknownName = errors.New("not in the coordinator's schema")
	// ErrNoAnswer replaces context.DeadlineExceeded for a request timeout, which must not look like the caller's deadline.
	ErrNoAnswer = errors.New("no answer")
)

// isAuthOutage reports whether a node could not look up the user's role or permissions. Another node may be able to.
func isAuthOutage(err error) bool {
	request, ok := cqlerror.AsServer(err)
	if !ok || request.Code() != gocql.ErrCodeUnauthorized && request.Code() != gocql.ErrCodeCredentials {
		return false
	}
	return cqlerror.IsAuthLookupFailure(request.Message())
}

// IsOverloaded reports whether a node has answered that it is overloaded.
func IsOverloaded(err error) bool {
	request, responded := cqlerror.AsServer(err)
	return responded && request.Code() == gocql.ErrCodeOverloaded
}

// IsTimeout reports whether the client or the coordinator stopped waiting for a write.
func IsTimeout(err error) bool {
	return IsServerTimeout(err) || errors.Is(err, ErrNoAnswer) || errors.Is(err, gocql.ErrTimeoutNoResponse)
}

// IsServerTimeout reports whether the coordinator stopped waiting for the replicas of a write.
func IsServerTimeout(err error) bool {
	_, onServer := errors.AsType[*gocql.RequestErrWriteTimeout](err)
	return onServer
}

// CauseOf classifies an error of the driver or the server.
func CauseOf(err error) Cause {
	var marshal gocql.MarshalError
	request, responded := cqlerror.AsServer(err)
	switch {
	case err == nil:
		return CauseNone
	case errors.Is(err, gocql.ErrSessionClosed):
		return CauseClosed
	case errors.As(err, &marshal), errors.Is(err, gocql.ErrTooManyStmts), errors.Is(err, gocql.ErrFrameTooBig):
		return CauseStatement
	case errors.Is(err, ErrUnknownName):
		return CauseUnknownName
	case errors.Is(err, errPanic):
		return CauseServerFailure
	case !responded, isAuthOutage(err):
		return CauseOutage
	}
	switch message := request.Message(); request.Code() {
	case gocql.ErrCodeInvalid, gocql.ErrCodeConfig:
		switch {
		case missingTable.MatchString(message):
			return CauseMissingTable
		case unknownName.MatchString(message), unknownField.MatchString(message):
			return CauseUnknownName
		case clusterRule.MatchString(message) && !valueRule.MatchString(message), request.Code() == gocql.ErrCodeConfig:
			return CauseDenied
		}
		return CauseStatement
	case gocql.ErrCodeSyntax, gocql.ErrCodeFunctionFailure:
		return CauseStatement
	case gocql.ErrCodeUnauthorized, gocql.ErrCodeCredentials:
		return CauseDenied
	case gocql.ErrCodeReadFailure, gocql.ErrCodeWriteFailure, gocql.ErrCodeServer, gocql.ErrCodeProtocol:
		switch {
		case unknownField.MatchString(message):
			return CauseUnknownName
		case strings.HasPrefix(message, "org.apache.cassandra.serializers.MarshalException"): // a bad field of a user-defined value
			return CauseStatement
		case invalidJSONResult.MatchString(message):
			return CauseStatement
		case strings.Contains(message, "INCOMPATIBLE_SCHEMA"),
			strings.Contains(message, "IllegalArgumentException: Unknown CF "): // the node is still opening a new table
			return CauseReplicaSchema
		case strings.Contains(message, "READ_TOO_MANY_TOMBSTONES"):
			return CauseTombstones
		}
		return CauseServerFailure
	}
	return CauseOutage
}

// malformed matches the server's errors for a statement that does not fit the table's primary key or column types.
var malformed = regexp.MustCompile(`(?i)^(no keyspace has been specified|some (partition key parts|clustering keys) are missing|` +
	`missing mandatory primary key|(non )?primary key (part|column)|multiple (definitions|incompatible)|the column names contains duplicates|` +
	`invalid (operation|restrictions|identifier|deletion operation)|slice restrictions|range deletions|only eq and in|` +
	`unmatched column names|delete statements must restrict|cannot execute this query|\S+ cannot be restricted)`)

// IsMalformed reports whether the server refused a statement for its syntax or structure, whatever its values are.
func IsMalformed(err error) bool {
	request, responded := cqlerror.AsServer(err)
	return responded && (request.Code() == gocql.ErrCodeSyntax || malformed.MatchString(request.Message()))
}
