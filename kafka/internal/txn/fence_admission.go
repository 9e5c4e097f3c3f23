package txn

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/tenure-go/tenure/internal/fencing/flow"
)

// The range of the admission limit.
const (
	minInFlight = 2
	maxInFlight = 64
)

// admission limits the transactions and takeovers of a Fence that run at once. A broker serves a connection's requests one at a
// time, so each operation delays all others. Without a limit, a burst would make all transactions exceed their timeout together.
//
//  1. The limit is the number of operations that can share the brokers and still end within the target time. It is computed from the last
//     operation: how many were running, and how long it took.
//  2. A transaction that times out sets the lowest limit, because the brokers still work on its requests.
//  3. An operation whose requests keep failing no longer counts, so an unavailable partition does not block the writes to others.
type admission struct {
	queue  *flow.Queue
	target time.Duration
	limit  atomic.Int64
}

func newAdmission(txnTimeout time.Duration) *admission {
	a := &admission{target: txnTimeout / 3}
	a.limit.Store(maxInFlight)
	a.queue = flow.NewQueue(flow.Rules{Limit: func() int { return int(a.limit.Load()) }, Recheck: a.target})
	return a
}

// admit waits until an operation may start. The caller calls done when the operation has ended.
func (a *admission) admit(ctx context.Context, op *transaction) (done func(), _ error) {
	entry, err := a.queue.Start(ctx, 1)
	if err != nil {
		return nil, err
	}
	op.admitted = entry
	atStart := a.queue.Used()
	return func() {
		switch {
		case entry.HasEnded(): // The operation stopped counting early (rule 3), so its time says nothing about the load.
		case errors.Is(op.err, ErrTimeout):
			a.limit.Store(minInFlight)
		default:
			a.observe(max(atStart, a.queue.Used()), asTransaction(op, time.Since(entry.Began)))
		}
		entry.End()
	}, nil
}

// asTransaction returns how long a whole transaction would have taken in place of op. A takeover or a refused transaction has about
// one request, and would otherwise admit more transactions than can end in time.
func asTransaction(op *transaction, took time.Duration) time.Duration {
	const requestsPerTransaction = 4
	if op.commitSent.IsZero() {
		return requestsPerTransaction * took
	}
	return took
}

// observe computes the limit from the duration of an operation and the number that ran beside it (rule 1). An operation that ends within
// the target time never lowers the limit.
func (a *admission) observe(running int, took time.Duration) {
	fits := int64(running) * int64(a.target) / int64(max(took, time.Millisecond))
	if took <= a.target {
		fits = max(fits, a.limit.Load())
	}
	a.limit.Store(max(minInFlight, min(fits, maxInFlight)))
}
