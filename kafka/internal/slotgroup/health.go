package slotgroup

import (
	"context"
	"encoding/json"
	"fmt"
	"hash/crc32"
	"maps"
	"reflect"
	"strings"
	"sync"
	"time"

	"github.com/tenure-go/tenure/internal/hint"
	"github.com/tenure-go/tenure/internal/quarantine"
	"github.com/tenure-go/tenure/internal/retry"
	"github.com/tenure-go/tenure/internal/supervise"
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
}

const (
	reportTTL      = time.Hour   // Routers use a report only while the group lists its member.
	questionTTL    = time.Minute // The other members use a report until it expires.
	reportInterval = 250 * time.Millisecond
)

// FollowHealth runs the supervisor and exchanges its reports, until Close begins. It starts a rebalance when the member's refusals
// change.
func (m *Member) FollowHealth() {
	var exchange sync.WaitGroup
	defer exchange.Wait()
	exchange.Go(m.exchangeReports)
	announced := supervise.New(supervise.Shards, m.timing).Refusals()
	m.role.Health.Follow(m.Closing(), func() {
		m.reconcileNow.Notify()
		m.reportsChanged.Notify()
		refusals := m.role.Health.Refusals()
		refusals.Sick = false // It matters only when another member refuses a slot.
		if !reflect.DeepEqual(refusals, announced) {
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
	var observed map[string]string
	for retry.Sleep(ctx, reportInterval) == nil {
		observed = m.observeReports(ctx, observed)
		h := m.reportHint()
		if h.Value != stored || stored != "" && !time.Now().Before(refreshAt) {
			request, cancel := context.WithTimeout(ctx, m.timing.RequestTimeout)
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
		case <-time.After(m.timing.TTL / 8): // The probation may have ended, or a report may have expired.
		}
	}
}

// observeReports takes the hints of its last call, and returns the current ones. It reads memory.
func (m *Member) observeReports(ctx context.Context, last map[string]string) map[string]string {
	values, _ := claimlog.CurrentHints(m.Log).Hints(ctx, ReportScope) // Without a log there is no evidence.
	delete(values, m.owner.String())
	if maps.Equal(values, last) {
		return last
	}
	var reports []supervise.Report
	for _, value := range values {
		var r StoredReport
		if json.Unmarshal([]byte(value), &r) == nil {
			reports = append(reports, r.Report)
		}
	}
	m.role.Health.Observe(reports, maxReportedSlots)
	return values
}

// maxReportedSlots keeps a damaged report from filling the memory.
const maxReportedSlots = 1 << 20

func (m *Member) reportHint() hint.Hint {
	h := hint.Hint{Scope: ReportScope, Key: m.owner.String(), TTL: reportTTL}
	r := StoredReport{Report: m.role.Health.Report(), Address: m.role.Address}
	r.Probation = m.role.Shards && m.OnProbation()
	switch {
	case r.Probation: // The member is not in the group.
		h.TTL = m.timing.TTL
	case !m.role.Shards || r.Question.ID != 0 || r.Answer != 0:
		h.TTL = questionTTL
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
	topics := crc32.ChecksumIEEE([]byte(strings.Join(m.numbers, ","))) // Other topics give the slots other numbers.
	return m.role.Health.Quarantine.Start(quarantine.Config{
		Store:         claimlog.CurrentHints(m.Log),
		Scope:         fmt.Sprintf("crashes-%08x", topics),
		Self:          m.owner,
		MinTrial:      m.role.MinTrial,
		QuickHandover: true,
		Warn:          m.warn,
	})
}
