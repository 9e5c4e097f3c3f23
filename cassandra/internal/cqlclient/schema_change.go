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

// ErrNoAgreement means that the nodes have different schemas.
var ErrNoAgreement = errors.New("the nodes do not agree on the schema")

// ChangeSchema executes DDL. Every process uses the same coordinator, because two nodes that create a table
// concurrently give it different ids.
func (c *Client) ChangeSchema(ctx context.Context, cql string) error {
	ctx, cancel := context.WithTimeout(ctx, SchemaTimeout+time.Second) // It ends after gocql has reported its result.
	defer cancel()
	agreed, err := send(ctx, Route{changesSchema: true}, func(ctx context.Context) (bool, error) {
		ctx, cancel := context.WithTimeout(ctx, SchemaTimeout)
		defer cancel()
		// After a change gocql waits for all nodes to agree, and reports success also if ctx ends first.
		err := c.session.Query(cql).WithContext(ctx).RetryPolicy(nil).Consistency(gocql.Quorum).Exec()
		return ctx.Err() == nil, err
	})
	switch {
	case err != nil:
		err = explainSchemaChange(err)
	case !agreed:
		err = fmt.Errorf("the statement was applied, but %w", ErrNoAgreement)
	default:
		return nil
	}
	return fmt.Errorf("%s: %w", Subject(cql), err)
}

// RefusesTableOptions reports whether a guardrail refused the options of a CREATE TABLE. If table_properties_ignored names one,
// the server fails while it removes that option.
func RefusesTableOptions(err error) bool {
	request, ok := errors.AsType[gocql.RequestError](err)
	return ok && (strings.Contains(request.Message(), "table_properties") || strings.Contains(request.Message(), "ConcurrentModificationException"))
}

// Subject returns the start of a DDL statement, for an error.
func Subject(cql string) string {
	start, _, _ := strings.Cut(cql, "(")
	start, _, _ = strings.Cut(start, " WITH ")
	return fmt.Sprintf("%.120s", strings.TrimSpace(start))
}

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
