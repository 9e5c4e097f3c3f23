package shardtest

import (
	"context"
	"errors"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/shard"
)

// Fault is what a replica's function does in place of its work.
type Fault string

// The faults of a function.
const (
	Healthy     Fault = ""
	Fails       Fault = "Fails"       // returns an error at once
	FailsSlowly Fault = "FailsSlowly" // returns an error after slowFailure
	Panics      Fault = "Panics"
	Hangs       Fault = "Hangs"     // makes no progress, but returns when its context ends
	Deadlocks   Fault = "Deadlocks" // makes no progress, and ignores its context
	Releases    Fault = "Releases"  // releases its tenure and returns nil
)

var faults = []Fault{Fails, FailsSlowly, Panics, Hangs, Deadlocks, Releases}

const (
	slowFailure = 4 * time.Second
	stall       = 5 * time.Second
)

// Condition says which work of a replica goes wrong.
type Condition struct {
	Fault  Fault // applies to all shards
	Broken []int // shards that fail even if Fault is Healthy
}

// Replica describes one process. It can be encoded as JSON.
type Replica struct {
	Owner     string
	Config    shard.Config
	Timing    ownership.Timing
	Condition Condition
}

// Activity is what a replica does with a shard.
type Activity uint8

// The activities.
const (
	Ended   Activity = iota // the function has returned or was cancelled
	Working                 // the function does its work
	Faulty                  // the function holds the shard and does no work
)

// Report tells of a change of activity. It can be encoded as JSON.
type Report struct {
	Shard    int
	Token    ownership.Token
	Activity Activity
	At       time.Time
}

// Process is a running replica.
type Process interface {
	// Set changes the replica's condition, also for work that is running.
	Set(Condition)
	// Stop drains and closes the member. No report follows its return.
	Stop()
	// Kill ends the process without a word to the servers. No report follows its return.
	Kill()
}

// Launch starts a replica, and does not wait for it to join. All replicas share their servers.
type Launch func(r Replica, report func(Report)) Process

// Program is the application code of a replica.
type Program struct {
	report func(Report)
	exited <-chan struct{}

	mu        sync.Mutex
	condition Condition
	changed   chan struct{} // closed and replaced by Set
}

// NewProgram returns a Program whose deadlocked work returns when exited is closed.
func NewProgram(c Condition, report func(Report), exited <-chan struct{}) *Program {
	return &Program{report: report, exited: exited, condition: c, changed: make(chan struct{})}
}

// Set changes the condition.
func (p *Program) Set(c Condition) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.condition = c
	close(p.changed)
	p.changed = make(chan struct{})
}

func (p *Program) faultOf(shard int) (fault Fault, changed <-chan struct{}) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.condition.Fault == Healthy && slices.Contains(p.condition.Broken, shard) {
		return Fails, p.changed
	}
	return p.condition.Fault, p.changed
}

var errFault = errors.New("the work cannot run here")

// Work is a shard.Work.
func (p *Program) Work(ctx context.Context, shard int, t *ownership.Tenure) error {
	report := func(a Activity) {
		at := time.Now()
		if deadline := t.Deadline(); a == Ended && !deadline.IsZero() && deadline.Before(at) {
			at = deadline // A starved process wakes late, but its tenure was Held only until the safe deadline.
		}
		p.report(Report{Shard: shard, Token: t.Token(), Activity: a, At: at})
	}
	fault, _ := p.faultOf(shard)
	if fault == Healthy {
		report(Working)
		fault = p.workUntilFault(ctx, shard, t)
	}
	if fault == Healthy {
		report(Ended)
		return nil
	}

	report(Faulty)
	switch fault {
	case FailsSlowly:
		t.Progress()
		sleep(ctx, slowFailure)
	case Hangs, Deadlocks:
		<-ctx.Done()
	}
	report(Ended)

	switch fault {
	case Panics:
		panic(errFault)
	case Hangs:
		return ctx.Err()
	case Deadlocks:
		<-p.exited
		return nil
	case Releases:
		_ = t.Release(ctx)
		return nil
	default:
		return errFault
	}
}

// workUntilFault returns Healthy if ctx ends first.
func (p *Program) workUntilFault(ctx context.Context, shard int, t *ownership.Tenure) Fault {
	tick := time.NewTicker(stall / 2)
	defer tick.Stop()
	for {
		fault, changed := p.faultOf(shard)
		if fault != Healthy {
			return fault
		}
		t.Progress()
		select {
		case <-ctx.Done():
			return Healthy
		case <-changed:
		case <-tick.C:
		}
	}
}

// sleep reports whether d passed before ctx ended.
func sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-ctx.Done():
		return false
	case <-time.After(d):
		return true
	}
}

// Connection is a simulated process's backend and its network.
type Connection struct {
	Backend shard.Backend
	Cut     func() // after it, no request reaches the servers
	Heal    func() // undoes Cut when the test ends
}

// Simulate returns a Launch that runs replicas inside this process. It suits a synctest bubble.
func Simulate(t testing.TB, connect func(Replica) (Connection, error)) Launch {
	ledger := NewLedger(t)
	return func(r Replica, report func(Report)) Process {
		p := &simulated{report: report, exited: make(chan struct{}), closed: make(chan struct{})}
		p.Program = NewProgram(r.Condition, p.reportIfAlive, p.exited)
		p.alive, p.die = context.WithCancel(context.Background())
		p.serving, p.stop = context.WithCancel(p.alive)
		var err error
		if p.connection, err = connect(r); err != nil {
			panic(err) // The configuration is invalid, and this may not be the test's goroutine.
		}
		go func() {
			defer close(p.closed)
			if err := p.run(r.Config, ledger); err != nil {
				t.Errorf("%s cannot join: %v", r.Owner, err)
			}
		}()
		t.Cleanup(func() {
			p.Kill()
			p.connection.Heal()
			<-p.closed
		})
		return p
	}
}

type simulated struct {
	*Program
	connection     Connection
	report         func(Report)
	alive, serving context.Context
	die, stop      context.CancelFunc
	exited         chan struct{} // closed by Kill
	closed         chan struct{} // closed when the member has closed

	killMu sync.Mutex
}

// run is the replica's main function. A killed replica also closes its member, but only to end its goroutines.
func (p *simulated) run(cfg shard.Config, ledger *Ledger) error {
	done, cancel := context.WithCancel(context.Background())
	cancel()
	m, err := shard.Join(p.serving, p.connection.Backend, cfg, func(ctx context.Context, s int, t *ownership.Tenure) error {
		if p.alive.Err() == nil {
			_ = ledger.Work(done, s, t) // checks that the previous tenure can no longer commit
		}
		return p.Work(ctx, s, t)
	})
	if err != nil {
		if p.serving.Err() != nil {
			return nil
		}
		return err
	}
	<-p.serving.Done()
	drain, cancel := context.WithTimeout(p.alive, ttl)
	defer cancel()
	_ = m.Drain(drain)
	_ = m.Close(p.alive)
	return nil
}

func (p *simulated) reportIfAlive(r Report) {
	p.killMu.Lock()
	defer p.killMu.Unlock()
	if p.alive.Err() == nil {
		p.report(r)
	}
}

func (p *simulated) Stop() {
	p.stop()
	<-p.closed
	p.Kill()
}

func (p *simulated) Kill() {
	p.killMu.Lock()
	defer p.killMu.Unlock()
	if p.alive.Err() == nil {
		p.connection.Cut()
		p.die()
		close(p.exited)
	}
}
