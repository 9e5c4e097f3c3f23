package metrics

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"github.com/tenure-go/tenure/ownership"
)

// partitionGauge has the last sample of each partition, by resource and then by group. Hook.mu guards it.
type partitionGauge map[string]map[string]sample

type sample struct {
	value int64
	taken time.Time
}

// maxSampleAge expires a sample that arrived after its tenure had ended.
const maxSampleAge = 2 * time.Minute

func dropOldSamples(groups map[string]sample) {
	maps.DeleteFunc(groups, func(_ string, s sample) bool { return time.Since(s.taken) > maxSampleAge })
}

func (h *Hook) setSample(g partitionGauge, group, resource string, value int64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if g[resource] == nil {
		g[resource] = map[string]sample{}
	}
	g[resource][group] = sample{value, time.Now()}
}

func (h *Hook) forgetSamples(resource string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	delete(h.lag, resource)
	delete(h.restoring, resource)
	delete(h.stateBytes, resource)
	delete(h.timerDelay, resource)
}

// observeGroups adds up the samples of each group.
func (h *Hook) observeGroups(g partitionGauge) metric.Int64Callback {
	return func(_ context.Context, o metric.Int64Observer) error {
		total := map[string]int64{}
		h.mu.Lock()
		for _, groups := range g {
			dropOldSamples(groups)
			for group, s := range groups {
				total[h.boundedName(group)] += s.value
			}
		}
		h.mu.Unlock()
		observeAll(o, "group", total)
		return nil
	}
}

// OnLag implements [ownership.HookLag].
func (h *Hook) OnLag(e ownership.LagEvent) {
	h.setSample(h.lag, e.Group, fmt.Sprintf("%s/%d", e.Topic, e.Partition), e.Lag)
}

// OnRestore implements [ownership.HookRestore].
func (h *Hook) OnRestore(e ownership.RestoreEvent) {
	h.setSample(h.restoring, e.Group, e.Resource, e.End-e.Offset)
	h.setSample(h.stateBytes, e.Group, e.Resource, e.Bytes)
	if e.Done {
		h.restores.Record(context.Background(), e.Elapsed.Seconds())
	}
}

// OnStateSize implements [ownership.HookStateSize].
func (h *Hook) OnStateSize(e ownership.StateSizeEvent) {
	h.setSample(h.stateBytes, e.Group, e.Resource, e.Bytes)
	h.setSample(h.timerDelay, e.Group, e.Resource, int64(e.TimerDelay.Seconds()))
}

const maxTimerDelays = 100

// observeTimerDelays reports the partitions with the longest delays.
func (h *Hook) observeTimerDelays(_ context.Context, o metric.Int64Observer) error {
	type partition struct{ group, resource string }
	delays := map[partition]int64{}
	h.mu.Lock()
	for resource, groups := range h.timerDelay {
		dropOldSamples(groups)
		for group, s := range groups {
			p := partition{h.boundedName(group), resource}
			delays[p] = max(delays[p], s.value)
		}
	}
	h.mu.Unlock()
	sorted := slices.SortedFunc(maps.Keys(delays), func(a, b partition) int {
		return cmp.Or(cmp.Compare(delays[b], delays[a]), cmp.Compare(a.group, b.group), cmp.Compare(a.resource, b.resource))
	})
	for _, p := range sorted[:min(len(sorted), maxTimerDelays)] {
		o.Observe(delays[p], metric.WithAttributes(attribute.String("group", p.group), attribute.String("resource", p.resource)))
	}
	return nil
}
