package cqlclient

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"time"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/internal/drivers/cqldriver"
	"github.com/tenure-go/tenure/internal/drivers/cqlerror"
	"github.com/tenure-go/tenure/ownership"
)

// ErrNoAgreement means that the nodes have different schemas.
var ErrNoAgreement = errors.New("the nodes do not agree on the schema")

// ChangeSchema executes DDL. Every process uses the same coordinator, because two nodes that create a table
// concurrently give it different ids.
func (c *Client) ChangeSchema(ctx context.Context, cql string) error {
	err := withAddIfNotExists(cql, func(cql string) error {
		_, err := c.sendSchemaChange(ctx, Route{changesSchema: true}, cql)
		return err
	})
	return describeSchemaChange(cql, err)
}

// CreateIfMissing executes a CREATE statement that has IF NOT EXISTS, and resolves a lost response for up to SchemaTimeout.
//
// The first coordinator may still be creating the table, so no other node may get the statement. The same node applies the two one
// after the other, and its response also makes it the coordinator of the next change again. If that node cannot be addressed, as
// behind a proxy, the statement is not sent again, and exists must show that it was applied.
func (c *Client) CreateIfMissing(ctx context.Context, cql string, exists func(context.Context) bool) error {
	coordinator, err := c.sendSchemaChange(ctx, Route{changesSchema: true}, cql)
	if !isUnanswered(err) || ctx.Err() != nil {
		return describeSchemaChange(cql, err)
	}
	err = c.resolveCreate(ctx, coordinator, cql, exists, err)
	if isUnanswered(err) && ctx.Err() != nil {
		err = fmt.Errorf("%w: %w", ContextError(ctx), err)
	}
	return describeSchemaChange(cql, err)
}

// resolveCreate returns the error of the first attempt if the outcome stays unknown.
func (c *Client) resolveCreate(ctx context.Context, coordinator, cql string, exists func(context.Context) bool, first error) error {
	ctx, cancel := context.WithTimeout(ctx, SchemaTimeout)
	defer cancel()
	for backoff := NewBackoff(); backoff.Wait(ctx) == nil; {
		err := c.resendSchemaChange(ctx, coordinator, cql)
		switch {
		case err == nil, errors.Is(err, ErrNoAgreement):
			return err
		case RefusesTableOptions(err): // The first attempt had the same options.
			return err
		case isUnanswered(err):
		case exists(ctx):
			return nil
		case CauseOf(err) != CauseOutage:
			return fmt.Errorf("%w, and a second attempt failed: %v", first, err)
		}
	}
	return first
}

// resendSchemaChange sends DDL to that coordinator or not at all.
func (c *Client) resendSchemaChange(ctx context.Context, coordinator, cql string) error {
	if coordinator == "" {
		return gocql.ErrNoConnections
	}
	_, err := c.sendSchemaChange(ctx, Route{Host: coordinator, Direct: true, changesSchema: true}, cql)
	return err
}

func isUnanswered(err error) bool {
	return CauseOf(err) == CauseOutage && OutcomeOf(err) == ownership.Unknown && !errors.Is(err, ErrNoAgreement)
}

// sendSchemaChange sends DDL once. coordinator is empty if no node was chosen. ErrNoAgreement means that the
// statement was applied.
func (c *Client) sendSchemaChange(ctx context.Context, r Route, cql string) (coordinator string, _ error) {
	var request atomic.Pointer[requestState]
	ctx, cancel := context.WithTimeout(ctx, SchemaTimeout+time.Second) // It ends after gocql has reported its result.
	defer cancel()
	agreed, err := sendWrite(ctx, c, r, func(ctx context.Context) (bool, error) {
		request.Store(requestOf(ctx))
		ctx, cancel := context.WithTimeout(ctx, SchemaTimeout)
		defer cancel()
		// After a change gocql waits for all nodes to agree, and reports success also if ctx ends first.
		err := c.session.Query(cql).WithContext(ctx).RetryPolicy(cqldriver.NoRetry).Consistency(gocql.Quorum).Exec()
		return ctx.Err() == nil, err
	})
	if err == nil && !agreed {
		err = ErrNoAgreement
	}
	if t := request.Load(); t != nil {
		t.mu.Lock()
		defer t.mu.Unlock()
		coordinator = t.host
	}
	return coordinator, err
}

func describeSchemaChange(cql string, err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, ErrNoAgreement):
		return fmt.Errorf("%s: the statement was applied, but %w", Subject(cql), err)
	}
	return fmt.Errorf("%s: %w", Subject(cql), explainSchemaChange(err))
}

// RefusesTableOptions reports whether a guardrail refused the options of a CREATE TABLE. If table_properties_ignored names one,
// the server fails while it removes that option.
func RefusesTableOptions(err error) bool {
	request, ok := cqlerror.AsServer(err)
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
