package shard

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/tenure-go/tenure/internal/ctxutil"
	"github.com/tenure-go/tenure/internal/retry"
	"github.com/tenure-go/tenure/internal/wake"
	"github.com/tenure-go/tenure/ownership"
)

// Drain gives up this member's shards. The member gets no more, but it can still route requests until Close. Drain
// returns nil when all work and all calls of Do have returned and the shards are released. If the member has an Address,
// Drain then waits about a second, within ctx, for the other processes to refresh their routes.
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
	err := m.awaitHandover(ctx)
	if m.routable && m.tenures.everOpened() && m.closing.Err() == nil {
		_ = retry.Sleep(ctx, m.membership.RouteDelay())
	}
	if err != nil {
		return fmt.Errorf("draining shard set %s: %w", m.name, err)
	}
	return nil
}

// awaitHandover waits until the backend has finished, and all work has returned or stalled. It gives up if no work returns
// for longer than a receiver needs to fail and the work needs to stop, because the backend is then unreachable.
func (m *Member) awaitHandover(ctx context.Context) error {
	finished := m.membership.Drain()
	for expired := false; ; {
		a := m.health.Activity()
		if expired || finished == nil && a.Working == a.Stalled {
			return m.drainResult(ctx, a.Working, finished == nil)
		}
		select {
		case <-finished:
		case <-a.Changed:
		case <-ctx.Done():
			expired = true
		case <-time.After(m.timing.TTL + m.timing.Drain):
			expired = true
		}
		if wake.IsClosed(finished) { // It may have finished although another case was selected.
			finished = nil
		}
	}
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
