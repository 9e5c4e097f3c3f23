// Package binder prepares, checks and encodes the statements of fences and journals, and follows schema changes.
//
// The driver cannot be relied on for that. It refreshes a statement's types only when the server has forgotten the
// statement. The id of a prepared statement is a hash of its text, so the driver never finds out if another client
// prepares the same text first. The binder follows these rules instead:
//
//  1. Everything cached belongs to one schema version of one node. A statement is prepared on that node with the version in its
//     text, so no cache of the driver can answer with older types.
//  2. A statement is blamed for an error only under a version that was read after the statement first failed.
//  3. Values can be encoded under an outdated version. The caller passes them to Verify before it commits them.
package binder

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/tenure-go/tenure/cassandra/internal/cqlcheck"
	"github.com/tenure-go/tenure/cassandra/internal/cqlclient"
)

// Retry repeats an attempt while that can help and the caller wants to wait.
type Retry func(ctx context.Context, attempt func(context.Context) error) error

// Binder follows the schema of the node that coordinates one writer. It is safe for concurrent use.
type Binder struct {
	cache *Cache
	route cqlclient.Route
	retry Retry
	last  atomic.Pointer[reading] // nil at first and after a failure
	// version is the last one that was read. It outlives a failure.
	version atomic.Pointer[cqlclient.UUID]
}

// reading is the result of one request for the schema version.
type reading struct {
	schema *schema
	at     time.Time
}

// maxIdle is how long a node is assumed to be reachable after it has reported its version.
const maxIdle = time.Second

// Binder returns a binder for the coordinator of a route.
func (c *Cache) Binder(route cqlclient.Route, retry Retry) *Binder {
	b := &Binder{cache: c, route: route, retry: retry}
	// A journal verifies every batch, so it can encode cached statements under any node's schema, of any age.
	if latest := c.latest.Load(); latest != nil && c.cfg.Replayed {
		b.last.Store(&reading{schema: latest})
	}
	return b
}

// Next returns the binder that replaces b for another cache or route. Its queries keep the version that b has read.
func (b *Binder) Next(c *Cache, route cqlclient.Route) *Binder {
	next := c.Binder(route, b.retry)
	next.version.Store(b.version.Load())
	return next
}

// Bind checks a statement and copies its encoded values. It sends no request for a valid statement whose text is cached.
func (b *Binder) Bind(ctx context.Context, text string, args []any) (bound Bound, err error) {
	last := b.last.Load()
	if last != nil {
		if known := last.schema.cached(text); known != nil {
			if bound, err = known.bind(ctx, args); err == nil {
				return bound, nil
			}
			last = nil
		}
	}
	source, err := b.cache.parse(text)
	if err != nil {
		return Bound{}, err
	}
	attempt := func(ctx context.Context, s *schema) error {
		statement, err := s.statement(ctx, source)
		if err == nil {
			bound, err = statement.bind(ctx, args)
		}
		return err
	}
	if last != nil && time.Since(last.at) < maxIdle && attempt(ctx, last.schema) == nil {
		return bound, nil
	}
	err = b.withCurrent(ctx, attempt)
	return bound, err
}

// Table returns the current definition of a table, and the schema that has it.
func (b *Binder) Table(ctx context.Context, name TableName) (table *Table, current Snapshot, err error) {
	err = b.withCurrent(ctx, func(ctx context.Context, s *schema) (err error) {
		current = Snapshot{s}
		table, err = s.table(ctx, name)
		return err
	})
	return table, current, err
}

// QueryText returns the text for a caller's SELECT, with a comment that makes the driver prepare it again after a schema change.
// The comment is needed even if this binder has seen no change, because the driver's cache can be older than the binder.
// QueryText reads the schema version if the binder has never done so.
func (b *Binder) QueryText(ctx context.Context, cql string) (string, error) {
	if b.version.Load() == nil {
		if err := b.withCurrent(ctx, func(context.Context, *schema) error { return nil }); err != nil {
			return "", err
		}
	}
	return fmt.Sprintf("%s /* since schema %v */", strings.TrimRight(cql, "; \t\r\n"), *b.version.Load()), nil
}

// withCurrent reads the schema version and calls f, with retries. f must send its requests with the context that it gets, because
// that context gives a later attempt a longer timeout.
func (b *Binder) withCurrent(ctx context.Context, f func(context.Context, *schema) error) error {
	attempt := func(ctx context.Context) error {
		current, err := b.Refresh(ctx)
		if err != nil {
			return err
		}
		return f(ctx, current.schema)
	}
	return b.retry(ctx, func(ctx context.Context) error {
		err := attempt(ctx)
		if _, ok := errors.AsType[*unknownNameError](err); !ok || b.cache.AwaitAgreement(ctx) != nil {
			return err
		}
		err = attempt(ctx)
		if unknown, ok := errors.AsType[*unknownNameError](err); ok {
			return unknown.ifAgreed
		}
		return err
	})
}

// Snapshot is the coordinator's schema at one time. Its methods do not retry.
type Snapshot struct{ schema *schema }

// Refresh makes one attempt to read the coordinator's schema version.
func (b *Binder) Refresh(ctx context.Context) (Snapshot, error) {
	s, err := b.cache.current(ctx, b.route)
	if err != nil {
		b.last.Store(nil)
		return Snapshot{}, err
	}
	b.cache.latest.Store(s)
	b.last.Store(&reading{s, time.Now()})
	b.version.Store(&s.version)
	return Snapshot{s}, nil
}

// Version identifies the schema. Nodes that agree have the same version.
func (s Snapshot) Version() cqlclient.UUID { return s.schema.version }

// Confirm records, for all writers, that the node still had this schema at some time after at.
func (s Snapshot) Confirm(at time.Time) {
	if !s.ConfirmedSince(at) {
		s.schema.confirmed.Store(&at)
	}
}

// ConfirmedSince reports whether Confirm has recorded a time that is not before at.
func (s Snapshot) ConfirmedSince(at time.Time) bool {
	confirmed := s.schema.confirmed.Load()
	return confirmed != nil && !confirmed.Before(at)
}

// Table returns the definition of a table.
func (s Snapshot) Table(ctx context.Context, name TableName) (*Table, error) {
	return s.schema.table(ctx, name)
}

// Encoded reports whether all statements were encoded under this schema version.
func (s Snapshot) Encoded(write []Bound) bool {
	return !slices.ContainsFunc(write, func(b Bound) bool { return b.schema.version != s.schema.version })
}

// ErrOutdated means that a write must be bound again.
var ErrOutdated = errors.New("the schema changed after the values were encoded; repeat the write")

// Verify returns [ErrOutdated] unless the statements would be accepted and encoded in the same way under this schema.
func (s Snapshot) Verify(ctx context.Context, write []Bound) error {
	for _, b := range write {
		if b.schema.version == s.schema.version {
			continue
		}
		current, err := s.schema.statementOf(ctx, b.callerText)
		if err != nil || !current.encodesLike(b.Statement) || (Bound{Statement: current, Values: b.Values}).check(ctx) != nil {
			return ErrOutdated // Bind retries or reports the error
		}
	}
	return nil
}

// source is a statement's text, and what follows from it without a schema.
type source struct {
	text   string              // as the caller wrote it
	parsed *cqlcheck.Statement // with its keyspace
	table  TableName
}

func (c *Cache) parse(text string) (source, error) {
	parsed, err := cqlcheck.Parse(text)
	if err == nil && c.cfg.Replayed {
		err = parsed.CheckReplayable()
	}
	if err != nil {
		return source{}, blameRule(err)
	}
	table, err := c.cfg.Resolve(parsed)
	if err != nil {
		return source{}, err
	}
	parsed.Text = parsed.Qualified(cqlclient.Quote(table.Keyspace))
	parsed.Keyspace = table.Keyspace
	return source{text, parsed, table}, nil
}
