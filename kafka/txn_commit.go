package kafka

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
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
	calls   []*txnCall
	batches []*batch
	meta    groupMeta
	mark    offsetMark
	id      int64
	epoch   int16
	began   time.Time
	dirty   atomic.Bool // a copy of a request was not answered
	ends    int         // copies of EndTxn that were sent
	cause   error       // why its end is not known
	giveUp  error       // why it is not to be committed any more
	stuck   []*batch    // that no broker had taken when time was up
}

// newTxn puts the records of calls into batches.
func (w *Writer) newTxn(calls []*txnCall, meta groupMeta) *txn {
	tx := &txn{calls: calls, meta: meta, id: w.id, epoch: w.epoch, began: time.Now(), mark: offsetMark{topicPartition: w.f.mark, epoch: -1}}
	type filling struct {
		*batch
		bytes int
	}
	last := map[topicPartition]*filling{}
	for _, c := range calls {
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
		b.sequence = w.sequences[b.topicPartition]
		w.sequences[b.topicPartition] = int32((int64(b.sequence) + int64(len(b.records))) & (1<<31 - 1))
		b.encode(tx.id, tx.epoch, w.f.compressor)
	}
	return tx
}

// commit sends calls as one transaction.
func (w *Writer) commit(ctx context.Context, calls []*txnCall) {
	if err := w.refusal(); err != nil {
		w.finish(calls, brokenVerdict(err), err)
		return
	}
	period := w.tenure.CommitContext()
	if err := w.held(); err != nil {
		w.finish(calls, fence.NotApplied, err)
		return
	}
	meta, ok := w.g.meta()
	if !ok {
		w.finish(calls, fence.NotApplied, errors.Join(w.held(), errNoMember))
		return
	}
	if w.mustInit {
		if err := w.reinit(ctx); err != nil {
			w.undone(ctx, &txn{calls: calls, meta: meta}, err)
			return
		}
	}
	tx := w.newTxn(calls, meta)
	w.open = true
	err := w.fill(ctx, tx)
	if err == nil {
		err = w.held()
	}
	if err == nil {
		// Held again is not enough: work begins anew then, from what is committed before this.
		err = context.Cause(period)
	}
	if err == nil {
		err = w.refusal()
	}
	if err == nil {
		err = w.deserted(calls)
	}
	if err != nil {
		w.abort(ctx, tx, err)
		return
	}
	tx.ends = 1
	id, epoch, err := w.f.endTxn(ctx, w.txnID, tx.id, tx.epoch, true)
	w.expect(len(calls), time.Since(tx.began))
	switch {
	case err == nil:
		w.committed(tx, id, epoch)
	case notExecuted(err):
		w.abort(ctx, tx, err)
	default:
		w.unknown(tx, err)
		w.settle(ctx)
	}
}

// errDeserted: somebody has left whose offset was to be committed.
var errDeserted = errors.New("a caller has left before the transaction was told to end")

// deserted reports, as an error, whether anybody has left whose offset goes with the
// transaction. Who works on the partition next may have read the one of before already; from
// here on it would wait for this one, which the group holds.
func (w *Writer) deserted(calls []*txnCall) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if slices.ContainsFunc(calls, func(c *txnCall) bool { return c.mark != nil && c.left != nil }) {
		return errDeserted
	}
	return nil
}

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

// committed ends a transaction that was.
func (w *Writer) committed(tx *txn, id int64, epoch int16) {
	w.producer(id, epoch)
	w.open = false
	w.mustInit = w.mustInit || tx.dirty.Load() // rule 3
	for _, b := range tx.batches {
		for i, r := range b.records {
			r.Partition, r.Offset, r.ProducerID, r.ProducerEpoch = b.partition, -1, tx.id, tx.epoch
			if b.offset >= 0 {
				r.Offset = b.offset + int64(i)
			}
		}
	}
	w.finish(tx.calls, fence.Accepted, nil)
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
			err = w.ask(ctx, tx, func() error { return w.f.addPartitions(ctx, w.txnID, tx.id, tx.epoch, tx.batches) })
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
		if errors.Is(err, errNoMember) || errors.Is(err, errNewTopic) || meaningOfError(err) != transient {
			return err
		}
		if err := w.goOn(ctx, &pace, err); err != nil {
			return err
		}
	}
}

// goOn waits before the next copy of a request, and says why there is to be none.
func (w *Writer) goOn(ctx context.Context, pace *pace, last error) error {
	w.trouble(last)
	if pace.wait(ctx) != nil {
		return fmt.Errorf("%w: %w: %w", errStopped, endOf(ctx), last)
	}
	return w.held()
}

// appendAll appends the batches: of each partition in order, of all brokers at once.
func (w *Writer) appendAll(ctx context.Context, tx *txn) error {
	var pace pace
	left := tx.batches
	anew := map[string]bool{} // topics whose leaders are to be asked for
	for len(left) > 0 {
		var failed error
		byLeader := map[int32][]*batch{}
		for _, b := range firsts(left) {
			age := topicAge
			if anew[b.topic] {
				age = topicMinAge
			}
			leader, err := w.f.topics.leader(ctx, b.topicPartition, age)
			if err != nil {
				failed = err
				anew[b.topic] = true // what was seen in an election is not good for topicAge
				continue
			}
			byLeader[leader] = append(byLeader[leader], b)
		}
		var mu sync.Mutex
		var all sync.WaitGroup
		var final error
		done := map[*batch]bool{}
		remains := func() []*batch {
			return slices.DeleteFunc(slices.Clone(left), func(b *batch) bool { return done[b] })
		}
		for leader, batches := range byLeader {
			send := func() {
				for i, err := range w.f.produce(ctx, leader, w.txnID, batches) {
					b := batches[i]
					mu.Lock()
					switch {
					case err == nil:
						done[b] = true
					case meaningOfError(err) == transient:
						if unanswered(err) {
							tx.dirty.Store(true)
						}
						failed = err
						anew[b.topic] = true
					case final == nil:
						final = err
					}
					mu.Unlock()
				}
			}
			if len(byLeader) == 1 {
				send()
			} else {
				all.Go(send)
			}
		}
		all.Wait()
		switch {
		case final != nil:
			return final
		case failed != nil && meaningOfError(failed) != transient:
			return failed
		case failed != nil:
			if err := w.goOn(ctx, &pace, failed); err != nil {
				tx.stuck = remains()
				return err
			}
		}
		left = remains()
	}
	return nil
}

// firsts returns the first batch of each partition.
func firsts(batches []*batch) (list []*batch) {
	seen := map[topicPartition]bool{}
	for _, b := range batches {
		if !seen[b.topicPartition] {
			seen[b.topicPartition] = true
			list = append(list, b)
		}
	}
	return list
}

// abort undoes a transaction that cannot be committed any more, and deals with its
// calls. A new epoch is needed, too (rule 3).
func (w *Writer) abort(ctx context.Context, tx *txn, cause error) {
	w.mustInit = true
	switch m := meaningOfError(cause); {
	case m == fenced, m == outOfGroup: // ended, or about to be
	case w.held() != nil:
		cause = w.renounce(tx, cause)
	default:
		// Whoever waits for the calls or not: readers of what is committed wait for this.
		// If it fails it is tried before the next, or the transaction's timeout does it.
		ctx, cancel := context.WithTimeout(w.f.running, w.f.timeout)
		_ = w.reinit(ctx)
		cancel()
	}
	w.undone(ctx, tx, cause)
}

// renounce ends the transaction of an owner that is none any more, or not known to be.
// It may not take a new epoch, for that would fence a newer owner. If there is one, the
// answer says so, which is what the callers have to know.
func (w *Writer) renounce(tx *txn, cause error) error {
	w.mu.Lock()
	for _, c := range tx.calls {
		c.undone = cause // for callers that do not wait for more
	}
	w.mu.Unlock()
	ctx, cancel := context.WithTimeout(w.f.running, w.f.timeout)
	defer cancel()
	var pace pace
	for {
		id, epoch, err := w.f.endTxn(ctx, w.txnID, tx.id, tx.epoch, false)
		switch {
		case err == nil:
			w.producer(id, epoch)
			w.open = false
			return cause
		case meaningOfError(err) == fenced:
			return err
		case meaningOfError(err) != transient, pace.wait(ctx) != nil:
			return cause
		}
	}
}

// reinit gets the next epoch, unless somebody else has the transactional id.
func (w *Writer) reinit(ctx context.Context) error {
	var pace pace
	for {
		if err := w.refusal(); err != nil {
			return err
		}
		err := w.close(ctx)
		if err == nil {
			var id int64
			var epoch int16
			if id, epoch, err = w.f.initProducer(ctx, w.txnID, w.id, w.epoch); err == nil {
				w.producer(id, epoch)
				w.mustInit = false
				return nil
			}
		}
		if meaningOfError(err) != transient {
			return err
		}
		if err := w.goOn(ctx, &pace, err); err != nil {
			return err
		}
	}
}

// close undoes the transaction that may be open. In version 1, a producer that asks for its
// next epoch within one fences itself: the coordinator forgets the epoch that it had.
func (w *Writer) close(ctx context.Context) error {
	if !w.open || w.f.v2 {
		return nil
	}
	_, _, err := w.f.endTxn(ctx, w.txnID, w.id, w.epoch, false)
	if m := meaningOfError(err); m == transient || m == fenced {
		return err
	}
	w.open = false // or there was none
	return nil
}

// undone deals with the calls of a transaction that was not committed and will not
// be.
func (w *Writer) undone(ctx context.Context, tx *txn, cause error) {
	var a *answerError
	errors.As(cause, &a)
	switch m := meaningOfError(cause); {
	case errors.Is(cause, errDeserted):
		w.requeue(tx.calls, 0, false, cause) // those that have not left
	case errors.Is(cause, errNewTopic):
		w.finish(slices.DeleteFunc(slices.Clone(tx.calls), func(c *txnCall) bool { return c.mark == nil }), fence.NotApplied, cause)
		w.requeue(tx.calls, 0, false, cause) // those that have no verdict
	case errors.Is(cause, errLate) && len(tx.stuck) > 0:
		// A partition that nobody leads stops those who write to it, and no others.
		var stuck []*txnCall
		for _, b := range tx.stuck {
			stuck = append(stuck, b.calls...)
		}
		others := slices.DeleteFunc(slices.Clone(tx.calls), func(c *txnCall) bool { return slices.Contains(stuck, c) })
		w.finish(stuck, fence.NotApplied, cause)
		w.requeue(others, len(others), false, cause) // in a group of their own
	case a == nil, errors.Is(cause, errStopped): // not a broker's word: the tenure, the context, a broken writer
		v, err := w.renounced(cause, w.g.putOut())
		w.finish(tx.calls, v, err)
	case m == fenced, m == outOfGroup:
		w.doubt(ctx, tx, cause)
	case m == regrouped:
		if renewed(ctx, w.g, tx.meta) {
			w.requeue(tx.calls, 0, false, cause)
		} else if err := w.stale(m, cause); err != nil {
			w.setBroken(err)
			w.finish(tx.calls, fence.Stale, err)
		} else {
			w.finish(tx.calls, fence.NotApplied, joined(w.held(), cause))
		}
	case m == refused:
		w.blame(tx, a)
	default:
		var pace pace
		_ = pace.wait(ctx)
		w.requeue(tx.calls, 0, true, cause)
	}
}

// renounced returns the verdict of a write that was undone because of the tenure, or the
// context: stale, if there is the group's word that the tenure is over.
func (w *Writer) renounced(cause, putOut error) (fence.Verdict, error) {
	if putOut != nil {
		return fence.Stale, fmt.Errorf("%w: %w", &fence.StaleError{Resource: w.where, Token: w.tenure.Token(), Applied: ownership.NotApplied}, putOut)
	}
	return brokenVerdict(cause), cause
}

func joined(first, second error) error {
	if first != nil {
		return fmt.Errorf("%w: %w", first, second)
	}
	return second
}

// blame ends the call that a broker has refused. Where it can be one of several, they
// are sent again in smaller groups; those that it cannot be, together.
func (w *Writer) blame(tx *txn, a *answerError) {
	guilty := tx.calls
	if a.topic != "" {
		guilty = nil
		for _, b := range tx.batches {
			if b.topic == a.topic && b.partition == a.partition {
				guilty = append(guilty, b.calls...)
			}
		}
		slices.SortFunc(guilty, func(x, y *txnCall) int { return slices.Index(tx.calls, x) - slices.Index(tx.calls, y) })
		guilty = slices.Compact(guilty)
	}
	if a.topic == "" || len(guilty) == 0 {
		w.finish(tx.calls, fence.NotApplied, a) // it is about none of them
		return
	}
	if len(guilty) == 1 {
		w.finish(guilty, fence.NotApplied, a)
		w.requeue(tx.calls, 0, false, a)
		return
	}
	w.requeue(tx.calls, (len(tx.calls)+1)/2, false, a)
}

// renewed waits until the captured metadata is another than the one that the group has
// refused, and the tenure held: the slot stays here, under the next generation. It
// reports false if the tenure is over, or ctx. If no other comes, it may have been a deposed
// coordinator that refused, and did not know yet: after 2 s the same is worth another try.
func renewed(ctx context.Context, g standing, old groupMeta) bool {
	var pace pace
	for {
		if now, ok := g.meta(); ok && (now != old || pace.next == time.Second) && g.tenure().CanCommit() == nil {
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
