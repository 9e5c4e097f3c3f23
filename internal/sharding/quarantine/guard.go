package quarantine

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/tenure-go/tenure/internal/adapter/ctxutil"
	"github.com/tenure-go/tenure/internal/adapter/hint"
	"github.com/tenure-go/tenure/internal/base/retry"
	"github.com/tenure-go/tenure/internal/base/wake"
	"github.com/tenure-go/tenure/ownership"
)

// Config connects a Guard to a backend.
type Config struct {
	Store hint.Store
	Scope string
	Self  ownership.Owner
	Build string // The default is that of this program.
	// MinTrial is how long work may have to wait for its input after its start.
	MinTrial time.Duration
	// Warn receives the reason why candidates wait.
	Warn func(error)
}

// Guard admits the shards of one process. It is safe for concurrent use.
type Guard struct {
	timing  ownership.Timing
	timeout *ctxutil.Timeout
	changed wake.Signal
	ended   chan struct{}

	// Only the loop uses these.
	stored      string
	lastVersion int64

	mu        sync.Mutex
	cfg       Config
	shards    map[int]*entry
	handovers map[int]handover
	tried     int           // The shards of all processes that had failed a trial at the last read.
	nextSync  chan struct{} // Closed when a write with the current state has ended.
}

// unknownValue is Guard.stored after a failed write.
const unknownValue = "unknown"

// New returns a Guard that admits nothing before Start.
func New(timing ownership.Timing) *Guard {
	return &Guard{
		timing:    timing,
		timeout:   ctxutil.NewTimeout(timing.RequestTimeout),
		changed:   wake.NewSignal(),
		ended:     make(chan struct{}),
		shards:    map[int]*entry{},
		handovers: map[int]handover{},
		nextSync:  make(chan struct{}),
	}
}

// Configure is Start for a caller that calls Step itself.
func (g *Guard) Configure(cfg Config) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.cfg = cfg
	g.cfg.Build = cmp.Or(cfg.Build, Build())
}

// Step reads the evidence on the shards that have arrived, applies the rules, and writes the hint. It returns the time until the
// state may need to change by itself.
func (g *Guard) Step(ctx context.Context) time.Duration {
	g.load(ctx)
	g.sync(ctx)
	return g.interval()
}

// Start applies the rules in the background. Call stop when the work has ended; it stores that no crash has happened.
//
// A Guard admits shards even if its requests fail. It does not report that, because the process's other requests do.
func (g *Guard) Start(cfg Config) (stop func(context.Context)) {
	g.Configure(cfg)
	running, cancel := context.WithCancel(context.Background())
	go g.run(running)
	return func(ctx context.Context) {
		cancel()
		<-g.ended
		if ctx.Err() == nil {
			g.End(ctx)
		}
	}
}

// End stores a clean exit, which applies rule 5. It is the last Step.
func (g *Guard) End(ctx context.Context) {
	hints, err := g.read(ctx)
	g.mu.Lock()
	newest := g.newest(hints)
	doubtful := convictionsAreDoubtful(newest)
	for shard, v := range newest {
		if v.Crashes >= 2 && (doubtful || v.Trials < failedTrials) {
			v.Seq++
			g.shards[shard] = &entry{evidence: v.withCrashes(0)}
		}
	}
	if err == nil {
		g.forgetCleared(hints)
	}
	g.mu.Unlock()
	g.sync(ctx)
}

// forgetCleared drops the evidence of no crash, unless it overrides a crash in another hint. Otherwise every start of a shard would
// read the hints of all processes that have left in the last 20 minutes. The caller holds mu.
func (g *Guard) forgetCleared(hints map[string]string) {
	overrides := map[int]bool{}
	for key, value := range hints {
		for shard, v := range decode(map[string]string{key: value}, time.Now()) {
			if e := g.shards[shard]; e != nil && v.Crashes != 0 && v.Seq <= e.Seq {
				overrides[shard] = true
			}
		}
	}
	maps.DeleteFunc(g.shards, func(shard int, e *entry) bool { return e.phase == stopped && e.Crashes == 0 && !overrides[shard] })
}

// convictionsAreDoubtful reports whether the other shards keep crashing too. The hint of a live owner does not show its shard as
// convicted, because a crash would refute that. So the trials decide.
func convictionsAreDoubtful(newest map[int]evidence) bool {
	others := slices.DeleteFunc(slices.Collect(maps.Values(newest)), func(v evidence) bool { return v.Trials >= failedTrials })
	if len(others) == 0 {
		return len(newest) > 1
	}
	return slices.ContainsFunc(others, evidence.isCandidate)
}

// pause limits the writes to 200 kB a second, and the passes over the entries, while many shards start. A small set has no
// pause, so that it stores a shard's stop before the next owner reads.
func (g *Guard) pause() time.Duration {
	g.mu.Lock()
	defer g.mu.Unlock()
	pause := time.Duration(5*len(g.stored)+len(g.shards)) * time.Microsecond
	return pause.Truncate(2 * time.Millisecond)
}

func (g *Guard) run(ctx context.Context) {
	defer close(g.ended)
	for due := time.After(refreshInterval); ; {
		select {
		case <-ctx.Done():
			return
		case <-g.changed:
		case <-due:
		}
		due = time.After(g.Step(ctx))
		_ = retry.Sleep(ctx, g.pause())
	}
}

func (g *Guard) interval() time.Duration {
	g.mu.Lock()
	defer g.mu.Unlock()
	interval := refreshInterval
	if g.stored == unknownValue {
		interval = g.ticks(1)
	}
	for _, e := range g.shards {
		switch {
		case e.phase == waiting, e.phase == onTrial, e.phase == young && e.Crashes > 0: // The time of a crash matters.
			return g.ticks(1) / 10
		case e.phase == quarantined, e.phase == young:
			interval = g.ticks(1)
		}
	}
	return interval
}

// load gives the shards that have arrived their evidence.
func (g *Guard) load(ctx context.Context) {
	g.mu.Lock()
	arrived := maps.Clone(g.shards)
	maps.DeleteFunc(arrived, func(_ int, e *entry) bool { return e.phase != loading })
	g.mu.Unlock()
	if len(arrived) == 0 {
		return
	}
	hints, _ := g.read(ctx)
	if g.inheritAll(arrived, hints) {
		g.cfg.Warn(errors.New("processes have crashed soon after they started some of the work, so this one starts that work in stages to find the cause"))
	}
}

// read returns the hints of the other processes.
func (g *Guard) read(ctx context.Context) (map[string]string, error) {
	ctx, cancel := g.timeout.Request(ctx)
	defer cancel()
	hints, err := g.cfg.Store.Hints(ctx, g.cfg.Scope)
	delete(hints, g.cfg.Self.String()) // It describes a crash that has not happened.
	return hints, err
}

// newest returns the evidence that counts for each shard, from hints or from this process. The caller holds mu.
func (g *Guard) newest(hints map[string]string) map[int]evidence {
	now := time.Now()
	newest := decode(hints, now)
	for shard, e := range g.shards {
		if e.Seq > newest[shard].Seq && !e.expired(now) {
			newest[shard] = e.evidence
		}
	}
	return newest
}

// inheritAll reports whether this process has got its first candidates.
func (g *Guard) inheritAll(arrived map[int]*entry, hints map[string]string) (first bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	newest := g.newest(hints)
	g.tried = 0
	for _, v := range newest {
		if v.Trials > 0 {
			g.tried++
		}
	}
	now := time.Now()
	hadCandidates := g.countPhases()[waiting] > 0
	for shard, e := range arrived {
		if e.phase == loading {
			g.inherit(e, newest[shard], now)
			first = first || !hadCandidates && e.phase == waiting && !e.isConvicted()
		}
	}
	return first
}

// sync writes the hint, and then admits the shards that it lists as started.
func (g *Guard) sync(ctx context.Context) {
	g.mu.Lock()
	g.advance(time.Now())
	value := encode(g.describe(time.Now()))
	synced := g.nextSync
	g.nextSync = make(chan struct{})
	g.mu.Unlock()

	if value != g.stored {
		g.put(ctx, value)
	}
	close(synced)

	g.mu.Lock()
	defer g.mu.Unlock()
	now := time.Now()
	for _, e := range g.shards {
		if e.admitted || e.phase <= loading {
			continue
		}
		if e.phase >= onTrial {
			g.admit(e, now)
		}
		e.changed.Notify()
	}
}

// admit lets the work run. The caller holds mu.
func (g *Guard) admit(e *entry, now time.Time) {
	e.admitted = true
	e.since = now
	e.settlesAt = now.Add(g.ticks(recent))
	if e.phase == onTrial {
		e.settlesAt = now.Add(g.trialTime(e))
	}
}

// describe returns the evidence to store. The caller holds mu.
func (g *Guard) describe(now time.Time) map[int]evidence {
	byShard := map[int]evidence{}
	counts := g.countPhases()
	for shard, e := range g.shards {
		v := g.afterCrash(e, counts, now)
		if e.phase > loading && v.Crashes != 0 {
			v.Expires = expiry(now)
		}
		if v.Seq > 0 && !v.expired(now) {
			byShard[shard] = v
		}
	}
	return byShard
}

func (g *Guard) put(ctx context.Context, value string) {
	ctx, cancel := g.timeout.Request(ctx)
	defer cancel()
	g.lastVersion = max(g.lastVersion+1, time.Now().UnixMicro())
	h := hint.Hint{Scope: g.cfg.Scope, Key: g.cfg.Self.String(), Value: value, Version: g.lastVersion, TTL: hint.TTLOf(value, memory+refreshInterval)}
	g.stored = value
	if g.cfg.Store.PutHint(ctx, h) != nil {
		g.stored = unknownValue
	}
}

// flush waits until the current state is written, or for the time of one request.
func (g *Guard) flush(ctx context.Context) {
	g.mu.Lock()
	synced := g.nextSync
	g.mu.Unlock()
	g.changed.Notify()
	select {
	case <-synced:
	case <-g.ended:
	case <-ctx.Done():
	case <-time.After(g.timeout.Next()):
	}
}

// update changes a shard's entry, and schedules a write.
func (g *Guard) update(shard int, change func(e *entry, now time.Time)) *entry {
	g.mu.Lock()
	defer g.mu.Unlock()
	e := g.shards[shard]
	if e == nil {
		e = &entry{changed: wake.NewSignal()}
		g.shards[shard] = e
	}
	change(e, time.Now())
	g.changed.Notify()
	return e
}
