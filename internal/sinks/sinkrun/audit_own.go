package sinkrun

import (
	"context"
	"maps"
	"sync"

	"github.com/tenure-go/tenure/internal/records/partition"
)

// auditOwn restarts each partition whose position the database has lost. Its Load then reports what it finds behind the fence.
func (s *Sink) auditOwn(ctx context.Context) {
	for t, restart := range s.running.snapshot() {
		expected := t.loop.Position(0) // A write between these two steps can only raise the stored offset.
		stored, err := s.readForAudit(ctx, t.p.Topic(), t.p.ID())
		if err == nil && (stored == nil || stored.TopicID != expected.TopicID || stored.Next < expected.Next) {
			restart(partition.ErrRestart)
		}
	}
}

// runningTargets has the partitions that this process writes, each with the function that restarts it.
type runningTargets struct {
	mu       sync.Mutex
	restarts map[*target]context.CancelCauseFunc
}

// add returns a context that ends with partition.ErrRestart if the database loses the target's position.
func (r *runningTargets) add(ctx context.Context, t *target) (_ context.Context, release func()) {
	ctx, restart := context.WithCancelCause(ctx)
	r.mu.Lock()
	defer r.mu.Unlock()
	r.restarts[t] = restart
	return ctx, func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		delete(r.restarts, t)
		restart(nil)
	}
}

func (r *runningTargets) snapshot() map[*target]context.CancelCauseFunc {
	r.mu.Lock()
	defer r.mu.Unlock()
	return maps.Clone(r.restarts)
}
