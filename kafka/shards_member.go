package kafka

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/tenure-go/tenure/internal/adapter/ctxutil"
	"github.com/tenure-go/tenure/internal/base/wake"
	"github.com/tenure-go/tenure/internal/sharding/shardset"
	"github.com/tenure-go/tenure/internal/sharding/supervise"
	"github.com/tenure-go/tenure/kafka/internal/slotgroup"
	"github.com/tenure-go/tenure/ownership"
)

// shardMember runs the shards that the group assigns to this process. Its routes come from a separate
// Observer, so they stay current after Drain has left the group.
type shardMember struct {
	*shardRoutes
	member *slotgroup.Member
	serve  shardset.Serve
	health *supervise.Supervisor
	runs   sync.WaitGroup
	fence  *shardFence
	fences *sync.Map // The backend's.

	requested  wake.Signal
	background sync.WaitGroup // Its goroutines end when member begins to close.

	leaveOnce   sync.Once
	preparing   context.Context // Bounds PrepareToLeave. Hurry and Close end it.
	hurry       context.CancelFunc
	cancelLeave context.CancelFunc
}

func (b shardBackend) join(ctx context.Context, cfg Config, spec shardset.Spec, serve shardset.Serve) (shardset.Membership, error) {
	observer, err := observe(ctx, cfg, b.opts)
	if err != nil {
		return nil, err
	}
	m := &shardMember{
		shardRoutes: &shardRoutes{observer: observer},
		serve:       serve,
		health:      spec.Health,
		fences:      b.fences,
		requested:   wake.NewSignal(),
	}
	own, err := newOwnership(ctx, cfg, b.opts)
	if err != nil {
		return nil, errors.Join(err, observer.Close(ctx))
	}
	m.fence = newShardFence(own)
	m.member, err = own.startSlots(ctx, slotgroup.Role{
		ClaimAll: true,
		Held:     m.start,
		Hint:     m.onHint,
		Degraded: func() bool { return shardset.Degraded(m.shardRoutes) },
		Health:   spec.Health,
		Shards:   true,
		Address:  spec.Address,
	})
	if err != nil {
		m.fence.close()
		return nil, errors.Join(err, observer.Close(ctx))
	}
	m.preparing, m.hurry = context.WithCancel(context.Background())
	m.background.Go(m.member.FollowHealth)
	m.background.Go(m.obeyRequests)
	return m, nil
}

func (m *shardMember) start(g *slotgroup.Grant) {
	shard := g.Number()
	g.ClaimAgain()
	m.health.Claimed(shard)
	m.runs.Go(func() {
		defer m.health.Released(shard)
		defer func() { _ = g.Tenure().Release(ctxutil.Cancelled) }()
		m.fences.Store(g.Tenure(), m.fence)
		defer m.fences.Delete(g.Tenure())
		m.serve(context.Background(), shard, g.Tenure())
	})
}

func (m *shardMember) Self() ownership.Owner { return m.member.Config().Owner }

// Drain leaves the group in the background.
func (m *shardMember) Drain() <-chan struct{} {
	m.leaveOnce.Do(func() {
		var leaving context.Context
		leaving, m.cancelLeave = context.WithCancel(context.Background())
		m.background.Go(func() {
			m.member.PrepareToLeave(m.preparing)
			_ = m.member.Close(leaving)
			m.fence.close()
		})
	})
	return m.member.Closed()
}

func (m *shardMember) Hurry() { m.hurry() }

func (m *shardMember) DrainError() error {
	if errors.Is(m.member.CloseError(), ownership.ErrUnknown) {
		return m.member.CloseError()
	}
	return nil
}

// RouteDelay covers one fetch of the claims log, which every router follows.
func (m *shardMember) RouteDelay() time.Duration { return m.member.Config().Timing.RequestTimeout / 4 }

func (m *shardMember) Close(ctx context.Context) error {
	m.hurry()
	select {
	case <-m.Drain():
	case <-ctx.Done():
	}
	m.cancelLeave()
	m.background.Wait()
	err := errors.Join(m.member.CloseError(), m.observer.Close(ctx))
	if n := m.health.Activity().Working; n > 0 {
		return errors.Join(err, fmt.Errorf("%d shards are still running: %w", n, ownership.ErrDraining))
	}
	m.runs.Wait()
	return err
}
