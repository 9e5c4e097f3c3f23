package partition

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/quarantine"
	"github.com/tenure-go/tenure/internal/sinkctl"
)

// Polling records that the Target is done with its last batch.
func (l *Loop) Polling() {
	l.Owner.Waiting()
	l.mu.Lock()
	batch := l.batch
	l.batch = 0
	if batch > 0 {
		l.sizer.Succeeded(batch, time.Since(l.delivered))
	}
	l.mu.Unlock()
	if batch > 0 && l.Target.Kind().External { // Such work need not commit.
		l.Supervisor.Succeeded(l.Owner.Number)
	}
}

func (l *Loop) forgetBatch() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.batch = 0
}

// BatchSize returns the most records that the next batch may have. quota is how many fit a producer's quota.
func (l *Loop) BatchSize(quota int) int {
	trial := l.Supervisor.Quarantine.BatchLimit(l.Owner.Number)
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.sizer.Next(l.MaxBatch, trial, quota)
}

// Delivering records that the Target is about to get at least one record.
func (l *Loop) Delivering(ctx context.Context, records []*kgo.Record) {
	l.mu.Lock()
	l.batch = len(records)
	l.delivered = time.Now()
	l.mu.Unlock()
	l.Owner.Working()
	l.Supervisor.Working(l.Owner.Number)
	var only quarantine.Record
	if len(records) == 1 && l.Pending().Complete {
		only = quarantine.Record{From: l.Owner.Position().Next, Next: records[0].Offset + 1}
	}
	l.Supervisor.Quarantine.Delivering(ctx, l.Owner.Number, len(records), only)
}

// Pending describes the records after the stored position.
func (l *Loop) Pending() Pending { return l.Source.Pending(l.Owner.Position().Next) }

// Stored takes the position after a commit. That is a success only if it has passed a record, and not only markers.
func (l *Loop) Stored(to sinkctl.Position) {
	from := l.Owner.Position().Next
	l.Owner.MoveTo(to)
	if from < to.Next && l.Source.Pending(from).Any {
		l.Supervisor.Succeeded(l.Owner.Number)
	}
}

// Retrying records the failure of a call that the Target repeats by itself.
func (l *Loop) Retrying(began time.Time, err error) { l.Supervisor.Failed(l.Owner.Number, began, err) }
