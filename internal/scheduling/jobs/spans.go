package jobs

import (
	"slices"
	"time"
)

// A process whose clock is a year ahead sees what any process sees after a year of downtime, so it runs the latest tick
// and skips the rest. With one stored position, that would cancel a year of runs. So a record has several:
//
//  1. Every tick that was started lies in a span, and no new tick starts in one. Spans only grow.
//  2. A start that skips ticks over more than MaxSkew begins a new span, and leaves a gap.
//  3. Each process continues from the end of the last span that has begun by its own clock. Processes whose clocks
//     agree therefore use the last span, and the others run the ticks of a gap.
//
// A record keeps only its longest gaps.
//
// A server's clock could tell a wrong clock from downtime, but Kafka offers none.

// MaxSkew is the largest difference between clocks that is not an error.
const MaxSkew = time.Minute

const maxSpans = 5

// spanAt returns the index of the span of rule 3, or -1.
func (r Record) spanAt(now time.Time) int {
	i := len(r.Spans) - 1
	for i >= 0 && r.Spans[i].From.After(now.Add(MaxSkew)) {
		i--
	}
	return i
}

// position returns the time after which new ticks start. It is false if the job did not exist at now.
func (r Record) position(now time.Time) (time.Time, bool) {
	i := r.spanAt(now)
	if i < 0 {
		return time.Time{}, false
	}
	return r.Spans[i].To, true
}

// ahead returns the latest recorded time if a clock that disagrees with now has written it, and otherwise zero.
func (r Record) ahead(now time.Time) time.Time {
	if n := len(r.Spans); n > 0 && r.Spans[n-1].To.After(now.Add(MaxSkew)) {
		return r.Spans[n-1].To
	}
	return time.Time{}
}

// covering returns the spans with a new position, which is not before the old one and not after now.
func (r Record) covering(position time.Time, skipped bool, now time.Time) []Span {
	spans := slices.Clone(r.Spans)
	i := r.spanAt(now)
	if i >= 0 && (!skipped || position.Sub(spans[i].To) <= MaxSkew) {
		spans[i].To = position
		return spans
	}
	spans = slices.Insert(spans, i+1, Span{From: position, To: position})
	if len(spans) > maxSpans {
		return closeShortestGap(spans)
	}
	return spans
}

// skippingTo returns the spans in which no tick up to t can start. t is not after now.
func (r Record) skippingTo(t, now time.Time) []Span {
	if position, exists := r.position(now); !exists || !t.After(position) {
		return r.Spans
	}
	return r.covering(t, true, now)
}

func closeShortestGap(spans []Span) []Span {
	gapAfter := func(i int) time.Duration { return spans[i+1].From.Sub(spans[i].To) }
	shortest := 0
	for i := range len(spans) - 1 {
		if gapAfter(i) < gapAfter(shortest) {
			shortest = i
		}
	}
	spans[shortest].To = spans[shortest+1].To
	return slices.Delete(spans, shortest+1, shortest+2)
}
