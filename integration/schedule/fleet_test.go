//go:build linux

package schedule_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/tenure-go/tenure/integration/child"
	"github.com/tenure-go/tenure/internal/testing/testutil"
)

// timetable is a schedule with a slow phase and then a fast one.
type timetable struct {
	First      time.Time
	SlowTicks  int
	SlowPeriod time.Duration
	FastPeriod time.Duration
}

// tick returns the tick with an index, from 0.
func (s *timetable) tick(index int) time.Time {
	slow := min(index, s.SlowTicks)
	fast := index - slow
	return s.First.Add(time.Duration(slow)*s.SlowPeriod + time.Duration(fast)*s.FastPeriod)
}

func (s *timetable) Next(t time.Time) time.Time {
	index := 0
	for !s.tick(index).After(t) {
		index++
	}
	return s.tick(index)
}

// fleet is three worker processes. It records their events, and resumes each paused run unless a trap catches it.
type fleet struct {
	t         *testing.T
	spec      workerSpec
	timetable *timetable
	workers   [3]*process

	mu     sync.Mutex
	events []observed
	traps  []*trap
}

type process struct {
	*child.Process
	index int
}

type observed struct {
	event
	from *process
}

// trap holds the first run that pauses at a point, in a tick that is not before from.
type trap struct {
	job    string
	point  eventKind
	from   time.Time
	caught chan observed
}

func (p *process) send(c command) {
	line, _ := json.Marshal(c)
	p.Tell(string(line))
}

// launch starts a worker, which does not run the jobs yet.
func (f *fleet) launch(index int) *process {
	p := &process{index: index}
	assigned := make(chan struct{})
	defer close(assigned)
	p.Process = child.Start(f.t, fmt.Sprint("worker ", index), workerVariable, f.spec, func(line []byte) {
		<-assigned
		f.receive(p, line)
	})
	f.workers[index] = p
	return p
}

func (f *fleet) launchAll() {
	f.t.Helper()
	for index := range f.workers {
		f.launch(index)
	}
	for _, p := range f.workers {
		f.awaitOpened(p)
	}
}

func (f *fleet) runAll() {
	for _, p := range f.workers {
		p.send(command{Run: f.timetable})
	}
}

// stopAll shuts all workers down at once.
func (f *fleet) stopAll() {
	var stopping sync.WaitGroup
	for _, p := range f.workers {
		stopping.Go(p.Leave)
	}
	stopping.Wait()
}

// replace starts the successor of a worker that has ended.
func (f *fleet) replace(p *process) { f.launch(p.index).send(command{Run: f.timetable}) }

func (f *fleet) receive(p *process, line []byte) {
	o := observed{from: p}
	if err := json.Unmarshal(line, &o.event); err != nil {
		f.t.Errorf("output %q: %v", line, err)
	}
	if o.Kind == failed {
		f.t.Errorf("Run of %s returned %s", o.Job, o.Text)
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.events = append(f.events, o)
	if o.Kind != beforeEffect && o.Kind != afterEffect {
		return
	}
	i := slices.IndexFunc(f.traps, func(tr *trap) bool {
		return tr.job == o.Job && tr.point == o.Kind && !o.Tick.Before(tr.from)
	})
	if i < 0 {
		p.send(command{Resume: o.Job})
		return
	}
	f.traps[i].caught <- o
	f.traps = slices.Delete(f.traps, i, i+1)
}

func (f *fleet) setTrap(job string, point eventKind, from time.Time) *trap {
	tr := &trap{job: job, point: point, from: from, caught: make(chan observed, 1)}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.traps = append(f.traps, tr)
	return tr
}

// awaitCaught returns the run that the trap holds.
func (f *fleet) awaitCaught(tr *trap) observed {
	f.t.Helper()
	select {
	case o := <-tr.caught:
		return o
	case <-time.After(patience):
		f.t.Fatalf("no run of %s pauses %s", tr.job, tr.point)
		return observed{}
	}
}

func (f *fleet) find(matches func(observed) bool) (found []observed) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, o := range f.events {
		if matches(o) {
			found = append(found, o)
		}
	}
	return found
}

// awaitEvent returns the first event that matches.
func (f *fleet) awaitEvent(what string, matches func(observed) bool) observed {
	f.t.Helper()
	testutil.Await(f.t, patience, func() error {
		if len(f.find(matches)) == 0 {
			return errors.New("no worker reports " + what)
		}
		return nil
	})
	return f.find(matches)[0]
}

func (f *fleet) awaitOpened(p *process) {
	f.t.Helper()
	f.awaitEvent("that it has started", func(o observed) bool { return o.from == p && o.Kind == opened })
}

// awaitSuccess waits for a successful run of a tick that is not before from, and returns that tick.
func (f *fleet) awaitSuccess(job string, from time.Time) time.Time {
	f.t.Helper()
	return f.awaitEvent(fmt.Sprintf("a successful run of %s from %v on", job, from), func(o observed) bool {
		return o.Job == job && o.Kind == returned && o.Text == "" && !o.Tick.Before(from)
	}).Tick
}

// isIdle reports whether the worker has started, and is in no run as far as its events show.
func (f *fleet) isIdle(p *process) bool {
	started := false
	running := map[string]bool{}
	for _, o := range f.find(func(o observed) bool { return o.from == p }) {
		switch o.Kind {
		case opened:
			started = true
		case beforeEffect:
			running[o.Job] = true
		case returned:
			delete(running, o.Job)
		}
	}
	return started && len(running) == 0
}

func (f *fleet) awaitIdle() *process {
	f.t.Helper()
	var index int
	testutil.Await(f.t, patience, func() error {
		index = slices.IndexFunc(f.workers[:], f.isIdle)
		if index < 0 {
			return errors.New("no worker is idle")
		}
		return nil
	})
	return f.workers[index]
}

// logReports shows what the workers have reported to OnTrouble.
func (f *fleet) logReports() {
	for _, o := range f.find(func(o observed) bool { return o.Text != "" && o.Kind != written }) {
		f.t.Logf("worker %d, %s, %s: %s", o.from.index, o.Job, o.Kind, o.Text)
	}
}
