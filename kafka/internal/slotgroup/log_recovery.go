package slotgroup

import (
	"context"
	"encoding/hex"
	"fmt"

	"github.com/tenure-go/tenure/kafka/internal/claimlog"
)

// recoverLogLoop replaces the claims log whenever it is truncated, recreated or unreadable. Tenures are
// Suspect until a new log is open, whatever the proofs say. They are then lost and claimed again with
// higher tokens.
func (m *Member) recoverLogLoop(ctx context.Context) {
	for {
		m.mu.Lock()
		log := m.log
		m.mu.Unlock()
		select {
		case <-ctx.Done():
			return
		case <-log.Done:
		}
		known, cause := log.Failure()
		if ctx.Err() != nil {
			return
		}
		m.suspendTenures(cause)
		log.Close()
		log = m.ReopenLog(ctx, known, cause, m.onLogRecord)
		if log == nil {
			return
		}
		m.replaceLog(log, cause)
	}
}

func (m *Member) suspendTenures(cause error) {
	m.confirmMu.Lock()
	defer m.confirmMu.Unlock()
	m.mu.Lock()
	m.log, m.logErr = nil, cause
	grants := m.grants()
	m.mu.Unlock()
	for _, g := range grants {
		g.driver.Doubt(cause)
	}
	m.wakeWatchers()
}

// replaceLog installs a reopened log, and ends the tenures of the old one.
func (m *Member) replaceLog(log *claimlog.Log, cause error) {
	m.mu.Lock()
	m.setLog(log)
	grants := m.grants()
	m.mu.Unlock()
	for _, g := range grants {
		if g.log != log {
			m.lose(g, fmt.Errorf("%w: %w", ErrTokenObsolete, cause))
		}
	}
	m.wakeWatchers()
	m.reconcileNow.Notify()
}

// Log returns the open claims log, or an error while it is being reopened.
func (m *Member) Log() (*claimlog.Log, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.log == nil {
		return nil, fmt.Errorf("the claims log is being reopened: %w", m.logErr)
	}
	return m.log, nil
}

// setLog installs an open log. The caller holds mu.
func (m *Member) setLog(l *claimlog.Log) {
	m.log, m.logErr = l, nil
	_, _ = hex.Decode(m.topicID[:], []byte(l.TopicID))
}
