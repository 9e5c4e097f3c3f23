package slotgroup

import (
	"context"
	"encoding/json"
	"maps"
	"math"
	"sync"
	"time"

	"github.com/tenure-go/tenure/internal/adapter/hint"
	"github.com/tenure-go/tenure/internal/base/retry"
	"github.com/tenure-go/tenure/internal/sharding/quarantine"
	"github.com/tenure-go/tenure/internal/sharding/supervise"
	"github.com/tenure-go/tenure/kafka/internal/claimlog"
)

// A member's refusals reach the group's leader in its subscription. Its whole report is a hint in the claims log, so members
// compare their work without a rebalance.

// ReportScope is the scope of those hints. Their key is the member's ownership.Owner.
const ReportScope = "report"

// StoredReport is the value of a hint. A member with nothing to tell has none.
type StoredReport struct {
	supervise.Report
	Address string `json:"address,omitempty"`
	// Generation is the group's. A member that leaves or crashes causes a rebalance, which makes its report obsolete.
	Generation int32 `json:"generation,omitempty"`
}

const (
	reportTTL      = time.Hour
	reportInterval = 250 * time.Millisecond
)

// FollowHealth runs the supervisor and exchanges its reports, until Close begins. It starts a rebalance when the member's refusals
// change.
func (m *Member) FollowHealth() {
	var exchange sync.WaitGroup
	defer exchange.Wait()
	exchange.Go(m.exchangeReports)
	var announced supervise.Report
	m.role.Health.Follow(m.Closing(), func() {
		m.reconcileNow.Notify()
		m.reportsChanged.Notify()
		if refusals := m.role.Health.Refusals(); !refusals.RefusesAlike(announced) {
			announced = refusals
			m.cl.ForceRebalance()
		}
	})
}

// exchangeReports writes the member's report when it changes, and passes those of the others to the supervisor.
func (m *Member) exchangeReports() {
	ctx := m.Closing()
	var stored string
	var refreshAt time.Time
	var observer reportObserver
	for retry.Sleep(ctx, reportInterval) == nil {
		m.mu.Lock()
		generation := m.shards.generation
		m.mu.Unlock()
		observer.observe(ctx, m, generation)
		h := m.reportHint(generation)
		if h.Value != stored || stored != "" && !time.Now().Before(refreshAt) {
			request, cancel := m.Timeout().Requests(ctx, 4)
			err := claimlog.CurrentHints(m.Log).PutHint(request, h)
			cancel()
			if err != nil { // The member's other requests report the outage.
				stored = "unknown"
				continue
			}
			stored = h.Value
			refreshAt = time.Now().Add(h.TTL / 4)
		}
		select {
		case <-ctx.Done():
		case <-m.reportsChanged:
		case <-time.After(m.timing.TTL / 8): // The probation or the generation may have ended.
		}
	}
}

// reportObserver passes the reports of the other members to the supervisor.
type reportObserver struct {
	values     map[string]string
	generation int32
	since      time.Time // Of the generation.
	oldest     int32     // The last generation that all members have had time to report.
}

func (o *reportObserver) observe(ctx context.Context, m *Member, generation int32) {
	if generation != o.generation {
		o.generation = generation
		o.since = time.Now()
	}
	oldest := o.oldest
	if oldest == 0 || time.Since(o.since) > m.timing.TTL/3 {
		oldest = generation
	}
	values, _ := claimlog.CurrentHints(m.Log).Hints(ctx, ReportScope) // Without a log there is no evidence.
	delete(values, m.owner.String())
	if maps.Equal(values, o.values) && oldest == o.oldest && oldest == generation {
		return
	}
	o.values = values
	o.oldest = oldest
	var reports []supervise.Report
	for _, value := range values {
		var r StoredReport
		// A recreated group counts from 1 again, so a much higher generation is obsolete too.
		if json.Unmarshal([]byte(value), &r) == nil && r.Generation >= oldest && r.Generation <= generation+1 {
			reports = append(reports, r.Report)
		}
	}
	m.role.Health.Observe(reports, math.MaxInt)
}

func (m *Member) reportHint(generation int32) hint.Hint {
	h := hint.Hint{Scope: ReportScope, Key: m.owner.String(), TTL: reportTTL}
	r := StoredReport{Report: m.role.Health.Report(), Address: m.role.Address, Generation: generation}
	r.Sick = r.Sick && m.role.Shards // Only routers read it here.
	r.Probation = m.role.Shards && m.OnProbation()
	if r.Probation { // No rebalance follows its exit.
		h.TTL = m.timing.TTL
	}
	if !r.Normal() {
		value, _ := json.Marshal(r) // Strings and numbers cannot fail.
		h.Value = string(value)
	}
	return h
}

func (m *Member) startQuarantine() (stop func(context.Context)) {
	if m.role.Health == nil {
		return func(context.Context) {}
	}
	return m.role.Health.Quarantine.Start(quarantine.Config{
		Store:    claimlog.CurrentHints(m.Log),
		Scope:    quarantine.TopicsScope(m.numbers),
		Self:     m.owner,
		MinTrial: m.role.MinTrial,
		Warn:     m.reportCrash,
	})
}
