package kafka

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
)

// deliver turns the final outcome of a transaction into verdicts.
func (w *Writer) deliver(ctx context.Context, tx *txn) {
	switch tx.outcome {
	case ownership.Applied:
		for _, b := range tx.batches {
			for i, r := range b.records {
				r.Partition, r.Offset, r.ProducerID, r.ProducerEpoch = b.partition, -1, tx.id, tx.epoch
				if b.offset >= 0 {
					r.Offset = b.offset + int64(i)
				}
			}
		}
		w.finish(tx.calls, fence.Accepted, nil)
	case ownership.NotApplied:
		w.deliverAborted(ctx, tx, tx.err)
	default:
		w.finish(tx.calls, fence.Unknown, fmt.Errorf("%w: %w", ownership.ErrUnknown, tx.err))
	}
}

// deliverAborted decides whether each call of an aborted transaction is stale, fails or is retried.
// requeue skips calls that already have a verdict.
func (w *Writer) deliverAborted(ctx context.Context, tx *txn, cause error) {
	var response *answerError
	errors.As(cause, &response)
	switch m := meaningOfError(cause); {
	case errors.Is(cause, errDeserted):
		w.requeue(tx.calls, 0)
	case errors.Is(cause, errNewTopic):
		w.finish(slices.DeleteFunc(slices.Clone(tx.calls), func(c *txnCall) bool { return c.mark == nil }), fence.NotApplied, cause)
		w.requeue(tx.calls, 0)
	case errors.Is(cause, errLate), errors.As(cause, &outageError{}):
		// An unavailable partition fails only the calls that write to it. The rest get their own transaction.
		stuck := tx.calls
		if len(tx.stuck) > 0 {
			stuck = tx.callsIn(func(b *batch) bool { return slices.Contains(tx.stuck, b) })
		}
		if !errors.Is(cause, kerr.CorruptMessage) { // If that error persists, the records cause it.
			cause = outageError{cause}
		}
		w.finish(stuck, fence.NotApplied, cause)
		w.requeue(tx.calls, len(tx.calls)-len(stuck))
	case response == nil, errors.Is(cause, errStopped): // The tenure, the context or the Writer ended.
		v, err := w.renounced(cause, w.g.putOut())
		w.finish(tx.calls, v, err)
	case m == fenced, m == outOfGroup:
		w.doubt(ctx, tx, cause)
	case m == regrouped:
		if renewed(ctx, w.g, tx.meta) {
			w.requeue(tx.calls, 0)
		} else if err := w.stale(m, cause); err != nil {
			w.setBroken(err)
			w.finish(tx.calls, fence.Stale, err)
		} else {
			w.finish(tx.calls, fence.NotApplied, errors.Join(w.held(), cause))
		}
	case m == refused:
		w.deliverRejected(tx, response)
	default:
		w.finish(tx.calls, fence.NotApplied, outageError{cause})
	}
}

// deliverRejected fails the call that a broker rejected. If several may be the cause, it bisects.
func (w *Writer) deliverRejected(tx *txn, err *answerError) {
	switch suspects := tx.callsIn(func(b *batch) bool { return b.topic == err.topic && b.partition == err.partition }); len(suspects) {
	case 0: // The error is not about a partition.
		w.finish(tx.calls, fence.NotApplied, err)
	case 1:
		w.finish(suspects, fence.NotApplied, err)
		w.requeue(tx.calls, 0)
	default:
		w.requeue(tx.calls, (len(tx.calls)+1)/2)
	}
}

// callsIn returns the calls that have records in a matching batch.
func (tx *txn) callsIn(match func(*batch) bool) []*txnCall {
	found := map[*txnCall]bool{}
	for _, b := range tx.batches {
		if match(b) {
			for _, c := range b.calls {
				found[c] = true
			}
		}
	}
	return slices.Collect(maps.Keys(found))
}

// renounced returns the verdict of a write that was undone because of the tenure, or the
// context: stale, if there is the group's word that the tenure is over.
func (w *Writer) renounced(cause, putOut error) (fence.Verdict, error) {
	if putOut != nil {
		return fence.Stale, fmt.Errorf("%w: %w", &fence.StaleError{Resource: w.where, Token: w.tenure.Token(), Applied: ownership.NotApplied}, putOut)
	}
	return brokenVerdict(cause), cause
}

// renewed waits until the captured metadata is another than the one that the group has
// refused, and the tenure held: the slot stays here, under the next generation. It
// reports false if the tenure is over, or ctx. If no other comes, it may have been a deposed
// coordinator that refused, and did not know yet: after 2 s the same is worth another try.
func renewed(ctx context.Context, g standing, old groupMeta) bool {
	var pace pace
	for began := time.Now(); ; {
		if now, ok := g.meta(); ok && (now != old || time.Since(began) >= 2*time.Second) && g.tenure().CanCommit() == nil {
			return true
		}
		if finished(g.tenure()) || pace.wait(ctx) != nil {
			return false
		}
	}
}

// doubt deals with a refusal that may mean that there is a newer owner, or nothing of
// the kind. The tenure is put in doubt; the proof that follows tells.
func (w *Writer) doubt(ctx context.Context, tx *txn, cause error) {
	err := fmt.Errorf("%w: %w", ErrFenced, cause)
	if old := w.refusal(); old != nil {
		w.finish(tx.calls, brokenVerdict(old), old)
		return
	}
	w.setBroken(err) // this writer's epoch is gone, whatever the proof says
	w.g.again(err)
	w.mu.Lock()
	for _, c := range slices.Clone(w.queue) {
		w.drop(c, err)
	}
	w.mu.Unlock()
	var pace pace
	for {
		if stale := w.stale(meaningOfError(cause), cause); stale != nil {
			w.mu.Lock()
			w.broken = stale
			w.mu.Unlock()
			w.finish(tx.calls, fence.Stale, stale)
			return
		}
		if s := w.tenure.State(); s == ownership.Held || s.Terminal() || pace.wait(ctx) != nil {
			w.finish(tx.calls, fence.NotApplied, err)
			return
		}
	}
}

// stale returns the error of a write that the brokers refused, if it is one.
func (w *Writer) stale(m meaning, cause error) error {
	return staleError(w.where, w.tenure, m, cause)
}

// staleError returns the error of a refusal if the tenure is known to be over: the
// refusal alone has other causes, and so has the end of a tenure. Who slept past the end
// of the lease was fenced by its successor, or by a timeout; either way no write under
// its token will ever take effect.
func staleError(where string, t *ownership.Tenure, m meaning, cause error) error {
	ended := t.Err()
	byOthers := errors.Is(ended, ownership.ErrRefused) || errors.Is(ended, ownership.ErrExpired) || errors.Is(ended, ErrReassigned)
	if !finished(t) || m == fenced && !byOthers {
		return nil
	}
	return fmt.Errorf("%w: %w: %w", &fence.StaleError{Resource: where, Token: t.Token(), Applied: ownership.NotApplied}, cause, ended)
}
