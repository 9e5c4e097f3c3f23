package txn

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/tenure-go/tenure/internal/fencing/groupcommit"
	"github.com/tenure-go/tenure/kafka/internal/txnclient"
	"github.com/tenure-go/tenure/ownership"
)

// Transactions follow four rules:
//
//  1. Until EndTxn(commit) is sent, nothing can commit the transaction, so any failure is NotApplied.
//  2. After that, the outcome is unknown until a broker or the log shows it.
//  3. An unanswered request may be applied much later (KAFKA-17754), so the next transaction uses a new epoch.
//     An abort also gives its markers a new epoch (fencingAbort).
//  4. Every transaction commits an offset with the generation captured at the last rebalance (model rule OwnGeneration).
//
// A takeover calls InitProducerID, which aborts the previous owner's transaction, before the new owner reads offsets or
// state. The previous owner then gets PRODUCER_FENCED. That code can also mean that a transaction has timed out, so an
// owner that gets it confirms its membership and takes over again. A Worker defers the takeover of an idle id; see
// fence_deferred.go.
//
// internal/testing/models/worker.md describes a model of these rules. A comment such as "Model rule Seal" names a rule of that model.

// commit runs calls as one transaction and gives them their verdicts.
func (w *Writer) commit(ctx context.Context, calls []*writeCall) {
	p := newPart(w, w.fitWindow(calls))
	if err := w.canSend(); err != nil {
		w.queue.Finish(p.calls, groupcommit.Unsent(err), err)
		return
	}
	if w.commitToSilentLeader(ctx, p) || w.commitShared(ctx, p) {
		return
	}
	w.commitAlone(ctx, p)
}

// commitAlone runs a part under w's own transactional id.
func (w *Writer) commitAlone(ctx context.Context, p *part) {
	tx := newTxn(p)
	tx.shareable = w.canShare(p)
	if tx.err = w.lockProducerFor(ctx, tx); tx.err == nil {
		w.send(ctx, tx)
		if tx.outcome == ownership.Unknown {
			w.pending = p
		}
		w.unlockProducer(tx)
	}
	if w.pending != nil {
		_ = w.settle(ctx) // If ctx ends, the queue calls settle again for the next caller.
	} else {
		w.deliverOwn(ctx, p)
	}
}

// fitWindow returns the first calls that fit the pacer's window, at least one, and requeues the rest.
func (w *Writer) fitWindow(calls []*writeCall) []*writeCall {
	room := w.f.pacer.maxBytes(1)
	for i, c := range calls {
		room -= c.Bytes
		if i > 0 && room < 0 {
			w.queue.Requeue(calls[i:], 0)
			return calls[:i]
		}
	}
	return calls
}

// send waits for admission and runs tx. The caller has the producer's turn.
func (w *Writer) send(ctx context.Context, tx *transaction) {
	bytes := tx.bytes()
	flight, err := w.f.pacer.start(ctx, bytes)
	if err != nil {
		tx.err = err
		return
	}
	defer func() { w.f.pacer.finish(flight, tx.outcome == ownership.Applied) }()
	done, err := w.f.admission.admit(ctx, tx)
	if err != nil {
		tx.err = err
		return
	}
	defer done()
	tx.timeout = w.f.timeoutFor(bytes)
	tx.markSent()
	tx.outcome, tx.err = w.transact(ctx, tx)
	if tx.outcome == ownership.Unknown {
		w.producer.unresolved = tx
	}
	w.expectMarkers(tx)
}

// transact sends the requests of a transaction. The caller has the producer's turn.
func (w *Writer) transact(ctx context.Context, tx *transaction) (ownership.Outcome, error) {
	p, began := w.producer, time.Now()
	if len(tx.parts) == 0 {
		return ownership.NotApplied, errCallerLeft
	}
	if err := w.captureMembership(tx); err != nil {
		return ownership.NotApplied, err
	}
	if p.needsEpoch || p.timeout != tx.timeout || w.mayHaveExpired() {
		if err := w.renewEpoch(ctx, tx); err != nil {
			return ownership.NotApplied, err
		}
	}
	if err := w.awaitMarkers(ctx, tx); err != nil {
		return ownership.NotApplied, err
	}
	if err := tx.seal(); err != nil { // A caller that withdrew may be changing its records.
		return ownership.NotApplied, err
	}
	tx.position = w.g.LogPosition()
	w.encode(tx)
	p.open = true
	err := w.produceWithOffset(ctx, tx)
	// A transaction that the brokers have kept refusing would gain nothing from more time.
	if errors.Is(err, ErrTimeout) && isSilence(err) || err == nil && time.Since(began) > w.f.cfg.TransactionTimeout/2 {
		w.f.client.NoteSlow()
	}
	if err == nil {
		err = tx.seal() // Model rule Seal.
	}
	if err != nil {
		return ownership.NotApplied, w.abort(tx, err)
	}
	tx.commitSent = time.Now()
	err = w.commitTxn(ctx, tx)
	for _, part := range tx.parts {
		part.writer.queue.RecordBatch(len(part.calls), time.Since(began))
	}
	switch {
	case err == nil:
		p.needsEpoch = tx.unanswered.Load() // An unanswered request may still arrive (rule 3; model rule NewEpoch).
		return ownership.Applied, nil
	case txnclient.NotExecuted(err):
		return ownership.NotApplied, w.abort(tx, err)
	}
	tx.setLastError(err)
	tx.reportUnknown(ctx, err)
	return ownership.Unknown, err
}

var (
	errNoEpoch = outageError{errors.New("the brokers have not renewed the producer epoch")}
	errBusyID  = fmt.Errorf("an earlier transaction is still being sent, or %w", errNoEpoch)
)

// lockProducerFor is lockProducer, but waits only for turnTimeout if the part could instead go into a shared transaction under another
// id.
func (w *Writer) lockProducerFor(ctx context.Context, tx *transaction) error {
	if !tx.shareable {
		return w.lockProducer(ctx)
	}
	ctx, cancel := context.WithTimeoutCause(ctx, w.f.turnTimeout(), errBusyID)
	defer cancel()
	return w.lockProducer(ctx)
}

// renewEpoch gives tx a new epoch. It has a time limit, so that the callers report the delay and retry.
func (w *Writer) renewEpoch(ctx context.Context, tx *transaction) error {
	limit := w.f.cfg.TransactionTimeout
	if tx.shareable { // The part can use another id.
		limit = w.f.client.Timeout
	}
	w.producer.needsEpoch = true
	err := w.bumpEpoch(ctx, tx, limit)
	if errors.Is(err, errRetryLimit) {
		err = fmt.Errorf("%w: %w", errNoEpoch, err)
	}
	w.producer.unavailable = err != nil
	// The fault that caused the last abort often blocks the abort too.
	if cause := w.producer.abortCause; cause != nil && errors.Is(err, errNoEpoch) {
		return fmt.Errorf("%w; they have not finished the abort after this error: %v", err, cause)
	}
	return err
}

var errMixedGenerations = errors.New("the parts of the transaction have different generations")

// captureMembership sets the member id and generation of tx. Kafka does not check which partitions a member owns, so a part
// must not commit under a generation that only another tenure has captured (model rule OneGeneration).
func (w *Writer) captureMembership(tx *transaction) error {
	var ok bool
	if tx.meta, ok = w.g.GroupMeta(); !ok {
		return tx.opaqueIfShared(errors.Join(w.tenure.CanCommit(), txnclient.ErrNoMember))
	}
	for _, p := range tx.parts {
		if p.writer == w {
			continue
		}
		if meta, _ := p.writer.g.GroupMeta(); meta != tx.meta {
			return errMixedGenerations
		}
	}
	return tx.opaqueIfShared(w.canSend())
}

// abort ends a transaction that cannot commit and returns the cause to report. It ignores the callers'
// contexts, because read_committed consumers block on an open transaction. If it fails, the next
// transaction or the coordinator's timeout completes the abort.
func (w *Writer) abort(tx *transaction, cause error) error {
	w.producer.needsEpoch = true // A request of tx may still arrive (rule 3).
	if !w.f.client.V2 && tx.writesSent && tx.unanswered.Load() {
		w.producer.fencing = &fencingAbort{meta: tx.meta}
	}
	w.producer.abortCause = cause
	tx.allowWithdrawal(cause)
	switch txnclient.Classify(cause) {
	case txnclient.Fenced:
		return cause
	case txnclient.Evicted: // The next owner may have deferred its takeover.
		_ = w.abortWithoutEpoch(w.f.client.Timeout)
		return cause
	}
	return cmp.Or(w.sendAbort(tx, w.f.client.Timeout), cause)
}

// sendAbort tries to abort tx, and retries for about limit. It returns an error only if the Writer can no longer send and the brokers
// answer that it was fenced.
func (w *Writer) sendAbort(tx *transaction, limit time.Duration) error {
	began := time.Now()
	if w.canSend() == nil {
		err := w.bumpEpoch(w.f.running, &transaction{timeout: tx.timeout, admitted: tx.admitted}, limit)
		if err == nil || w.canSend() == nil {
			return nil
		}
	}
	return w.abortWithoutEpoch(limit - time.Since(began))
}

// abortWithoutEpoch aborts the open transaction, but does not renew the epoch for a next one. It is for a process that may have lost the
// slot, where a new epoch could fence the next owner.
func (w *Writer) abortWithoutEpoch(limit time.Duration) error {
	backoff := newRequestBackoff(limit)
	for {
		switch err := w.abortOnce(w.f.running); {
		case txnclient.Classify(err) == txnclient.Fenced:
			return err
		case txnclient.Classify(err) != txnclient.Transient, backoff.wait(w.f.running) != nil:
			return nil
		}
	}
}
