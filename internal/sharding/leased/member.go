package leased

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"sync"
	"time"

	"github.com/tenure-go/tenure/internal/adapter/hint"
	"github.com/tenure-go/tenure/internal/adapter/sessionfile"
	"github.com/tenure-go/tenure/internal/base/wake"
	"github.com/tenure-go/tenure/internal/sharding/probation"
	"github.com/tenure-go/tenure/internal/sharding/quarantine"
	"github.com/tenure-go/tenure/internal/sharding/shardset"
	"github.com/tenure-go/tenure/internal/sharding/supervise"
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
	health    *supervise.Supervisor
	probation *probation.Probation
	wake      wake.Signal // starts the next round of the balancer early
	workers   sync.WaitGroup

	stopBalancer, stopPublisher func()
	stopQuarantine              func(context.Context)
	closeOnce                   wake.Once
	closeErr                    error

	mu          sync.Mutex
	record      record            // Holds and Paused are derived when it is encoded
	tokens      []ownership.Token // by shard; 0 unless the record lists the shard
	running     map[int]*worker
	suspects    int // tenures in state Suspect
	pausedUntil time.Time
	onProbation bool
	hurried     bool
	closing     bool
	left        bool
	reported    supervise.Report // in the record that was encoded last

	drained     chan struct{} // closed when a draining member owns nothing
	markDrained func()
}

func defaultMaxMoves(size int) int { return max(8, min(size/32, maxBucketSize)) }

func (b *backend) Join(ctx context.Context, spec shardset.Spec, serve shardset.Serve) (shardset.Membership, error) {
	entry, err := b.startEntry(ctx, spec.Name)
	if err != nil {
		return nil, err
	}
	m, err := b.join(ctx, spec, serve, entry)
	if err != nil {
		entry.Close(true)
	}
	return m, err
}

func (b *backend) join(ctx context.Context, spec shardset.Spec, serve shardset.Serve, entry *sessionfile.Entry) (shardset.Membership, error) {
	m := &member{
		view:   view{backend: b, set: set{spec.Name, spec.Size}, demand: demand{signal: wake.NewSignal()}},
		health: spec.Health,
		serve:  serve, maxMoves: cmp.Or(spec.MaxMoves, defaultMaxMoves(spec.Size)),
		record: record{Format: format, Address: spec.Address, Weight: cmp.Or(spec.Weight, 1), Cap: min(cmp.Or(spec.MaxShards, spec.Size), spec.Size)},
		tokens: make([]ownership.Token, spec.Size), running: map[int]*worker{},
		wake: wake.NewSignal(), drained: make(chan struct{}),
	}
	m.markDrained = sync.OnceFunc(func() { close(m.drained) })
	cfg := b.cfg
	cfg.Store, cfg.Hooks = setStore{b.store, b, m.set, entry}, append(ownership.Hooks{m}, cfg.Hooks...)
	var err error
	if m.own, err = lease.New(cfg); err != nil {
		return nil, err
	}
	entry.Set(func(s *sessionfile.Session) { s.Owner = m.Self().String() }) // A member without a session has a record too.
	if err := b.defineAtStart(ctx, m.set); err != nil {
		return nil, err
	}

	if err := b.retryAtStart(ctx, m.beginProbation); err != nil {
		return nil, err
	}

	m.publisher = hint.NewPublisher(b.store, hint.Hint{Scope: m.set.scope(), Key: m.Self().String(), TTL: cfg.Timing.TTL}, cfg.Timing.RequestTimeout, m.encodeRecord)
	m.stopPublisher = background(func(ctx context.Context) { m.publisher.Run(ctx, b.newFailures(spec.Name, m.Self()).record) })
	if err = b.retryAtStart(ctx, m.publisher.Flush); err != nil {
		err = fmt.Errorf("registering the member: %w", err)
	} else {
		err = b.retryAtStart(ctx, func(ctx context.Context) error { return m.refresh(ctx, m) })
	}
	if err != nil {
		m.leave(ctx)
		return nil, err
	}
	m.stopQuarantine = m.health.Quarantine.Start(quarantine.Config{
		Store: b.store,
		Scope: m.set.crashScope(),
		Self:  m.Self(),
		Warn:  m.reportCrash,
	})
	m.stopBalancer = background(func(ctx context.Context) {
		var loops sync.WaitGroup
		loops.Go(func() { m.probation.Run(ctx) })
		loops.Go(func() { m.followHealth(ctx) })
		newBalancer(m).run(ctx)
		loops.Wait()
	})
	return m, nil
}

// followHealth runs the supervisor, and wakes the balancer when the report changes.
func (m *member) followHealth(ctx context.Context) {
	last := m.health.Report()
	m.health.Follow(ctx, func() {
		m.mu.Lock()
		defer m.mu.Unlock()
		// The record can show a start that was too brief to be seen here.
		if report := m.health.Report(); !reflect.DeepEqual(report, last) || !reflect.DeepEqual(report, m.reported) {
			last = report
			m.wake.Notify()
		}
	})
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
	m.reported = m.health.Report()
	r.Health = m.reported
	r.Health.Probation = m.onProbation && !r.Draining
	r.Draining = r.Draining || m.onProbation
	return r.encode()
}

// update changes the member's state and wakes the balancer, which publishes it.
func (m *member) update(change func()) {
	m.mu.Lock()
	defer m.mu.Unlock()
	change()
	m.wake.Notify()
}

func (m *member) Drain() <-chan struct{} {
	m.update(func() { m.record.Draining = true })
	return m.drained
}

// Hurry does not wait for the balancer, whose read of the records may hang.
func (m *member) Hurry() {
	m.update(func() {
		if m.closing {
			return
		}
		m.hurried = true
		m.handOver(slices.DeleteFunc(slices.Collect(maps.Values(m.running)), (*worker).isMoving))
	})
}

// DrainError can fail only after Close, because the balancer finishes a drain when the releases are stored.
func (m *member) DrainError() error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.left && errors.Is(m.closeErr, ownership.ErrUnknown) {
		return m.closeErr
	}
	return nil
}

// RouteDelay covers the longest interval between reads, which Jitter puts at 1.5 times the mean.
func (m *member) RouteDelay() time.Duration { return 2 * m.idlePoll(len(m.latest.Load().members)) }

func (m *member) Close(ctx context.Context) error {
	m.closeOnce.Do(func() {
		m.stopBalancer()
		m.update(func() {
			m.closing = true
			m.record.Draining = true
			m.record.Wants = nil
		})
		m.publisher.Changed()
		limit, cancel := context.WithTimeout(ctx, m.cfg.Timing.Drain)
		defer cancel()
		m.closeErr = cmp.Or(m.own.Close(ctx), m.awaitWorkers(limit))
		m.stopQuarantine(limit)
		m.leave(ctx)
		if m.closeErr == nil {
			m.probation.End(ctx)
		}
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
