package slotgroup

import (
	"time"

	"github.com/tenure-go/tenure/internal/base/retry"
	"github.com/tenure-go/tenure/ownership"
)

// startPrepare runs the prepare callback in the background until it succeeds or the grant ends.
// The caller holds mu.
func (m *Member) startPrepare(g *Grant) {
	g.readiness = preparing
	m.Go(func() {
		began, backoff := m.clock.Now(), retry.Backoff{Min: 50 * time.Millisecond, Max: m.timing.RequestTimeout}
		for try := 1; g.ctx.Err() == nil; try++ {
			switch err := m.role.Prepare(g.ctx, g); {
			case g.ctx.Err() != nil:
			case err == nil:
				m.markPrepared(g)
				return
			default:
				m.ReportTrouble(ownership.TroubleEvent{Kind: ownership.TroubleOutage, Resource: g.resource, Attempt: try, Waited: m.clock.Now().Sub(began), Err: err})
				_ = backoff.Wait(g.ctx)
			}
		}
	})
}

// markPrepared lets proofs confirm g, including the last one if it is recent enough.
func (m *Member) markPrepared(g *Grant) {
	m.confirmMu.Lock()
	defer m.confirmMu.Unlock()
	m.mu.Lock()
	g.readiness = prepared
	covered := m.proofCovers(g) && !m.session.lapsed
	safe, end := m.deadlines()
	m.mu.Unlock()
	if covered {
		m.confirm(g, safe, end)
	}
	m.heartbeatNow.Notify()
}

// Revalidate makes the tenure Suspect until membership is proven again and the prepare callback has run
// again, in that order. A fenced producer uses it: if a newer owner exists the proof fails, so this
// process does not take the transactional id back from it.
func (g *Grant) Revalidate(cause error) {
	m := g.m
	m.confirmMu.Lock()
	defer m.confirmMu.Unlock()
	m.mu.Lock()
	if g.readiness == prepared && m.role.Prepare != nil {
		g.readiness = needsProof
	}
	g.proveAfter = m.clock.Now()
	m.mu.Unlock()
	g.driver.Doubt(cause)
	m.heartbeatNow.Notify()
}

// prepareRevalidated prepares the grants that were waiting for the proof that just succeeded.
func (m *Member) prepareRevalidated() {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, g := range m.grants() {
		if g.readiness == needsProof && !m.session.lastProven.Before(g.proveAfter) {
			m.startPrepare(g)
		}
	}
}
