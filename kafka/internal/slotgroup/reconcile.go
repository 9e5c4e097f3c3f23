package slotgroup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/tenure-go/tenure/internal/adapter/ctxutil"
	"github.com/tenure-go/tenure/internal/base/retry"
	"github.com/tenure-go/tenure/kafka/internal/claimlog"
	"github.com/tenure-go/tenure/kafka/internal/txnclient"
	"github.com/tenure-go/tenure/ownership"
)

// claimTask is one resource in a batch of claims.
type claimTask struct {
	slot       *slot
	resource   *resourceState
	assignment uint64
}

func (m *Member) reconcileLoop(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-m.reconcileNow:
			began := time.Now()
			m.reconcile()
			// A pass holds mu while it visits every resource. Without a pause, each waiting call would trigger its own.
			if took := time.Since(began); took > time.Millisecond {
				_ = retry.Sleep(ctx, min(took, 50*time.Millisecond))
			}
		}
	}
}

// reconcile claims, in one batch, every resource that is assigned and wanted. It also releases grants
// that no caller wants and ends those that the log has superseded.
func (m *Member) reconcile() {
	var unwanted []*Grant
	batch, superseded := map[string]claimTask{}, map[*Grant]error{}
	m.mu.Lock()
	log, meta := m.log, m.session.meta
	canClaim := log != nil && m.Closing().Err() == nil && m.session.member != "" && !m.session.tracker.Overdue()
	for _, s := range m.slots {
		wantSlot := (m.subscribers > 0 || m.role.ClaimAll) && s.releasedIn != s.assignment
		for r := range s.resources {
			wanted := r.waiters > 0 || wantSlot && r.name == s.name
			switch g := r.grant; {
			case g == nil:
				if canClaim && wanted && s.assignment != 0 && !r.claiming && m.yielding[s.name] == 0 && m.canStart(s) {
					r.claiming = true
					batch[r.name] = claimTask{s, r, s.assignment}
				}
			case g.log == log && g.token < m.minToken:
				superseded[g] = fmt.Errorf("%w: token %d is below the log's new base, %d", ErrTokenObsolete, g.token, m.minToken)
			case g.superseded != nil:
				superseded[g] = g.superseded
			case !wanted && g.discard():
				unwanted = append(unwanted, g)
			}
		}
	}
	if m.session.assigned && slices.Contains(slices.Collect(maps.Values(m.yielding)), yieldRequested) {
		m.cl.ForceRebalance()
	}
	m.mu.Unlock()
	for g, cause := range superseded {
		m.lose(g, cause)
	}
	for _, g := range unwanted {
		_ = g.Tenure().Release(ctxutil.Cancelled)
	}
	if len(batch) > 0 {
		m.Go(func() { m.claim(log, meta, batch) })
	}
}

// canStart reports whether the member stays, a shard's earlier work has returned, and its backoff has passed. The caller
// holds mu.
func (m *Member) canStart(s *slot) bool {
	return m.role.Health == nil || m.shards.leaving == nil && m.role.Health.MayClaim(m.numbers.of(s.topic, s.partition))
}

// claim appends a batch of claims and creates a grant for each that is read back while still valid.
func (m *Member) claim(log *claimlog.Log, meta txnclient.GroupMeta, batch map[string]claimTask) {
	began := m.clock.Now()
	ctx, cancel := m.Timeout().Requests(m.Closing(), 4)
	granted, err := log.Claim(ctx, m.owner, meta.Member, meta.Generation, slices.Sorted(maps.Keys(batch)))
	cancel()
	read := m.clock.Now()
	m.noteHandovers(log, granted, batch)

	var orphaned []string
	m.mu.Lock()
	for _, c := range granted {
		t := batch[c.Resource]
		delete(batch, c.Resource)
		t.resource.claiming, t.resource.failures, t.resource.claimErr = false, 0, nil
		if t.slot.assignment == t.assignment && log == m.log && m.Closing().Err() == nil {
			t.resource.grant = m.newGrant(t, c, log, began, read)
			m.heartbeatNow.Notify()
		} else {
			orphaned = append(orphaned, c.Resource)
			m.prune(t.slot, c.Resource)
		}
	}
	m.mu.Unlock()
	if len(orphaned) > 0 {
		m.reportClaim(ownership.ClaimEvent{Resources: orphaned, Outcome: ownership.NotApplied, Err: cmp.Or(context.Cause(m.Closing()), ErrNotAssigned)}, began)
	}
	if len(batch) > 0 {
		m.claimFailed(batch, began, err)
	}
	m.reconcileNow.Notify()
}

// claimFailed reports failed claims to waiters and hooks, and allows a retry after a delay.
func (m *Member) claimFailed(batch map[string]claimTask, began time.Time, err error) {
	if m.Closing().Err() != nil { // Close has interrupted the claims, and an orphaned claim is harmless.
		return
	}
	outcome := ownership.NotApplied
	if errors.Is(err, ownership.ErrUnknown) {
		outcome = ownership.Unknown
	}
	m.reportClaim(ownership.ClaimEvent{Resources: slices.Sorted(maps.Keys(batch)), Outcome: outcome, Err: err}, began)
	for name, t := range batch {
		m.mu.Lock()
		t.resource.failures++
		t.resource.claimErr = err
		t.resource.changed.Notify()
		e := ownership.TroubleEvent{Kind: ownership.TroubleOutage, Resource: name, Attempt: t.resource.failures, Waited: m.clock.Now().Sub(began), Err: err}
		m.mu.Unlock()
		m.ReportTrouble(e)
	}
	_ = retry.Sleep(m.Closing(), m.timing.RenewEvery/4)
	m.mu.Lock()
	defer m.mu.Unlock()
	for name, t := range batch {
		t.resource.claiming = false
		m.prune(t.slot, name)
	}
}

// onLogRecord compares each record of the claims log with this process's grants. The log's reader calls it.
func (m *Member) onLogRecord(c claimlog.Change) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if c.Raised {
		m.minToken = max(m.minToken, ownership.Token(c.Base))
		m.reconcileNow.Notify()
	}
	switch scope := c.HintScope(); {
	case scope == rebalanceScope:
		m.shards.announced = c.Hint
		m.followRebalanceHint()
	case scope == restartScope && c.NewHint && m.probation != nil && !strings.HasSuffix(c.Key, m.owner.String()):
		m.probation.Notice()
	case scope == ReportScope:
		m.reportsChanged.Notify()
	case scope != "" && m.role.Hint != nil:
		m.role.Hint(scope, c.HintKey())
	}
	if c.Kind == claimlog.KindRevoke {
		m.onRevocation(c.Record)
		m.watchers.Wake(m.slotOf(c.Resource))
	}
	if c.Kind != claimlog.KindStatus {
		return
	}
	switch g := m.grantFor(c.Resource); {
	case g == nil:
	case c.Token < g.token && g.wasHeld():
		m.statusQueue.Add(g.status(true), nil) // Compaction would keep the delayed record instead of ours.
	case c.Token > g.token && c.Held:
		// Another process holds a higher token, so the group's exclusivity was violated.
		g.superseded = fmt.Errorf("%w: the claims log shows %s as the holder with token %d", ownership.ErrRefused, c.Owner, c.Token)
		m.reconcileNow.Notify()
	}
	m.watchers.Wake(m.slotOf(c.Resource))
}
