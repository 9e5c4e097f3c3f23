package lockqueue

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/tenure-go/tenure/internal/hookutil"
	"github.com/tenure-go/tenure/ownership"
)

// Close drains the tenures, removes the requests and leaves the session's group. If work outlasts ctx or Timing.Drain,
// its requests stay until the session expires, which is after the work's safe deadline.
func (m *Member) Close(ctx context.Context) error {
	m.mu.Lock()
	first := m.closing.Err() == nil
	m.beginClosing(ownership.ErrClosed) // No request is made or granted after this.
	m.mu.Unlock()
	if !first {
		select {
		case <-m.closed:
			return m.closeErr
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
	// Stop the renewals even if a hook panics, or this process would keep its names for ever.
	defer close(m.closed)
	defer m.endBackground()
	m.closeErr = m.close(ctx)
	return m.closeErr
}

func (m *Member) close(ctx context.Context) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	timeout := time.AfterFunc(m.timing.Drain, func() {
		cancel(fmt.Errorf("after Timing.Drain = %v", m.timing.Drain))
	})
	defer timeout.Stop()

	for _, r := range m.grantedRequests() {
		r.driver.Drain(ownership.ErrClosed, m.timing.Drain)
	}
	stopReport := hookutil.ReportSlowClose(m.cfg.Hooks, m.timing.Drain, m.workingTenures)
	m.awaitRequests(ctx) // Renewals continue, so the names stay here.
	stopReport()
	working := m.grantedRequests()
	var err error
	if len(working) > 0 {
		err = fmt.Errorf("%d tenures, including %s (token %d), have not been released: %w; they stay with this process until its session ends",
			len(working), working[0].resource, working[0].token, ownership.ErrDraining)
	} else {
		m.removals.flushUntilFailure(ctx)
	}
	m.stopSessions()
	<-m.sessionsDone

	m.mu.Lock()
	s := m.session
	m.session = nil
	m.down = ownership.ErrClosed
	m.mu.Unlock()
	if s != nil {
		if len(working) == 0 {
			err = m.closeSession(ctx, s)
		}
		m.reportSession(ownership.SessionEvent{Session: s.member.Group, Cause: err})
	} else if err == nil && m.removals.pending() {
		err = fmt.Errorf("released names may stay in the claims log until their session has expired: %w", ownership.ErrUnknown)
	}
	for _, r := range working {
		r.driver.Abandon(errClosedUnknown)
	}
	m.disconnect()
	return err
}

func (m *Member) grantedRequests() []*Request {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.Collect(maps.Values(m.granted))
}

func (m *Member) workingTenures() (tenures []*ownership.Tenure) {
	for _, r := range m.grantedRequests() {
		tenures = append(tenures, r.driver.Tenure())
	}
	return tenures
}

// awaitRequests waits until every request is withdrawn, or until ctx ends.
func (m *Member) awaitRequests(ctx context.Context) {
	for ctx.Err() == nil {
		m.mu.Lock()
		left := len(m.requests)
		changed := m.changed.Next()
		m.mu.Unlock()
		if left == 0 {
			return
		}
		select {
		case <-changed:
		case <-ctx.Done():
		}
	}
}
