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
	"github.com/tenure-go/tenure/internal/base/storewatch"
	"github.com/tenure-go/tenure/internal/drivers/cqlvalue"
	"github.com/tenure-go/tenure/internal/fencing/groupcommit"
	"github.com/tenure-go/tenure/internal/fencing/writeguard"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
)

// ErrNotVisible comes with the verdict Accepted when a journal has committed a write but not finished applying it. Do
// not repeat the write: the process completes it in the background, even after the tenure has ended.
// [JournalWriter.Settle] waits for that.
var ErrNotVisible = writeguard.ErrNotVisible

type notVisibleError struct {
	w     *JournalWriter
	call  *call
	entry int64
	cause error // may be nil
}

func (e *notVisibleError) Error() string { return e.Unwrap().Error() }
func (e *notVisibleError) Unwrap() error { return withCause(ErrNotVisible, e.cause) }

// JournalWriter writes through one journal under one token. It is safe for concurrent use, and concurrent calls share a
// commit. It needs no Close.
type JournalWriter struct {
	*applier
	log *Writer

	serverTime, serverTimeAt time.Time // the server's clock, and when it was read by the fence's clock

	checkpoint atomic.Pointer[string]
	unapplied  atomic.Pointer[pendingEntry]
	hasWritten atomic.Bool // see prepareFirstWrite
	mayStage   atomic.Bool // the last transaction stored no entry's bytes, and nothing was staged since

	// These belong to the sender goroutine.
	lastTimestamp int64
	proposed      *pendingEntry

	journalWriterAccess
}

// Stamp returns the stamp that the writer writes under.
func (w *JournalWriter) Stamp() fence.Stamp { return w.log.stamp }

// Write commits the statements atomically and applies them, with the same result as running them in order. They may
// write any partitions of JournalConfig.Tables. When the error is nil, quorum reads see all of them.
//
// Statements that are unsafe to replay are refused with [ErrStatement]: IF conditions, USING TIMESTAMP, elements of
// non-frozen lists, and functions such as now() and uuid(). So are invalid values, more than [MaxStatements] statements
// and more than JournalConfig.MaxWriteBytes. The server repeats a statement's values for each row that IN selects. The result
// must fit into its max_mutation_size in each partition, and into 256 MiB for the whole call.
//
// The verdicts are those of [Writer.Write], with one addition: Accepted comes with [ErrNotVisible] if the write was
// committed but ctx ended, or applying it failed, before it was fully visible.
func (w *JournalWriter) Write(ctx context.Context, stmts ...Statement) (fence.Verdict, error) {
	began := time.Now()
	v, err := writeguard.Write(ctx, writeguard.Operation{}, func() (fence.Verdict, error) { return w.write(ctx, nil, nil, stmts) })
	return w.log.report(ctx, v, err, time.Since(began))
}

// Do is [JournalWriter.Write] with deduplication, like [Writer.Do]. Ids are unique within the journal's name. It requires
// JournalConfig.Retention.
func (w *JournalWriter) Do(ctx context.Context, op Operation) (fence.Verdict, error) {
	began := time.Now()
	v, err := writeguard.Write(ctx, writeguard.Operation{Writer: w, ID: op.ID}, func() (fence.Verdict, error) {
		return w.write(ctx, &op.ID, nil, op.Statements)
	})
	return w.log.report(ctx, v, err, time.Since(began))
}

// WriteCheckpoint is [JournalWriter.Write] that also replaces the journal's checkpoint in the same commit. A checkpoint is
// any text that tells the next owner where to resume, such as a log offset. The statements are optional.
func (w *JournalWriter) WriteCheckpoint(ctx context.Context, checkpoint string, stmts ...Statement) (fence.Verdict, error) {
	began := time.Now()
	v, err := writeguard.Write(ctx, writeguard.Operation{}, func() (fence.Verdict, error) { return w.write(ctx, nil, &checkpoint, stmts) })
	return w.log.report(ctx, v, err, time.Since(began))
}

// Checkpoint returns the last checkpoint that this writer or an earlier owner is known to have committed, or "".
func (w *JournalWriter) Checkpoint() string { return *w.checkpoint.Load() }

func (w *JournalWriter) write(ctx context.Context, id, checkpoint *string, stmts []Statement) (fence.Verdict, error) {
	defer storewatch.Wait(ctx)()
	defer w.log.watch(ctx)()
	if err := cmp.Or(checkContext(ctx), w.log.queue.Err(), w.log.checkHeld()); err != nil {
		return groupcommit.Unsent(err), err
	}
	defer w.prepareFirstWrite(ctx)()
	v, err := w.submit(ctx, func() (*call, error) { return w.newCall(ctx, id, checkpoint, stmts) })
	if v == fence.Unknown || v == fence.Accepted && err != nil {
		w.log.abandoned.Add(1)
		w.completeLater(err)
	}
	return v, err
}

func (w *JournalWriter) newCall(ctx context.Context, id, checkpoint *string, stmts []Statement) (*call, error) {
	if len(stmts) == 0 && checkpoint == nil {
		return nil, cqlvalue.DataError(ownership.Invalid("number of statements", 0, "must be at least 1", "skip the call"))
	}
	if len(stmts) > MaxStatements {
		return nil, cqlvalue.DataError(ownership.Invalid("number of statements", len(stmts), fmt.Sprintf("must be at most MaxStatements = %d", MaxStatements), "split a larger write"))
	}
	c := &call{Size: groupcommit.Size{Rows: max(1, len(stmts)), Bytes: len(cqlclient.OrZero(checkpoint))}}
	if id != nil {
		if w.j.cfg.Retention == 0 {
			return nil, ownership.Invalid("JournalConfig.Retention", 0, "must be set to use operation ids", "set it above the longest redelivery delay")
		}
		op, err := w.j.log.operationRow(w.log.table.Load(), *id)
		if err != nil {
			return nil, err
		}
		c.Value.op, c.ID, c.Bytes = op, op.key, c.Bytes+statementOverhead+len(op.key)
	}
	uncounted := min(len(cqlclient.OrZero(checkpoint)), w.j.checkpointAllowance())
	bound := boundWrites{bytes: c.Bytes - uncounted}
	err := bound.add(ctx, w, stmts)
	c.Value.bound = bound.mutations
	c.Value.journal = &journalWrite{checkpoint}
	c.Bytes = bound.bytes + uncounted
	c.Alone = bound.load > maxEntryLoad/maxBatchRows
	return c, err
}

// boundWrites collects the mutations of one entry and measures it.
type boundWrites struct {
	mutations []binder.Bound
	texts     map[string]bool // an entry stores each text once
	bytes     int
	load      int // see binder.Expansion
}

func (b *boundWrites) add(ctx context.Context, w *JournalWriter, stmts []Statement) error {
	if b.texts == nil {
		b.texts = map[string]bool{}
	}
	preload(ctx, w.log.binder, stmts)
	for i, s := range stmts {
		if err := cmp.Or(cqlclient.ContextError(ctx), w.j.checkSize(max(b.bytes, len(s.text)))); err != nil {
			return err
		}
		m, err := s.bind(ctx, w.log.binder)
		if err != nil {
			return fmt.Errorf("statement %d: %w", i+1, err)
		}
		if !b.texts[m.Stored] {
			b.texts[m.Stored] = true
			b.bytes += len(m.Stored)
		}
		b.mutations = append(b.mutations, m)
		b.bytes += mutation{m}.size()
		b.load += m.Expansion.Load
		if err := w.j.checkSize(b.bytes); err != nil { // It comes first, because its remedy also fits a statement without IN.
			return err
		}
		if err := w.j.checkExpansion(m.Expansion, b.load); err != nil {
			return fmt.Errorf("statement %d: %w", i+1, err)
		}
	}
	return cmp.Or(cqlclient.ContextError(ctx), w.j.checkSize(b.bytes))
}

// Limits of a merged write. Within them, a larger entry batches more statements per partition.
const (
	maxMergedStatements = 2000
	maxMergedBytes      = 1 << 20
	maxMergedLoad       = 16 << 20
)

// merge returns the statements of the first n writes, as many as one call should carry, for callers that batch a stream
// themselves. It stops before a write that it finds invalid, and returns that write's error if n is 0. It writes nothing.
func (w *JournalWriter) merge(ctx context.Context, writes ...[]Statement) (stmts []Statement, n int, err error) {
	if err := checkContext(ctx); err != nil {
		return nil, 0, err
	}
	var bound boundWrites
	maxBytes := min(maxMergedBytes, w.j.cfg.MaxWriteBytes/2+w.j.checkpointAllowance()) // leaves room for a checkpoint of half the limit
	for _, write := range writes {
		err := bound.add(ctx, w, write)
		isFull := len(bound.mutations) > maxMergedStatements || bound.bytes > maxBytes || len(bound.texts) > cqlclient.MaxTexts || bound.load > maxMergedLoad
		if n > 0 && (err != nil || isFull) {
			break
		}
		if err != nil {
			return nil, 0, err
		}
		stmts, n = append(stmts, write...), n+1
	}
	return stmts, n, nil
}

// checkpointAllowance is how many bytes of a checkpoint do not count towards MaxWriteBytes. It stays within the server's limit.
func (j *Journal) checkpointAllowance() int {
	return min(j.cfg.MaxWriteBytes/2, j.log.cfg.MaxWriteBytes-j.cfg.MaxWriteBytes)
}

func (j *Journal) checkSize(bytes int) error {
	if bytes <= j.cfg.MaxWriteBytes {
		return nil
	}
	return cqlvalue.DataError(ownership.Invalid("size of the write", fmt.Sprintf("at least %d bytes", bytes),
		fmt.Sprintf("must be at most JournalConfig.MaxWriteBytes = %d", j.cfg.MaxWriteBytes), "split the write, or raise the limit"))
}

// Settle is [Writer.Settle]. It also accepts an [ErrNotVisible], and then waits until that write is visible.
func (w *JournalWriter) Settle(ctx context.Context, err error) (fence.Verdict, error) {
	pending, ok := errors.AsType[*notVisibleError](err)
	if !ok || pending.w != w {
		return w.log.Settle(ctx, err)
	}
	defer w.log.watch(ctx)()
	settled := w.awaitVisible(ctx, pending.entry)
	writeguard.ReportSettled(ctx, settled)
	return w.log.report(ctx, fence.Accepted, writeguard.Settled(err, fence.Accepted, settled), 0)
}

// awaitVisible returns nil once a committed entry is applied, and otherwise an [ErrNotVisible].
func (w *JournalWriter) awaitVisible(ctx context.Context, entry int64) error {
	err := checkContext(ctx)
	if err == nil {
		err = w.log.flush(ctx)
	}
	if err != nil { // a new owner may have completed the entry
		if state, _ := w.j.readHead(ctx, w.name); state.applied < entry {
			return &notVisibleError{w: w, entry: entry, cause: err}
		}
	}
	return nil
}

// Query returns a paged quorum query that sees the writes of all earlier owners and of all calls that have returned. If
// one of those calls returned Unknown or [ErrNotVisible], Query first waits for its write. The query can see part of a
// call that is still running. It must be a SELECT. A table of JournalConfig.Tables needs no keyspace. Pages have
// the cluster's PageSize.
func (w *JournalWriter) Query(ctx context.Context, cql string, args ...any) *gocql.Query {
	client := w.j.log.client
	if ctx != nil {
		// A stale writer has nothing left to complete, and nothing that it reads can lead to a write.
		if err := w.log.flush(ctx); err != nil && !errors.Is(err, fence.ErrStale) {
			return client.FailingQuery(ctx, w.log.route, err)
		}
	}
	cql = cqlcheck.QualifySelect(cql, func(table string) string {
		t, err := w.j.targetOf(&cqlcheck.Statement{Table: table})
		if err != nil {
			return ""
		}
		return cqlclient.Quote(t.Keyspace)
	})
	return w.log.pagedQuery(ctx, cql, args).Consistency(client.Quorum)
}
