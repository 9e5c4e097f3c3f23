package sink

import (
	"errors"
	"fmt"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/internal/drivers/cqlerror"
	"github.com/tenure-go/tenure/internal/records/blame"
)

// isInvalidKey reports whether Load failed because of the key that it was given.
func isInvalidKey(err error) bool {
	if err == nil {
		return false
	}
	cause := blame.Classify(err, nil)
	_, responded := cqlerror.AsServer(err)
	fromQuery := errors.Is(err, cassandra.ErrStatement) || hasType[gocql.MarshalError](err) || responded
	return cause == blame.Marked || fromQuery && cause != blame.Outage
}

// describe names the kind of a Cassandra error for the published status, or returns "".
func describe(err error) string {
	request, responded := cqlerror.AsServer(err)
	switch {
	case hasType[*cassandra.BlockedError](err):
		return "a journal entry is blocked, which 'tenure status journal' shows"
	case errors.Is(err, cassandra.ErrStatementText):
		return "a statement does not fit the schema or the layout"
	case errors.Is(err, cassandra.ErrCondition):
		return "an IF condition is false"
	case errors.Is(err, cassandra.ErrStatement):
		return "a key or value is invalid or too large"
	case responded && cqlerror.IsAuthLookupFailure(request.Message()):
		return "a Cassandra node cannot read system_auth"
	case responded && request.Code() == gocql.ErrCodeUnauthorized:
		return "a Cassandra permission is missing"
	case responded:
		return fmt.Sprintf("Cassandra error 0x%04x", request.Code())
	}
	return ""
}

func hasType[E error](err error) bool {
	_, ok := errors.AsType[E](err)
	return ok
}
