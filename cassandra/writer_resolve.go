package cassandra

import (
	"context"
	"fmt"

	"github.com/tenure-go/tenure/cassandra/internal/cqlclient"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
)

// This file resolves unknown outcomes, such as a CAS timeout. TestSettle checks it against every interleaving of
// lost and late requests. It relies on three rules:
//
//   - Every batch increments the partition's sequence number. So at most one batch that expects n is applied, and
//     its id is readable until the next batch.
//   - No batch is applied once a higher token is installed.
//   - An unanswered batch may still arrive, so a read that does not show it proves nothing. It is resolved when its
//     id is read or the sequence number has advanced without it. An empty batch therefore cancels it.
//
// So the writer reads the fence at the serial consistency. Its own batch id means that the batch was applied. If the
// sequence number is unchanged, the writer resends the batch, unless the token has changed, which means that it was not
// applied.
//
// If a newer owner has already written, the batch id is gone. Only an operation row, with its columns op_token and
// op_batch, can then decide. Without one, the outcome stays unknown.

// maxSends is how often a batch is sent before it is cancelled.
const maxSends = 3

// resolve determines the outcome of the pending batch. It stops when ctx ends, and returns an error only if a retry
// cannot help.
func (w *Writer) resolve(ctx context.Context) error {
	for retries := (retrier{timeouts: 1}); ; { // The first attempt has left the batch pending.
		err := w.resolveOnce(retries.pace(ctx))
		if w.pending == nil || ctx.Err() != nil {
			return nil
		}
		if err != nil {
			w.queue.SetLastError(err)
		}
		if cqlclient.CauseOf(err) == cqlclient.CauseUnknownName {
			_, _ = w.refreshSchema(ctx) // a key column may have been renamed; otherwise the next attempt fails too
		}
		if !retries.allow(err) {
			return err
		}
		if !w.backOff(ctx, &retries, err) {
			return nil
		}
	}
}

func (w *Writer) resolveOnce(ctx context.Context) error {
	current, err := w.partition.readFence(ctx)
	if err != nil {
		return err
	}
	if w.pendingStatus(current) == batchUndecided {
		// Use the response at once: a newer owner may overwrite the evidence before the next read.
		if err := w.resendOrCancel(ctx, &current); w.pendingStatus(current) == batchUndecided {
			return err
		}
	}
	if err := w.finishPending(ctx, w.pendingStatus(current), current); err != nil {
		return err
	}
	w.pending = nil
	return nil
}

// batchStatus is what the fence columns show about a batch.
type batchStatus uint8

const (
	batchUndecided batchStatus = iota // it may still arrive
	batchApplied
	batchCancelled   // the empty batch took its sequence number
	batchSuperseded  // another writer has made it impossible
	batchOverwritten // several batches followed, so only operation rows can tell
	batchFenceGone   // the fence was erased, so nothing can tell
)

// pendingStatus interprets a linearizable read of the fence.
func (w *Writer) pendingStatus(current fenceState) batchStatus {
	p := w.pending
	var seq int64 = -1
	if current.seq != nil {
		seq = *current.seq
	}
	token := current.token()
	switch {
	case current.batch != nil && *current.batch == p.id:
		return batchApplied
	case current.fence == nil || token < w.batchToken || seq < p.last:
		return batchFenceGone
	case seq == p.last && token == w.batchToken:
		return batchUndecided
	case seq > p.last+1:
		return batchOverwritten
	case token == w.batchToken && current.batch != nil && *current.batch == p.cancelID:
		return batchCancelled
	}
	return batchSuperseded // a higher token, or exactly one other batch
}

// finishPending gives the pending batch its verdict. It fails if it needs operation rows and cannot read them.
func (w *Writer) finishPending(ctx context.Context, status batchStatus, current fenceState) error {
	p := w.pending
	switch status {
	case batchApplied:
		w.finishResolved(ctx, p, current)
		return nil
	case batchCancelled:
		w.reportUnknown(fence.OpWrite, nil, ownership.NotApplied)
		w.seq = p.last + 1
		if len(p.found) > 0 {
			w.handleFailedConditions(p, p.found)
		} else {
			w.retryOrFail(ctx, p, p.cause)
		}
		return nil
	case batchFenceGone:
		w.failIndeterminate(ctx, p, ErrFenceGone, current)
		return nil
	}
	var found operationStates
	higher := current.token() > w.batchToken
	if rows := operationRows(p.calls); len(rows) > 0 && (status == batchOverwritten || higher) {
		var err error
		if found, err = w.partition.readOperations(ctx, rows); err != nil && status == batchOverwritten {
			return err
		}
	}
	outcome := ownership.NotApplied
	if status == batchOverwritten {
		outcome = p.outcomeFromOperations(found, w.f.clock.Now().Sub(p.firstSent) <= w.f.cfg.Retention/2)
	}
	if outcome == ownership.NotApplied {
		w.reportUnknown(fence.OpWrite, nil, outcome)
	}
	switch {
	case outcome == ownership.Applied:
		w.finishResolved(ctx, p, current)
	case outcome == ownership.Unknown && higher:
		w.failIndeterminate(ctx, p, w.staleError(current.token(), ownership.Unknown), current)
	case outcome == ownership.Unknown:
		w.failIndeterminate(ctx, p, w.rivalError(current), current)
	case higher:
		w.failStale(ctx, p, current, found)
	default:
		w.failWriter(ctx, p, w.rivalError(current), current)
	}
	return nil
}

// finishResolved accepts an applied batch, and breaks the writer if another writer has followed.
func (w *Writer) finishResolved(ctx context.Context, p *sentBatch, current fenceState) {
	w.reportUnknown(fence.OpWrite, nil, ownership.Applied)
	w.finishAccepted(p)
	switch {
	case current.token() == w.batchToken && cqlclient.OrZero(current.seq) == w.seq: // no other writer
	case w.f.cfg.Observe:
		w.adoptFence(ctx, current)
	case current.token() > w.batchToken:
		w.queue.Break(w.staleError(current.token(), ownership.Unknown))
	default:
		w.queue.Break(w.rivalError(current))
	}
}

// outcomeFromOperations decides an overwritten batch from its operation rows, which it would have written
// atomically. The outcome is unknown if it has none, or if they may have expired.
func (p *sentBatch) outcomeFromOperations(found operationStates, retained bool) ownership.Outcome {
	ids := false
	for _, c := range p.calls {
		ids = ids || c.Value.op != nil
		if r, ok := found.of(c); ok && r.batch != nil && *r.batch == p.id {
			return ownership.Applied
		}
	}
	if !ids || !retained {
		return ownership.Unknown
	}
	return ownership.NotApplied
}

// resendOrCancel sends the pending batch again, or the empty batch that cancels it. On success it updates current.
func (w *Writer) resendOrCancel(ctx context.Context, current *fenceState) error {
	p := w.pending
	if err := w.enforceHeld(); err != nil && !p.cancelling {
		p.cancelling, p.cause = true, err // an ended or suspect tenure must not cause new writes
	}
	p.cancelling = p.cancelling || p.sends >= maxSends
	calls, batch := p.calls, p.id
	if p.cancelling {
		calls, batch = nil, p.cancelID
	}
	p.sends++
	next := p.last + 1
	r := w.partition.advance(ctx, w.batchToken, &p.last, next, batch, calls)
	switch {
	case r.outcome == ownership.Applied:
		current.seq, current.batch = &next, &batch
	case r.err != nil && !p.cancelling:
		p.cause = r.err
		p.cancelling = permanent(r.err)
	case r.outcome == ownership.NotApplied && r.err == nil && !p.cancelling && r.state.token() == w.batchToken && cqlclient.OrZero(r.state.seq) == p.last:
		// A condition of the calls failed. It may be true when an earlier copy arrives, so the batch must still be
		// cancelled. That includes duplicates, because operation rows expire.
		p.cause, p.cancelling, p.found = ErrCondition, true, r.found
	}
	if calls != nil && p.cancelling {
		return nil // the failure belongs to the write, and cancelling it can still succeed
	}
	return r.err
}

// failIndeterminate finishes a batch whose outcome can no longer be determined.
func (w *Writer) failIndeterminate(ctx context.Context, p *sentBatch, reason error, current fenceState) {
	if w.f.cfg.Observe {
		w.adoptFence(ctx, current)
	} else {
		w.queue.Break(reason)
	}
	w.finish(p.calls, fence.Unknown, fmt.Errorf("%w, permanently: %w", ownership.ErrUnknown, reason))
}
