package shardtest

import (
	"context"
	"crypto/rand"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/tenure-go/tenure/ownership/shard"
)

// Fleet runs the replicas of one set and records what they do.
type Fleet struct {
	t      testing.TB
	launch Launch
	config shard.Config
	origin time.Time
	ctx    context.Context // ends the crash loops
	tasks  sync.WaitGroup

	mu       sync.Mutex
	launched int
	live     []*Incarnation
	broken   []int       // shards that fail on every replica
	periods  [][]*period // by shard, in order of arrival
}

// WithFleet calls test with a Fleet for a new set. It then kills the replicas, and checks that no shard was held twice and
// that tokens rose.
func WithFleet(t testing.TB, launch Launch, size int, test func(*Fleet)) {
	ctx, cancel := context.WithCancel(t.Context())
	f := &Fleet{
		t:       t,
		launch:  launch,
		config:  shard.Config{Name: "set-" + rand.Text()[:8], Size: size},
		origin:  time.Now(),
		ctx:     ctx,
		periods: make([][]*period, size),
	}
	defer f.finish()
	defer cancel()
	test(f)
}

func (f *Fleet) finish() {
	f.tasks.Wait()
	for _, p := range f.alive() {
		p.Kill()
	}
	h := f.history()
	for shard := range h {
		if err := h.overlap(shard); err != nil {
			f.t.Error(err, h.describe(shard, f.origin))
		}
	}
}

// Incarnation is one process of a Fleet.
type Incarnation struct {
	fleet   *Fleet
	owner   string
	number  int
	process Process

	// These are guarded by fleet.mu.
	fault Fault
	open  map[int]*period // by shard
}

func (p *Incarnation) String() string { return fmt.Sprintf("%s#%d", p.owner, p.number) }

// Start starts a replica with the default timing.
func (f *Fleet) Start(owner string, fault Fault) *Incarnation {
	return f.start(Replica{Owner: owner, Condition: Condition{Fault: fault}})
}

// startWatched starts a replica with Timing.Stall, without which a hang cannot be noticed.
func (f *Fleet) startWatched(owner string, fault Fault) *Incarnation {
	r := Replica{Owner: owner, Condition: Condition{Fault: fault}}
	r.Timing.Stall = stall
	return f.start(r)
}

func (f *Fleet) start(r Replica) *Incarnation {
	p := &Incarnation{fleet: f, owner: r.Owner, fault: r.Condition.Fault, open: map[int]*period{}}
	r.Config = f.config
	f.mu.Lock()
	f.launched++
	p.number = f.launched
	r.Condition.Broken = f.broken
	f.mu.Unlock()

	p.process = f.launch(r, p.record)

	f.mu.Lock()
	defer f.mu.Unlock()
	f.live = append(f.live, p)
	if !slices.Equal(r.Condition.Broken, f.broken) {
		p.process.Set(Condition{p.fault, f.broken})
	}
	return p
}

// startHealthy starts healthy replicas, and waits until they have equal shares.
func (f *Fleet) startHealthy(owners ...string) []*Incarnation {
	f.t.Helper()
	var list []*Incarnation
	for _, owner := range owners {
		list = append(list, f.Start(owner, Healthy))
	}
	f.AwaitEven(list...)
	return list
}

func (p *Incarnation) record(r Report) {
	f := p.fleet
	f.mu.Lock()
	defer f.mu.Unlock()
	if last := p.open[r.Shard]; last != nil {
		last.to = later(last.from, r.At)
		delete(p.open, r.Shard)
	}
	if r.Activity != Ended {
		next := &period{process: p, token: r.Token, activity: r.Activity, from: r.At}
		p.open[r.Shard] = next
		f.periods[r.Shard] = append(f.periods[r.Shard], next)
	}
}

// Kill crashes the process.
func (p *Incarnation) Kill() {
	p.process.Kill()
	p.ended()
}

// Stop shuts the process down cleanly, and waits for that.
func (p *Incarnation) Stop() {
	p.process.Stop()
	p.ended()
}

func (p *Incarnation) ended() {
	f := p.fleet
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, last := range p.open {
		last.to = time.Now()
	}
	clear(p.open)
	f.live = slices.DeleteFunc(f.live, func(other *Incarnation) bool { return other == p })
}

func (p *Incarnation) setFault(fault Fault) {
	f := p.fleet
	f.mu.Lock()
	defer f.mu.Unlock()
	p.fault = fault
	p.process.Set(Condition{fault, f.broken})
}

// setBroken makes exactly these shards fail on every replica.
func (f *Fleet) setBroken(shards ...int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.broken = shards
	for _, p := range f.live {
		p.process.Set(Condition{p.fault, shards})
	}
}

// crashLoop starts and kills a replica until the test ends. owner names each incarnation.
func (f *Fleet) crashLoop(owner func() string, up, down time.Duration) {
	f.tasks.Go(func() {
		for {
			p := f.Start(owner(), Healthy)
			if !sleep(f.ctx, up) {
				return
			}
			p.Kill()
			if !sleep(f.ctx, down) {
				return
			}
		}
	})
}

func named(owner string) func() string { return func() string { return owner } }

func (f *Fleet) alive() []*Incarnation {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.Clone(f.live)
}

// history returns the periods so far. Those that still last end now.
func (f *Fleet) history() history {
	f.mu.Lock()
	defer f.mu.Unlock()
	now := time.Now()
	h := make(history, len(f.periods))
	for shard, periods := range f.periods {
		for _, p := range periods {
			copied := *p
			if copied.to.IsZero() {
				copied.to = now
			}
			h[shard] = append(h[shard], copied)
		}
		slices.SortStableFunc(h[shard], func(a, b period) int { return a.from.Compare(b.from) })
	}
	return h
}

// Working returns the number of shards on which the process works.
func (p *Incarnation) Working() int {
	p.fleet.mu.Lock()
	defer p.fleet.mu.Unlock()
	n := 0
	for _, open := range p.open {
		if open.activity == Working {
			n++
		}
	}
	return n
}

// workerOf returns the process that works on a shard, or nil.
func (f *Fleet) workerOf(shard int) *Incarnation {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, p := range f.live {
		if p.open[shard] != nil {
			return p
		}
	}
	return nil
}

// Await waits for a condition, and returns how long that took.
func (f *Fleet) Await(what string, ok func() bool) time.Duration {
	f.t.Helper()
	start := time.Now()
	for !ok() {
		if time.Since(start) > 3*time.Minute {
			counts := map[*Incarnation]int{}
			for _, p := range f.alive() {
				counts[p] = p.Working()
			}
			f.t.Fatalf("timed out waiting for %s; working: %v", what, counts)
		}
		time.Sleep(100 * time.Millisecond)
	}
	return time.Since(start)
}

// AwaitEven waits until these processes work on all shards, in equal shares. It returns how long that took.
func (f *Fleet) AwaitEven(processes ...*Incarnation) time.Duration {
	f.t.Helper()
	fair := f.config.Size / len(processes)
	return f.Await(fmt.Sprint("equal shares of ", processes), func() bool {
		sum := 0
		for _, p := range processes {
			if n := p.Working(); n == fair || n == fair+1 {
				sum += n
			}
		}
		return sum == f.config.Size
	})
}

// note logs an event with its time, as failures show it.
func (f *Fleet) note(format string, args ...any) {
	f.t.Helper()
	f.t.Logf("%6.1f s: %s", time.Since(f.origin).Seconds(), fmt.Sprintf(format, args...))
}

// outages returns the outages since a time, without those of shards that fail everywhere.
func (f *Fleet) outages(since time.Time) []outage {
	now := time.Now()
	h := f.history()
	f.mu.Lock()
	defer f.mu.Unlock()
	return h.outages(since, now, f.broken)
}

// wantWithin fails the test if an outage is longer than bound.
func (f *Fleet) wantWithin(bound time.Duration, outages []outage) {
	f.t.Helper()
	if o := longest(outages); o.length() > bound {
		f.t.Errorf("shard %d did no work for %.1f s from %.1f s, want at most %v%s",
			o.shard, o.length().Seconds(), o.from.Sub(f.origin).Seconds(), bound, f.history().describe(o.shard, f.origin))
	}
}

// watchSteadyState waits for steadyWindow, and checks that the shards worked nearly all of that time. It returns the
// percentage.
func (f *Fleet) watchSteadyState() float64 {
	f.t.Helper()
	start := time.Now()
	time.Sleep(steadyWindow)
	outages := f.outages(start)
	percent := 100 * (1 - total(outages).Seconds()/steadyWindow.Seconds()/float64(f.config.Size))
	if percent < steadyPercent {
		shard := longest(outages).shard
		f.t.Errorf("the shards worked %.1f %% of the time from %.1f s, want %d %%; shard %d:%s",
			percent, start.Sub(f.origin).Seconds(), steadyPercent, shard, f.history().describe(shard, f.origin))
	}
	return percent
}
