package cqlclient

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/ownership"
)

// ChangeSchema executes DDL. Every process uses the same coordinator, because two nodes that create a table
// concurrently give it different ids.
//
// After the response, gocql waits for all nodes to agree on the schema, including those that are down, and then reports success
// whatever the result. So ChangeSchema skips that wait unless awaitAll is set.
func (c *Client) ChangeSchema(ctx context.Context, cql string, awaitAll bool) error {
	ctx, cancel := context.WithTimeout(ctx, SchemaTimeout+time.Second) // It ends after gocql has reported its result.
	defer cancel()
	_, err := send(ctx, Route{}, func(ctx context.Context) (struct{}, error) {
		ctx, cancel := context.WithTimeout(ctx, SchemaTimeout)
		defer cancel()
		q := c.session.Query(cql).WithContext(ctx).RetryPolicy(nil).Consistency(gocql.Quorum)
		if !awaitAll {
			q.Trace(onResponse(cancel))
		}
		return struct{}{}, q.Exec()
	})
	if err == nil {
		return nil
	}
	verb, _, _ := strings.Cut(cql, "(")
	return fmt.Errorf("%.120s: %w", strings.TrimSpace(verb), explainSchemaChange(err))
}

// onResponse is called when a response has arrived. A tracer is gocql's only callback before its wait for agreement.
type onResponse func()

func (f onResponse) Trace([]byte) { f() }

func explainSchemaChange(err error) error {
	_, exists := errors.AsType[*gocql.RequestErrAlreadyExists](err)
	switch {
	case exists:
		return fmt.Errorf("%w; add IF NOT EXISTS", err)
	case CauseOf(err) == CauseMissingTable:
		return fmt.Errorf("%w; check the name, and quote it if it has upper-case letters", err)
	case OutcomeOf(err) == ownership.Unknown:
		return fmt.Errorf("%w: %w; the statement may have been applied, so check the nodes and the schema", ownership.ErrUnknown, Explain(err))
	}
	return Explain(err)
}

// AwaitSchema waits until all nodes report the same schema version.
func (c *Client) AwaitSchema(ctx context.Context) error {
	_, err := interruptible(ctx, func(ctx context.Context) (struct{}, error) { return struct{}{}, c.session.AwaitSchemaAgreement(ctx) })
	return err
}
