package recoverysweep

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/internal/base/retry"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
)

// restartAfter is how long the supervisor waits before it starts a failed process again.
const restartAfter = time.Second

// A member is one replica of the service, under a process supervisor.
type member struct {
	name    string
	world   *world
	network *network
	log     *slog.Logger

	cancel     context.CancelFunc
	supervisor sync.WaitGroup
	started    atomic.Bool // The present process has finished its start.
	held       atomic.Bool

	mu     sync.Mutex
	losses []error // These are the causes of the lost tenures.
}

func newMember(w *world, name string) *member {
	m := &member{name: name, world: w, network: newNetwork(w.t, w.servers), log: w.log.With("member", name)}
	w.t.Cleanup(m.stop)
	return m
}

func (m *member) start() {
	ctx, cancel := context.WithCancel(context.Background())
	m.cancel = cancel
	m.supervisor.Go(func() { m.supervise(ctx) })
}

// stop shuts the process down in order.
func (m *member) stop() {
	m.cancel()
	m.supervisor.Wait()
}

// supervise repeats a start that fails. A process that has started must not exit.
func (m *member) supervise(ctx context.Context) {
	for ctx.Err() == nil {
		m.log.Info("the process starts")
		err := m.world.deployment.run(ctx, m)
		m.log.Info("the process has exited", "error", err)
		wasRunning := m.started.Swap(false)
		if wasRunning && ctx.Err() == nil {
			m.world.t.Errorf("exit: %s has exited after its start: %v", m.name, err)
		}
		_ = retry.Sleep(ctx, restartAfter)
	}
}

func (m *member) markStarted() {
	if !m.started.Swap(true) {
		m.log.Info("the process has started")
	}
}

func (m *member) hasStarted() bool { return m.started.Load() }

func (m *member) hasHeld() bool { return m.held.Load() }

func (m *member) hooks() ownership.Hooks {
	return ownership.Hooks{m, ownership.NewLogHook(m.log), fence.NewLogHook(m.log)}
}

func (m *member) config() cassandra.Config {
	return cassandra.Config{Keyspace: keyspace, Owner: m.name, Hooks: m.hooks()}
}

// open connects to Cassandra and creates the missing tables, as each process of the guides does at its start.
func (m *member) open(ctx context.Context) (*cassandra.Client, error) {
	cluster := m.world.servers.driverConfig()
	cluster.Dialer = m.network
	cluster.Logger = slog.NewLogLogger(m.log.Handler(), slog.LevelWarn)
	db, err := cassandra.Open(ctx, cluster, m.config())
	if err != nil {
		return nil, err
	}
	if err := db.ChangeSchema(ctx, entryTable, balanceTable); err != nil {
		return nil, errors.Join(err, db.Close(context.WithoutCancel(ctx)))
	}
	return db, nil
}

func (m *member) OnTransition(e ownership.Transition) {
	switch e.To {
	case ownership.Held:
		m.held.Store(true)
	case ownership.Lost:
		m.mu.Lock()
		defer m.mu.Unlock()
		m.losses = append(m.losses, e.Cause)
	}
}

func (m *member) lostTenures() []error {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.Clone(m.losses)
}
