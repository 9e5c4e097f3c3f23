package kafka

import (
	"context"
	"encoding/json"
	"time"

	"github.com/tenure-go/tenure/internal/hint"
	"github.com/tenure-go/tenure/internal/retry"
	"github.com/tenure-go/tenure/internal/shardset"
	"github.com/tenure-go/tenure/internal/supervise"
	"github.com/tenure-go/tenure/kafka/internal/claimlog"
)

// A member's refusals reach the group's leader in its subscription. Its whole report, and the requests of operators, are
// hints in the claims log.
const (
	reportScope  = "report"
	requestScope = "request"
)

// storedReport is the value of a hint, whose key is the member's ownership.Owner. A member whose shards all run has none.
type storedReport struct {
	supervise.Report
	Address string `json:"address,omitempty"`
}

const (
	reportTTL      = time.Hour // Readers use a report only while the group lists its member.
	reportInterval = 250 * time.Millisecond
)

// publishReports writes the member's report when it changes. A member on probation is not in the group, so its report has
// a short TTL.
func (m *shardMember) publishReports() {
	ctx := m.member.Closing()
	var stored string
	var refreshAt time.Time
	for retry.Sleep(ctx, reportInterval) == nil {
		h := m.reportHint()
		if h.Value != stored || stored != "" && !time.Now().Before(refreshAt) {
			request, cancel := context.WithTimeout(ctx, m.member.Config().Timing.RequestTimeout)
			err := claimlog.CurrentHints(m.member.Log).PutHint(request, h)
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
		case <-m.reportChanged:
		case <-time.After(m.member.Config().Timing.TTL / 8): // The probation may have ended.
		}
	}
}

func (m *shardMember) reportHint() hint.Hint {
	h := hint.Hint{Scope: reportScope, Key: m.Self().String(), TTL: reportTTL}
	r := storedReport{Report: m.health.Report(), Address: m.address}
	r.Probation = m.member.OnProbation()
	if r.Probation {
		h.TTL = m.member.Config().Timing.TTL
	}
	if !r.Normal() {
		value, _ := json.Marshal(r) // Strings and numbers cannot fail.
		h.Value = string(value)
	}
	return h
}

func (m *shardMember) onHint(scope, _ string) {
	if scope == requestScope {
		m.requested.Notify()
	}
}

// obeyRequests applies the operators' requests to this member.
func (m *shardMember) obeyRequests() {
	ctx := m.member.Closing()
	for {
		select {
		case <-ctx.Done():
			return
		case <-m.requested:
		}
		values, _ := claimlog.CurrentHints(m.member.Log).Hints(ctx, requestScope) // A reopened log signals its requests again.
		for _, value := range values {
			r, valid := shardset.DecodeRequest(value, m.Size())
			switch {
			case !valid || r.Member != m.Self().String():
			case r.Drain:
				m.Drain()
			case m.member.Holds(m.slot(r.Shard), r.Token):
				m.health.Move(r.Shard)
			}
		}
	}
}
