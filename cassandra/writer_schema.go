package cassandra

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/tenure-go/tenure/cassandra/internal/binder"
	"github.com/tenure-go/tenure/ownership/fence"
)

// A write is encoded under the last schema that its writer saw. Reading the schema version costs a request, so the sender
// verifies a batch only where an outdated encoding could go unnoticed:
//
//  1. After a slow takeover, unless another writer has just seen the same schema. A takeover starts by reading the schema, and after
//     it the missing fence reveals a recreated table.
//  2. If ALTER or CREATE INDEX could affect a statement; see binder.Bound.MayBeOutdated.
//  3. After the server has refused a batch, before the batch is blamed.
//  4. Always for a journal, whose fence is not in the tables that it writes.

// maxSchemaAge is how long a takeover or a journal's commit may take before the schema is read again after it. An ordinary
// lightweight transaction takes less time, and dropping and creating a table takes more.
const maxSchemaAge = 100 * time.Millisecond

// verifiedSchema is the schema that a takeover or a batch fits.
type verifiedSchema struct {
	binder.Snapshot
	readAt time.Time
}

// isFresh reports whether this writer or another one has seen the schema on its node within maxSchemaAge.
func (s verifiedSchema) isFresh(now time.Time) bool {
	oldest := now.Add(-maxSchemaAge)
	return !s.readAt.IsZero() && (!s.readAt.Before(oldest) || s.ConfirmedSince(oldest))
}

// submit queues a write, and binds it again if the sender finds it outdated.
func (w *Writer) submit(ctx context.Context, bind func() (*call, error)) (fence.Verdict, error) {
	c, err := bind()
	if err != nil {
		return fence.NotApplied, err
	}
	return w.submitBound(ctx, c, bind)
}

// submitBound is submit for a first result of bind.
func (w *Writer) submitBound(ctx context.Context, c *call, bind func() (*call, error)) (fence.Verdict, error) {
	for {
		v, err := w.queue.Submit(ctx, c, bind)
		if v != fence.NotApplied || !errors.Is(err, binder.ErrOutdated) {
			return v, err
		}
		if c, err = bind(); err != nil {
			return fence.NotApplied, err
		}
	}
}

func (w *Writer) needsVerifying(c *call) bool {
	return slices.ContainsFunc(c.Value.bound, func(b binder.Bound) bool { return b.MayBeOutdated() || !w.schemaVerified })
}

// verify returns the calls that fit the coordinator's current schema. It finishes or requeues the other calls.
// None of the calls may be in flight.
func (w *Writer) verify(ctx context.Context, calls []*call) []*call {
	schema, err := w.refreshSchema(ctx)
	return w.keepCurrent(ctx, calls, schema, err)
}

// keepCurrent returns the calls that fit schema, and finishes the others. If err says that the schema could not be read, it requeues or
// fails all calls.
func (w *Writer) keepCurrent(ctx context.Context, calls []*call, schema binder.Snapshot, err error) (current []*call) {
	if errors.Is(err, ErrFenceGone) {
		w.queue.Break(err)
		w.finish(calls, fence.NotApplied, err)
		return nil
	}
	if err != nil {
		w.requeueOrFail(ctx, calls, w.retries.allow(err), err)
		return nil
	}
	for _, c := range calls {
		if err := schema.Verify(ctx, c.Value.bound); err != nil {
			w.finish([]*call{c}, fence.NotApplied, err)
		} else {
			current = append(current, c)
		}
	}
	return current
}

// refreshSchema reads the schema version, and updates the fence's own statements.
func (w *Writer) refreshSchema(ctx context.Context) (binder.Snapshot, error) {
	began := w.f.clock.Now()
	schema, err := w.binder.Refresh(ctx)
	if err != nil {
		return schema, err
	}
	schema.Confirm(began)
	if w.onCommitted != nil { // the table of a journal's log never changes
		return schema, nil
	}
	definition, err := schema.Table(ctx, w.f.tableName())
	if err != nil {
		return schema, err
	}
	if err := w.checkSameKey(definition); err != nil {
		return schema, err
	}
	table, err := w.f.followTable(definition)
	if err != nil {
		return schema, err
	}
	w.table.Store(table)
	w.schemaVerified = true
	return schema, nil
}

// checkSameKey detects a table that was recreated with another primary key, in which the writer's key means nothing.
func (w *Writer) checkSameKey(t *binder.Table) error {
	if own := w.table.Load(); own.ID != t.ID && !own.SameKey(t) {
		return ErrFenceGone
	}
	return nil
}
