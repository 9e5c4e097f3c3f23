package lockqueue

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/tenure-go/tenure/internal/adapter/ctxutil"
	"github.com/tenure-go/tenure/ownership"
)

var (
	errBrokersSlow = errors.New("the brokers have not answered")
	errRemovalLate = errors.New("the brokers have not confirmed the removal of an earlier request of this process")
)

// gaveUp returns the error of an Acquire whose context has ended while other calls wait.
func (m *Member) gaveUp(ctx context.Context, resource string) error {
	return ctxutil.WithCause(ctx, m.whyWaiting(resource, true))
}

// whyWaiting says what a call for a resource is waiting for. A failure of the session comes before a holder, which may be out of
// date. queued says that the call has waited behind others. Otherwise a request of this process that is about to be granted is
// the call's own, and the resource was not busy.
func (m *Member) whyWaiting(resource string, queued bool) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	s := m.session
	if s == nil {
		return fmt.Errorf("this process has no session: %w", m.down)
	}
	if failure := cmp.Or(m.notReady, s.renewErr); failure != nil {
		return failure
	}
	head, _, _ := s.log.Head(resource)
	held := &ownership.HeldError{Holder: s.log.Holder(resource, resource).Holder}
	own := m.requests[head.Attempt]
	switch {
	case m.removals.Delay() >= m.timing.RequestTimeout:
		return errRemovalLate
	case held.Holder.Vacant() || m.waiting[own] && !queued:
		return errBrokersSlow
	}
	return held
}
