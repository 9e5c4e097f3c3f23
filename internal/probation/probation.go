// Package probation keeps a process that restarts in a loop from taking work, which would be out of service for a TTL
// after each crash.
//
//  1. While a process is young, it keeps a hint that says how long its successor must wait. The wait exceeds the
//     process's age, so a successor that crashes at the same age gets no work. A clean exit removes the hint.
//  2. A new process waits if it finds such a hint with its own name. Without one, it waits for a hint of another name if
//     that process had itself followed a crash, because some supervisors give each restart a new name. The hint of another
//     build causes no wait, because the new build may be the repair.
//  3. A young process rewrites its hint whenever another one starts. The hint of a live process causes no wait.
//  4. The wait ends early if the group stays degraded, or if each of its members is dead or had its own wait ended early.
//     So processes that crashed together restart together, and the first one does not get all the work.
//
// Hints are advice. If they are lost, a crash loop costs time but never safety.
//
// Probation applies to shard sets, and to every Kafka group with Topics or several Slots. The hint is written in advance
// because a crash is detected only after a TTL, and by then a loop has restarted several times. A process is young for
// two minutes by default. It then removes its hint, and sends no further request.
//
// The wait grows with the age at the crash, and not with the number of crashes. So a repaired process does not wait
// longer after a long loop.
package probation

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"github.com/tenure-go/tenure/internal/ctxutil"
	"github.com/tenure-go/tenure/internal/hint"
	"github.com/tenure-go/tenure/internal/retry"
	"github.com/tenure-go/tenure/internal/wake"
	"github.com/tenure-go/tenure/ownership"
)

// Durations, in units of the TTL or of maxUnit, whichever is less.
const (
	maxUnit      = 15 * time.Second
	maxFirstWait = 2  // after a single crash
	maxWait      = 20 // after repeated crashes
	youth        = 8  // from the admission
)

// maxGrowth limits the ratio of a successor's wait to this process's.
const maxGrowth = 4

// hintTTL is longer than the longest wait and youth, and than the usual backoff of a supervisor.
const hintTTL = 15 * time.Minute

const version = 1

// record is the value of a hint. Its key is the process's ownership.Owner.
type record struct {
	Version int    `json:"v"`
	Wait    int64  `json:"wait"`             // of a successor, in milliseconds
	Repeat  bool   `json:"repeat,omitempty"` // The process followed a crash under another name.
	Early   bool   `json:"early,omitempty"`  // Rule 4.
	Replies int    `json:"replies,omitempty"`
	Build   string `json:"build,omitempty"`
}

// Config describes one process and its group.
type Config struct {
	Store  hint.Store
	Scope  string
	Self   ownership.Owner
	Build  string // Identifies the program.
	Timing ownership.Timing
	// Group is called repeatedly during the wait.
	Group func(context.Context) (Group, error)
	// Admit is called once, by Run, when the wait ends. It is not called if there was no wait.
	Admit func()
	// Warn receives the reason for a wait.
	Warn func(error)
}

// Group is the state of the other processes.
type Group struct {
	Members  []ownership.Owner // Those that take work. An unknown member is the zero Owner.
	Degraded bool              // The members cannot do the work without this process.
}

// Probation is the state of one process. After Begin, only Notice may be called while Run runs.
type Probation struct {
	cfg     Config
	unit    time.Duration
	started time.Time
	noticed wake.Signal

	// silent has the hints that were there at the start and have not been rewritten since.
	silent map[ownership.Owner]record
	latest map[ownership.Owner]record
	// replaced says that the time for replies is over, so this process's hint replaces those of its predecessors.
	replaced bool
	// obsolete has the predecessors whose hints are still to be removed.
	obsolete []ownership.Owner

	admittedAt    time.Time // zero during the wait
	degradedSince time.Time
	replies       int
	stored        record // the last write that succeeded
	dirty         bool   // The store may have a hint of this process.
	lastVersion   int64
}

// Begin reads the hints of the other processes. Call it before they can see this one, and then call Run.
func Begin(ctx context.Context, cfg Config) (*Probation, error) {
	p := &Probation{cfg: cfg, unit: min(cfg.Timing.TTL, maxUnit), started: time.Now(), noticed: wake.NewSignal()}
	var err error
	if p.silent, err = p.read(ctx); err != nil {
		return nil, fmt.Errorf("reading the recent restarts: %w", err)
	}
	if p.wait() == 0 {
		p.admittedAt = p.started
	}
	return p, nil
}

// Waits reports whether the process must wait for Config.Admit. Call it before Run.
func (p *Probation) Waits() bool { return p.admittedAt.IsZero() }

// Notice tells p that another process has started.
func (p *Probation) Notice() { p.noticed.Notify() }

// Run applies the rules until ctx ends or the process is no longer young. It retries failed requests without reporting
// them, because the process's other requests report an outage.
func (p *Probation) Run(ctx context.Context) {
	for {
		delay, done := p.Step(ctx)
		if done {
			return
		}
		select {
		case <-ctx.Done():
			return
		case <-time.After(delay):
		case <-p.noticed:
			p.noticed.Notify()
			_ = retry.Sleep(ctx, p.unit/150) // One reply serves the processes that start together.
		}
	}
}

// Step is one round of Run. It returns the delay before the next one.
func (p *Probation) Step(ctx context.Context) (delay time.Duration, done bool) {
	if !p.Waits() && time.Since(p.admittedAt) >= youth*p.unit && p.End(ctx) {
		return 0, true
	}
	select {
	case <-p.noticed:
		p.replies++
	default:
	}
	p.step(ctx)
	return min(max(p.age()/4, p.unit/150), p.unit/15), false
}

// End removes the process's hint and those that its crashed predecessors left, and reports whether they are gone. Call it
// after a clean exit, when Run has returned.
func (p *Probation) End(ctx context.Context) bool {
	if p.dirty && p.put(ctx, p.cfg.Self, "") != nil {
		return false
	}
	p.dirty = false
	p.removeObsolete(ctx)
	return len(p.obsolete) == 0
}

func (p *Probation) age() time.Duration { return time.Since(p.started) }

// replyTime is how long a live process usually needs to rewrite its hint.
func (p *Probation) replyTime() time.Duration { return p.unit / 5 }

func (p *Probation) step(ctx context.Context) {
	p.publish(ctx)
	if len(p.silent) > 0 && (p.Waits() || !p.replaced) {
		p.checkReplies(ctx)
	}
	p.removeObsolete(ctx)
	if p.Waits() && (p.age() >= p.wait() || p.needed(ctx)) {
		p.admittedAt = time.Now()
		p.publish(ctx)
		p.cfg.Admit()
	}
}

// predecessors applies rule 2 to the silent processes.
func (p *Probation) predecessors() (owners []ownership.Owner) {
	renamed := p.followsAnotherName()
	for owner, r := range p.silent {
		if owner.Name == p.cfg.Self.Name || renamed && r.Repeat {
			owners = append(owners, owner)
		}
	}
	return owners
}

// wait returns the length of this process's wait.
func (p *Probation) wait() (wait time.Duration) {
	for _, owner := range p.predecessors() {
		if r := p.silent[owner]; r.Build == "" || r.Build == p.cfg.Build {
			wait = max(wait, time.Duration(r.Wait)*time.Millisecond)
		}
	}
	return min(wait, maxWait*p.unit)
}

// successorWait applies rule 1. It doubles well before the process reaches that age.
func (p *Probation) successorWait() time.Duration {
	inherited := p.wait()
	limit := min(max(maxGrowth*inherited, maxFirstWait*p.unit), maxWait*p.unit)
	wait := max(inherited, p.unit)
	for wait < limit && 2*wait <= 3*p.age() {
		wait *= 2
	}
	return min(wait, limit)
}

func (p *Probation) publish(ctx context.Context) {
	r := record{
		Version: version,
		Wait:    p.successorWait().Milliseconds(),
		Repeat:  p.followsAnotherName(),
		Early:   !p.Waits() && p.age() < p.wait(),
		Replies: p.replies,
		Build:   p.cfg.Build,
	}
	if r == p.stored {
		return
	}
	value, _ := json.Marshal(r) // Numbers cannot fail.
	p.dirty = true
	if p.put(ctx, p.cfg.Self, string(value)) == nil {
		p.stored = r
	}
}

// followsAnotherName reports whether some process is silent, and none of them has this process's name.
func (p *Probation) followsAnotherName() bool {
	for owner := range p.silent {
		if owner.Name == p.cfg.Self.Name {
			return false
		}
	}
	return len(p.silent) > 0
}

// checkReplies applies rule 3. After replyTime it marks the predecessors' hints as obsolete.
func (p *Probation) checkReplies(ctx context.Context) {
	late := p.age() >= p.replyTime()
	latest, err := p.read(ctx)
	if err != nil {
		return
	}
	p.latest = latest
	for owner, first := range p.silent {
		// A hint that disappears early shows a clean exit. Later, this process removes hints itself.
		if now, found := latest[owner]; now != first && (found || !late) {
			delete(p.silent, owner)
		}
	}
	if !late || p.replaced || p.stored == (record{}) {
		return
	}
	p.replaced = true
	p.obsolete = p.predecessors()
	if p.Waits() && p.wait() > 0 {
		p.cfg.Warn(fmt.Errorf("an earlier process crashed soon after its start, so this one takes no work for %v, unless it is needed", p.wait()))
	}
}

// removeObsolete removes the predecessors' hints. The next step retries a failed removal, because a remaining hint would
// put a later process on probation.
func (p *Probation) removeObsolete(ctx context.Context) {
	for len(p.obsolete) > 0 && p.put(ctx, p.obsolete[0], "") == nil {
		p.obsolete = p.obsolete[1:]
	}
}

// needed applies rule 4.
func (p *Probation) needed(ctx context.Context) bool {
	group, err := p.cfg.Group(ctx)
	if err != nil {
		return false
	}
	if !group.Degraded {
		p.degradedSince = time.Time{}
	} else if p.degradedSince.IsZero() {
		p.degradedSince = time.Now()
	}
	if group.Degraded && time.Since(p.degradedSince) > 3*p.cfg.Timing.TTL/2 { // The predecessor's work is out for a TTL.
		return true
	}
	return !slices.ContainsFunc(group.Members, func(member ownership.Owner) bool {
		_, silent := p.silent[member]
		dead := silent && p.replaced
		return !dead && !p.latest[member].Early
	})
}

func (p *Probation) read(ctx context.Context) (map[ownership.Owner]record, error) {
	ctx, cancel := ctxutil.WithRequestTimeout(ctx, p.cfg.Timing.RequestTimeout)
	defer cancel()
	values, err := p.cfg.Store.Hints(ctx, p.cfg.Scope)
	records := map[ownership.Owner]record{}
	for key, value := range values {
		var r record
		if json.Unmarshal([]byte(value), &r) == nil && r.Version == version {
			records[ownership.ParseOwner(key)] = r
		}
	}
	return records, err
}

func (p *Probation) put(ctx context.Context, owner ownership.Owner, value string) error {
	ctx, cancel := ctxutil.WithRequestTimeout(ctx, p.cfg.Timing.RequestTimeout)
	defer cancel()
	p.lastVersion = max(p.lastVersion+1, time.Now().UnixMicro())
	return p.cfg.Store.PutHint(ctx, hint.Hint{Scope: p.cfg.Scope, Key: owner.String(), Value: value, Version: p.lastVersion, TTL: hintTTL})
}
