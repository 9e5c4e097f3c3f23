package supervise

import (
	"context"
	"sync"
	"time"

	"github.com/tenure-go/tenure/internal/base/retry"
	"github.com/tenure-go/tenure/internal/base/wake"
	"github.com/tenure-go/tenure/internal/sharding/plan"
	"github.com/tenure-go/tenure/internal/sharding/quarantine"
	"github.com/tenure-go/tenure/ownership"
)

// Supervisor tracks the work of one member. It is safe for concurrent use. The only callback that it calls under its mutex is
// Work.AwaitsVerdict.
type Supervisor struct {
	// Quarantine decides when work that may have crashed a process can run. The backend starts it.
	Quarantine *quarantine.Guard

	stall   time.Duration
	changed wake.Signal

	mu    sync.Mutex
	rules rules
}

// New returns a Supervisor. The backend must call [Supervisor.Follow].
func New(kind Kind, timing ownership.Timing) *Supervisor {
	return &Supervisor{
		Quarantine: quarantine.New(timing),
		stall:      timing.Stall,
		changed:    wake.NewSignal(),
		rules:      rules{durations: newDurations(timing), kind: kind, workedAt: time.Now(), shards: map[int]*entry{}},
	}
}

// coalesceTime is the least time between two calls of Follow's onChange.
const coalesceTime = 50 * time.Millisecond

// Follow applies the rules until ctx ends. It calls onChange when the Report or MayClaim may have changed.
func (s *Supervisor) Follow(ctx context.Context, onChange func()) {
	var due <-chan time.Time
	for {
		select {
		case <-ctx.Done():
			return
		case <-s.changed:
		case <-due:
		}
		due = nil
		if next := s.advance(); !next.IsZero() {
			due = time.After(time.Until(next))
		}
		s.runCallbacks()
		onChange()
		_ = retry.Sleep(ctx, coalesceTime)
	}
}

func (s *Supervisor) advance() (next time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.rules.advance(time.Now())
}

func (s *Supervisor) runCallbacks() {
	s.mu.Lock()
	due := s.rules.callbacks
	s.rules.callbacks = nil
	s.mu.Unlock()
	for _, report := range due {
		report()
	}
}

// Observe takes the latest reports of the other members of a set of the given size.
func (s *Supervisor) Observe(others []Report, size int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.rules.observe(others, size, time.Now())
	s.changed.Notify()
}

// update applies an event to a shard's entry.
func (s *Supervisor) update(shard int, apply func(e *entry, now time.Time)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	apply(s.entry(shard), time.Now())
	s.changed.Notify()
}

func (s *Supervisor) entry(shard int) *entry {
	e := s.rules.shards[shard]
	if e == nil {
		e = &entry{retryNow: wake.NewSignal()}
		s.rules.shards[shard] = e
	}
	return e
}

// Claimed records a new tenure. The backend calls it before it starts the goroutine of the work.
func (s *Supervisor) Claimed(shard int) { s.update(shard, s.rules.claim) }

// Released records that the work of a tenure will not begin again. The backend calls it.
func (s *Supervisor) Released(shard int) { s.update(shard, s.rules.release) }

// Move records an operator's request to give a shard to another member.
func (s *Supervisor) Move(shard int) {
	s.Quarantine.Lift(shard)
	s.update(shard, func(e *entry, _ time.Time) { e.moving = e.tenures > 0 })
}

// Requested records an operator's request that only running work can carry out. It ends the wait before the next attempt or claim.
func (s *Supervisor) Requested(shard int) {
	s.update(shard, func(e *entry, _ time.Time) {
		e.claimAt = time.Time{}
		e.retryNow.Notify()
	})
}

// Held records that the quarantine makes the work wait. The shard is reported as Failing if the hold has an error, or else as Starting.
func (s *Supervisor) Held(shard int, hold quarantine.Hold) {
	s.update(shard, func(e *entry, _ time.Time) {
		e.quarantine = ""
		e.loading = hold.Err() == nil
		if !e.loading {
			e.quarantine = errorText(hold.Err())
		}
	})
}

// Loading records that an attempt loads its state.
func (s *Supervisor) Loading(shard int) {
	s.update(shard, func(e *entry, now time.Time) {
		e.loading = true
		e.since = now
		e.slowAt = now.Add(maxLongCall)
		e.interrupt()
	})
}

// Loaded records that an attempt has its state.
func (s *Supervisor) Loaded(shard int) { s.update(shard, s.rules.start) }

// Discarded records that a state must be unloaded, so that the next one can load.
func (s *Supervisor) Discarded(shard int) {
	s.update(shard, func(e *entry, now time.Time) {
		e.loading = true
		e.awaitStop(now.Add(s.rules.stop))
	})
}

// Unloaded records that nothing uses a state any more.
func (s *Supervisor) Unloaded(shard int) {
	s.update(shard, func(e *entry, _ time.Time) {
		if !e.cancelled {
			e.stalled = false
			e.stallAt = time.Time{}
		}
	})
}

// Working records that an attempt has received input. It is cheap enough for each batch.
func (s *Supervisor) Working(shard int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if e := s.entry(shard); !e.busy {
		s.rules.begin(e, time.Now())
		e.busy = true
	}
	if s.rules.idle {
		s.changed.Notify()
	}
}

// Succeeded records that an attempt has stored a result. It is cheap enough for each commit.
func (s *Supervisor) Succeeded(shard int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := time.Now()
	r := &s.rules
	e := s.entry(shard)
	if r.kind == Shards || e.failures > 0 || r.sick || r.backoff || r.slowStartCap > 0 || r.peers.asking && r.answer < e.seen {
		s.changed.Notify()
	}
	r.recover(e, now)
	r.succeed(e.seen, e.since, now)
	r.begin(e, now)
	e.progressed = true
	e.healthy = true
	e.healthyAt = time.Time{}
}

// Failed records a failure that does not end the attempt, such as a call that is repeated. The failed step began at the given time.
// Failed returns the number of consecutive failures.
func (s *Supervisor) Failed(shard int, began time.Time, err error) (failures int) {
	s.update(shard, func(e *entry, now time.Time) {
		if e.since.After(began) { // A concurrent step has succeeded.
			began = e.since
		}
		s.rules.fail(e, began, now, err)
		s.rules.awaitRecovery(e, now)
		failures = e.failures
	})
	return failures
}

// Report returns the current report.
func (s *Supervisor) Report() Report {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.rules.report(false)
}

// Refusals returns only the part of the report that a plan depends on.
func (s *Supervisor) Refusals() Report {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.rules.report(true)
}

// Refuses reports whether the member gives a shard up because its work fails.
func (s *Supervisor) Refuses(shard int) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	e := s.rules.shards[shard]
	return e != nil && e.refused
}

// MayClaim reports whether the member could start a shard now.
func (s *Supervisor) MayClaim(shard int) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	e := s.rules.shards[shard]
	return e == nil || e.tenures == 0 && e.claimAt.IsZero() && e.condition(s.rules.kind).Refusal != plan.Blocked
}

// Activity counts the shards whose work has not returned.
type Activity struct {
	Working int
	Stalled int             // A part of Working.
	Changed <-chan struct{} // Closed when some work has returned or stalled.
}

// Activity returns the current counts.
func (s *Supervisor) Activity() Activity {
	s.mu.Lock()
	defer s.mu.Unlock()
	a := Activity{Changed: s.rules.stopped.Next()}
	for _, e := range s.rules.shards {
		if e.working {
			a.Working++
		}
		if e.stalled {
			a.Stalled++
		}
	}
	return a
}
