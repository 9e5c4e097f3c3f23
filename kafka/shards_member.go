package kafka

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/ctxutil"
	"github.com/tenure-go/tenure/internal/shardset"
	"github.com/tenure-go/tenure/internal/shardset/health"
	"github.com/tenure-go/tenure/internal/wake"
	"github.com/tenure-go/tenure/ownership"
)

// shardMember runs the shards that the group assigns to this process. Its routes come from a separate
// Observer, so they stay current after Drain has left the group.
type shardMember struct {
	*shardRoutes
	own    *Ownership
	serve  shardset.Serve
	health *health.Tracker
	runs   sync.WaitGroup

	reportChanged, requested wake.Signal
	background               sync.WaitGroup // Its goroutines end when own begins to close.

	leaveOnce   sync.Once
	preparing   context.Context // Bounds prepareToLeave. Close ends it.
	hurry       context.CancelFunc
	cancelLeave context.CancelFunc
}

func joinShards(ctx context.Context, cfg Config, opts []kgo.Opt, serve shardset.Serve) (shardset.Membership, error) {
	observer, err := observe(ctx, cfg, opts)
	if err != nil {
		return nil, err
	}
	m := &shardMember{
		shardRoutes:   &shardRoutes{observer: observer},
		serve:         serve,
		health:        cfg.health,
		reportChanged: wake.NewSignal(),
		requested:     wake.NewSignal(),
	}
	callbacks := grantCallbacks{
		claimAll:  true,
		held:      m.start,
		requested: m.requested,
		degraded:  func() bool { return shardset.Degraded(m.shardRoutes) },
	}
	if m.own, err = open(ctx, cfg, callbacks, opts...); err != nil {
		return nil, errors.Join(err, observer.Close(ctx))
	}
	m.preparing, m.hurry = context.WithCancel(context.Background())
	m.background.Go(m.followHealth)
	m.background.Go(m.publishReports)
	m.background.Go(m.obeyRequests)
	return m, nil
}

func (m *shardMember) start(g *grant) {
	shard := int(g.slot.partition)
	m.health.Claimed(shard)
	m.runs.Go(func() {
		defer m.health.Released(shard)
		defer func() { _ = g.tenure().Release(ctxutil.Cancelled) }()
		m.serve(context.Background(), shard, g.tenure())
	})
}

func (m *shardMember) Self() ownership.Owner { return m.own.owner }

// Drain leaves the group in the background.
func (m *shardMember) Drain() <-chan struct{} {
	m.leaveOnce.Do(func() {
		var leaving context.Context
		leaving, m.cancelLeave = context.WithCancel(context.Background())
		m.background.Go(func() {
			m.own.prepareToLeave(m.preparing)
			_ = m.own.Close(leaving)
		})
	})
	return m.own.closed
}

func (m *shardMember) DrainError() error {
	if errors.Is(m.own.closeErr, ownership.ErrUnknown) {
		return m.own.closeErr
	}
	return nil
}

// RouteDelay covers one fetch of the claims log, which every router follows.
func (m *shardMember) RouteDelay() time.Duration { return m.own.timing.RequestTimeout / 4 }

func (m *shardMember) Close(ctx context.Context) error {
	m.hurry()
	select {
	case <-m.Drain():
	case <-ctx.Done():
	}
	m.cancelLeave()
	m.background.Wait()
	err := errors.Join(m.own.closeErr, m.observer.Close(ctx))
	if n := m.health.Activity().Working; n > 0 {
		return errors.Join(err, fmt.Errorf("%d shards are still running: %w", n, ownership.ErrDraining))
	}
	m.runs.Wait()
	return err
}
