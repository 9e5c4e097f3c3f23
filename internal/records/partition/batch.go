package partition

import (
	"context"
	"errors"
	"math"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/records/blame"
	"github.com/tenure-go/tenure/internal/records/sinkctl"
	"github.com/tenure-go/tenure/internal/sharding/quarantine"
	"github.com/tenure-go/tenure/internal/sharding/supervise"
)

// Polling records that the Target is done with its last batch.
func (l *Loop) Polling() {
	if l.endBatch() {
		l.succeeded()
	}
}

// endBatch reports whether the end of the batch is a success by itself.
func (l *Loop) endBatch() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.state.begin(polling)
	if l.batch == 0 {
		return false
	}
	l.sizer.Succeeded(l.batch, time.Since(l.delivered))
	l.batch = 0
	external := l.Target.Kind().External // Such work need not commit.
	if external {
		l.failure = nil
	}
	return external
}

// BatchSize returns the most records that the next batch may have. quota is how many fit a producer's quota.
func (l *Loop) BatchSize(quota int) int { return l.batchSize(min(l.MaxBatch, quota)) }

func (l *Loop) batchSize(limit int) int {
	trial := l.Supervisor.Quarantine.BatchLimit(l.Number)
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.sizer.Next(limit, trial)
}

// Delivering records that the Target is about to get at least one record, or the records of timers.
func (l *Loop) Delivering(ctx context.Context, records []*kgo.Record) {
	l.mu.Lock()
	l.state.begin(working)
	l.batch = len(records)
	l.delivered = l.since
	l.mu.Unlock()
	l.Supervisor.Working(l.Number)
	var only quarantine.Record
	if len(records) == 1 {
		only.Timer = string(sinkctl.TimerOf(records[0]))
		if pending := l.Pending(); pending.Records == 1 && only.Timer == "" {
			only = quarantine.Record{From: l.Position(pending.Input).Next, Next: records[0].Offset + 1, Input: pending.Input}
		}
	}
	l.Supervisor.Quarantine.Delivering(ctx, l.Number, len(records), only)
}

// StartAlone makes the first batch one record. Call it before Run.
func (l *Loop) StartAlone() { l.sizer.Failed(1, nil) }

// MayExtend reports whether records may be added to the last batch. A batch that was limited to find a record must run alone.
func (l *Loop) MayExtend() bool { return l.batchSize(math.MaxInt) == math.MaxInt }

// Extending records that the last batch is about to get more records. A call that hangs still counts as slow.
func (l *Loop) Extending() { l.Supervisor.Working(l.Number) }

// Writing records the start of a write that need not follow a delivery.
func (l *Loop) Writing() { l.begin(working) }

// Pending describes the records after the stored positions.
func (l *Loop) Pending() Pending {
	all := Pending{Input: l.Source.NextInput()}
	for input := range l.Inputs {
		pending := l.Source.Pending(input, l.Position(input).Next)
		if pending.Any && pending.Records == 0 {
			return Pending{Any: true}
		}
		all.Any = all.Any || pending.Any
		all.Records += pending.Records
		if input == all.Input {
			all.First = pending.First
		}
	}
	return all
}

// Stored takes the position after a commit. That is a success only if it has passed a record, and not only markers.
func (l *Loop) Stored(input int, to sinkctl.Position) {
	from := l.Position(input).Next
	l.mu.Lock()
	l.moveTo(input, to)
	l.mu.Unlock()
	if from == 0 { // Publish the first commit at once, so that a later owner knows that a missing offset has expired.
		l.changed.Notify()
	}
	if from < to.Next && l.Source.Pending(input, from).Any {
		l.succeeded()
	}
}

// Retrying records the failure of a call that the Target repeats by itself.
func (l *Loop) Retrying(began time.Time, err error) { l.Supervisor.Failed(l.Number, began, err) }

// fail publishes and reports the failure of an attempt.
func (l *Loop) fail(f supervise.Failure) (giveUp bool) {
	if f.Final { // The hooks learn of it from the tenure.
		return false
	}
	var found failure
	if block, ok := errors.AsType[blocked](f.Err); ok {
		found = failure{cause: block.cause, bad: true}
	} else if timer, bad := blame.TimerOf(f.Err); timer != "" {
		found = failure{cause: blame.Describe(f.Err, ""), timer: timer, bad: bad}
		l.update(func() { l.sizer.Failed(1, f.Err) }) // Its retries then repeat no other call.
	} else {
		found.record, found.bad = l.locate(f)
		found.cause = blame.Describe(f.Err, l.Target.Describe(f.Err))
		found.input = l.Source.NextInput()
		if l.holdsSeveralBatches() {
			found.cause = strings.TrimPrefix(found.cause+"; Work must commit each batch before it takes the next, or no record can be named", "; ")
		}
	}
	if found.bad || f.Try > 1 { // One failure is often a restart.
		l.update(func() { l.failure = &found })
	}
	l.reportFailure(f, found)
	return l.hasRun && l.OnFailure(f)
}

// holdsSeveralBatches reports whether a Worker has uncommitted records from before its last batch, which locate cannot search.
func (l *Loop) holdsSeveralBatches() bool {
	pending := l.Pending()
	kind := l.Target.Kind()
	return l.hasRun && kind.Worker && !kind.External && pending.Any && pending.Records == 0
}

// locate returns the offset of the record on which an attempt has failed, or nil, and whether that record caused the error. It
// returns only the first uncommitted record, because a skip of a later one would also drop the records before it. If the error
// names no record, locate shrinks a Worker's batches until one record fails alone.
func (l *Loop) locate(f supervise.Failure) (record *int64, bad bool) {
	pending := l.Pending()
	if !l.hasRun || pending.Records == 0 {
		return nil, false
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if offset, bad := blame.RecordOf(f.Err); offset == pending.First {
		l.sizer.Failed(1, f.Err) // Its retries then repeat no later record.
		return &offset, bad
	}
	if kind := l.Target.Kind(); !kind.Worker || kind.External {
		return nil, false
	}
	if f.Try > 1 || l.sizer.IsSearching() { // One failure is often a restart.
		l.sizer.Failed(pending.Records, f.Err)
	} else {
		l.sizer.Interrupted(pending.Records)
	}
	if pending.Records > 1 {
		return nil, false
	}
	return &pending.First, false
}
