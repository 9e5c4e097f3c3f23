package cqlclient

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"strings"

	"github.com/gocql/gocql"
)

// errPrepared stops gocql between preparing a statement and executing it.
var errPrepared = errors.New("prepared")

// Prepared describes the markers and the result columns of a statement.
type Prepared struct{ Markers, Results []Column }

// Prepare has the server validate a statement without executing it. The driver caches the result by host and text.
func (c *Client) Prepare(ctx context.Context, r Route, cql string) (Prepared, error) {
	return send(ctx, r, func(ctx context.Context) (prepared Prepared, _ error) {
		b := c.session.NewBatch(gocql.UnloggedBatch).WithContext(ctx).RetryPolicy(nil)
		b.Bind(cql, func(q *gocql.QueryInfo) ([]any, error) {
			prepared = Prepared{Markers: q.Args, Results: q.Rval}
			return nil, errPrepared
		})
		if err := c.session.ExecuteBatch(b); !errors.Is(err, errPrepared) {
			return Prepared{}, err
		}
		return prepared, nil
	})
}

// ChangeSchema executes DDL. Every process uses the same coordinator, because two nodes that create a table
// concurrently give it different ids.
func (c *Client) ChangeSchema(ctx context.Context, cql string) error {
	ctx, cancel := context.WithTimeout(ctx, SchemaTimeout)
	defer cancel()
	_, err := send(ctx, Route{}, func(ctx context.Context) (struct{}, error) {
		return struct{}{}, c.session.Query(cql).WithContext(ctx).RetryPolicy(nil).Consistency(gocql.Quorum).Exec()
	})
	if err != nil {
		verb, _, _ := strings.Cut(cql, "(")
		return fmt.Errorf("%s: %w", strings.TrimSpace(verb), Explain(err))
	}
	return nil
}

// Query returns a linearizable query for the user to execute.
func (c *Client) Query(ctx context.Context, r Route, cql string, args []any) *gocql.Query {
	return c.session.Query(cql, args...).WithContext(context.WithValue(ctx, requestKey{}, &requestState{route: r, userExecuted: true})).
		Consistency(c.Serial()).
		RetryPolicy(&gocql.SimpleRetryPolicy{NumRetries: Attempts - 1}). // the session's policy could downgrade the consistency
		PageSize(0).                                                     // pages are not one snapshot
		NoSkipMetadata()                                                 // cached metadata is wrong after ALTER TABLE
}

// FailingQuery returns a query whose execution returns err.
func (c *Client) FailingQuery(ctx context.Context, r Route, err error) *gocql.Query {
	return c.session.Bind("SELECT key FROM system.local", func(*gocql.QueryInfo) ([]any, error) { return nil, err }).
		WithContext(context.WithValue(ctx, requestKey{}, &requestState{route: r})).RetryPolicy(nil)
}

// Policy returns the session's host policy, or nil if the session did not go through Configure. gocql does not
// expose it, so Policy sends a query and sees who routes it.
func (c *Client) Policy(ctx context.Context) *Policy {
	t := &requestState{}
	_, _ = interruptible(context.WithValue(ctx, requestKey{}, t), func(ctx context.Context) (struct{}, error) {
		return struct{}{}, c.session.Query("SELECT key FROM system.local").WithContext(ctx).Exec()
	})
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.policy
}

// AwaitSchema waits until all nodes report the same schema version.
func (c *Client) AwaitSchema(ctx context.Context) error {
	_, err := interruptible(ctx, func(ctx context.Context) (struct{}, error) { return struct{}{}, c.session.AwaitSchemaAgreement(ctx) })
	return err
}

// HasTimestamp reports whether WithTimestamp was called. gocql has no accessor for it.
func HasTimestamp(q *gocql.Query) bool {
	f := reflect.ValueOf(q).Elem().FieldByName("defaultTimestampValue")
	return f.IsValid() && f.CanInt() && f.Int() != 0
}
