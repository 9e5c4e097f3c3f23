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
	if g.admitHandedOver(w.Shard, w.Tenure.Token()) {
		return nil
	}
	changed := g.Request(w.Shard)
	began := time.Now()
	var last *Hold
	var remedy string
	for reports := 0; ; {
		select {
		case <-ctx.Done():
			g.Leave(w.Tenure.CommitContext(), w.Shard)
			return context.Cause(ctx)
		case <-changed:
		case <-time.After(min(time.Second, cmp.Or(g.timing.Stall/4, time.Second))):
		}
		w.Tenure.Progress()
		admitted, hold := g.State(w.Shard)
		switch {
		case admitted:
			return nil
		case hold == nil:
			continue
		case last == nil || *last != *hold:
			last = hold
			remedy = w.Held(*hold)
		}
		if waited := time.Since(began); hold.Err() != nil && waited >= time.Duration(reports)*reportInterval {
			reports++
			err := fmt.Errorf("%s is %w; %s", w.Tenure.Resource(), hold.Err(), remedy)
			w.Report(ownership.TroubleEvent{Kind: ownership.TroubleQuarantine, Resource: w.Tenure.Resource(), Owner: w.Tenure.Owner(), Attempt: reports, Waited: waited, Err: err})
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
	switch e.phase {
	case quarantined:
		hold = &Hold{Until: time.UnixMilli(e.Until).UTC(), Record: e.Record}
	case waiting:
		hold = &Hold{}
	}
	return e.admitted, hold
}

// Cancelled records that a shard's work must return, so that hung work does not count as a crash. That ends a series of crashes,
// unless the shard is a candidate.
func (g *Guard) Cancelled(shard int) { g.update(shard, (*entry).stop) }

func (e *entry) stop(now time.Time) {
	if e.phase == stopped {
		return
	}
	e.enter(stopped, now)
	e.admitted = false
	if e.isCandidate() {
		e.Expires = expiry(now)
	} else if e.Crashes > 0 {
		e.evidence = e.withCrashes(0)
	}
}

// Leave records that a shard's work has returned. If the next owner reads the hint before it is rewritten, that owner counts a crash.
// One crash delays nothing, so Leave waits for the write only if the shard already has a recorded crash.
func (g *Guard) Leave(ctx context.Context, shard int) {
	var sawCrash bool
	g.update(shard, func(e *entry, now time.Time) {
		e.stop(now)
		sawCrash = e.sawCrash && !e.expired(now)
	})
	if sawCrash {
		g.flush(ctx)
	}
}

// Lift ends a shard's quarantine, or the one that its next Admit finds. The shard then gets a trial.
func (g *Guard) Lift(shard int) {
	g.update(shard, func(e *entry, now time.Time) {
		switch e.phase {
		case quarantined:
			e.Until = now.UnixMilli()
			e.enter(waiting, now)
		case stopped, loading:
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
		e.settlesAt = time.Now().Add(g.trialTime(e))
	}
	e.batches++
	changed = e.current != only
	e.current = only
	return changed
}
