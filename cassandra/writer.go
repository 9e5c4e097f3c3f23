package cassandra

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/cassandra/internal/binder"
	"github.com/tenure-go/tenure/cassandra/internal/cqlcheck"
	"github.com/tenure-go/tenure/cassandra/internal/cqlclient"
	"github.com/tenure-go/tenure/internal/adapter/hookutil"
	"github.com/tenure-go/tenure/internal/base/storewatch"
	"github.com/tenure-go/tenure/internal/drivers/cqlvalue"
	"github.com/tenure-go/tenure/internal/fencing/groupcommit"
	"github.com/tenure-go/tenure/internal/fencing/writeguard"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
)

// Writer writes to one partition under one token. Use only one Writer per partition and token.
//
// A Writer is safe for concurrent use. Concurrent writes share a lightweight transaction (group commit), and a lone
// write is sent at once.
type Writer struct {
	f         *Fence
	stamp     fence.Stamp
	identity  writeguard.Identity
	outage    hookutil.Retries
	tenure    *ownership.Tenure // nil after TakeOverAs
	location  string            // table and partition, for errors
	route     cqlclient.Route
	key       []cqlclient.Raw // the partition key
	partition partition
	table     atomic.Pointer[fencedTable]
	binder    *binder.Binder

	queue *groupcommit.Queue[write]
	// onCommitted, if set, takes over finishing the calls of an accepted batch. A JournalWriter applies them first.
	onCommitted func()

	abandoned atomic.Int64 // calls that returned while their write could still become visible
	flushed   atomic.Int64 // the value of abandoned before a successful flush

	// The queue's sender goroutine owns these fields.
	batchToken     ownership.Token // the stamp's token, except in observe mode
	seq            int64           // sequence number of the last batch
	lastBatch      cqlclient.UUID  // id of the last batch that this writer knows to be applied
	retries        retrier
	schemaVerified bool       // see writer_schema.go
	pending        *sentBatch // the batch whose outcome is unknown
	foundEmpty     bool       // the takeover has proved that the partition of a journal's log is empty

	writerAccess
}

// Stamp returns the writer's resource, owner and token.
func (w *Writer) Stamp() fence.Stamp { return w.stamp }

// Write applies the statements atomically if the writer's token is still the highest. They must all address the
// writer's partition, and may have IF conditions. [MaxStatements] and FenceConfig.MaxWriteBytes limit one call. A
// write that provably was not applied is retried while ctx and the tenure last, unless its error is permanent.
//
// The error is nil only for Accepted. The other verdicts are:
//
//   - Stale, with a *[fence.StaleError]: a newer owner has taken over. Stop writing.
//   - NotApplied: nothing has changed or will change. The error is [ErrStatement], [ErrCondition], [ErrRival],
//     [ErrFenceGone], an [ownership.NotHeldError], the end of ctx, or a permanent server error.
//   - Unknown, with [ownership.ErrUnknown]: ctx ended or the outcome could not be read. Call [Writer.Settle]. No
//     later write is sent until it is resolved. If a newer owner has overwritten the evidence, the outcome stays
//     unknown and the error also matches [fence.ErrStale]; [Writer.Do] avoids that.
//
// Concurrent calls share a batch if they bind the whole primary key to markers and have no IF. Calls on the same
// row are applied in arrival order. One call's statements never fail another call. When the queue is full
// ([MaxQueuedRows], [MaxQueuedBytes]), calls wait in order.
//
// The statements of one call share a timestamp: the greater of two values for a cell wins, and a delete wins over a
// write. Write therefore rejects a call that deletes and writes the same bound row, or inserts it twice with the
// same text.
func (w *Writer) Write(ctx context.Context, stmts ...Statement) (fence.Verdict, error) {
	began := time.Now()
	v, err := writeguard.Write(ctx, writeguard.Operation{}, func() (fence.Verdict, error) { return w.write(ctx, nil, stmts) })
	return w.report(ctx, v, err, time.Since(began))
}

func (w *Writer) write(ctx context.Context, id *string, stmts []Statement) (fence.Verdict, error) {
	defer storewatch.Wait(ctx)()
	defer w.watch(ctx)()
	if err := checkContext(ctx); err != nil {
		return fence.NotApplied, err
	}
	if err := w.queue.Err(); err != nil {
		return groupcommit.Unsent(err), err
	}
	if err := w.enforceHeld(); err != nil {
		return fence.NotApplied, err
	}
	if ctx.Err() != nil {
		return fence.NotApplied, cqlclient.ContextError(ctx)
	}
	bind := func() (*call, error) {
		c, err := w.newCall(ctx, id, stmts)
		if err := w.checkHeld(); err != nil {
			c.Value.shadow = &shadowVerdict{fence.NotApplied, err}
		}
		return c, err
	}
	v, err := w.submit(ctx, bind)
	if v == fence.Unknown {
		w.abandoned.Add(1)
	}
	return v, err
}

// flush waits until the writes of all calls that have returned are either visible or certain not to be applied.
func (w *Writer) flush(ctx context.Context) error {
	abandoned := w.abandoned.Load()
	if abandoned == w.flushed.Load() {
		return nil
	}
	_, err := w.queue.Submit(ctx, &call{Alone: true, Value: write{isFlush: true}}, nil)
	if err == nil {
		w.flushed.Store(abandoned)
	}
	return err
}

// Settle returns the verdict of the write that returned Unknown with err, waiting until ctx ends if necessary.
// While the tenure lasts it may resend the write, which is never applied twice. After a few attempts it ensures
// instead that the write is not applied. A permanently unknown outcome stays Unknown.
func (w *Writer) Settle(ctx context.Context, err error) (fence.Verdict, error) {
	if err := checkContext(ctx); err != nil {
		return fence.Unknown, fmt.Errorf("%w: %w", ownership.ErrUnknown, err)
	}
	defer w.watch(ctx)()
	v, settled := w.queue.Settle(ctx, err)
	settled = writeguard.Settled(err, v, settled)
	if !errors.Is(err, ownership.ErrUnknown) { // misuse, not a verdict for the hooks
		return v, settled
	}
	writeguard.ReportSettled(ctx, settled)
	return w.report(ctx, v, settled, 0)
}

// report adds the location to an error, and tells the verdict hooks and the monitor of ctx.
func (w *Writer) report(ctx context.Context, v fence.Verdict, err error, latency time.Duration) (fence.Verdict, error) {
	if err != nil {
		err = fmt.Errorf("writing to %s: %w", w.location, markRecoverable(err))
	}
	w.reportVerdict(v, err, latency)
	return v, writeguard.ReportFailure(ctx, err)
}

// Query returns a SELECT for the caller to execute. It sees every write that was accepted before, and never an older value of a
// cell than an earlier Query has seen. While a write is in flight, queries of different rows can see one part of it before another.
//
// Read one partition only; Query does not check that. A statement other than SELECT fails with [ownership.ErrInvalid] when executed.
// The fenced table needs no keyspace.
//
// Query first settles any write that has returned Unknown, and then reads at quorum. It reads at the serial consistency if that
// fails, for another table, or if the table's read_repair is not BLOCKING.
func (w *Writer) Query(ctx context.Context, cql string, args ...any) *gocql.Query {
	query := w.pagedQuery(ctx, cql, args).PageSize(0) // pages are not one snapshot
	if ctx != nil && w.hasMonotonicReads(cql) && w.flush(ctx) == nil {
		return query.Consistency(w.f.client.Quorum)
	}
	return query
}

// hasMonotonicReads reports whether a SELECT reads the fenced table, and a quorum stores whatever a quorum read of it returns.
func (w *Writer) hasMonotonicReads(cql string) bool {
	keyspace, table := cqlcheck.SelectedTable(cql)
	isOwnTable := table == w.f.cfg.Table && (keyspace == "" || keyspace == w.f.cfg.Keyspace)
	return isOwnTable && w.table.Load().RepairsReads()
}

// pagedQuery returns a query at the serial consistency, with the session's page size.
func (w *Writer) pagedQuery(ctx context.Context, cql string, args []any) *gocql.Query {
	cql, err := cqlcheck.Select(cqlcheck.QualifySelect(cql, func(table string) string {
		if table != w.f.cfg.Table {
			return ""
		}
		return cqlclient.Quote(w.f.cfg.Keyspace)
	}))
	if err = errors.Join(checkContext(ctx), err); err != nil {
		return w.f.client.FailingQuery(cmp.Or(ctx, context.Background()), w.route, err)
	}
	cql, err = w.binder.QueryText(ctx, cql)
	if err != nil {
		return w.f.client.FailingQuery(ctx, w.route, err)
	}
	checked := make([]any, len(args))
	for i, arg := range args {
		checked[i] = cqlvalue.Deferred(arg, nil)
	}
	return w.f.client.Query(ctx, w.route, cql, checked)
}

// checkHeld returns an error unless the tenure is held or draining.
func (w *Writer) checkHeld() error {
	if w.tenure == nil {
		return nil
	}
	return w.tenure.CanCommit()
}

// enforceHeld is checkHeld, except that observe mode permits every write.
func (w *Writer) enforceHeld() error {
	if w.f.cfg.Observe {
		return nil
	}
	return w.checkHeld()
}
