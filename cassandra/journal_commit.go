package cassandra

import (
	"context"
	"slices"
	"time"

	"github.com/tenure-go/tenure/cassandra/internal/cqlclient"
	"github.com/tenure-go/tenure/cassandra/internal/journalentry"
	"github.com/tenure-go/tenure/internal/fencing/groupcommit"
	"github.com/tenure-go/tenure/ownership/fence"
)

// A JournalWriter extends the queue of the Writer of its log partition. That Writer fences each batch, records operation ids
// and resolves unknown outcomes. This file adds three rules:
//
//  1. An entry is applied only once its commit is certain.
//  2. No entry is committed until the previous one is applied and marked, because it overwrites that one.
//  3. Every mutation has a higher timestamp than all before it, whatever the clocks say.
//
// The mark is written before the call returns, so an acknowledged write is never replayed.
//
// A journal holds one entry instead of a ring of them. It therefore needs no timer to trim them. The cost is that
// one journal cannot commit an entry while it applies the previous one.

// journalWrite is the payload of a journal's call.
type journalWrite struct {
	checkpoint *string
}

func (w *JournalWriter) queueConfig() groupcommit.Config[write] {
	cfg := w.log.queueConfig()
	cfg.Commit, cfg.Resolve = w.commit, w.resolve
	cfg.Pending = func() bool { return w.log.pending != nil || w.unapplied.Load() != nil }
	cfg.Leave = func(c *call) (fence.Verdict, error) {
		if e := w.unapplied.Load(); e != nil && slices.Contains(e.calls, c) {
			return fence.Accepted, &notVisibleError{w: w, call: c, entry: e.id, cause: cqlclient.OrZero(e.lastErr.Load())}
		}
		return fence.Unknown, nil
	}
	return cfg
}

// commit validates a batch and passes it to the Writer as one entry.
func (w *JournalWriter) commit(ctx context.Context, calls []*call) {
	if calls[0].Value.isFlush { // a flush is alone in its batch, and nothing is pending now
		w.log.finish(calls, fence.Accepted, nil)
		return
	}
	ctx = w.log.retries.pace(ctx)
	calls, schema, err := w.verifyAndValidate(ctx, calls)
	if err != nil {
		if len(calls) > 1 && (cqlclient.CauseOf(err) != cqlclient.CauseOutage || cqlclient.IsTimeout(err)) {
			w.log.queue.Requeue(calls, (len(calls)+1)/2) // the calls may write different tables, or be too many
		} else {
			w.log.retryOrFail(ctx, &sentBatch{calls: calls}, err)
		}
		return
	}
	if calls = w.log.queue.MarkSent(calls); len(calls) > 0 {
		w.proposed = w.buildEntry(ctx, calls)
		w.proposed.schema = schema.Version()
		w.proposed.verified = schema
		w.log.send(ctx, calls)
	}
}

// buildEntry assigns the timestamps, and attaches the statements that store the entry to the first call.
func (w *JournalWriter) buildEntry(ctx context.Context, calls []*call) *pendingEntry {
	stored := journalentry.Entry{Timestamp: w.nextTimestamp()}
	e := &pendingEntry{calls: slices.Clone(calls), validUntil: w.j.log.clock.Now().Add(applyWindow)}
	for _, c := range calls {
		c.Value.stmts = nil // left from a batch that was not applied
		for _, m := range c.Value.bound {
			stored.Mutations = append(stored.Mutations, journalentry.Mutation{Text: m.Stored, Values: m.Values})
			e.add(mutation{m}, stored.Last())
		}
		if checkpoint := c.Value.journal.checkpoint; checkpoint != nil {
			e.checkpoint = checkpoint
		}
	}
	e.stored = stored
	first := &calls[0].Value
	if len(stored.Mutations) > 0 {
		e.id = stored.Last()
		first.stmts = append(first.stmts, w.storeEntry(ctx, e))
	}
	if e.checkpoint != nil {
		first.stmts = append(first.stmts, cqlclient.Statement{CQL: w.j.texts.setCheckpoint, Args: []any{*e.checkpoint, w.name}})
	}
	return e
}

// storeEntry stages an entry if it can, and returns the statement that commits it.
func (w *JournalWriter) storeEntry(ctx context.Context, e *pendingEntry) cqlclient.Statement {
	encoded := e.stored.Encode()
	if w.stage(ctx, encoded) {
		return cqlclient.Statement{CQL: w.j.texts.setEntryID, Args: []any{e.id, w.name}}
	}
	e.inPaxos = true
	return cqlclient.Statement{CQL: w.j.texts.setEntry, Args: []any{e.id, encoded, w.name}}
}

// maxClockLead is how far a timestamp may follow the process's clock beyond the server's.
const maxClockLead = time.Second

// nextTimestamp returns the first timestamp of the next entry. The process's clock counts only near the server's. A slow
// clock would lose to rows from before the journal, and a fast one would override later repairs.
func (w *JournalWriter) nextTimestamp() int64 {
	server := w.serverTime.Add(w.j.log.clock.Now().Sub(w.serverTimeAt)).UnixMicro()
	now := min(max(time.Now().UnixMicro(), server), server+maxClockLead.Microseconds())
	return max(w.lastTimestamp+1, now)
}

// onCommitted runs when the proposed entry is certain to be in the log.
func (w *JournalWriter) onCommitted() {
	e := w.proposed
	w.proposed = nil
	w.mayStage.Store(!e.inPaxos)
	if e.checkpoint != nil {
		w.checkpoint.Store(e.checkpoint)
	}
	if len(e.requests) == 0 {
		w.log.finish(e.calls, fence.Accepted, nil)
		return
	}
	w.lastTimestamp = e.id
	w.unapplied.Store(e)
}

// resolve determines the outcome of an unknown commit, or applies a committed entry.
func (w *JournalWriter) resolve(ctx context.Context) error {
	if w.log.pending != nil {
		return w.log.resolve(ctx)
	}
	e := w.unapplied.Load()
	if err := w.apply(ctx, e); err != nil {
		return err
	}
	w.log.finish(e.calls, fence.Accepted, nil)
	w.unapplied.Store(nil)
	return nil
}
