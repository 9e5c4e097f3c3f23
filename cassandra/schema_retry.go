package cassandra

import (
	"context"

	"github.com/tenure-go/tenure/cassandra/internal/cqlclient"
)

// isSchemaLag reports whether a request failed because a node has not applied a schema change yet. The caller must have
// seen all names of the request in system_schema.
func isSchemaLag(err error) bool {
	cause := cqlclient.CauseOf(err)
	return cause == cqlclient.CauseMissingTable || cause == cqlclient.CauseUnknownName || cause == cqlclient.CauseReplicaSchema
}

// retryNewTable retries a request on a table that another process may have just created. Until every node has opened
// the table, a coordinator reports it as missing, or a replica fails without giving a reason.
func retryNewTable(ctx context.Context, request func(context.Context) error) error {
	temporary := func(err error) bool {
		cause := cqlclient.CauseOf(err)
		return cause == cqlclient.CauseMissingTable || cause == cqlclient.CauseServerFailure
	}
	return retryWhile(ctx, temporary, request)
}

// retryWhile retries a request with backoff while its error is temporary, for as long as a schema change may take.
func retryWhile(ctx context.Context, temporary func(error) bool, request func(context.Context) error) error {
	wait, cancel := context.WithTimeout(ctx, cqlclient.SchemaTimeout)
	defer cancel()
	for backoff := cqlclient.NewBackoff(); ; {
		err := request(ctx)
		if !temporary(err) {
			return err
		}
		if backoff.Wait(wait) == nil {
			continue
		}
		if ctx.Err() != nil {
			return withCause(cqlclient.ContextError(ctx), err)
		}
		return err
	}
}
