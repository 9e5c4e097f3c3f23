package metrics

import (
	"context"
	"time"

	"go.opentelemetry.io/otel/metric"

	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/schedule"
)

type jobReplica struct {
	name  string
	owner ownership.Owner
}

// OnDue implements [schedule.HookDue].
func (h *Hook) OnDue(e schedule.DueEvent) {
	h.mu.Lock()
	defer h.mu.Unlock()
	key := jobReplica{e.Name, e.Owner}
	if e.Due.IsZero() {
		delete(h.due, key)
		return
	}
	h.due[key] = e
}

// observeOverdue keeps the series of a paused job, because the alert TenureNoOwner relies on it.
func (h *Hook) observeOverdue(_ context.Context, o metric.Int64Observer) error {
	h.observeJobs(o, func(e schedule.DueEvent) int64 {
		if e.Paused {
			return 0
		}
		return int64(time.Since(e.Due) / time.Second)
	})
	return nil
}

func (h *Hook) observePaused(_ context.Context, o metric.Int64Observer) error {
	h.observeJobs(o, func(e schedule.DueEvent) int64 {
		if e.Paused {
			return 1
		}
		return 0
	})
	return nil
}

// observeJobs reports each job's highest value, and at least 0.
func (h *Hook) observeJobs(o metric.Int64Observer, value func(schedule.DueEvent) int64) {
	worst := map[string]int64{}
	h.mu.Lock()
	for key, e := range h.due {
		name := h.boundedName(key.name)
		worst[name] = max(worst[name], value(e))
	}
	h.mu.Unlock()
	observeAll(o, "name", worst)
}
