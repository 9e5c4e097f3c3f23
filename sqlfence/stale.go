package sqlfence

import (
	"context"
	"errors"
	"time"

	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
)

// maxLookupRetries bounds the delay of a Stale verdict, which is certain whatever the lookup finds. A lookup that
// only times out is also retried until Config.Timeout has passed, because its first attempts are too short for a slow database.
const maxLookupRetries = 2

// findSuccessor reads the token without a lock, and returns nil unless it finds a higher one. A former owner's token check could
// otherwise wait or fail to serialize for as long as the new owner keeps writing.
func (w *Writer) findSuccessor(ctx context.Context) (stale *fence.StaleError) {
	w.newRetrier().transact(ctx, func(tx *transaction) error {
		row, err := w.readRow(tx)
		if err == nil && row.token > w.stamp.Token {
			stale = w.staleError(row)
		}
		return errRollback
	})
	return stale
}

// earlierDelivery returns whether the operation of a stale write has been applied.
func (w *Writer) earlierDelivery(ctx context.Context, operation string) ownership.Outcome {
	if operation == "" {
		return ownership.NotApplied
	}
	for r := w.newRetrier(); ; {
		var outcome ownership.Outcome
		res := r.transact(ctx, func(tx *transaction) (err error) {
			outcome, err = w.lookUpOperation(tx, operation)
			return err
		})
		if res.err == nil || errors.Is(res.err, errRollback) {
			return outcome
		}
		retryable := isTransient(res.err) && r.failures < maxLookupRetries
		slow := errors.Is(res.err, errTimeout) && time.Since(r.began) < w.f.cfg.Timeout
		if err := r.wait(ctx, res.err, retryable || slow); err != nil {
			return ownership.Unknown
		}
	}
}

func (w *Writer) lookUpOperation(tx *transaction, operation string) (ownership.Outcome, error) {
	if err := w.checkWritable(tx); err != nil {
		return ownership.Unknown, err
	}
	row, err := w.readRow(tx)
	if err != nil {
		return ownership.Unknown, err
	}
	recorded, err := w.hasRecord(tx, operationKey(operation))
	if err != nil {
		return ownership.Unknown, err
	}
	if recorded { // perhaps by a commit of the new owner that is not replicated
		return ownership.Applied, w.insertBarrier(tx)
	}
	partial, err := w.hasRecord(tx, partialKey())
	if err != nil {
		return ownership.Unknown, err
	}
	if partial || isMarker(row.commitID) {
		return ownership.Unknown, errRollback
	}
	return ownership.NotApplied, errRollback
}
