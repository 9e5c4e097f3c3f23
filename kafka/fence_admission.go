package kafka

import (
	"context"
	"time"

	"github.com/tenure-go/tenure/kafka/internal/txnclient"
)

const (
	maxInFlight              = 64
	maxInFlightWhenCongested = 16
)

// admission limits the transactions and takeovers of a Fence that run at once. A broker serves a connection's requests one
// at a time, and their timeouts include that wait. Without a limit, a burst makes them all time out, and their retries keep
// it that way.
//
//  1. An operation that takes longer than a request's timeout stops counting, so an unavailable partition does not block
//     the writes to others.
//  2. While the brokers are congested, the lower limit applies. Otherwise rule 1 would start operations faster than slow
//     brokers finish them.
type admission struct {
	client           *txnclient.Client
	usual, congested ctxMutex
}

func newAdmission(client *txnclient.Client) admission {
	return admission{
		client:    client,
		usual:     make(ctxMutex, maxInFlight),
		congested: make(ctxMutex, maxInFlightWhenCongested),
	}
}

// admit waits until an operation may start. The caller calls done when the operation has ended.
func (a admission) admit(ctx context.Context) (done func(), _ error) {
	if err := a.usual.lock(ctx); err != nil {
		return nil, err
	}
	if !a.client.Congested() {
		return a.releaseWhenStuck(a.usual.unlock), nil
	}
	if err := a.congested.lock(ctx); err != nil {
		a.usual.unlock()
		return nil, err
	}
	return a.releaseWhenStuck(func() {
		a.congested.unlock()
		a.usual.unlock()
	}), nil
}

// releaseWhenStuck calls release once: when done is called, or after a request's timeout.
func (a admission) releaseWhenStuck(release func()) (done func()) {
	stuck := time.AfterFunc(a.client.Timeout, release)
	return func() {
		if stuck.Stop() {
			release()
		}
	}
}
