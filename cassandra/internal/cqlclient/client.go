// Package cqlclient is the only code that sends requests through gocql. It routes them, decodes responses and
// classifies errors.
package cqlclient

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/internal/drivers/cqldriver"
)

// Client sends statements on a gocql session. It adds these guarantees to the driver's:
//
//   - A conditional statement is executed at most once, whatever the session's retry, idempotence and speculation settings.
//     If the driver repeats it nevertheless, its outcome is unknown.
//   - Nothing is written through a session that fails [Client.CheckProtected].
//   - Columns are matched by name, and null differs from zero.
//   - Every call returns when its context ends, even if gocql is blocked on a socket or on a PREPARE.
//   - A panic in the driver or in a marshaler becomes an error.
type Client struct {
	session   *gocql.Session
	installed *installation // nil unless the session has a Policy
	serial    gocql.SerialConsistency
	Quorum    gocql.Consistency
	pacer     *pacer

	// gocql failed to decode the response to a batch: one with whole rows, or one with primary keys only.
	rowsUndecodable, keysUndecodable atomic.Bool

	maxPageSize atomic.Int64 // 0 until the server refuses the size of a page
}

// New returns a client that uses the given serial consistency.
func New(session *gocql.Session, serial gocql.SerialConsistency) *Client {
	c := &Client{session: session, installed: installationOf(session), serial: serial, Quorum: gocql.Quorum, pacer: newPacer()}
	if serial == gocql.LocalSerial {
		c.Quorum = gocql.LocalQuorum
	}
	return c
}

// Serial returns the consistency level of linearizable reads.
func (c *Client) Serial() Consistency { return Consistency(c.serial) }

// Global returns a client that uses SERIAL and QUORUM on the same session.
func (c *Client) Global() *Client { return New(c.session, gocql.Serial) }

// One is the consistency level for a node's local tables.
const One = gocql.One

// CAS sends a conditional statement, or several statements on one partition as an atomic conditional batch.
func CAS[R any](ctx context.Context, c *Client, r Route, to Destinations[R], stmts ...Statement) (Result[R], error) {
	for _, s := range stmts {
		if err := s.CheckTTL(); err != nil {
			return Result[R]{}, &notSentError{err}
		}
	}
	return sendWrite(ctx, c, r, func(ctx context.Context) (Result[R], error) {
		if len(stmts) == 1 {
			return executeCAS(ctx, c, stmts[0], to)
		}
		undecodable := &c.keysUndecodable
		if slices.ContainsFunc(stmts, func(s Statement) bool { return s.ReturnsRows }) {
			undecodable = &c.rowsUndecodable
		}
		if undecodable.Load() {
			return executeCAS(ctx, c, joinBatch(stmts), to)
		}
		defer c.prepareBatch(ctx, r, stmts)()
		batch := c.newBatch(ctx, stmts)
		a, err := executeBatch(c.sessionFor(ctx), batch, to)
		if errors.Is(err, errUndecodable) {
			undecodable.Store(true)
		}
		return a, unlessRepeated(batch.Attempts(), err)
	})
}

// Read sends a SELECT. For a linearizable read pass [Client.Serial]; gocql ignores SerialConsistency on a SELECT.
func Read[R any](ctx context.Context, c *Client, r Route, level gocql.Consistency, to Destinations[R], s Statement) (Result[R], error) {
	return send(ctx, r, func(ctx context.Context) (Result[R], error) {
		q := c.sessionFor(ctx).Query(s.CQL, s.Args...).WithContext(ctx).
			Consistency(level).
			RetryPolicy(cqldriver.NoRetry). // a retry policy could downgrade the consistency
			PageSize(0).                    // pages of a SERIAL read are not one snapshot
			NoSkipMetadata()
		if s.Timestamp != 0 {
			q.WithTimestamp(s.Timestamp)
		}
		a, err := scanRows(q.Iter(), to, false)
		if r.Host != "" && requestOf(ctx).policy != nil {
			a.Host = r.Host // gocql invents host ids under DisableInitialHostLookup
		}
		return a, err
	})
}

func executeCAS[R any](ctx context.Context, c *Client, s Statement, to Destinations[R]) (Result[R], error) {
	q := c.sessionFor(ctx).Query(s.CQL, s.Args...).WithContext(ctx).
		Consistency(c.Quorum).
		SerialConsistency(c.serial).
		RetryPolicy(cqldriver.NoRetry). // a retry would hide that the first attempt was applied
		Idempotent(false).
		SetSpeculativeExecutionPolicy(&gocql.NonSpeculativeExecution{}).
		DefaultTimestamp(false). // the ballot is the timestamp
		NoSkipMetadata()         // the prepared metadata of a CAS has no columns
	a, err := scanRows(q.Iter(), to, true)
	return a, unlessRepeated(q.Attempts(), err)
}

func (c *Client) newBatch(ctx context.Context, stmts []Statement) *gocql.Batch {
	b := c.sessionFor(ctx).NewBatch(gocql.UnloggedBatch).WithContext(ctx).
		SerialConsistency(c.serial).
		RetryPolicy(cqldriver.NoRetry).
		SpeculativeExecutionPolicy(&gocql.NonSpeculativeExecution{}).
		DefaultTimestamp(false)
	b.Cons = c.Quorum
	for _, s := range stmts {
		b.Query(s.CQL, s.Args...)
	}
	return b
}

// send runs f with the route. A node that cannot read system_auth has executed nothing, so the request then goes to the next one.
func send[T any](ctx context.Context, r Route, f func(context.Context) (T, error)) (T, error) {
	v, err := sendOnce(ctx, r, f)
	for attempt := 1; attempt < Attempts && isAuthOutage(err) && r.Host == "" && ctx.Err() == nil; attempt++ {
		v, err = sendOnce(ctx, r, f)
	}
	return v, err
}

// sendOnce runs f and reports the result to the host policy. gocql does not report an expired context, which is the only symptom
// of a frozen node.
func sendOnce[T any](ctx context.Context, r Route, f func(context.Context) (T, error)) (T, error) {
	if ctx.Err() != nil {
		var none T
		return none, &notSentError{ContextError(ctx)}
	}
	t := &requestState{route: r}
	if r.Repeats != nil {
		defer r.Repeats.begin(t)()
	}
	v, err := interruptible(context.WithValue(ctx, requestKey{}, t), f)
	t.report(err)
	return v, t.afterDenial(ctx, t.withConnectFailure(err))
}

// ContextError returns ctx.Err together with its cause.
func ContextError(ctx context.Context) error {
	if cause := context.Cause(ctx); !errors.Is(cause, ctx.Err()) {
		return fmt.Errorf("%w: %w", ctx.Err(), cause)
	}
	return ctx.Err()
}

// interruptible runs f, and returns early if ctx ends.
func interruptible[T any](ctx context.Context, f func(context.Context) (T, error)) (T, error) {
	type outcome struct {
		v   T
		err error
	}
	done := make(chan outcome, 1)
	go func() {
		var o outcome
		defer func() {
			if p := recover(); p != nil {
				o.err = fmt.Errorf("%w: %v", errPanic, p)
			}
			done <- o
		}()
		o.v, o.err = f(ctx)
		o.err = plainError(o.err)
	}()
	ended := func(o outcome) (T, error) {
		if o.err != nil && o.err == ctx.Err() { // the driver omits the cause
			o.err = ContextError(ctx)
		}
		return o.v, o.err
	}
	select {
	case o := <-done:
		return ended(o)
	case <-ctx.Done():
	}
	select {
	case o := <-done: // prefer a result that arrived at the same time
		return ended(o)
	default:
		var none T
		return none, ContextError(ctx)
	}
}
