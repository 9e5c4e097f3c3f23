package slow

import (
	"context"
	"errors"
	"io"
	"log"
	"sync"
	"time"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
)

// A process stands for one process of a service. It has its own client and its own connections.
type process struct {
	*fixture
	name   string
	path   path
	events events
	db     *cassandra.Client // It is nil until open has succeeded.
}

func (f *fixture) config(owner string) cassandra.Config {
	return cassandra.Config{Keyspace: f.keyspace, Owner: owner, AllowSingleReplica: len(f.cluster.Nodes()) == 1}
}

// driverConfig returns gocql's default settings, with connections that take the given path.
func (f *fixture) driverConfig(through *path) *gocql.ClusterConfig {
	cfg := gocql.NewCluster(f.cluster.Addresses()...)
	cfg.Dialer = through
	cfg.Logger = log.New(io.Discard, "", 0)
	return cfg
}

// newProcess returns a process that has not connected yet.
func (f *fixture) newProcess() *process {
	return &process{fixture: f, name: uniqueName("process")}
}

func (f *fixture) openProcess() *process {
	return f.openProcesses(1)[0]
}

// openProcesses opens n processes, of which up to 20 open at once.
func (f *fixture) openProcesses(n int) []*process {
	processes := make([]*process, n)
	slots := make(chan struct{}, 20)
	errs := together(n, func(i int) error {
		slots <- struct{}{}
		defer func() { <-slots }()
		processes[i] = f.newProcess()
		return processes[i].open(f.ctx)
	})
	testutil.Must(f.t, errors.Join(errs...))
	return processes
}

func (p *process) config() cassandra.Config {
	cfg := p.fixture.config(p.name)
	cfg.Hooks = ownership.Hooks{&p.events}
	return cfg
}

// open opens the client, which is closed when the fixture stops.
func (p *process) open(ctx context.Context) error {
	db, err := cassandra.Open(ctx, p.driverConfig(&p.path), p.config())
	if err != nil {
		return err
	}
	p.db = db
	p.closeAtStop(db.Close)
	return nil
}

func (p *process) openJournal(ctx context.Context) (*cassandra.Journal, error) {
	return p.db.Journal(ctx, "account", "document")
}

// closeAtStop calls a Close method when the fixture stops. It ignores the error, because the test may have cut the path.
func (f *fixture) closeAtStop(close func(context.Context) error) {
	f.running.Go(func() {
		<-f.ctx.Done()
		ctx, cancel := context.WithTimeout(context.Background(), 3*time.Second)
		defer cancel()
		_ = close(ctx)
	})
}

// together makes n calls at once, and returns their errors without the nil ones.
func together(n int, call func(i int) error) []error {
	var mu sync.Mutex
	var errs []error
	var calls sync.WaitGroup
	for i := range n {
		calls.Go(func() {
			if err := call(i); err != nil {
				mu.Lock()
				defer mu.Unlock()
				errs = append(errs, err)
			}
		})
	}
	calls.Wait()
	return errs
}
