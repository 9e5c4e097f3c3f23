package cassandra

import (
	"errors"
	"regexp"
	"strings"

	"github.com/gocql/gocql"
)

// cause says why a request failed. It decides whether a retry can help and who is to blame.
type cause uint8

const (
	causeNone          cause = iota // no error
	causeOutage                     // a timeout, overload, lost connection or unavailable replicas
	causeReplicaSchema              // a replica has not received a schema change yet
	causeMissingTable               // the coordinator does not know the table or keyspace
	causeUnknownName                // the coordinator does not know a column, field, type or function
	causeServerFailure              // a node failed and did not say why
	causeTombstones                 // a read exceeded tombstone_failure_threshold
	causeStatement                  // the statement or its values are invalid
	causeDenied                     // permissions or the cluster's configuration forbid the request
	causeClosed                     // the session is closed
)

// Protocol 4 has one code for all invalid requests, so these patterns match the message. They are anchored because
// messages can quote the user's values.
var (
	missingTable = regexp.MustCompile(`(?i)^(unconfigured table|unknown (keyspace|table)|(keyspace|table) (\S+ )?(does not|doesn't) exist)`)
	unknownName  = regexp.MustCompile(`(?i)^(undefined (column )?name|unknown (identifier|column|field|type|function))`)
	clusterRule  = regexp.MustCompile(`(?i)^(guardrail \w*(disk_usage|consistency_levels|cartesian_product)|consistency level)`)
)

// causeOf classifies an error of the driver or the server.
func causeOf(err error) cause {
	var marshal gocql.MarshalError
	var request gocql.RequestError
	switch {
	case err == nil:
		return causeNone
	case errors.Is(err, gocql.ErrSessionClosed):
		return causeClosed
	case errors.As(err, &marshal), errors.Is(err, gocql.ErrTooManyStmts), errors.Is(err, gocql.ErrFrameTooBig):
		return causeStatement
	case errors.Is(err, errPanic):
		return causeServerFailure
	case !errors.As(err, &request):
		return causeOutage
	}
	switch message := request.Message(); request.Code() {
	case gocql.ErrCodeInvalid, gocql.ErrCodeConfig:
		switch {
		case missingTable.MatchString(message):
			return causeMissingTable
		case unknownName.MatchString(message):
			return causeUnknownName
		case clusterRule.MatchString(message), request.Code() == gocql.ErrCodeConfig:
			return causeDenied
		}
		return causeStatement
	case gocql.ErrCodeSyntax, gocql.ErrCodeFunctionFailure:
		return causeStatement
	case gocql.ErrCodeUnauthorized, gocql.ErrCodeCredentials:
		return causeDenied
	case gocql.ErrCodeReadFailure, gocql.ErrCodeWriteFailure, gocql.ErrCodeServer, gocql.ErrCodeProtocol:
		switch {
		case strings.Contains(message, "INCOMPATIBLE_SCHEMA"):
			return causeReplicaSchema
		case strings.Contains(message, "READ_TOO_MANY_TOMBSTONES"):
			return causeTombstones
		}
		return causeServerFailure
	}
	return causeOutage
}
