package cassandra

import (
	"context"

	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
)

// handleRejection decides the verdict of a batch whose condition failed on the first send. The order matters: the
// batch's own id comes first, and Stale takes precedence over Duplicate.
func (w *Writer) handleRejection(ctx context.Context, p *sentBatch, r casResult) {
	switch token := r.state.token(); {
	case r.state.batch != nil && *r.state.batch == p.id:
		w.finishAccepted(p)
	case token > w.batchToken:
		w.failStale(ctx, p, r.state, r.found)
	case r.state.fence == nil || r.state.seq == nil || token < w.batchToken: // A truncation can keep the cell of a concurrent takeover.
		w.failWriter(ctx, p, ErrFenceGone, r.state)
	case *r.state.seq < w.seq: // The servers have lost the latest batches.
		w.failWriter(ctx, p, ErrFenceGone, r.state)
	case *r.state.seq > w.seq:
		w.failWriter(ctx, p, w.rivalError(r.state), r.state)
	default:
		w.handleFailedConditions(p, r.found)
	}
}

// handleFailedConditions handles a batch that passed the fence but failed another condition. Recorded operations
// are duplicates, and the other calls are sent again.
func (w *Writer) handleFailedConditions(p *sentBatch, found operationStates) {
	var duplicate, none, rest []*call
	for _, c := range p.calls {
		switch r, ok := found.of(c); {
		case !ok:
			rest = append(rest, c)
		case r.batch == nil:
			none = append(none, c)
		default:
			duplicate = append(duplicate, c)
		}
	}
	switch {
	case len(rest) < len(p.calls):
		w.queue.Requeue(rest, 0)
	case len(rest) > 1: // no duplicate explains the rejection; bisect to find the failing call
		w.queue.Requeue(rest, (len(rest)+1)/2)
	default:
		w.finish(rest, fence.NotApplied, ErrCondition)
	}
	w.finish(duplicate, fence.Duplicate, nil)
	w.finish(none, fence.NotApplied, errOperationRowTaken)
}

// rivalError reports that another writer has used this one's token.
func (w *Writer) rivalError(current fenceState) error {
	return w.identity.CheckRefusal(current.tag(), ErrRival)
}

// staleError reports a higher token. applied says whether an earlier delivery of the operation was applied.
func (w *Writer) staleError(current ownership.Token, applied ownership.Outcome) error {
	return &fence.StaleError{Resource: w.location, Token: w.stamp.Token, Current: current, Applied: applied,
		// The backend grants no higher token while this tenure is held.
		Ahead: w.tenure != nil && w.tenure.Ensure(0) == nil}
}

// failStale finishes a batch that a higher token rejected. found is nil if the operation rows were not read.
func (w *Writer) failStale(ctx context.Context, p *sentBatch, current fenceState, found operationStates) {
	token := current.token()
	if w.requeueIfObserving(ctx, p, fence.Stale, w.staleError(token, ownership.Unknown), current) {
		return
	}
	w.queue.Break(w.staleError(token, ownership.Unknown))
	for _, c := range p.calls {
		applied := ownership.NotApplied
		switch r, ok := found.of(c); {
		case ok && r.batch != nil:
			applied = ownership.Applied
		case c.Value.op != nil && found == nil:
			applied = ownership.Unknown
		}
		w.finish([]*call{c}, fence.Stale, w.staleError(token, applied))
	}
}

// failWriter finishes an unapplied batch and fails all later calls.
func (w *Writer) failWriter(ctx context.Context, p *sentBatch, reason error, current fenceState) {
	if !w.requeueIfObserving(ctx, p, fence.NotApplied, reason, current) {
		w.queue.Break(reason)
		w.finish(p.calls, fence.NotApplied, reason)
	}
}
