package kafka

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"github.com/tenure-go/tenure/internal/groupcommit"
	"github.com/tenure-go/tenure/kafka/internal/txnclient"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
)

// Transactions follow four rules:
//
//  1. Until EndTxn(commit) is sent, nothing can commit the transaction, so any failure is NotApplied.
//  2. After that, the outcome is unknown until a broker or the log shows it.
//  3. An unanswered request may be applied much later (KAFKA-17754), so the next transaction uses a new epoch.
//  4. Every transaction commits an offset with the generation captured at the last rebalance.

// txn is one transaction.
type txn struct {
	parts       []*part
	timeout     time.Duration
	batches     []*txnclient.Batch
	meta        txnclient.GroupMeta
	offsets     []txnclient.Commit // One for each part.
	position    int64              // In the claims log. It is the offset of a part in which no call has one.
	producer    txnclient.ProducerID
	unanswered  atomic.Bool                // A request went unanswered.
	unavailable []txnclient.TopicPartition // The partitions that did not accept their batch.

	outcome    ownership.Outcome
	err        error // Why the outcome is not Applied.
	abortCause error // Why an unresolved commit must now be aborted.
}

// part is the calls of one Writer in a transaction.
type part struct {
	tx     *txn
	writer *Writer
	calls  []*writeCall
	bytes  int
	report unknownReport
}

func newPart(w *Writer, calls []*writeCall) *part {
	p := &part{writer: w, calls: calls, report: unknownReport{op: fence.OpWrite}}
	for _, c := range calls {
		p.bytes += c.Bytes
	}
	return p
}

func newTxn(parts ...*part) *txn {
	tx := &txn{parts: parts, outcome: ownership.NotApplied}
	for _, p := range parts {
		p.tx = tx
	}
	return tx
}

// commit runs calls as one transaction and gives them their verdicts.
func (w *Writer) commit(ctx context.Context, calls []*writeCall) {
	p := newPart(w, w.fitWindow(calls))
	if err := w.canSend(); err != nil {
		w.queue.Finish(p.calls, groupcommit.Unsent(err), err)
		return
	}
	tx := newTxn(p)
	if tx.err = w.lockProducer(ctx); tx.err == nil {
		w.send(ctx, tx)
		if tx.outcome == ownership.Unknown {
			w.pending = p
		}
		w.unlockProducer(tx)
	}
	if w.pending != nil {
		_ = w.settle(ctx) // If ctx ends, the queue calls it again for the next caller.
	} else {
		w.deliver(ctx, p)
	}
}

// fitWindow returns the first calls that fit the pacer's window, at least one, and requeues the rest.
func (w *Writer) fitWindow(calls []*writeCall) []*writeCall {
	room := w.f.pacer.maxBytes()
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
func (w *Writer) send(ctx context.Context, tx *txn) {
	bytes := 0
	for _, p := range tx.parts {
		bytes += p.bytes
	}
	flight, err := w.f.pacer.start(ctx, bytes)
	if err != nil {
		tx.err = err
		return
	}
	defer func() { w.f.pacer.finish(flight, tx.outcome == ownership.Applied) }()
	done, err := w.f.admission.admit(ctx)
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
}

// markSent removes the calls whose callers have left, and the parts that have no others.
func (tx *txn) markSent() {
	for _, p := range tx.parts {
		p.writer.rotatePartitioners()
		p.calls = p.writer.queue.MarkSent(p.calls)
	}
	tx.parts = slices.DeleteFunc(tx.parts, func(p *part) bool { return len(p.calls) == 0 })
}

// canSend returns an error if any part's Writer cannot send.
func (tx *txn) canSend() error {
	for _, p := range tx.parts {
		if err := p.writer.canSend(); err != nil {
			return err
		}
	}
	return nil
}

// setLastError tells the callers that stop waiting why the outcome is unknown.
func (tx *txn) setLastError(err error) {
	for _, p := range tx.parts {
		p.writer.queue.SetLastError(err)
	}
}

// transact sends the requests of a transaction. The caller has the producer's turn.
func (w *Writer) transact(ctx context.Context, tx *txn) (ownership.Outcome, error) {
	p, began := w.producer, time.Now()
	if len(tx.parts) == 0 {
		return ownership.NotApplied, errCallerLeft
	}
	var ok bool
	if tx.meta, ok = w.g.GroupMeta(); !ok {
		return ownership.NotApplied, errors.Join(w.tenure.CanCommit(), txnclient.ErrNoMember)
	}
	if p.needsEpoch || p.timeout != tx.timeout {
		p.needsEpoch = true
		if err := w.bumpEpoch(ctx, tx); err != nil {
			return ownership.NotApplied, err
		}
	}
	if err := tx.seal(); err != nil { // A caller that withdrew may be changing its records.
		return ownership.NotApplied, err
	}
	tx.position = w.g.LogPosition()
	w.encode(tx)
	p.open = true
	err := w.produceWithOffset(ctx, tx)
	if err == nil {
		err = tx.seal()
	}
	if err != nil {
		return ownership.NotApplied, w.abort(tx, err)
	}
	err = w.endTxn(ctx, true)
	for _, part := range tx.parts {
		part.writer.queue.RecordBatch(len(part.calls), time.Since(began))
	}
	switch {
	case err == nil:
		p.needsEpoch = tx.unanswered.Load() // Rule 3.
		return ownership.Applied, nil
	case txnclient.NotExecuted(err):
		return ownership.NotApplied, w.abort(tx, err)
	}
	tx.setLastError(err)
	tx.reportUnknown(ctx, err)
	return ownership.Unknown, err
}

var errCallerLeft = errors.New("a caller left before the commit")

// seal checks that the transaction may still commit, and disallows withdrawals.
func (tx *txn) seal() (err error) {
	for _, p := range tx.parts {
		err = cmp.Or(err, p.seal())
	}
	return err
}

func (p *part) seal() error {
	w := p.writer
	err := w.canSend()
	for _, c := range p.calls {
		// Being Held again is not enough: the work has restarted from what was committed before.
		err = cmp.Or(err, context.Cause(c.Value.period))
	}
	w.queue.Inspect(func(groupcommit.Stats) {
		for _, c := range p.calls {
			// A caller that left with an offset may have restarted from the previous one already.
			if v := &c.Value; v.left && (v.offset != nil || v.withdrawable != nil) {
				err = cmp.Or(err, errCallerLeft)
			}
			c.Value.withdrawable = nil
		}
	})
	return err
}

// abort ends a transaction that cannot commit and returns the cause to report. It ignores the callers'
// contexts, because read_committed consumers block on an open transaction. If it fails, the next
// transaction or the coordinator's timeout completes the abort.
func (w *Writer) abort(tx *txn, cause error) error {
	w.producer.needsEpoch = true // Rule 3.
	tx.allowWithdrawal(cause)
	if m := txnclient.Classify(cause); m == txnclient.Fenced || m == txnclient.Evicted {
		return cause
	}
	ctx, cancel := context.WithTimeout(w.f.running, w.f.client.Timeout)
	defer cancel()
	if w.canSend() == nil {
		_ = w.bumpEpoch(ctx, tx)
		return cause
	}
	// A process that may have lost the slot must not take a new epoch.
	backoff := txnclient.Backoff()
	for {
		switch err := w.endTxn(ctx, false); {
		case txnclient.Classify(err) == txnclient.Fenced:
			return err
		case txnclient.Classify(err) != txnclient.Transient, backoff.Wait(ctx) != nil:
			return cause
		}
	}
}
