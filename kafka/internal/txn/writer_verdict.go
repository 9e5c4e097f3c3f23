package txn

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/tenure-go/tenure/internal/fencing/groupcommit"
	"github.com/tenure-go/tenure/internal/fencing/writeguard"
	"github.com/tenure-go/tenure/kafka/internal/mode"
	"github.com/tenure-go/tenure/kafka/internal/txnclient"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
)

// ErrFenced is exported and documented by package kafka.
var ErrFenced = writeguard.Unusable(errors.New("the transactional id of the slot was taken over"))

var errReplaced = fmt.Errorf("%w, by this process; use the newer Writer", ErrFenced)

// deliverOwn is deliver for a transaction that was not shared.
func (w *Writer) deliverOwn(ctx context.Context, p *part) {
	if p.tx.outcome == ownership.Applied {
		p.tx.setRecordPositions()
	} else if !isSilence(p.tx.err) || errors.Is(p.tx.err, errNoEpoch) {
		w.isolation.failed(p.tx.err, w.f.client.Timeout)
	}
	w.deliver(ctx, p)
}

// deliver turns the final outcome of a transaction into verdicts.
func (w *Writer) deliver(ctx context.Context, p *part) {
	switch tx := p.tx; tx.outcome {
	case ownership.Applied:
		w.isolation.committed()
		if at := p.offset(); at != nil {
			at.RaiseFloor()
		}
		w.queue.Finish(p.calls, fence.Accepted, nil)
	case ownership.NotApplied:
		w.deliverAborted(ctx, p, tx.err)
	default:
		w.queue.Finish(p.calls, fence.Unknown, fmt.Errorf("%w: %w", ownership.ErrUnknown, tx.err))
	}
}

// setRecordPositions stores in each record where the brokers have appended it, and with which timestamp.
func (tx *transaction) setRecordPositions() {
	for _, b := range tx.batches {
		for i, r := range b.Records {
			r.Partition, r.Offset, r.ProducerID, r.ProducerEpoch = b.Partition, -1, tx.producer.ID, tx.producer.Epoch
			if b.Offset >= 0 {
				r.Offset = b.Offset + int64(i)
			}
			if r.Timestamp.IsZero() {
				r.Timestamp = tx.encoded
			}
		}
	}
}

// deliverAborted decides whether each call of an aborted transaction is stale, fails or is retried. It can pass all calls to Requeue,
// which skips those that already have a verdict.
func (w *Writer) deliverAborted(ctx context.Context, p *part, cause error) {
	var response *txnclient.ResponseError
	errors.As(cause, &response)
	switch class := txnclient.Classify(cause); {
	case errors.Is(cause, errCallerLeft), needsOnlyRetry(cause):
		w.queue.Requeue(p.calls, 0)
	case errors.Is(cause, txnclient.ErrTopicRecreated):
		w.queue.Finish(slices.DeleteFunc(slices.Clone(p.calls), func(c *writeCall) bool { return c.Value.offset == nil }), fence.NotApplied, cause)
		w.queue.Requeue(p.calls, 0)
	case errors.Is(cause, ErrTimeout), errors.As(cause, &outageError{}):
		// An unavailable partition fails only the calls that write to it. The rest get their own transaction.
		blocked := p.calls
		if len(p.tx.unavailable) > 0 {
			blocked = p.callsIn(p.tx.unavailable...)
		}
		if !errors.Is(cause, kerr.CorruptMessage) { // If that error persists, the records cause it.
			cause = outageError{cause}
		}
		w.queue.Finish(blocked, fence.NotApplied, cause)
		w.queue.Requeue(p.calls, len(p.calls)-len(blocked))
	case response == nil, errors.Is(cause, errStopped): // The tenure, the context or the Writer ended.
		v, err := w.abortedVerdict(cause)
		w.queue.Finish(p.calls, v, err)
	case class == txnclient.Fenced, class == txnclient.Evicted:
		w.deliverFenced(ctx, p, cause)
	case class == txnclient.StaleGeneration:
		if AwaitNewGeneration(ctx, w.g, p.tx.meta) {
			w.queue.Requeue(p.calls, 0)
		} else if err := StaleError(w.label, w.tenure, class, cause); err != nil {
			w.queue.Break(err)
			w.queue.Finish(p.calls, fence.Stale, err)
		} else {
			w.queue.Finish(p.calls, fence.NotApplied, errors.Join(w.tenure.CanCommit(), cause))
		}
	case class == txnclient.Rejected:
		w.deliverRejected(p, response.At, cause)
	default:
		w.queue.Finish(p.calls, fence.NotApplied, outageError{cause})
	}
}

// needsOnlyRetry reports whether the next transaction avoids the cause of an abort: it has smaller batches, or a new epoch.
func needsOnlyRetry(cause error) bool {
	return errors.Is(cause, txnclient.ErrSplit) || errors.Is(cause, errCoordinatorMoved)
}

// deliverRejected fails the call that a broker rejected. If several may be the cause, it bisects.
func (w *Writer) deliverRejected(p *part, at txnclient.TopicPartition, err error) {
	switch suspects := p.callsIn(at); len(suspects) {
	case 0: // The error is not about a partition.
		w.queue.Finish(p.calls, fence.NotApplied, err)
	case 1:
		if errors.Is(err, kerr.InvalidTimestamp) && !txnclient.TimestampWasInvalidAt(err, suspects[0].Value.began) {
			err = ownership.Recoverable(err) // The timestamp may have expired during the write.
		}
		w.queue.Finish(suspects, fence.NotApplied, err)
		w.queue.Requeue(p.calls, 0)
	default:
		w.queue.Requeue(p.calls, (len(p.calls)+1)/2)
	}
}

// callsIn returns the calls that write to any of the partitions.
func (p *part) callsIn(partitions ...txnclient.TopicPartition) (calls []*writeCall) {
	for _, c := range p.calls {
		if slices.ContainsFunc(c.Value.partitions, func(at txnclient.TopicPartition) bool { return slices.Contains(partitions, at) }) {
			calls = append(calls, c)
		}
	}
	return calls
}

// abortedVerdict returns the verdict of a write that this process aborted: Stale if the member was
// evicted.
func (w *Writer) abortedVerdict(cause error) (fence.Verdict, error) {
	if evicted := w.g.EvictionError(); evicted != nil {
		return fence.Stale, fmt.Errorf("%w: %w", &fence.StaleError{Resource: w.label, Token: w.tenure.Token(), Applied: ownership.NotApplied}, evicted)
	}
	return groupcommit.Unsent(cause), cause
}

// AwaitNewGeneration waits until a rebalance has replaced the rejected generation and the tenure can
// commit. It returns false if the tenure or ctx ends. After two seconds it allows the same generation
// again, because a deposed coordinator may have rejected it.
func AwaitNewGeneration(ctx context.Context, g mode.Grant, old txnclient.GroupMeta) bool {
	backoff := txnclient.Backoff()
	for began := time.Now(); ; {
		if now, ok := g.GroupMeta(); ok && (now != old || time.Since(began) >= 2*time.Second) && g.Tenure().CanCommit() == nil {
			return true
		}
		if mode.Finished(g.Tenure()) || backoff.Wait(ctx) != nil {
			return false
		}
	}
}

// markFenced ends the Writer, whose epoch is obsolete, and makes the tenure Suspect.
func (w *Writer) markFenced(cause error) {
	if w.queue.Err() == nil {
		err := fmt.Errorf("%w: %w", ErrFenced, cause)
		w.queue.Break(err)
		w.g.Revalidate(err)
	}
}

// deliverFenced handles an error that may or may not mean a newer owner. It makes the tenure Suspect, and the next proof of membership
// decides between Stale and NotApplied.
func (w *Writer) deliverFenced(ctx context.Context, p *part, cause error) {
	w.markFenced(cause)
	err := w.queue.Err()
	if !errors.Is(err, cause) { // The Writer had ended for another reason.
		w.queue.Finish(p.calls, groupcommit.Unsent(err), err)
		return
	}
	backoff := txnclient.Backoff()
	for {
		if stale := StaleError(w.label, w.tenure, txnclient.Classify(cause), cause); stale != nil {
			w.queue.Break(stale)
			w.queue.Finish(p.calls, fence.Stale, stale)
			return
		}
		if s := w.tenure.State(); s == ownership.Held || s.Terminal() || backoff.Wait(ctx) != nil {
			w.queue.Finish(p.calls, fence.NotApplied, err)
			return
		}
	}
}

// StaleError returns a fence.StaleError if a broker refused a commit and the tenure is known to be over, or else nil. Neither a refusal
// nor the end of the tenure alone proves a newer owner. An expired tenure counts, because no write under its token can succeed.
func StaleError(where string, t *ownership.Tenure, class txnclient.Class, cause error) error {
	ended := t.Err()
	byOthers := errors.Is(ended, ownership.ErrRefused) || errors.Is(ended, ownership.ErrExpired) || errors.Is(ended, mode.ErrReassigned)
	if !mode.Finished(t) || class == txnclient.Fenced && !byOthers {
		return nil
	}
	return fmt.Errorf("%w: %w: %w", &fence.StaleError{Resource: where, Token: t.Token(), Applied: ownership.NotApplied}, cause, ended)
}
