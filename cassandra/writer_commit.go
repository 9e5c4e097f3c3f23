package cassandra

import (
	"context"
	"slices"
	"time"

	"github.com/tenure-go/tenure/cassandra/internal/cqlclient"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
)

// sentBatch is a batch that has been sent at least once.
type sentBatch struct {
	calls     []*call
	last      int64 // the sequence number that it expects
	id        cqlclient.UUID
	sends     int
	firstSent time.Time
	cause     error           // the last failure
	found     operationStates // operation rows that rejected a resend
	// cancelling means that an empty batch with cancelID is sent instead, to advance the sequence number.
	cancelling bool
	cancelID   cqlclient.UUID
}

// commit is the queue's Commit for a fenced table.
func (w *Writer) commit(ctx context.Context, calls []*call) {
	if calls[0].Value.isFlush { // A flush is alone in its batch, and nothing is pending now.
		w.finish(calls, fence.Accepted, nil)
		return
	}
	if slices.ContainsFunc(calls, w.needsVerifying) {
		calls = w.verify(ctx, calls)
	}
	w.send(ctx, calls)
}

// send sends validated calls as one conditional batch.
func (w *Writer) send(ctx context.Context, calls []*call) {
	if err := w.enforceHeld(); err != nil {
		w.finish(calls, fence.NotApplied, err)
		return
	}
	if calls = w.queue.MarkSent(calls); len(calls) == 0 {
		return
	}
	p := &sentBatch{calls: calls, last: w.seq, id: w.newBatchID(), sends: 1, firstSent: w.f.clock.Now(), cancelID: w.newBatchID()}
	began := time.Now()
	r := w.partition.advance(ctx, w.batchToken, &p.last, p.last+1, p.id, calls)
	w.queue.RecordBatch(len(calls), time.Since(began))
	switch {
	case r.outcome == ownership.Applied:
		w.finishAccepted(p)
	case r.outcome == ownership.NotApplied && r.err != nil:
		w.retryOrFail(ctx, p, r.err)
	case r.outcome == ownership.NotApplied:
		w.handleRejection(ctx, p, r)
	default:
		w.reportUnknown(fence.OpWrite, r.err, ownership.Unknown)
		w.pending, p.cause = p, r.err
		w.queue.SetLastError(r.err)
	}
}

func (w *Writer) finishAccepted(p *sentBatch) {
	w.seq = p.last + 1
	w.lastBatch = p.id
	w.retries = retrier{}
	w.queue.SetLastError(nil)
	if w.batchToken > w.stamp.Token {
		w.setShadowVerdict(p.calls, fence.Stale, w.staleError(w.batchToken, ownership.Unknown))
	}
	if w.onCommitted != nil {
		w.onCommitted()
		return
	}
	w.finish(p.calls, fence.Accepted, nil)
}
