package kafka

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/tenure-go/tenure/ownership"
)

// The rules that this file and txn_settle.go follow:
//
//  1. Until EndTxn was sent with commit, nothing can commit the transaction, so
//     whatever goes wrong is "not applied".
//  2. Once it was sent, the outcome is unknown until a broker says, or the log shows,
//     which it is.
//  3. Any copy of a request that was not answered may have its effect much later.
//     Then the next transaction is under another epoch, for which it is too late.
//  4. Each transaction commits an offset under the metadata that was captured when the
//     slot was assigned (DESIGN 6).

// txn is one transaction.
type txn struct {
	writer  *Writer
	calls   []*txnCall
	batches []*batch
	meta    groupMeta
	mark    offsetMark
	id      int64
	epoch   int16
	dirty   atomic.Bool // A request went unanswered.
	stuck   []*batch    // The batches that could not be appended.

	outcome ownership.Outcome
	err     error // Why the outcome is not Applied.
	giveUp  error // Why an unresolved commit must now be aborted.
}

// encode groups the records of the calls into batches under the producer's current epoch.
func (w *Writer) encode(tx *txn) {
	tx.id, tx.epoch, tx.mark = w.producer.id, w.producer.epoch, offsetMark{topicPartition: w.f.mark, epoch: -1}
	type filling struct {
		*batch
		bytes int
	}
	last := map[topicPartition]*filling{}
	for _, c := range tx.calls {
		if c.mark != nil && (tx.mark.topicPartition != c.mark.topicPartition || tx.mark.offset < c.mark.offset) {
			tx.mark = *c.mark // calls that are made at once come in any order
		}
		for i, r := range c.records {
			at := topicPartition{r.Topic, c.partitions[i]}
			size := recordSize(r)
			f := last[at]
			if f == nil || f.bytes+size > w.f.cfg.MaxBatchBytes {
				f = &filling{&batch{topicPartition: at}, batchHeader}
				last[at] = f
				tx.batches = append(tx.batches, f.batch)
			}
			f.records, f.bytes = append(f.records, r), f.bytes+size
			if n := len(f.calls); n == 0 || f.calls[n-1] != c {
				f.calls = append(f.calls, c)
			}
		}
	}
	for _, b := range tx.batches {
		b.sequence = w.producer.sequences[b.topicPartition]
		w.producer.sequences[b.topicPartition] = int32((int64(b.sequence) + int64(len(b.records))) & (1<<31 - 1))
		b.encode(tx.id, tx.epoch, w.f.compressor)
	}
}

// commit runs calls as one transaction and gives them their verdicts.
func (w *Writer) commit(ctx context.Context, calls []*txnCall) {
	tx := &txn{writer: w, calls: calls, outcome: ownership.NotApplied}
	if err := cmp.Or(w.refusal(), w.held()); err != nil {
		w.finish(calls, brokenVerdict(err), err)
		return
	}
	if tx.err = w.lockProducer(ctx); tx.err == nil {
		tx.outcome, tx.err = w.transact(ctx, tx)
		if tx.outcome == ownership.Unknown {
			w.pending, w.producer.unresolved = tx, tx
		}
		w.unlockProducer(tx)
	}
	if w.pending != nil {
		w.settle(ctx)
	} else {
		w.deliver(ctx, tx)
	}
}

// transact sends the requests of a transaction. The caller has the producer's turn.
func (w *Writer) transact(ctx context.Context, tx *txn) (ownership.Outcome, error) {
	p, began := w.producer, time.Now()
	var ok bool
	if tx.meta, ok = w.g.meta(); !ok {
		return ownership.NotApplied, errors.Join(w.held(), errNoMember)
	}
	if p.mustInit || p.timeout != w.f.cfg.TransactionTimeout {
		p.mustInit = true
		if err := w.bumpEpoch(ctx, tx); err != nil {
			return ownership.NotApplied, err
		}
	}
	w.encode(tx)
	p.open = true
	err := w.fill(ctx, tx)
	if err == nil {
		err = w.checkBeforeCommit(tx)
	}
	if err != nil {
		return ownership.NotApplied, w.abort(tx, err)
	}
	err = w.endTxn(ctx, true)
	w.expect(len(tx.calls), time.Since(began))
	switch {
	case err == nil:
		p.mustInit = tx.dirty.Load() // Rule 3.
		return ownership.Applied, nil
	case notExecuted(err):
		return ownership.NotApplied, w.abort(tx, err)
	}
	w.trouble(err)
	w.tellUnknown("end transaction", err, ownership.Unknown)
	return ownership.Unknown, err
}

// checkBeforeCommit is the last check before EndTxn. After it, no call can be withdrawn.
func (w *Writer) checkBeforeCommit(tx *txn) error {
	if err := cmp.Or(w.held(), w.refusal()); err != nil {
		return err
	}
	for _, c := range tx.calls {
		// Being Held again is not enough: the work has restarted from what was committed before.
		if err := context.Cause(c.period); err != nil {
			return err
		}
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	// A caller that left with an offset may have restarted from the previous one already.
	if slices.ContainsFunc(tx.calls, func(c *txnCall) bool { return c.left != nil && (c.mark != nil || c.undone != nil) }) {
		return errDeserted
	}
	for _, c := range tx.calls {
		c.undone = nil
	}
	return nil
}

// allowWithdrawal lets callers that stop waiting get NotApplied, with cause, instead of Unknown.
// A withdrawal aborts the transaction, so it is allowed only once the transaction is in trouble.
func (w *Writer) allowWithdrawal(tx *txn, cause error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, c := range tx.calls {
		c.undone = cause
	}
}

// abort ends a transaction that cannot commit and returns the cause to report. It ignores the callers'
// contexts, because read_committed consumers block on an open transaction. If it fails, the next
// transaction or the coordinator's timeout completes the abort.
func (w *Writer) abort(tx *txn, cause error) error {
	w.producer.mustInit = true // Rule 3.
	w.allowWithdrawal(tx, cause)
	if m := meaningOfError(cause); m == fenced || m == outOfGroup {
		return cause
	}
	ctx, cancel := context.WithTimeout(w.f.running, w.f.timeout)
	defer cancel()
	if w.held() == nil && w.refusal() == nil {
		_ = w.bumpEpoch(ctx, tx)
		return cause
	}
	// A process that may have lost the slot must not take a new epoch.
	var pace pace
	for {
		switch err := w.endTxn(ctx, false); {
		case meaningOfError(err) == fenced:
			return err
		case meaningOfError(err) != transient, pace.wait(ctx) != nil:
			return cause
		}
	}
}

// errDeserted: somebody has left whose offset was to be committed.
var errDeserted = errors.New("a caller has left before the transaction was told to end")

// notExecuted reports whether the answer to the only copy of an EndTxn says that it
// had no effect and will have none.
func notExecuted(err error) bool {
	switch meaningOfError(err) {
	case fenced, abortable:
		return true
	case refused:
		return !unforeseen(err)
	}
	return false
}

// fill adds everything to the transaction.
func (w *Writer) fill(ctx context.Context, tx *txn) error {
	// What is left of the timeout is for ending it: the brokers fence a writer that is late.
	ctx, cancel := context.WithTimeoutCause(ctx, w.f.cfg.TransactionTimeout*3/4,
		fmt.Errorf("%w = %v", errLate, w.f.cfg.TransactionTimeout))
	defer cancel()
	if !w.f.v2 {
		var err error
		if len(tx.batches) > 0 { // else it is for an offset alone
			err = w.ask(ctx, tx, func() error {
				err := w.f.addPartitions(ctx, w.txnID, tx.id, tx.epoch, tx.batches)
				if errors.Is(err, kerr.UnknownTopicOrPartition) {
					return outageError{err} // The retry checks whether the topic still exists.
				}
				return err
			})
		}
		if err == nil {
			err = w.ask(ctx, tx, func() error { return w.f.addGroup(ctx, w.txnID, tx.id, tx.epoch) })
		}
		if err != nil {
			return err
		}
	}
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	var both sync.WaitGroup
	var offsets error
	both.Go(func() {
		offsets = w.ask(ctx, tx, func() error {
			err := w.f.commitOffset(ctx, w.txnID, tx.id, tx.epoch, tx.meta, tx.mark)
			if errors.Is(err, kerr.UnknownTopicOrPartition) && tx.mark.topicPartition != w.f.mark {
				return errNewTopic // the next copy may meet a new one
			}
			return err
		})
		if offsets != nil {
			stop(offsets)
		}
	})
	err := w.appendAll(ctx, tx)
	if err != nil {
		stop(err)
	}
	both.Wait()
	// The one that failed first has ended the other. Or the end of ctx has ended one of them.
	if err == nil || offsets != nil && !errors.Is(offsets, errStopped) {
		return offsets
	}
	return err
}

var errLate = errors.New("not done within three quarters of FenceConfig.TransactionTimeout")

// errStopped marks what ended because something else had failed.
var errStopped = errors.New("stopped")

// ask sends a request until it is answered with something that is not transient.
func (w *Writer) ask(ctx context.Context, tx *txn, request func() error) error {
	var pace pace
	for {
		err := request()
		if unanswered(err) && !errors.Is(err, errNoMember) {
			tx.dirty.Store(true)
		}
		if errors.Is(err, errNoMember) || errors.Is(err, errNewTopic) || errors.As(err, &outageError{}) || meaningOfError(err) != transient {
			return err
		}
		if err := w.goOn(ctx, tx, &pace, err); err != nil {
			return err
		}
	}
}

// goOn waits before the next copy of a request, and says why there is to be none.
func (w *Writer) goOn(ctx context.Context, tx *txn, pace *pace, last error) error {
	w.allowWithdrawal(tx, last)
	if pace.wait(ctx) != nil {
		return fmt.Errorf("%w: %w: %w", errStopped, endOf(ctx), last)
	}
	return cmp.Or(w.held(), w.refusal())
}

// appendAll produces the batches, retrying transient errors.
func (w *Writer) appendAll(ctx context.Context, tx *txn) error {
	var pace pace
	maxAge := topicAge
	for left := slices.Clone(tx.batches); len(left) > 0; {
		results := w.f.produceNext(ctx, w.txnID, left, maxAge)
		var failed error
		tx.stuck = nil
		for b, err := range results {
			switch {
			case err == nil:
				continue
			case meaningOfError(err) != transient:
				return err
			case errors.Is(err, ownership.ErrInvalid): // The topic seems to be gone. The retry checks again.
				tx.stuck = []*batch{b}
				return outageError{err}
			case unanswered(err):
				tx.dirty.Store(true)
			}
			failed, maxAge, tx.stuck = err, topicMinAge, append(tx.stuck, b)
		}
		if failed != nil {
			if err := w.goOn(ctx, tx, &pace, failed); err != nil {
				return err
			}
		}
		left = slices.DeleteFunc(left, func(b *batch) bool { err, sent := results[b]; return sent && err == nil })
	}
	return nil
}
