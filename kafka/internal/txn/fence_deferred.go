package txn

import (
	"context"
	"math"

	"github.com/tenure-go/tenure/internal/fencing/groupcommit"
	"github.com/tenure-go/tenure/kafka/internal/mode"
	"github.com/tenure-go/tenure/kafka/internal/txnclient"
	"github.com/tenure-go/tenure/ownership/fence"
)

// A takeover is a replicated write, and a broker serves them one at a time for each client. With shared transactions most ids
// are never used, so the takeover of an idle id waits until its first transaction. No former owner can commit meanwhile:
//
//  1. Every release of Tenure sends EndTxn only after the group has accepted the transaction's offset. That is the offset of the
//     partition, or of the claims log for a write without one.
//  2. The slot has moved in a rebalance, so the group refuses the former owner's offsets from now on, also in a late request. An earlier
//     tenure of this process can have the same generation, but its Writer commits no further transaction (see transaction.seal).
//  3. An offset that the group has accepted is unstable until its transaction ends. The partition starts only at a stable
//     offset, and no id is idle unless the offset of the claims log is stable.
//
// An id that has had a transaction since its last InitProducerID is not idle either. Its former owner has
// probably left a transaction open, or opens one with a late request, which would block consumers until its timeout. Safety
// does not depend on DescribeTransactions, which a deposed coordinator may answer.
//
// Nor is an id idle once this process has used it. The earlier Writer may have a late request too, or markers that only
// TakeOverSlot goes on to confirm (writer_markers.go).

// DeferTakeOver returns a Writer that takes over the slot's id at its first transaction. It returns nil if the slot needs
// TakeOverSlot now, or if the brokers do not say. Concurrent calls share their requests.
func (f *Fence) DeferTakeOver(ctx context.Context, g mode.Grant, slot string) *Writer {
	if f.shared == nil {
		return nil
	}
	w := newWriter(f, g, f.transactionalID(slot))
	users := f.producers.get(w.txnID)
	if users.takeover.Lock(ctx) != nil {
		return nil
	}
	defer users.takeover.Unlock()
	if mode.Finished(w.tenure) {
		return nil
	}
	// After attach, an earlier Writer starts no transaction.
	users.attach(w)
	if users.used.Load() || !f.isIdle(ctx, w.txnID) {
		return nil
	}
	w.producer.ProducerID = txnclient.AnyEpoch(w.txnID)
	w.producer.usable = true
	w.producer.needsEpoch = true
	ReportVerdict(ctx, f.hooks, w.tenure, fence.Accepted, nil, 0)
	return w
}

// idleQuery asks about a transactional id. Its verdict is Accepted if the id is idle.
type idleQuery = groupcommit.Call[string]

// maxIdleQueries limits the ids in one request.
const maxIdleQueries = 2000

func newIdleQueries(f *Fence) *groupcommit.Queue[string] {
	return groupcommit.New(groupcommit.Config[string]{
		MaxQueued: groupcommit.Size{Rows: math.MaxInt},
		MaxBatch:  groupcommit.Size{Rows: maxIdleQueries},
		Lifetime:  f.running,
		Spawn:     f.spawn,
		Commit:    f.answerIdleQueries,
		Pending:   func() bool { return false },
	})
}

// isIdle reports whether the takeover of a transactional id can be deferred: the id has had no transaction, and the offset of the claims
// log is stable. It relies only on requests that are sent after the call.
func (f *Fence) isIdle(ctx context.Context, id string) bool {
	verdict, _ := f.idleQueries.Submit(ctx, &idleQuery{Value: id, Size: groupcommit.Size{Rows: 1}}, nil)
	return verdict == fence.Accepted
}

func (f *Fence) answerIdleQueries(ctx context.Context, queries []*idleQuery) {
	queries = f.idleQueries.MarkSent(queries)
	defer f.idleQueries.Finish(queries, fence.NotApplied, nil)
	if !f.client.IsStable(ctx, f.defaultCommit) {
		return
	}
	var ids []string
	for _, q := range queries {
		ids = append(ids, q.Value)
	}
	idle := f.client.WithoutTransaction(ctx, ids)
	var accepted []*idleQuery
	for _, q := range queries {
		if idle[q.Value] {
			accepted = append(accepted, q)
		}
	}
	f.idleQueries.Finish(accepted, fence.Accepted, nil)
}
