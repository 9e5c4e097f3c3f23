package quarantine

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"time"

	"github.com/tenure-go/tenure/ownership"
)

// Hold describes a shard that waits. It is zero for a candidate that waits for its trial.
type Hold struct {
	Until  time.Time
	Record Record
}

// Err returns an ownership.ErrQuarantined, or nil if the shard is only a candidate.
func (h Hold) Err() error {
	if h.Until.IsZero() {
		return nil
	}
	return fmt.Errorf("%w until %s, because its work keeps crashing the process", ownership.ErrQuarantined, h.Until.Format(time.RFC3339))
}

// Work describes the caller of Admit.
type Work struct {
	Shard  int
	Tenure *ownership.Tenure
	// Held is called when the shard must wait, and when the Hold changes. It returns the remedy to report.
	Held func(Hold) (remedy string)
	// Report receives the quarantine, once in each reportInterval.
	Report func(ownership.TroubleEvent)
}

const reportInterval = 30 * time.Second

// Admit waits until a shard's work may start, or ctx ends. After a success, call Leave when the work has returned. The calls
// for one shard must not overlap.
func (g *Guard) Admit(ctx context.Context, w Work) error {
	changed := g.Request(w.Shard)
	r := reporter{Work: w, began: time.Now()}
	for {
		select {
		case <-ctx.Done():
			g.Leave(w.Tenure.CommitContext(), w.Shard)
			return context.Cause(ctx)
		case <-changed:
		case <-time.After(min(time.Second, cmp.Or(g.timing.Stall/4, time.Second))):
		}
		w.Tenure.Progress()
		admitted, hold := g.State(w.Shard)
		if admitted {
			return nil
		}
		if hold != nil {
			r.report(*hold)
		}
	}
}

// Request asks for the admission of a shard. The result fires when State may have changed.
func (g *Guard) Request(shard int) <-chan struct{} {
	return g.update(shard, func(e *entry, now time.Time) { e.enter(loading, now) }).changed
}

// State returns the answer to Request. hold is nil unless the shard waits because of crashes.
func (g *Guard) State(shard int) (admitted bool, hold *Hold) {
	g.mu.Lock()
	defer g.mu.Unlock()
	e := cmp.Or(g.shards[shard], &entry{})
	switch {
	case e.isQuarantined(time.Now()):
		hold = &Hold{Until: time.UnixMilli(e.Until).UTC(), Record: e.Record}
	case e.phase == waiting:
		hold = &Hold{}
	}
	return e.admitted, hold
}

type reporter struct {
	Work
	began   time.Time
	last    *Hold
	remedy  string
	reports int
}

func (r *reporter) report(hold Hold) {
	if r.last == nil || *r.last != hold {
		r.last = &hold
		r.remedy = r.Held(hold)
	}
	waited := time.Since(r.began)
	if hold.Err() == nil || waited < time.Duration(r.reports)*reportInterval {
		return
	}
	r.reports++
	err := fmt.Errorf("%s is %w; %s", r.Tenure.Resource(), hold.Err(), r.remedy)
	r.Report(ownership.TroubleEvent{Resource: r.Tenure.Resource(), Owner: r.Tenure.Owner(), Attempt: r.reports, Waited: waited, Err: err})
}

// Cancelled records that a shard's work must return, so that hung work does not count as a crash. That ends a series of crashes,
// unless the shard is a candidate.
func (g *Guard) Cancelled(shard int) { g.update(shard, g.stop) }

func (g *Guard) stop(e *entry, now time.Time) {
	if e.phase == stopped {
		return
	}
	e.awaitWrite = e.Crashes > 0 || e.phase == young && g.cfg.QuickHandover
	e.enter(stopped, now)
	e.admitted = false
	if e.isCandidate() {
		e.Expires = expiry(now)
	} else if e.Crashes > 0 {
		e.evidence = e.withCrashes(0)
	}
}

// Leave is Cancelled for work that has returned. If the shard has seen a crash, Leave waits for the write, so that the next
// owner does not count another.
func (g *Guard) Leave(ctx context.Context, shard int) {
	var wait bool
	g.update(shard, func(e *entry, now time.Time) {
		g.stop(e, now)
		wait = e.awaitWrite
		e.awaitWrite = false
	})
	if wait {
		g.flush(ctx)
	}
}

// Lift ends a shard's quarantine, or the one that its next Admit finds. The shard then gets a trial.
func (g *Guard) Lift(shard int) {
	g.update(shard, func(e *entry, now time.Time) {
		switch {
		case e.isQuarantined(now):
			e.Until = now.UnixMilli()
			e.since = now
		case e.phase < waiting:
			e.lifted = true
			e.Expires = max(e.Expires, expiry(now))
		}
	})
}

// trialBatches are the sizes of a partition's batches in successive trials. Each trial commits up to the fatal batch, so the
// last one finds the record.
var trialBatches = [failedTrials]int{256, 16, 1}

func (e *entry) batchLimit() int { return trialBatches[min(e.Trials, failedTrials-1)] }

// BatchLimit returns the most records that a partition's next batch may have.
func (g *Guard) BatchLimit(shard int) int {
	g.mu.Lock()
	defer g.mu.Unlock()
	if e := g.shards[shard]; e != nil && e.phase == onTrial {
		return e.batchLimit()
	}
	return math.MaxInt
}

// Delivering is called before a partition's work gets a batch. In a trial, it stores which record that is.
func (g *Guard) Delivering(ctx context.Context, shard, records int, only Record) {
	if g.noteBatch(shard, records, only) {
		g.flush(ctx)
	}
}

func (g *Guard) noteBatch(shard, records int, only Record) (changed bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	e := g.shards[shard]
	if e == nil || e.phase != onTrial {
		return false
	}
	// Small batches reach the fatal record later, so a backlog extends the trial.
	backlog := e.batches == 0 || records == e.batchLimit()
	if backlog && time.Since(e.since) < 2*g.trialTime(e)<<min(e.Trials, 2) {
		e.trialEnd = time.Now().Add(g.trialTime(e))
	}
	e.batches++
	changed = e.current != only
	e.current = only
	return changed
}
