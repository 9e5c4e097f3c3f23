package txn

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/tenure-go/tenure/internal/fencing/flow"
	"github.com/tenure-go/tenure/internal/fencing/groupcommit"
	"github.com/tenure-go/tenure/kafka/internal/txnclient"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
)

// transaction is the state of one Kafka transaction. A takeover also uses one, without parts, for its timeout and its admission.
type transaction struct {
	parts       []*part
	shared      bool // See sharedQueue.
	shareable   bool // It is not shared, but its only part would be allowed in a shared one.
	timeout     time.Duration
	admitted    *flow.Entry // Its place among the operations that run, or nil. See admission.
	batches     []*txnclient.Batch
	meta        txnclient.GroupMeta
	offsets     []txnclient.Commit // Those of all parts.
	position    int64              // The position in the claims log, which a part commits if none of its calls has an offset.
	producer    txnclient.ProducerID
	encoded     time.Time // The timestamp of the records that have none.
	coordinator int32     // The broker that has opened it, with version 1.
	reopen      bool      // Another broker has reported its commit. See commitTxn.
	writesSent  bool      // A Produce or TxnOffsetCommit may have been sent.
	commitSent  time.Time
	unanswered  atomic.Bool                // A request went unanswered.
	unavailable []txnclient.TopicPartition // The partitions that did not accept their batch.
	replicas    replicasByPartition        // The replicas of the unavailable partitions whose leaders answered the last attempt.
	deleted     []txnclient.TopicPartition // The partitions of offsets that the group's coordinator does not know.

	outcome    ownership.Outcome
	err        error // Why the outcome is not Applied.
	abortCause error // Why an unresolved commit must now be aborted.
}

type replicasByPartition map[txnclient.TopicPartition]txnclient.Replicas

// part is the calls of one Writer in a transaction.
type part struct {
	tx         *transaction
	writer     *Writer
	calls      []*writeCall
	bytes      int
	report     unknownReport
	callerLeft bool // A caller has left, so the transaction must abort.
}

func newPart(w *Writer, calls []*writeCall) *part {
	p := &part{writer: w, calls: calls, report: unknownReport{op: fence.OpWrite}}
	for _, c := range calls {
		p.bytes += c.Bytes
	}
	return p
}

func newTxn(parts ...*part) *transaction {
	tx := &transaction{parts: parts, outcome: ownership.NotApplied}
	for _, p := range parts {
		p.tx = tx
	}
	return tx
}

func (tx *transaction) bytes() (n int) {
	for _, p := range tx.parts {
		n += p.bytes
	}
	return n
}

// writtenBy returns the entries of the partitions to which the parts write.
func writtenBy[V any](entries map[txnclient.TopicPartition]V, parts ...*part) map[txnclient.TopicPartition]V {
	if len(entries) == 0 {
		return nil
	}
	written := map[txnclient.TopicPartition]V{}
	for _, p := range parts {
		for _, c := range p.calls {
			for _, at := range c.Value.partitions {
				if entry, found := entries[at]; found {
					written[at] = entry
				}
			}
		}
	}
	return written
}

// markSent tells the queues that the calls are in flight. It removes the calls whose callers have left, and the parts that then have no
// calls.
func (tx *transaction) markSent() {
	for _, p := range tx.parts {
		p.writer.rotatePartitioners()
		p.calls = p.writer.queue.MarkSent(p.calls)
	}
	tx.parts = slices.DeleteFunc(tx.parts, func(p *part) bool { return len(p.calls) == 0 })
}

// canSend returns an error if any part's Writer cannot send.
func (tx *transaction) canSend() error {
	for _, p := range tx.parts {
		if err := p.writer.canSend(); err != nil {
			return tx.opaqueIfShared(err)
		}
	}
	return nil
}

var errShared = errors.New("a shared transaction failed")

// opaqueIfShared returns err unchanged unless tx is shared. In a shared transaction it returns errShared with only the text of err.
// Otherwise one part could mistake the error of another part's tenure or records for its own.
func (tx *transaction) opaqueIfShared(err error) error {
	if err == nil || !tx.shared || errors.Is(err, errShared) {
		return err
	}
	return fmt.Errorf("%w: %v", errShared, err)
}

// setLastError tells the callers that stop waiting why the outcome is unknown.
func (tx *transaction) setLastError(err error) {
	for _, p := range tx.parts {
		p.writer.queue.SetLastError(err)
		if err != nil {
			p.writer.server.Failed(time.Now(), err)
		}
	}
}

var errCallerLeft = errors.New("a caller left before the commit")

// seal returns an error if the transaction must not commit. From then on, a caller that stops waiting gets Unknown instead of NotApplied,
// until allowWithdrawal is called again.
func (tx *transaction) seal() (err error) {
	for _, p := range tx.parts {
		err = cmp.Or(err, p.seal())
	}
	return tx.opaqueIfShared(err)
}

// canCommit returns an error unless the part's tenure has been able to commit ever since its calls began.
func (p *part) canCommit() error {
	err := p.writer.canSend()
	for _, c := range p.calls {
		// Being Held again is not enough: the work has restarted from what was committed before.
		err = cmp.Or(err, context.Cause(c.Value.period))
	}
	return err
}

func (p *part) seal() error {
	err := p.canCommit()
	p.writer.queue.Inspect(func(groupcommit.Stats) {
		for _, c := range p.calls {
			// A caller that left with an offset may have restarted from the previous one already.
			if v := &c.Value; v.left && (v.offset != nil || v.withdrawable != nil) {
				p.callerLeft = true
				err = cmp.Or(err, errCallerLeft)
			}
			c.Value.withdrawable = nil
		}
	})
	return err
}
