package lockqueue

import (
	"context"
	"errors"
	"fmt"

	"github.com/tenure-go/tenure/internal/adapter/sessionfile"
	"github.com/tenure-go/tenure/internal/base/retry"
	"github.com/tenure-go/tenure/kafka/internal/claimlog"
	"github.com/tenure-go/tenure/ownership"
)

var (
	errOvertaken = errors.New("compaction removed records that this process had not read, so the request is made again")
	errRemoved   = fmt.Errorf("%w: another process removed the request from the claims log", ownership.ErrRefused)
)

// onChange compares a record with this process's requests. The log's reader calls it, so it must not block.
func (m *Member) onChange(c claimlog.Change) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.log == nil {
		return // The log is still being opened.
	}
	switch c.Kind {
	case claimlog.KindRequest:
		m.onRequest(c)
	case claimlog.KindRevocation:
		if c.Owner == m.owner {
			m.end(m.requests[c.Attempt], ownership.ErrRevoked)
			m.removals.Add(claimlog.RevocationKey(c.Attempt), nil)
		}
		m.watchers.Wake(c.Resource)
	case claimlog.KindTombstone:
		m.end(m.requests[c.Removed.Attempt], errRemoved)
		m.watchers.Wake(c.Removed.Resource)
	case claimlog.KindStatus:
		m.watchers.Wake(c.Resource) // The holder has slots, and the queue mode has not started.
	case claimlog.KindQueueReady:
		m.notReady = nil
		m.wakeAll()
	}
	if c.HintScope() == sessionfile.ExitScope && c.Hint != "" {
		m.monitorNow.Notify()
	}
	if next := m.requests[c.NewHead.Attempt]; next != nil {
		next.changed.Notify()
	}
	if c.Raised {
		base := ownership.Token(c.Base)
		cause := fmt.Errorf("the token is below the log's new base, %d, so the resource must be acquired again", base)
		lost := m.invalidate(cause, func(r *Request) bool { return r.token != 0 && r.token < base })
		m.Go(func() { lose(lost, cause) })
	}
}

// onRequest handles a request that was read. The caller holds mu.
func (m *Member) onRequest(c claimlog.Change) {
	m.watchers.Wake(c.NewHead.Resource)
	r := m.requests[c.Attempt]
	if r == nil {
		if c.Owner == m.owner { // It arrived after its caller had given up, perhaps after its tombstone.
			m.removals.Add(claimlog.RequestKey(c.Attempt), nil)
		}
		return
	}
	if r.token != 0 {
		return // A duplicate.
	}
	r.token = c.Granted
	r.latency = m.clock.Now().Sub(r.sent)
	r.changed.Notify()
	switch {
	case c.Gaps != r.gaps:
		r.invalidate(errOvertaken)
	case c.Ahead > MaxWaiters:
		r.invalidate(queueFull("the number of waiters", c.Ahead, MaxWaiters, "retry later, or let fewer callers wait for one name"))
	case c.Ahead == 0 && c.Names > MaxNames:
		r.invalidate(queueFull("the number of held names", c.Names, MaxNames, "release some, or divide the names among several groups"))
	}
}

func queueFull(what string, value, limit int, remedy string) error {
	return fmt.Errorf("%w: %w", ownership.ErrQueueFull, ownership.Invalid(what, value, fmt.Sprintf("must be at most %d", limit), remedy))
}

// end invalidates a request, which may be nil, and ends its tenure. Hooks must not block the reader, so they run on
// another goroutine. The caller holds mu.
func (m *Member) end(r *Request, cause error) {
	if r == nil {
		return
	}
	r.invalidate(cause)
	if r.driver != nil {
		m.Go(func() { r.driver.Lose(cause) })
	}
}

// reopenLog replaces a log that was truncated, recreated or unreadable. It returns nil if ctx ends first.
//
// The new log may lack the request of a holder that has not noticed yet. That holder's checks of the log fail, so it
// stops within logCheckValidity, and reopenLog waits that long.
func (m *Member) reopenLog(ctx context.Context, old *claimlog.Log) *claimlog.Log {
	known, cause := old.Failure()
	resume := m.clock.Now().Add(m.logCheckValidity())
	m.mu.Lock()
	m.log = nil
	m.down = cause
	m.wakeAll()
	m.mu.Unlock()
	old.Close()

	log := m.ReopenLog(ctx, known, cause, m.onChange)
	if log == nil {
		return nil
	}
	m.mu.Lock()
	m.log = log
	m.wakeAll()
	m.mu.Unlock()
	_ = retry.Sleep(ctx, m.clock.Until(resume)) // The caller handles cancellation.
	return log
}

// Log returns the claims log, or an error while it is being reopened.
func (m *Member) Log() (*claimlog.Log, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.log == nil {
		return nil, fmt.Errorf("the claims log is being reopened: %v", m.down)
	}
	return m.log, nil
}
