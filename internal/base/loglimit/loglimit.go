// Package loglimit keeps an outage from filling a log. The lines with the same message and cause form a series.
//
//  1. The first line of a series is logged. After that, one line a minute is logged, with the number of suppressed lines and of
//     affected resources.
//  2. A series ends when one of its resources recovers. A later line begins a new series, as it does after a quiet minute.
//  3. At most 10 lines a minute have the same message, because errors can have any number of texts.
package loglimit

import (
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"
)

const (
	interval = time.Minute
	maxLines = 10
	// maxIdle is when a series that never ends is forgotten. With rule 3, it bounds the number of series.
	maxIdle = 5 * interval
	// maxResources bounds the memory of a series.
	maxResources = 10_000
)

// KeySince is the key of the time at which a series began.
const KeySince = "since"

// Line describes what a hook is about to log.
type Line struct {
	Message, Cause string
	Resource       string
	Kind           string // If it is empty, End ignores the series.
}

// Series is the lines with one message and cause.
type Series struct {
	Message string
	Kind    string
	Since   time.Time

	seen       time.Time // The last line.
	logged     time.Time
	suppressed int             // Since then.
	resources  map[string]bool // Since then.
}

type seriesKey struct{ message, cause string }

// Limiter is safe for concurrent use.
type Limiter struct {
	mu     sync.Mutex
	series map[seriesKey]*Series
	recent map[string][]time.Time // The logged lines of the last interval, by message.
}

// New returns a Limiter. It has no goroutine or timer.
func New() *Limiter {
	return &Limiter{series: map[seriesKey]*Series{}, recent: map[string][]time.Time{}}
}

// Allow reports whether to log a line. summary describes the lines that were suppressed before it.
func (l *Limiter) Allow(line Line) (summary []slog.Attr, allowed bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	now := time.Now()
	key := seriesKey{line.Message, line.Cause}
	s := l.series[key]
	if s == nil || now.Sub(s.seen) > interval {
		s = &Series{Message: line.Message, Kind: line.Kind, Since: now, resources: map[string]bool{}}
	}
	s.seen = now
	if len(s.resources) < maxResources {
		s.resources[line.Resource] = true
	}
	if now.Sub(s.logged) < interval || !l.count(line.Message, now) {
		s.suppressed++
		return nil, false
	}
	if s.suppressed > 0 {
		delete(s.resources, "")
		summary = []slog.Attr{slog.Time(KeySince, s.Since), slog.Int("suppressed", s.suppressed), slog.Int("affected", max(1, len(s.resources)))}
	}
	maps.DeleteFunc(l.series, func(_ seriesKey, old *Series) bool { return now.Sub(old.logged) > maxIdle })
	maps.DeleteFunc(l.recent, func(_ string, logged []time.Time) bool { return now.Sub(logged[len(logged)-1]) >= interval })
	l.series[key] = &Series{Message: line.Message, Kind: s.Kind, Since: s.Since, logged: now, seen: now, resources: map[string]bool{line.Resource: true}}
	return summary, true
}

// count applies rule 3.
func (l *Limiter) count(message string, now time.Time) (allowed bool) {
	recent := slices.DeleteFunc(l.recent[message], func(logged time.Time) bool { return now.Sub(logged) >= interval })
	allowed = len(recent) < maxLines
	if allowed {
		recent = append(recent, now)
	}
	l.recent[message] = recent
	return allowed
}

// End ends the series of a resource, or only those of the given kinds. It returns the oldest of them, or nil.
func (l *Limiter) End(resource string, kinds ...string) (oldest *Series) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for key, s := range l.series {
		selected := s.Kind != "" && (len(kinds) == 0 || slices.Contains(kinds, s.Kind))
		if !selected || !s.resources[resource] {
			continue
		}
		delete(l.series, key)
		if oldest == nil || s.Since.Before(oldest.Since) {
			oldest = s
		}
	}
	return oldest
}

// Cause returns what the errors of one fault have in common: the text of the innermost error, without the resource's name and
// without the words that have a digit, such as addresses, offsets and ids.
func Cause(err error, resource string) string {
	text := fmt.Sprint(err)
	innermost := text[strings.LastIndex(text, ": ")+1:]
	varies := func(word string) bool { return word == resource || strings.ContainsAny(word, "0123456789") }
	return strings.Join(slices.DeleteFunc(strings.Fields(innermost), varies), " ")
}
