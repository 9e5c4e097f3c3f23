package partition

import (
	"fmt"
	"path"
	"strconv"
	"time"

	"github.com/tenure-go/tenure/internal/records/sinkctl"
	"github.com/tenure-go/tenure/internal/sharding/supervise"
	"github.com/tenure-go/tenure/ownership"
)

// Report calls OnTrouble. If the event stops the partition, the next success calls OnRecovery.
func (l *Loop) Report(e ownership.TroubleEvent) {
	l.OnTrouble(e)
	if e.Kind != ownership.TroubleConfig && e.Kind != ownership.TroubleDataLoss {
		l.troubled.Store(&e.Kind)
	}
}

// succeeded records that the partition has passed a record.
func (l *Loop) succeeded() {
	l.Supervisor.Succeeded(l.Number)
	if l.troubled.Swap(nil) != nil {
		l.OnRecovery()
	}
}

// reportIdle ends a block that no record follows. An outage or a wait can be the reason why a partition is idle.
func (l *Loop) reportIdle() {
	if kind := l.troubled.Load(); kind != nil && *kind == ownership.TroubleBlocked && l.troubled.CompareAndSwap(kind, nil) {
		l.OnRecovery()
	}
}

func (l *Loop) reportFailure(f supervise.Failure, found failure) {
	event := f.Trouble(l.Tenure)
	switch {
	case found.bad, l.snapshot().change != nil:
		event.Kind = ownership.TroubleBlocked
	case !l.hasRun:
		event.Kind = ownership.TroubleOutage
	}
	if l.hasRun {
		event.Err = fmt.Errorf("processing the partition: %w", f.Err)
	}
	if found.record != nil {
		event.Record = l.recordAt(found.input, *found.record)
	}
	l.Report(event)
}

// reportLongCall names the record or timer of a call that may hang, before the watchdog ends the tenure.
func (l *Loop) reportLongCall(current call) {
	s := l.snapshot()
	limit := supervise.LongCall(l.Timing)
	if current == (call{}) || s.step != working || time.Since(s.since) < limit || time.Since(s.reported) < limit/3 {
		return
	}
	l.update(func() { l.reported = time.Now() })
	const text = "the call for %s of %s has not returned; give it a timeout, or %s"
	event := l.event(ownership.TroubleWaiting, nil)
	event.Waited = time.Since(s.since)
	if current.timer != "" {
		event.Err = fmt.Errorf(text, current.timer.Describe(), l.Inputs[0], current.timer.SkipAdvice(l.Group, l.Inputs[0]))
	} else {
		input := l.Source.NextInput()
		skip := sinkctl.SkipCommand(l.Group, l.Inputs[input], *current.record)
		event.Err = fmt.Errorf(text, fmt.Sprint("the record at offset ", *current.record), l.Inputs[input], "drop the record with: "+skip)
		event.Record = l.recordAt(input, *current.record)
	}
	l.Report(event)
}

func (l *Loop) event(kind ownership.TroubleKind, err error) ownership.TroubleEvent {
	return ownership.TroubleEvent{Kind: kind, Resource: l.Tenure.Resource(), Owner: l.Tenure.Owner(), Attempt: 1, Err: err}
}

// recordAt relies on the form TOPIC/NUMBER of an input's name.
func (l *Loop) recordAt(input int, offset int64) *ownership.TroubleRecord {
	name := l.Inputs[input]
	number, _ := strconv.ParseInt(path.Base(name), 10, 32)
	return &ownership.TroubleRecord{Topic: path.Dir(name), Partition: int32(number), Offset: offset}
}
