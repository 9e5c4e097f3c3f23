package leased

import (
	"cmp"
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/tenure-go/tenure/internal/hint"
	"github.com/tenure-go/tenure/internal/shardset"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/lease"
)

// member is one process's membership of a set. It has its own lease session.
type member struct {
	view
	serve     shardset.Serve
	maxMoves  int
	own       *lease.Ownership
	publisher *hint.Publisher
	wake      chan struct{} // starts the next round of the balancer early
	workers   sync.WaitGroup

	stopBalancer, stopPublisher func()
	closeOnce                   sync.Once
	closeErr                    error

	mu          sync.Mutex
	record      record            // Holds and Paused are derived when it is encoded
	tokens      []ownership.Token // by shard; 0 unless the record lists the shard
	running     map[int]*worker
	suspects    int // tenures in state Suspect
	pausedUntil time.Time
	left        bool

	drained     chan struct{} // closed when a draining member owns nothing
	markDrained func()
}

func defaultMaxMoves(size int) int { return max(8, min(size/32, maxBucketSize)) }

func (b *backend) Join(ctx context.Context, spec shardset.Spec, serve shardset.Serve) (shardset.Membership, error) {
	m := &member{
		view:  view{backend: b, set: set{spec.Name, spec.Size}},
		serve: serve, maxMoves: cmp.Or(spec.MaxMoves, defaultMaxMoves(spec.Size)),
		record: record{Format: format, Address: spec.Address, Weight: cmp.Or(spec.Weight, 1), Cap: min(cmp.Or(spec.MaxShards, spec.Size), spec.Size)},
		tokens: make([]ownership.Token, spec.Size), running: map[int]*worker{},
		wake: make(chan struct{}, 1), drained: make(chan struct{}),
	}
	m.markDrained = sync.OnceFunc(func() { close(m.drained) })
	cfg := b.cfg
	cfg.Store, cfg.Hooks = setStore{b.store, m.set}, append(ownership.Hooks{m}, cfg.Hooks...)
	var err error
	if m.own, err = lease.New(cfg); err != nil {
		return nil, err
	}
	if err := b.retryAtStart(ctx, func(ctx context.Context) error { return b.define(ctx, m.set) }); err != nil {
		return nil, err
	}

	m.publisher = hint.NewPublisher(b.store, hint.Hint{Scope: m.set.scope(), Key: m.Self().String(), TTL: cfg.Timing.TTL}, cfg.Timing.RequestTimeout, m.encodeRecord)
	m.stopPublisher = background(func(ctx context.Context) { m.publisher.Run(ctx, b.newFailures(spec.Name, m.Self()).record) })
	err = b.retryAtStart(ctx, func(ctx context.Context) error {
		if err := m.publisher.Flush(ctx); err != nil {
			return fmt.Errorf("registering the member: %w", err)
		}
		return m.refresh(ctx, m)
	})
	if err != nil {
		m.leave(ctx)
		return nil, err
	}
	m.stopBalancer = background(newBalancer(m).run)
	return m, nil
}

func (m *member) Self() ownership.Owner { return m.own.Owner() }

func (m *member) encodeRecord() string {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.left {
		return ""
	}
	r := m.record
	r.Holds, r.Paused = runsOf(m.tokens), m.suspects > 0 || time.Now().Before(m.pausedUntil)
	return r.encode()
}

// update changes the member's state and wakes the balancer, which publishes it.
func (m *member) update(change func()) {
	m.mu.Lock()
	defer m.mu.Unlock()
	change()
	select {
	case m.wake <- struct{}{}:
	default:
	}
}

func (m *member) Drain(ctx context.Context) error {
	m.update(func() { m.record.Draining = true })
	select {
	case <-m.drained:
		return nil
	case <-ctx.Done():
		return fmt.Errorf("%w: %w", ownership.ErrDraining, context.Cause(ctx))
	}
}

func (m *member) Close(ctx context.Context) error {
	m.closeOnce.Do(func() {
		m.stopBalancer()
		m.update(func() { m.record.Draining, m.record.Wants = true, nil })
		m.publisher.Changed()
		limit, cancel := context.WithTimeout(ctx, m.cfg.Timing.Drain)
		defer cancel()
		m.closeErr = cmp.Or(m.own.Close(ctx), m.awaitWorkers(limit))
		m.leave(ctx)
		m.markDrained()
	})
	return m.closeErr
}

// awaitWorkers takes over m.wake from the stopped balancer.
func (m *member) awaitWorkers(ctx context.Context) error {
	for {
		m.mu.Lock()
		n := len(m.running)
		m.mu.Unlock()
		if n == 0 {
			m.workers.Wait()
			return nil
		}
		select {
		case <-m.wake:
		case <-ctx.Done():
			return fmt.Errorf("%d shards: %w", n, ownership.ErrDraining)
		}
	}
}

func (m *member) leave(ctx context.Context) {
	m.update(func() { m.left = true })
	_ = m.publisher.Flush(ctx) // otherwise the record expires
	m.stopPublisher()
}
