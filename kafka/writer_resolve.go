package kafka

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/tenure-go/tenure/ownership"
)

// settle resolves w's pending transaction and delivers its verdicts, unless ctx ends first.
func (w *Writer) settle(ctx context.Context) {
	if w.lockProducer(ctx) != nil {
		return
	}
	tx := w.pending
	w.pending = nil
	w.unlockProducer(tx)
	w.deliver(ctx, tx)
}

// resolve finds the outcome of the producer's unresolved commit, if any. It fails only if ctx ends.
// The caller has the producer's turn.
func (w *Writer) resolve(ctx context.Context) error {
	p := w.producer
	var pace pace
	for p.unresolved != nil {
		tx, cause := p.unresolved, p.unresolved.err
		var final bool
		if tx.outcome, final, tx.err = w.resolveOnce(ctx, tx); final {
			p.unresolved, p.mustInit = nil, true // Rule 3.
			w.trouble(nil)
			if tx.outcome != ownership.Unknown {
				tx.writer.tellUnknown("end transaction", cause, tx.outcome)
			}
			break
		}
		w.trouble(tx.err)
		if err := pace.wait(ctx); err != nil {
			return err
		}
	}
	return nil
}

// resolveOnce sends EndTxn again under the same epoch: as a commit while the transaction's tenure is
// held, and as an abort afterwards. The coordinator either repeats its first answer or ends the
// transaction now. If it rejects the request, the log shows whether the transaction was aborted.
func (w *Writer) resolveOnce(ctx context.Context, tx *txn) (_ ownership.Outcome, final bool, _ error) {
	tx.giveUp = cmp.Or(tx.giveUp, tx.writer.held(), tx.writer.refusal())
	err := w.endTxn(ctx, tx.giveUp == nil)
	switch {
	case err == nil && tx.giveUp == nil:
		return ownership.Applied, true, nil
	case err == nil:
		return ownership.NotApplied, true, fmt.Errorf("%w: %w", tx.giveUp, tx.err)
	case !notExecuted(err):
		return ownership.Unknown, false, err
	}
	status, readErr := unseen, error(nil)
	if len(tx.batches) > 0 {
		status, readErr = w.f.readBack(ctx, tx.id, tx.batches[0])
	}
	switch {
	case status == landed:
		return ownership.Applied, true, nil
	case status == undone:
		return ownership.NotApplied, true, err
	case status == unseen, meaningOfError(readErr) == refused:
		return ownership.Unknown, true, fmt.Errorf("%w: %w", cmp.Or(readErr, errUnseen), err)
	}
	return ownership.Unknown, false, cmp.Or(readErr, err)
}

var errUnseen = errors.New("the log has no record of the transaction that could show its outcome")
