package kafka

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/ctxutil"
	"github.com/tenure-go/tenure/internal/retry"
	"github.com/tenure-go/tenure/internal/shardset"
	"github.com/tenure-go/tenure/ownership"
)

// shardMember runs the shards that the group assigns to this process. Its routes come from a separate
// Observer, so they stay current after Drain has left the group.
type shardMember struct {
	shardRoutes
	own     *Ownership
	serve   shardset.Serve
	turns   []ctxMutex // By shard. Held while its work runs.
	runs    sync.WaitGroup
	serving atomic.Int32

	leaveOnce   sync.Once
	cancelLeave context.CancelFunc
}

func joinShards(ctx context.Context, cfg Config, opts []kgo.Opt, serve shardset.Serve) (shardset.Membership, error) {
	observer, err := observe(ctx, cfg, opts)
	if err != nil {
		return nil, err
	}
	m := &shardMember{shardRoutes: shardRoutes{observer}, serve: serve, turns: make([]ctxMutex, cfg.Slots)}
	for i := range m.turns {
		m.turns[i] = make(ctxMutex, 1)
	}
	held := func(g *grant) { m.runs.Go(func() { m.run(g) }) }
	if m.own, err = open(ctx, cfg, grantCallbacks{claimAll: true, held: held}, opts...); err != nil {
		return nil, errors.Join(err, observer.Close(ctx))
	}
	return m, nil
}

func (m *shardMember) run(g *grant) {
	t, turn := g.tenure(), m.turns[g.slot.partition]
	defer func() { _ = t.Release(ctxutil.Cancelled) }()
	if turn.lock(g.ctx) != nil {
		return
	}
	defer turn.unlock()
	func() {
		m.serving.Add(1)
		defer m.serving.Add(-1)
		m.serve(context.Background(), int(g.slot.partition), t)
	}()
	if errors.Unwrap(t.Err()) == ownership.ErrReleased { // The work released it. Do not restart in a tight loop.
		_ = retry.Sleep(g.o.closing, time.Second)
	}
}

func (m *shardMember) Self() ownership.Owner { return m.own.owner }

// Drain leaves the group in the background and waits for that.
func (m *shardMember) Drain(ctx context.Context) error {
	m.leaveOnce.Do(func() {
		var leaving context.Context
		leaving, m.cancelLeave = context.WithCancel(context.Background())
		m.runs.Go(func() { _ = m.own.Close(leaving) })
	})
	select {
	case <-m.own.closed:
		return m.own.closeErr
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

func (m *shardMember) Close(ctx context.Context) error {
	_ = m.Drain(ctx)
	m.cancelLeave()
	<-m.own.closed
	err := errors.Join(m.own.closeErr, m.observer.Close(ctx))
	if n := m.serving.Load(); n > 0 {
		return errors.Join(err, fmt.Errorf("%d shards are still running: %w", n, ownership.ErrDraining))
	}
	m.runs.Wait()
	return err
}
