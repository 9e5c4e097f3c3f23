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
	"sync/atomic"
	"time"

	"github.com/tenure-go/tenure/internal/adapter/ctxutil"
	"github.com/tenure-go/tenure/internal/adapter/hint"
	"github.com/tenure-go/tenure/internal/base/retry"
	"github.com/tenure-go/tenure/internal/base/wake"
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
	timeout *ctxutil.Timeout
	unit    time.Duration
	started time.Time
	notices atomic.Int32
	noticed wake.Signal

	// silent has the hints that were there at the start and have not been rewritten since.
	silent map[ownership.Owner]record
	latest map[ownership.Owner]record
	// replaced says that the time for replies is over, so this process's hint replaces those of its predecessors.
	replaced bool

	admittedAt    time.Time // zero during the wait
	degradedSince time.Time

	own         record                     // This process's hint, or zero.
	unwritten   map[ownership.Owner]string // The values that the store still lacks. "" removes a hint.
	lastVersion int64
}

// Begin reads the hints of the other processes. Call it before they can see this one, and then call Run.
func Begin(ctx context.Context, cfg Config) (*Probation, error) {
	p := &Probation{cfg: cfg, unit: min(cfg.Timing.TTL, maxUnit), started: time.Now(), noticed: wake.NewSignal()}
	p.timeout = ctxutil.NewTimeout(cfg.Timing.RequestTimeout)
	p.unwritten = map[ownership.Owner]string{}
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

// Notice tells p that another process may have started.
func (p *Probation) Notice() {
	p.notices.Add(1)
	p.noticed.Notify()
}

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
			_ = retry.Sleep(ctx, p.unit/150) // One reply serves the processes that start together.
		}
	}
}

// Step is one round of Run. It returns the delay before the next one.
func (p *Probation) Step(ctx context.Context) (delay time.Duration, done bool) {
	if !p.Waits() && time.Since(p.admittedAt) >= youth*p.unit {
		return p.unit / 15, p.End(ctx)
	}
	published := p.publish(ctx)
	if len(p.silent) > 0 && (p.Waits() || !p.replaced) {
		p.checkReplies(ctx, published)
	}
	if p.Waits() && (p.age() >= p.wait() || p.needed(ctx)) {
		p.admittedAt = time.Now()
		p.publish(ctx)
		p.cfg.Admit()
	}
	return min(max(p.age()/4, p.unit/150), p.unit/15), false
}

// End removes the process's hint and those that its crashed predecessors left, and reports whether they are gone. Call it
// after a clean exit, when Run has returned.
func (p *Probation) End(ctx context.Context) bool {
	if p.own != (record{}) {
		p.own = record{}
		p.unwritten[p.cfg.Self] = ""
	}
	return p.flush(ctx)
}

func (p *Probation) age() time.Duration { return time.Since(p.started) }

// predecessors applies rule 2 to the silent processes. renamed means that there are some, and none has this process's name.
func (p *Probation) predecessors() (owners []ownership.Owner, renamed bool) {
	var repeats []ownership.Owner
	for owner, r := range p.silent {
		if owner.Name == p.cfg.Self.Name {
			owners = append(owners, owner)
		} else if r.Repeat {
			repeats = append(repeats, owner)
		}
	}
	if owners != nil {
		return owners, false
	}
	return repeats, len(p.silent) > 0
}

// wait returns the length of this process's wait.
func (p *Probation) wait() (wait time.Duration) {
	owners, _ := p.predecessors()
	for _, owner := range owners {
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

// publish reports whether all writes have succeeded.
func (p *Probation) publish(ctx context.Context) bool {
	_, renamed := p.predecessors()
	r := record{
		Version: version,
		Wait:    p.successorWait().Milliseconds(),
		Repeat:  renamed,
		Early:   !p.Waits() && p.age() < p.wait(),
		Replies: int(p.notices.Load()),
		Build:   p.cfg.Build,
	}
	if r != p.own {
		p.own = r
		value, _ := json.Marshal(r) // Numbers cannot fail.
		p.unwritten[p.cfg.Self] = string(value)
	}
	return p.flush(ctx)
}

// checkReplies applies rule 3. When the time for replies is over and this process has its hint, it removes those of the predecessors.
func (p *Probation) checkReplies(ctx context.Context, published bool) {
	late := p.age() >= p.unit/5 // A live process usually rewrites its hint by then.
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
	if !late || p.replaced || !published {
		return
	}
	p.replaced = true
	owners, _ := p.predecessors()
	for _, owner := range owners {
		p.unwritten[owner] = ""
	}
	p.flush(ctx)
	if p.Waits() && p.wait() > 0 {
		p.cfg.Warn(fmt.Errorf("an earlier process crashed soon after its start, so this one takes no work for %v, unless the other members leave it undone", p.wait()))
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
	values, err := ctxutil.Patiently(ctx, p.timeout, func(ctx context.Context) (map[string]string, error) {
		return p.cfg.Store.Hints(ctx, p.cfg.Scope)
	})
	records := map[ownership.Owner]record{}
	for key, value := range values {
		var r record
		if json.Unmarshal([]byte(value), &r) == nil && r.Version == version {
			records[ownership.ParseOwner(key)] = r
		}
	}
	return records, err
}

// flush reports whether all writes have succeeded. The next step retries the others, because a remaining hint would put a later
// process on probation.
func (p *Probation) flush(ctx context.Context) bool {
	ctx, cancel := p.timeout.Request(ctx)
	defer cancel()
	for owner, value := range p.unwritten {
		p.lastVersion = max(p.lastVersion+1, time.Now().UnixMicro())
		h := hint.Hint{Scope: p.cfg.Scope, Key: owner.String(), Value: value, Version: p.lastVersion, TTL: hint.TTLOf(value, hintTTL)}
		if p.cfg.Store.PutHint(ctx, h) == nil {
			delete(p.unwritten, owner)
		}
	}
	return len(p.unwritten) == 0
}
