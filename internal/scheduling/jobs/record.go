// Package jobs decides which tick of a scheduled job runs, and records its runs. Package schedule and the tenure command
// share it.
//
// A job has one versioned record, with its last tick and that tick's result. Each write replaces one revision of the
// record. So a late write is refused, and a write with an unknown outcome can be repeated. If the outcome of a start
// stays unknown, the process records that the tick was not attempted. It writes that as the same revision, or as the next
// one if the start was stored.
//
// An unfinished tick runs before any later one, because reporting it as missed would be wrong if it had effects. The
// record also has the ticks that a run skipped, so that a crash cannot lose their report.
//
// A forgotten job leaves a marker with its revision, its spans and the id of its last manual run. If the record were
// deleted, a late write could restore the job, and a replica could repeat a tick.
//
// These files have the other rules:
//
//   - plan.go: which tick runs.
//   - attempt.go: how a run is recorded, and what follows a crash.
//   - spans.go: clocks that are far ahead.
//   - change.go: changed schedules.
//   - operator.go and backlog.go: pauses and manual runs.
package jobs

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/tenure-go/tenure/internal/scheduling/jobstore"
	"github.com/tenure-go/tenure/ownership"
)

// The versions of a stored Record. A release that knows only plainFormat drops unknown fields when it writes, and neither
// runs nor writes a job of a later format. So a record has steeredFormat exactly while it has a field that must not be ignored.
const (
	plainFormat   = 1
	steeredFormat = 2
)

// Record is the stored state of a job, as JSON. All its times are in UTC.
type Record struct {
	Format int `json:"v"`
	// Spans are the times at which no new tick may start. See [Record.position].
	Spans []Span `json:"spans"`
	// Run is the last attempt, or zero if there was none.
	Run Run `json:"run,omitzero"`
	// Next is the first tick after the position, by the writer's schedule. An operator's call knows no schedule, so it can
	// leave Next behind the position; see [Record.NextTick].
	Next time.Time `json:"next,omitzero"`
	// Period estimates the time between ticks while Next is behind the position; see [Record.ExpectedTick].
	Period time.Duration `json:"period,omitzero"`
	// Backlog is the ticks that were due before a pause.
	Backlog []Backlog `json:"backlog,omitempty"`
	// Behind is the first tick that was started after the last completed one.
	Behind time.Time `json:"behind,omitzero"`
	// Missed counts the ticks that were ever missed, and Crashes the attempts that ended as Unknown.
	Missed  int64 `json:"missed,omitzero"`
	Crashes int64 `json:"crashes,omitzero"`

	// Service means that a replica which accepts requests has the job.
	Service bool `json:"service,omitzero"`
	// LastManual is the id of the last manual run that was started.
	LastManual time.Time `json:"last_manual,omitzero"`
	// Forgotten marks what remains of a forgotten job: its spans, and the revision of its entry.
	Forgotten bool `json:"forgotten,omitzero"`

	// The remaining fields need steeredFormat.

	// Paused is when the job was paused.
	Paused time.Time `json:"paused,omitzero"`
	// Requested is the id of a manual run that has not started.
	Requested time.Time `json:"requested,omitzero"`
	// Postponed is an unfinished tick, while Run is a manual run.
	Postponed Run `json:"postponed,omitzero"`
}

// Span is a closed interval of time.
type Span struct {
	From time.Time `json:"from"`
	To   time.Time `json:"to"`
}

// Run is the state of one tick.
type Run struct {
	Tick       time.Time       `json:"tick"`
	Result     Result          `json:"result"`
	Attempts   int             `json:"attempts"`
	Failures   int             `json:"failures,omitzero"` // Attempts that ended as Failed or Unknown.
	AtMostOnce bool            `json:"at_most_once,omitzero"`
	Owner      string          `json:"owner"`
	Token      ownership.Token `json:"token"`
	Started    time.Time       `json:"started"`
	Ended      time.Time       `json:"ended,omitzero"`
	Error      string          `json:"error,omitzero"`
	Missed     Missed          `json:"missed,omitzero"` // The ticks that were skipped for this one.
	// Manual means that an operator has requested the run. Tick is then the request's id.
	Manual bool `json:"manual,omitzero"`
	// Stopped means that a pause has ended the retries of a manual run.
	Stopped bool `json:"stopped,omitzero"`
	// Merges is set in every new run. Without it, an operator of the previous release refuses to change the record during the run.
	Merges bool `json:"merges,omitzero"`
}

// OutagePrefix begins the Error of a run that was cancelled because its fences kept failing. It is part of the stored format.
const OutagePrefix = "the run was cancelled in an outage: "

// MetOutage reports whether the tick's last finished attempt was cancelled because its fences kept failing.
func (run Run) MetOutage() bool { return strings.HasPrefix(run.Error, OutagePrefix) }

// Missed describes consecutive ticks that were never started.
type Missed struct {
	First time.Time `json:"first"`
	Count int       `json:"count"` // At most MaxCounted.
}

// Result is the state of an attempt.
type Result string

const (
	Running     Result = "running"
	Completed   Result = "completed"
	Failed      Result = "failed"
	Interrupted Result = "interrupted" // By a shutdown, an outage, or the end of its tenure.
	Unknown     Result = "unknown"     // Its process lost the lock without recording a result.
)

var results = []Result{Running, Completed, Failed, Interrupted, Unknown}

// ErrUnreadable is matched by the errors of Decode.
var ErrUnreadable = errors.New("the job's record cannot be read")

// Decode returns the zero Record for a missing entry.
func Decode(e jobstore.Entry) (Record, error) {
	var r Record
	if e.Revision == 0 {
		return r, nil
	}
	err := json.Unmarshal(withoutDoubledEscapes([]byte(e.Value)), &r)
	if r.Format > steeredFormat {
		return Record{}, fmt.Errorf("%w: it has format %d, and this release knows only %d; upgrade this process", ErrUnreadable, r.Format, steeredFormat)
	}
	if err != nil || !r.valid() {
		return Record{}, fmt.Errorf("%w: it is damaged; restore it, or give the job a new name", ErrUnreadable)
	}
	return r, nil
}

// withoutDoubledEscapes undoes a round trip through cqlsh's COPY, which doubles every backslash. That breaks the JSON if the
// run's error has a quote. A copy of a copy needs a second pass.
func withoutDoubledEscapes(value []byte) []byte {
	doubled := []byte(`\\`)
	for !json.Valid(value) && bytes.Contains(value, doubled) {
		value = bytes.ReplaceAll(value, doubled, []byte(`\`))
	}
	return value
}

func (r Record) valid() bool {
	if r.Format < plainFormat || len(r.Spans) == 0 {
		return false
	}
	for i, s := range r.Spans {
		if s.To.Before(s.From) || i > 0 && !s.From.After(r.Spans[i-1].To) {
			return false
		}
	}
	return r.Run == Run{} || slices.Contains(results, r.Run.Result)
}

func (r Record) encode() (string, error) {
	r.Format = plainFormat
	if r.IsPaused() || !r.Requested.IsZero() || r.Postponed != (Run{}) {
		r.Format = steeredFormat
	}
	value, err := json.Marshal(r)
	return string(value), err
}

// IsPaused reports whether no scheduled tick may start.
func (r Record) IsPaused() bool { return !r.Paused.IsZero() }

// NextTick returns Next, or zero if an operator's call has skipped that tick and no process has stored the following one.
func (r Record) NextTick(now time.Time) time.Time {
	if position, _ := r.position(now); !r.Next.After(position) {
		return time.Time{}
	}
	return r.Next
}

// ExpectedTick returns NextTick, or else an estimate of it, so that a job without a process still becomes overdue.
func (r Record) ExpectedTick(now time.Time) time.Time {
	position, _ := r.position(now)
	return cmp.Or(r.NextTick(now), r.estimateAfter(position))
}

// estimateAfter continues the ticks from Next to the first one after t. It returns zero unless Next was skipped by then.
func (r Record) estimateAfter(t time.Time) time.Time {
	if r.Period <= 0 || r.Next.IsZero() || r.Next.After(t) {
		return time.Time{}
	}
	return r.Next.Add(t.Sub(r.Next).Truncate(r.Period)).Add(r.Period)
}

// Due returns since when a completed run has been expected, given the next tick. A tick's first attempt has until then.
// The result can be in the future, and is zero if the schedule has ended.
func (r Record) Due(next time.Time) time.Time {
	if !r.IsPaused() {
		next = cmp.Or(r.backlogDue(), next)
	}
	inTime := r.Run.Result == Running && r.Run.Failures == 0 && !r.Run.MetOutage() && r.Behind.Equal(r.Run.Tick)
	if inTime || r.IsPaused() || r.Behind.IsZero() || !next.IsZero() && next.Before(r.Behind) {
		return next
	}
	return r.Behind
}

// maxError is the limit of Run.Error, in characters.
const maxError = 200

// errorText returns the start of an error's first line, as valid UTF-8.
func errorText(err error) string {
	if err == nil {
		return ""
	}
	line, _, _ := strings.Cut(fmt.Sprintf("%.*v", maxError, err), "\n")
	return strings.ToValidUTF8(line, "?")
}
