package kafka

import (
	"context"
	"fmt"

	"github.com/tenure-go/tenure/internal/adapter/ctxutil"
	"github.com/tenure-go/tenure/kafka/internal/mode"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/shard"
)

// TakeOverShard is [Fence.TakeOver] for a shard. Call it at the start of the shard's Work or Load, with the backend that the
// member has joined. That backend must come from [Shards].
//
// A member's shards share one [Fence] with the default settings.
func TakeOverShard(ctx context.Context, backend shard.Backend, t *ownership.Tenure) (*Writer, error) {
	f, err := fenceOfShard(ctx, backend, t)
	if err != nil {
		return nil, fmt.Errorf("kafka.TakeOverShard: %w", err)
	}
	return f.TakeOver(ctx, t)
}

func fenceOfShard(ctx context.Context, backend shard.Backend, t *ownership.Tenure) (*Fence, error) {
	if ctx == nil || t == nil {
		return nil, ownership.Invalid("ctx or tenure", "nil", "must not be nil", "pass the arguments of Work or Load")
	}
	b, onKafka := backend.(shardBackend)
	if !onKafka {
		return nil, ownership.Invalid("backend", fmt.Sprintf("%T", backend), "must come from kafka.Shards", "keep the set on Kafka, or use another fence")
	}
	if f, running := b.fences.Load(t); running {
		return f.(*shardFence).open(ctx)
	}
	if err := t.CanCommit(); err != nil {
		return nil, err
	}
	return nil, ownership.Invalid("tenure", t.Resource(), "must be that of a shard of this backend", "pass the backend that the member has joined")
}

// shardFence opens a member's Fence at its first use, so that other members need no client or ACL for it.
type shardFence struct {
	own     *Ownership
	running context.Context
	stop    context.CancelFunc

	mu    ctxutil.Mutex
	fence *Fence
}

func newShardFence(own *Ownership) *shardFence {
	running, stop := context.WithCancel(context.Background())
	return &shardFence{own: own, running: running, stop: stop, mu: make(ctxutil.Mutex, 1)}
}

func (s *shardFence) open(ctx context.Context) (*Fence, error) {
	if err := s.mu.Lock(ctx); err != nil {
		return nil, err
	}
	defer s.mu.Unlock()
	ctx, leave, err := mode.UntilClosed(ctx, s.running)
	if err != nil {
		return nil, err
	}
	defer leave()
	if s.fence == nil {
		s.fence, err = NewFence(ctx, s.own, FenceConfig{})
	}
	return s.fence, err
}

func (s *shardFence) close() {
	s.stop()
	_ = s.mu.Lock(context.Background()) // stop has cancelled its holder.
	defer s.mu.Unlock()
	s.fence.Close()
}
