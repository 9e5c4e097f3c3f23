// Package jobstatus reads the state of scheduled jobs.
package jobstatus

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/tenure-go/tenure/cmd/tenure/internal/backend"
	"github.com/tenure-go/tenure/cmd/tenure/internal/console"
	"github.com/tenure-go/tenure/internal/drivers/groupscan"
	"github.com/tenure-go/tenure/internal/scheduling/jobs"
	"github.com/tenure-go/tenure/internal/scheduling/jobstore"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/ownership"
)

// Row is a row of 'tenure status jobs'.
type Row struct {
	Job        string          `json:"job"`
	Group      string          `json:"group,omitempty"`
	State      string          `json:"state"`
	Tick       time.Time       `json:"tick,omitzero"`
	Attempts   int             `json:"attempts"`
	AtMostOnce bool            `json:"at_most_once,omitempty"`
	Owner      string          `json:"owner,omitempty"`
	Token      ownership.Token `json:"token,omitempty"`
	Started    time.Time       `json:"started,omitzero"`
	Ended      time.Time       `json:"ended,omitzero"`
	Next       time.Time       `json:"next,omitzero"`
	Overdue    int64           `json:"overdue_seconds"`
	Missed     int64           `json:"missed"`
	Error      string          `json:"error,omitempty"`
	Paused     time.Time       `json:"paused_since,omitzero"`
	Result     jobs.Result     `json:"result,omitempty"` // Of the last attempt, which the state "paused" hides.
	Manual     bool            `json:"manual,omitempty"`
	Requested  time.Time       `json:"requested,omitzero"`
	Failures   int             `json:"-"` // Of the tick.
	MetOutage  bool            `json:"-"`
}

// Columns is the header of a table of Rows.
var Columns = []string{"JOB", "STATE", "TICK", "ATTEMPTS", "TOOK", "OWNER", "NEXT", "OVERDUE", "MISSED", "ERROR", "GROUP"}

func (r Row) Cells() []string {
	var took, overdue string
	if !r.Ended.IsZero() && r.State != string(jobs.Unknown) {
		took = r.Ended.Sub(r.Started).Round(10 * time.Millisecond).String()
	}
	if r.Overdue > 0 {
		overdue = (time.Duration(r.Overdue) * time.Second).String()
	}
	owner := ownership.ParseOwner(r.Owner).Name
	return []string{r.Job, r.stateCell(), console.FormatTime(r.Tick), console.NonZero(int64(r.Attempts)), took, owner, console.FormatTime(r.Next), overdue, console.NonZero(r.Missed), r.Error, r.Group}
}

const pausedState = "paused"

// UnreadableState is the state of a job whose record is damaged, or of a later release.
const UnreadableState = "error"

// IsAhead reports whether the last tick is further in the future than clocks may differ.
func (r Row) IsAhead(now time.Time) bool { return r.Tick.After(now.Add(jobs.MaxSkew)) }

// stateCell has no spaces, so that the other columns keep their positions.
func (r Row) stateCell() string {
	cell := r.State
	if r.Manual && r.State != pausedState {
		cell += ",manual"
	}
	if !r.Paused.IsZero() && r.State != pausedState {
		cell += ",paused"
	}
	if !r.Requested.IsZero() {
		cell += ",requested"
	}
	return cell
}

func newRow(name string, record jobs.Record, now time.Time) Row {
	run := record.Run
	row := Row{
		Job:        name,
		State:      cmp.Or(string(run.Result), "new"),
		Tick:       run.Tick,
		Attempts:   run.Attempts,
		Failures:   run.Failures,
		MetOutage:  run.MetOutage(),
		AtMostOnce: run.AtMostOnce,
		Owner:      run.Owner,
		Token:      run.Token,
		Started:    run.Started,
		Ended:      run.Ended,
		Next:       record.NextTick(now),
		Missed:     record.Missed,
		Error:      run.Error,
		Paused:     record.Paused,
		Result:     run.Result,
		Manual:     run.Manual,
		Requested:  record.Requested,
	}
	expected := record.ExpectedTick(now)
	if record.IsPaused() {
		expected = time.Time{}
		row.Next = time.Time{}
		if run.Result != jobs.Running {
			row.State = pausedState
		}
	}
	if due := record.Due(expected); !due.IsZero() {
		row.Overdue = int64(max(0, now.Sub(due)) / time.Second)
	}
	if row.IsAhead(now) {
		row.Error = "the tick is in the future; check the clocks of this host and of the owner"
	}
	return row
}

// Read returns the rows of the named jobs of a source, or of all.
func Read(ctx context.Context, b backend.Backend, s backend.JobSource, names []string) ([]Row, error) {
	if s.Snapshot != nil {
		return snapshotJobs(s.Snapshot, s.Group, names), s.Snapshot.Err
	}
	observer, err := b.Observer(ctx, s.Group)
	if err != nil {
		return nil, err
	}
	defer observer.Close(ctx)
	return Observed(ctx, observer, s.Group, names)
}

// Observed returns the rows of the named jobs, or of all.
func Observed(ctx context.Context, observer ownership.Observer, group string, names []string) ([]Row, error) {
	entries, err := Entries(ctx, observer, names)
	if err != nil {
		return nil, err
	}
	crashed, err := crashedJobs(ctx, observer, entries)
	if err != nil {
		return nil, err
	}
	return jobRows(entries, crashed, group), nil
}

// snapshotJobs is Observed for a snapshot.
func snapshotJobs(s *groupscan.Snapshot, group string, names []string) []Row {
	entries := onlyNamed(s.Jobs, names)
	tokens := runningTokens(entries)
	crashed := map[string]bool{}
	for name, token := range tokens {
		crashed[name] = !slices.ContainsFunc(s.Holders, func(h ownership.Holder) bool { return h.Resource == name && h.Token == token })
	}
	return jobRows(entries, crashed, group)
}

// onlyNamed deletes the other entries, unless names is empty.
func onlyNamed(entries map[string]jobstore.Entry, names []string) map[string]jobstore.Entry {
	maps.DeleteFunc(entries, func(name string, _ jobstore.Entry) bool { return len(names) > 0 && !slices.Contains(names, name) })
	return entries
}

func jobRows(entries map[string]jobstore.Entry, crashed map[string]bool, group string) (rows []Row) {
	for name, entry := range entries {
		record, err := jobs.Decode(entry)
		if record.Forgotten {
			continue
		}
		if crashed[name] {
			record.Run.Result = jobs.Unknown
		}
		row := newRow(name, record, time.Now())
		row.Group = group
		if err != nil {
			row.State = UnreadableState
			row.Error = err.Error()
		}
		rows = append(rows, row)
	}
	return rows
}

// Entries reads the named jobs that exist, or all jobs.
func Entries(ctx context.Context, observer ownership.Observer, names []string) (map[string]jobstore.Entry, error) {
	if len(names) == 0 || hasAllInMemory(observer) {
		entries, err := jobstore.EntriesOf(ctx, observer)
		return onlyNamed(entries, names), err
	}
	store := jobstore.BackendOf(observer).Store
	entries, err := readEach(names, func(name string) (jobstore.Entry, error) {
		if ownership.CheckResource(name) != nil { // No job has such a name.
			return jobstore.Entry{}, nil
		}
		return store.LoadJob(ctx, name)
	})
	if errors.Is(err, jobstore.ErrNoTable) {
		return nil, nil
	}
	maps.DeleteFunc(entries, func(_ string, e jobstore.Entry) bool { return e.Revision == 0 })
	return entries, err
}

// hasAllInMemory reports whether one listing is cheaper than a call for each name. On Cassandra a listing scans a table.
func hasAllInMemory(observer ownership.Observer) bool {
	_, isKafka := observer.(*kafka.Observer)
	return isKafka
}

// readEach calls read for several names at once. It returns the results by name, and the first error.
func readEach[T any](names []string, read func(name string) (T, error)) (map[string]T, error) {
	values := make([]T, len(names))
	errs := make([]error, len(names))
	backend.ForEach(names, func(i int, name string) { values[i], errs[i] = read(name) })
	results := map[string]T{}
	for i, name := range names {
		results[name] = values[i]
	}
	return results, cmp.Or(errs...)
}

// holdersOf returns the holders of at least the named resources.
func holdersOf(ctx context.Context, observer ownership.Observer, names []string) (map[string]ownership.Holder, error) {
	if !hasAllInMemory(observer) {
		return readEach(names, func(name string) (ownership.Holder, error) { return observer.Holder(ctx, name) })
	}
	holders := map[string]ownership.Holder{}
	for h, err := range observer.List(ctx, "") {
		if err != nil {
			return nil, err
		}
		holders[h.Resource] = h
	}
	return holders, nil
}

// runningTokens returns the tokens of the jobs that are recorded as running.
func runningTokens(entries map[string]jobstore.Entry) map[string]ownership.Token {
	tokens := map[string]ownership.Token{}
	for name, entry := range entries {
		if record, err := jobs.Decode(entry); err == nil && record.Run.Result == jobs.Running {
			tokens[name] = record.Run.Token
		}
	}
	return tokens
}

// crashedJobs returns the jobs that are recorded as running, although their process no longer has the lock.
func crashedJobs(ctx context.Context, observer ownership.Observer, entries map[string]jobstore.Entry) (map[string]bool, error) {
	tokens := runningTokens(entries)
	if len(tokens) == 0 {
		return nil, nil
	}
	holders, err := holdersOf(ctx, observer, slices.Collect(maps.Keys(tokens)))
	if err != nil {
		return nil, err
	}
	maps.DeleteFunc(tokens, func(name string, token ownership.Token) bool { return holders[name].Token == token })
	if len(tokens) == 0 {
		return nil, nil
	}
	later, err := Entries(ctx, observer, slices.Collect(maps.Keys(tokens))) // A run can have ended meanwhile.
	crashed := map[string]bool{}
	for name := range tokens {
		crashed[name] = later[name] == entries[name]
	}
	return crashed, err
}
