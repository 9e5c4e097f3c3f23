package supervise

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/tenure-go/tenure/internal/adapter/ctxutil"
	"github.com/tenure-go/tenure/internal/base/wake"
	"github.com/tenure-go/tenure/internal/sharding/probation"
	"github.com/tenure-go/tenure/internal/sharding/quarantine"
	"github.com/tenure-go/tenure/ownership"
)

var errBroken = errors.New("broken")

// release is a version of the program and its settings.
type release struct {
	build      string
	crashAfter time.Duration // From its first call. 0 means never.
}

// process is one member. In the plain group it has no supervisor and no probation.
type process struct {
	g       *group
	name    string
	owner   ownership.Owner
	release release
	startAt time.Time
	tasks   map[int]*task

	firstCall time.Time
	crashed   bool
	crashedAt time.Time

	supervisor  *Supervisor
	advanceAt   time.Time
	announced   Report
	hasPeers    bool
	guardAt     time.Time
	probation   *probation.Probation
	probationAt time.Time // Zero when the process is no longer young.
}

type phase uint8

const (
	admitting phase = iota
	waitingForInput
	calling
	sleeping
	loading
	unloading
)

// task is the work of one shard.
type task struct {
	phase    phase
	until    time.Time
	fault    *fault  // Of the call.
	records  float64 // That the call has processed.
	try      int
	loaded   bool
	retryNow wake.Signal
}

func (g *group) launch(name string, r release, delay time.Duration) {
	g.started++
	owner := ownership.Owner{Name: name, Nonce: fmt.Sprintf("%016x", g.started)}
	p := &process{g: g, name: name, owner: owner, release: r, startAt: time.Now().Add(delay), tasks: map[int]*task{}}
	g.starting = append(g.starting, p)
}

func (p *process) step() {
	switch {
	case p.crashed || time.Now().Before(p.startAt):
		return
	case p.g.plain:
		p.enterGroup()
	default:
		p.stepProbation()
	}
	if !p.firstCall.IsZero() && p.release.crashAfter > 0 && time.Since(p.firstCall) >= p.release.crashAfter {
		p.crash()
		return
	}
	calls := 0
	for _, t := range p.tasks {
		if t.phase == calling && t.fault == nil {
			calls++
		}
	}
	for shard, owner := range p.g.owners {
		if owner == p && !p.crashed {
			p.stepTask(shard, p.g.capacity()/float64(max(calls, 1)))
		}
	}
	if !p.g.plain && !p.crashed {
		p.supervise()
	}
}

func (p *process) enterGroup() {
	if i := slices.Index(p.g.starting, p); i >= 0 {
		p.g.starting = slices.Delete(p.g.starting, i, i+1)
		p.g.members = append(p.g.members, p)
		p.g.requestRound(roundTime)
	}
}

func (p *process) stepProbation() {
	if p.supervisor == nil {
		p.begin()
	}
	if !p.probationAt.IsZero() && !time.Now().Before(p.probationAt) {
		delay, done := p.probation.Step(context.Background())
		p.probationAt = time.Now().Add(delay)
		if done {
			p.probationAt = time.Time{}
		}
	}
}

func (p *process) begin() {
	g := p.g
	timing := ownership.Timing{Stall: g.stall}.WithDefaults()
	p.supervisor = New(g.kind, timing)
	p.supervisor.Quarantine.Configure(quarantine.Config{Store: &g.hints, Scope: "crashes", Self: p.owner, Build: p.release.build, Warn: func(error) {}})
	p.probation, _ = probation.Begin(context.Background(), probation.Config{ // Memory does not fail.
		Store:  &g.hints,
		Scope:  "restarts",
		Self:   p.owner,
		Build:  p.release.build,
		Timing: timing,
		Admit:  p.enterGroup,
		Warn:   func(error) {},
		Group: func(context.Context) (group probation.Group, _ error) {
			for _, member := range g.members {
				group.Members = append(group.Members, member.owner)
			}
			return group, nil
		},
	})
	p.probationAt = time.Now()
	if !p.probation.Waits() {
		p.enterGroup()
	}
	for _, other := range slices.Concat(g.starting, g.live()) {
		if other != p && !other.probationAt.IsZero() {
			other.probation.Notice()
			other.probationAt = time.Now()
		}
	}
}

// supervise does what Supervisor.Follow, the quarantine's loop and the backend do in the background.
func (p *process) supervise() {
	s := p.supervisor
	if !time.Now().Before(p.guardAt) {
		p.guardAt = time.Now().Add(s.Quarantine.Step(context.Background()))
	}
	if !received(s.changed) && (p.advanceAt.IsZero() || time.Now().Before(p.advanceAt)) {
		return
	}
	p.advanceAt = s.advance()
	refusals := s.Refusals()
	if refusals.RefusesAlike(p.announced) {
		return
	}
	before := map[int]bool{}
	for shard := range p.announced.Conditions(p.g.shards) {
		before[shard] = true
	}
	var added []int
	for shard := range refusals.Conditions(p.g.shards) {
		if !before[shard] {
			added = append(added, shard)
		}
	}
	if added != nil {
		p.g.refusals += len(added)
		p.g.note("%s refuses %v", p.name, added)
	}
	p.announced = refusals
	p.g.requestRound(roundTime)
}

func received(signal wake.Signal) bool {
	select {
	case <-signal:
		return true
	default:
		return false
	}
}

// stepTask sends the events that Supervisor.Run and a partition send. capacity is in records for each tick.
func (p *process) stepTask(shard int, capacity float64) {
	g := p.g
	t := p.tasks[shard]
	if t == nil {
		p.startTask(shard)
		return
	}
	if t.phase == calling && t.fault == nil {
		t.records = min(t.records+capacity, g.backlog[shard])
	}
	due := !time.Now().Before(t.until)
	switch {
	case t.phase == admitting:
		if admitted, _ := p.supervisor.Quarantine.State(shard); admitted {
			p.attempt(shard, t)
		}
	case t.phase == sleeping && (due || received(t.retryNow)):
		p.attempt(shard, t)
	case t.phase == loading && due:
		t.phase = waitingForInput
		t.loaded = true
		if !g.plain {
			p.supervisor.Loaded(shard)
		}
	case t.phase == unloading && due:
		g.revoke(shard)
	case t.phase == calling && due:
		p.endCall(shard, t)
	}
	if p.tasks[shard] == t && t.phase == waitingForInput && g.backlog[shard] > 0 {
		p.beginCall(shard, t)
	}
}

func (p *process) startTask(shard int) {
	if p.g.plain {
		p.tasks[shard] = new(task)
		p.attempt(shard, p.tasks[shard])
		return
	}
	if s := p.supervisor; s.MayClaim(shard) {
		p.tasks[shard] = &task{phase: admitting}
		s.Claimed(shard)
		s.began(shard)
		s.Quarantine.Request(shard)
		p.guardAt = time.Now()
	}
}

func (p *process) stopTask(shard int) {
	if p.tasks[shard] != nil && !p.g.plain {
		s := p.supervisor
		s.cancelled(shard)
		s.Quarantine.Leave(ctxutil.Cancelled, shard)
		s.returned(shard)
		s.Released(shard)
		p.guardAt = time.Now()
	}
	delete(p.tasks, shard)
}

func (p *process) attempt(shard int, t *task) {
	t.phase = waitingForInput
	t.try++
	if !p.g.plain {
		p.supervisor.attempting(shard)
	}
	// A shard loads at each attempt, and a partition restores its state once.
	if p.g.loadTime == 0 || t.loaded && p.g.kind == Partitions {
		return
	}
	t.phase = loading
	t.until = time.Now().Add(p.g.loadTime)
	if !p.g.plain {
		p.supervisor.Loading(shard)
	}
}

// beginUnload reports whether the shard stays until its state is flushed.
func (p *process) beginUnload(shard int) bool {
	t := p.tasks[shard]
	if t == nil || p.g.unloadTime == 0 || t.phase == admitting || t.phase == loading {
		return false
	}
	t.phase = unloading
	t.until = time.Now().Add(p.g.unloadTime)
	if !p.g.plain {
		p.supervisor.cancelled(shard)
	}
	return true
}

func (p *process) isUnloading() bool {
	for _, t := range p.tasks {
		if t.phase == unloading {
			return true
		}
	}
	return false
}

func (p *process) beginCall(shard int, t *task) {
	p.firstCall = cmp.Or(p.firstCall, time.Now())
	t.phase = calling
	t.records = 0
	t.until = time.Now().Add(p.g.record)
	if t.fault = p.g.faultOf(p, shard); t.fault != nil {
		t.until = time.Now().Add(t.fault.takes)
		if t.fault.endsEarly {
			t.until = time.Now().Add(min(t.fault.takes, t.fault.to-p.g.now()))
		}
	}
	if p.reportsProgress() {
		p.supervisor.Working(shard)
	}
}

func (p *process) reportsProgress() bool { return !p.g.plain && p.g.kind == Partitions }

func (p *process) endCall(shard int, t *task) {
	g := p.g
	if t.fault == nil {
		t.phase = waitingForInput
		g.backlog[shard] -= t.records
		g.succeeded(shard)
		if p.reportsProgress() {
			p.supervisor.Succeeded(shard)
		}
		return
	}
	g.attempts++
	t.phase = sleeping
	switch {
	case t.fault.fatal:
		p.crash()
	case g.plain:
		t.until = time.Now().Add(plainRetry)
	case g.stall > 0 && t.fault.takes >= g.stall:
		p.supervisor.abandoned(shard, ownership.ErrStalled)
		p.stopTask(shard)
	default:
		next := p.supervisor.attemptFailed(shard, t.try, errBroken)
		t.try = next.Try
		t.until = time.Now().Add(next.delay)
		t.retryNow = next.now
	}
}

// crash ends the process, and starts another one with its name.
func (p *process) crash() {
	p.crashed = true
	p.crashedAt = time.Now()
	p.g.crashes++
	p.g.note("%s crashes", p.name)
	p.g.starting = slices.DeleteFunc(p.g.starting, func(other *process) bool { return other == p })
	p.g.launch(p.name, p.release, p.g.restartGap)
}

// stop is a clean exit.
func (p *process) stop() {
	for shard := range p.g.shards {
		p.stopTask(shard)
	}
	if p.supervisor != nil {
		p.supervisor.Quarantine.End(context.Background())
		p.probation.End(context.Background())
	}
	p.g.remove(p)
}
