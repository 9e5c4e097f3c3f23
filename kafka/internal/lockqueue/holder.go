package lockqueue

import (
	"context"
	"fmt"

	"github.com/tenure-go/tenure/internal/adapter/ctxutil"
	"github.com/tenure-go/tenure/internal/base/wake"
	"github.com/tenure-go/tenure/kafka/internal/claimlog"
	"github.com/tenure-go/tenure/ownership"
)

// Holder reads the log to its end and returns the holder of a resource.
func (m *Member) Holder(ctx context.Context, resource string) (ownership.Holder, error) {
	log, err := m.Log()
	if err == nil {
		err = log.Sync(ctx)
	}
	if err != nil {
		return ownership.Holder{}, ctxutil.WithCause(ctx, err)
	}
	return m.liveHolder(ctx, log, resource)
}

// liveHolder returns the holder after it has removed the earliest requests that hold nothing: those that this process
// has withdrawn, and those of ended sessions. If a session cannot be checked, it counts as alive.
func (m *Member) liveHolder(ctx context.Context, log *claimlog.Log, resource string) (ownership.Holder, error) {
	for {
		m.mu.Lock()
		head, _, ok := log.Head(resource)
		h := log.Holder(resource, resource).Holder
		wanted := m.requests[head.Attempt] != nil
		m.mu.Unlock()
		switch {
		case ok && log.Queued() && head.Token != h.Token: // The reader has moved on meanwhile.
		case !ok || wanted:
			return h, nil
		case head.Owner == m.owner:
			if err := m.removals.Flush(ctx, claimlog.RequestKey(head.Attempt)); err != nil {
				return ownership.Holder{}, err
			}
		default:
			removed, _ := m.removeEnded(ctx, log, []string{head.Session})
			if !removed {
				return h, nil
			}
		}
		if ctx.Err() != nil || wake.IsClosed(log.Done) {
			return ownership.Holder{}, ctxutil.WithCause(ctx, claimlog.ErrLogInvalid)
		}
	}
}

// WatchedHolder is Holder if fresh is set, and otherwise sends no request.
func (m *Member) WatchedHolder(ctx context.Context, resource string, fresh bool) (ownership.Holder, error) {
	if !fresh {
		return m.knownHolder(resource)
	}
	ctx, cancel := m.Timeout().Requests(ctx, 2)
	defer cancel()
	return m.Holder(ctx, resource)
}

// knownHolder returns the holder according to the records read so far, or an error if they may be out of date.
func (m *Member) knownHolder(resource string) (ownership.Holder, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	s, failure := m.session, m.down
	if s != nil {
		safe, _ := m.deadlines(s)
		if s.renewErr == nil || m.clock.Now().Before(safe) {
			return s.log.Holder(resource, resource).Holder, nil
		}
		failure = s.renewErr
	}
	return ownership.Holder{}, fmt.Errorf("disconnected from the brokers, so the holder may be out of date: %v", failure)
}

// Changed returns a channel that is closed when the result of WatchedHolder may have changed.
func (m *Member) Changed(resource string) <-chan struct{} {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.watchers.Next(resource)
}

// wakeAll wakes every call after a renewal, or a change of the session, log or mode. The caller holds mu.
func (m *Member) wakeAll() {
	m.changed.Notify()
	for r := range m.waiting {
		r.changed.Notify()
	}
	m.watchers.WakeAll()
}
