package cqlclient

import (
	"context"
	"errors"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/internal/drivers/cqldriver"
)

// errPrepared stops gocql between preparing a statement and executing it.
var errPrepared = errors.New("prepared")

// Prepared describes the markers and the result columns of a statement.
type Prepared struct{ Markers, Results []Column }

// Prepare has the server validate a statement without executing it. The driver caches the result by host and text.
func (c *Client) Prepare(ctx context.Context, r Route, cql string) (Prepared, error) {
	return send(ctx, r, func(ctx context.Context) (prepared Prepared, _ error) {
		b := c.sessionFor(ctx).NewBatch(gocql.UnloggedBatch).WithContext(ctx).RetryPolicy(cqldriver.NoRetry)
		b.Observer(nil) // The user's BatchObserver would report a failed batch, although none is sent.
		b.Bind(cql, func(q *gocql.QueryInfo) ([]any, error) {
			prepared = Prepared{Markers: q.Args, Results: q.Rval}
			return nil, errPrepared
		})
		if err := c.sessionFor(ctx).ExecuteBatch(b); !errors.Is(err, errPrepared) {
			return Prepared{}, err
		}
		return prepared, nil
	})
}

// Query returns a query at the serial consistency for the user to execute. It has the session's page size.
func (c *Client) Query(ctx context.Context, r Route, cql string, args []any) *gocql.Query {
	return c.session.Query(cql, args...).WithContext(context.WithValue(ctx, requestKey{}, &requestState{route: r, userExecuted: true})).
		Consistency(c.Serial()).
		RetryPolicy(cqldriver.Retries(Attempts - 1)). // the session's policy could downgrade the consistency
		NoSkipMetadata()                              // cached metadata is wrong after ALTER TABLE
}

// FailingQuery returns a query whose execution returns err.
func (c *Client) FailingQuery(ctx context.Context, r Route, err error) *gocql.Query {
	return c.session.Bind("SELECT key FROM system.local", func(*gocql.QueryInfo) ([]any, error) { return nil, err }).
		WithContext(context.WithValue(ctx, requestKey{}, &requestState{route: r})).RetryPolicy(cqldriver.NoRetry)
}
