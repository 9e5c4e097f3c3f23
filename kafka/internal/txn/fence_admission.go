package txn

import (
	"context"
	"time"

	"github.com/tenure-go/tenure/internal/ctxutil"
	"github.com/tenure-go/tenure/kafka/internal/txnclient"
)

// The range of the admission limit.
const (
	minInFlight = 2
	maxInFlight = 64
)

// admission limits the transactions and takeovers of a Fence that run at once. A broker serves a connection's requests one
// at a time, and their timeouts include that wait. Without a limit, a burst makes them all time out, and their retries keep
// it that way.
//
//  1. An operation that ends while the brokers are congested lowers the limit by one. Any other raises it by one.
//  2. An operation that takes longer than a request's timeout counts as ended, so an unavailable partition does not block
//     the writes to others.
type admission struct {
	client   *txnclient.Client
	permits  ctxutil.Mutex
	withheld chan struct{} // One element for each permit that stays locked to lower the limit.
}

func newAdmission(client *txnclient.Client) admission {
	return admission{
		client:   client,
		permits:  make(ctxutil.Mutex, maxInFlight),
		withheld: make(chan struct{}, maxInFlight-minInFlight),
	}
}

// admit waits until an operation may start. The caller calls done when the operation has ended.
func (a admission) admit(ctx context.Context) (done func(), _ error) {
	if err := a.permits.Lock(ctx); err != nil {
		return nil, err
	}
	stuck := time.AfterFunc(a.client.Timeout, a.release)
	return func() {
		if stuck.Stop() {
			a.release()
		}
	}, nil
}

func (a admission) release() {
	if a.client.Congested() {
		a.lowerLimit()
	} else {
		a.raiseLimit()
	}
}

// lowerLimit keeps the ended operation's permit locked, so one operation fewer can run. At minInFlight it unlocks the permit.
func (a admission) lowerLimit() {
	select {
	case a.withheld <- struct{}{}:
	default:
		a.permits.Unlock()
	}
}

// raiseLimit unlocks the ended operation's permit, and one that lowerLimit has kept, so one more operation can run.
func (a admission) raiseLimit() {
	a.permits.Unlock()
	select {
	case <-a.withheld:
		a.permits.Unlock()
	default:
	}
}
