package worker

import (
	"context"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/records/sinkctl"
	"github.com/tenure-go/tenure/kafka/internal/keyorder"
	"github.com/tenure-go/tenure/kafka/internal/timers"
)

// A timer is delivered like a record, so it gets the same concurrency, retries, dead letters and search for a crash. A batch has
// either records or timers.

// partitionTimers is the part of a Partition that delivers timers. Only running is safe for concurrent use; the other fields belong to
// the goroutine of the attempt.
type partitionTimers struct {
	clock *timers.Clock // nil without OnTimer
	// firing is the time up to which timers fire before the next record. It outlasts an attempt, so that a failing timer blocks
	// the partition. Each commit stores it, so a change needs Partition.mu.
	firing timers.Time
	// mustStore means that this attempt has not fired a timer yet, so the committed offsets may not contain the value of firing.
	mustStore bool
	running   runningTimers
	growth    stateGrowth
}

func isTimer(r *kgo.Record) bool { return r.Offset == sinkctl.TimerOffset }

// timerRecord returns the record that stands for a timer. It has no Value yet, because an earlier call can still change the key's value.
func (p *Partition) timerRecord(key []byte, at timers.Time) kgo.Record {
	return kgo.Record{Topic: p.w.cfg.StateTopic, Partition: p.ID(), Offset: sinkctl.TimerOffset, Key: key, Timestamp: at.Time()}
}

func (p *Partition) setFiring(until timers.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.timers.firing = until
}

// loadFiring restores firing from the committed offsets, so that the timers which were due for the last owner fire first. It uses the
// earliest time of all inputs, so it restores nothing if an operator has moved one of them.
func (p *Partition) loadFiring() {
	if p.w.cfg.OnTimer == nil {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	stored := timers.Now()
	for _, in := range p.inputs {
		stored = min(stored, in.startNote.Due)
	}
	p.timers.firing = max(p.timers.firing, stored)
	p.timers.mustStore = true
}

// storeFiring is called before each batch of timers. Before an attempt's first batch, it commits the value of firing with the offsets. If
// those timers fail or crash the process, the next owner then fires them at once. Otherwise that owner would wait for up to a minute, and
// its crash would not count for the quarantine.
func (p *Partition) storeFiring(ctx context.Context) error {
	if !p.timers.mustStore {
		return nil
	}
	p.timers.mustStore = false
	_, err := p.commitAligned(context.WithoutCancel(ctx), nil, nil, nil)
	return err
}

// timerDelay returns the store's TimerDelay, or 0 without state. It is safe for concurrent use.
func (p *Partition) timerDelay() time.Duration {
	if p.store == nil {
		return 0
	}
	return p.store.TimerDelay()
}

// startClock gives an attempt a new timers.Clock, if the Worker has OnTimer.
func (p *Partition) startClock() {
	if p.w.cfg.OnTimer == nil {
		return
	}
	var inputs []timers.Input
	for _, in := range p.inputs {
		inputs = append(inputs, timers.Input{Topic: in.key.Topic, Progress: in.stream.Progress})
	}
	p.timers.clock = timers.NewClock(inputs, p.room)
}

func (t *partitionTimers) observe(records []*kgo.Record) {
	if t.clock != nil {
		t.clock.Observe(records)
	}
}

func (t *partitionTimers) nextCheck() <-chan time.Time {
	if t.clock == nil {
		return nil
	}
	return time.After(t.clock.NextCheck())
}

// areTimersDue reports whether timers must fire before another record is delivered.
func (p *Partition) areTimersDue() bool {
	return p.timers.clock != nil && p.timers.clock.Due(p.store.FirstTimer()) != timers.None
}

// takeTimers returns the next batch of timers, or none. All delivered records must have been committed.
func (p *Partition) takeTimers(ctx context.Context) (due []*kgo.Record) {
	t := &p.timers
	if t.clock == nil {
		return nil
	}
	first := p.store.FirstTimer()
	if !first.IsDue(t.firing) {
		p.setFiring(t.clock.Due(first))
		if t.firing == timers.None {
			p.loop.NoTimersDue()
			return nil
		}
		p.mu.Lock()
		// Make the commit check the partition counts again: an added partition may have the record that cancels a timer.
		p.taken = time.Now()
		p.mu.Unlock()
	}
	limit := p.loop.BatchSize(p.w.fetcher.MaxRecords())
	for key, at := range p.store.Timers(t.firing) {
		due = append(due, new(p.timerRecord(key, at)))
		if len(due) == limit {
			break
		}
	}
	p.Tenure().Progress()
	p.loop.Delivering(ctx, due)
	return due
}

// runningTimers has the calls of OnTimer that have not returned.
type runningTimers struct {
	mu    sync.Mutex
	calls map[*keyorder.Call]*kgo.Record
}

func (t *runningTimers) add(c *keyorder.Call, timer *kgo.Record) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.calls == nil {
		t.calls = map[*keyorder.Call]*kgo.Record{}
	}
	t.calls[c] = timer
}

func (t *runningTimers) remove(c *keyorder.Call) {
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.calls, c)
}

// earliest returns the timer that the next commit waits for, or "".
func (t *runningTimers) earliest() sinkctl.Timer {
	t.mu.Lock()
	defer t.mu.Unlock()
	for c, timer := range t.calls {
		if c.IsEarliest() {
			return sinkctl.TimerOf(timer)
		}
	}
	return ""
}
