package shard

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/tenure-go/tenure/internal/adapter/ctxutil"
	"github.com/tenure-go/tenure/internal/base/wake"
	"github.com/tenure-go/tenure/ownership"
)

// Drain gives up this member's shards. The member gets no more, but it can still route requests until Close. Drain
// returns nil when all work and all calls of Do have returned and the shards are released. If the member has an Address,
// Drain then waits about a second, within ctx, for the other processes to refresh their routes. It waits up to a third of
// Timing.TTL longer while their shardhttp handlers still forward requests to it.
//
// Drain first lets the other members get ready, within Config.MaxMoves. It stops all remaining shards at once after an eighth of the
// time until the deadline of ctx, or when twice Timing.Drain is left if that is later. Without a deadline, it does so after Timing.Drain.
//
// Requests that wait for a shard must not hold up the server's shutdown. They end with [ErrUnavailable] in the last fifth of that time,
// at most 5 s before the deadline. They also end soon after Drain has returned, if no member is left to take their shard.
//
// After an error the handover continues, and Drain may be called again. The error matches:
//
//   - [ownership.ErrDraining] if ctx ended, or if some work has not returned within Timing.Drain of its cancellation;
//   - [ownership.ErrUnknown] if no work runs but the backend has not confirmed the releases. The shards then move within
//     Timing.TTL of Close.
func (m *Member) Drain(ctx context.Context) error {
	if ctx == nil {
		return ctxutil.ErrNil
	}
	m.closing.shutdown.begin(ctx)
	err := m.awaitHandover(ctx)
	m.closing.shutdown.handedOver(m.timing.TTL / 5)
	if m.routable && m.tenures.everOpened() && m.closing.Err() == nil {
		m.awaitFreshRoutes(ctx)
	}
	if err != nil {
		return fmt.Errorf("draining shard set %s: %w", m.name, err)
	}
	return nil
}

// awaitFreshRoutes waits until no request has been misrouted for RouteDelay. A request that arrives while the server closes its
// connections has an unknown outcome, and slow reads or claims delay a process's routes. The extension is limited, because a process
// that cannot reach the backend never gets new routes.
func (m *Member) awaitFreshRoutes(ctx context.Context) {
	delay := m.membership.RouteDelay()
	extension := m.timing.TTL / 3
	if deadline, ok := ctx.Deadline(); ok {
		extension = min(extension, max(0, time.Until(deadline)-delay)/2)
	}
	ctx, cancel := context.WithTimeout(ctx, delay+extension)
	defer cancel()
	for {
		select {
		case <-m.misrouted:
		case <-time.After(delay):
			return
		case <-ctx.Done():
			return
		}
	}
}

// awaitHandover waits until the backend has finished, and all work has returned or stalled. It gives up if no work returns
// for longer than a receiver needs to fail and the work needs to stop, because the backend is then unreachable.
func (m *Member) awaitHandover(ctx context.Context) error {
	finished := m.membership.Drain()
	hurry := time.After(m.pacedTime(ctx))
	for expired := false; ; {
		a := m.health.Activity()
		if expired || finished == nil && a.Working == a.Stalled {
			return m.drainResult(ctx, a.Working, finished == nil)
		}
		select {
		case <-finished:
		case <-a.Changed:
		case <-hurry:
			hurry = nil
			m.membership.Hurry()
		case <-ctx.Done():
			expired = true
		case <-time.After(m.timing.TTL + m.timing.Drain):
			expired = hurry == nil || a.Working == a.Stalled // Otherwise the receivers may still be loading.
		}
		if wake.IsClosed(finished) { // It may have finished although another case was selected.
			finished = nil
			hurry = nil
		}
	}
}

// pacedTime returns how long shards may wait for their receivers. The rest of the time is for their requests and flushes, whose
// length is unknown. A shutdown without a deadline is usually killed too.
func (m *Member) pacedTime(ctx context.Context) time.Duration {
	deadline, ok := ctx.Deadline()
	if !ok {
		return m.timing.Drain
	}
	left := time.Until(deadline)
	return max(left/8, left-2*m.timing.Drain)
}

var errUnconfirmed = fmt.Errorf("the backend has not confirmed that the shards are released: %w", ownership.ErrUnknown)

func (m *Member) drainResult(ctx context.Context, working int, finished bool) error {
	switch {
	case working > 0:
		return ctxutil.WithCause(ctx, fmt.Errorf("%d shards: %w", working, ownership.ErrDraining))
	case finished:
		return m.membership.DrainError()
	case ctx.Err() != nil:
		return errors.Join(context.Cause(ctx), ownership.ErrDraining, errUnconfirmed)
	}
	return errUnconfirmed
}
