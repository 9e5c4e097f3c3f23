package metrics

import (
	"context"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"go.opentelemetry.io/otel/metric"

	"github.com/tenure-go/tenure/ownership"
)

// Lock names can be unbounded, such as order ids, and Prometheus keeps every series that it has seen. So tenure.owned has its own
// maxNames labels, with these rules:
//
//  1. A name gets a label when one of its tenures is minNamedAge old. The oldest tenure comes first.
//  2. The label is free again when the name has not been seen for nameRetention.
const (
	minNamedAge   = 10 * time.Second
	nameRetention = 10 * time.Minute
)

// A liveTenure is Held or Suspect.
type liveTenure struct {
	*ownership.Tenure
	acquired time.Time
}

func (h *Hook) trackTenure(e ownership.Transition) {
	h.mu.Lock()
	defer h.mu.Unlock()
	_, known := h.tenures[e.Tenure]
	switch {
	case e.To.Terminal():
		delete(h.tenures, e.Tenure)
	case e.To == ownership.Held && !known && e.Tenure != nil:
		h.tenures[e.Tenure] = liveTenure{e.Tenure, time.Now()}
	}
}

// liveTenures returns a copy, because a tenure's methods can call OnTransition, which takes mu.
func (h *Hook) liveTenures() []liveTenure {
	h.mu.Lock()
	defer h.mu.Unlock()
	return slices.Collect(maps.Values(h.tenures))
}

func (h *Hook) observeMargin(_ context.Context, o metric.Float64Observer) error {
	var margins []time.Duration
	for _, t := range h.liveTenures() {
		switch t.State() {
		case ownership.Held:
			margins = append(margins, max(0, time.Until(t.Deadline())))
		case ownership.Suspect:
			margins = append(margins, 0)
		}
	}
	if len(margins) > 0 {
		o.Observe(slices.Min(margins).Seconds())
	}
	return nil
}

func (h *Hook) observeOwned(_ context.Context, o metric.Int64Observer) error {
	held := slices.DeleteFunc(h.liveTenures(), func(t liveTenure) bool { return t.State() != ownership.Held })
	slices.SortFunc(held, func(a, b liveTenure) int { return a.acquired.Compare(b.acquired) })
	counts := map[string]int64{}
	h.mu.Lock()
	maps.DeleteFunc(h.ownedNames, func(_ string, seen time.Time) bool { return time.Since(seen) > nameRetention })
	for _, t := range held {
		counts[h.ownedName(t)]++
	}
	h.mu.Unlock()
	observeAll(o, "name", counts)
	return nil
}

// ownedName returns a tenure's label. The caller holds mu.
func (h *Hook) ownedName(t liveTenure) string {
	name := withoutNumber(t.Resource())
	_, known := h.ownedNames[name]
	if !known && (time.Since(t.acquired) < minNamedAge || len(h.ownedNames) >= maxNames) {
		return other
	}
	h.ownedNames[name] = time.Now()
	return name
}

// withoutNumber returns the set or topic of a resource such as "orders/7", and any other resource unchanged.
func withoutNumber(resource string) string {
	slash := strings.LastIndexByte(resource, '/')
	if _, err := strconv.ParseUint(resource[slash+1:], 10, 64); slash <= 0 || err != nil {
		return resource
	}
	return resource[:slash]
}
