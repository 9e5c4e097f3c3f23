package jobs

import (
	"cmp"
	"slices"
	"time"
)

// Skipping the ticks of a pause moves the position, also past ticks that were due before the pause. The record keeps those as
// its backlog. After the pause they are treated as after downtime: the latest due tick runs, and the others count as missed.

// Backlog is the ticks from a position until a pause, none of which has started.
type Backlog struct {
	After time.Time `json:"after"`
	Until time.Time `json:"until"`
	// First is the first of them. It is zero if the writer did not know it, and there may then be none.
	First time.Time `json:"first,omitzero"`
}

// maxBacklogs bounds the record's size. Further ones extend the last, so that a tick of a pause may run, but none is lost.
const maxBacklogs = 8

// backlogBeforeSkip returns the backlog of a paused job whose due ticks are about to be skipped. first is the first of those
// ticks, or zero if it is unknown.
func (r Record) backlogBeforeSkip(first, now time.Time) []Backlog {
	until := r.Paused
	if until.After(now) { // The operator's clock is ahead.
		until = now
	}
	position, exists := r.position(now)
	if !exists || !position.Before(until) || first.After(until) {
		return r.Backlog
	}
	backlog := slices.Clone(r.Backlog)
	if len(backlog) >= maxBacklogs {
		backlog[len(backlog)-1].Until = until
		return backlog
	}
	return append(backlog, Backlog{After: position, Until: until, First: first})
}

// backlogDue returns the first tick of the backlog as far as the record alone shows it, or zero.
func (r Record) backlogDue() time.Time {
	for _, b := range r.Backlog {
		if first := cmp.Or(b.First, r.estimateAfter(b.After)); !first.IsZero() && !first.After(b.Until) {
			return first
		}
	}
	return time.Time{}
}

// owed is the ticks of a backlog that may start.
type owed struct {
	first, last time.Time
	count       int
}

func (j Job) owed(r Record, now time.Time) (owed, error) {
	var o owed
	for _, b := range r.Backlog {
		if r.IsPaused() || b.Until.After(now.Add(MaxSkew)) {
			break
		}
		own, err := j.after(b.After)
		if err != nil {
			return o, err
		}
		first := cmp.Or(b.First, own)
		if first.IsZero() || first.After(b.Until) {
			continue
		}
		o.first = cmp.Or(o.first, first)
		o.last = first
		o.count++
		if !first.Equal(own) { // The schedule has changed, so only the old one's first tick runs.
			continue
		}
		last, missed, err := j.latest(first, b.Until)
		if err != nil {
			return o, err
		}
		o.last = last
		o.count += missed.Count
	}
	return o, nil
}

// addTo returns the step that replaces p, which is no retry and ignores the backlog.
func (o owed) addTo(p Plan, now time.Time) Plan {
	switch {
	case o.count == 0:
		return p
	case p.Ready(now):
		p.Missed = Missed{First: o.first, Count: min(p.Missed.Count+o.count, MaxCounted)}
		return p
	}
	p = Plan{At: o.first, Tick: o.last, Owed: true}
	if o.count > 1 {
		p.Missed = Missed{First: o.first, Count: min(o.count-1, MaxCounted)}
	}
	return p
}
