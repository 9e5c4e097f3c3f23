package slotgroup

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/tenure-go/tenure/internal/adapter/ctxutil"
	"github.com/tenure-go/tenure/internal/adapter/readyprobe"
	"github.com/tenure-go/tenure/internal/base/retry"
	"github.com/tenure-go/tenure/internal/base/wake"
	"github.com/tenure-go/tenure/kafka/internal/kclient"
	"github.com/tenure-go/tenure/kafka/internal/membership"
	"github.com/tenure-go/tenure/kafka/internal/mode"
	"github.com/tenure-go/tenure/ownership"
)

// Close drains the tenures and leaves the group. If work outlasts ctx or Timing.Drain, the slots stay with this member
// until its session expires. The work's safe deadline has passed by then, so the next owner does not overlap with it.
func (m *Member) Close(ctx context.Context) error {
	return m.CloseWith(ctx, mode.CloseSteps{Working: m.working, Drain: m.drainAll, EndSession: m.endLastSession, Disconnect: m.disconnect})
}

func (m *Member) working() (drivers []*ownership.Driver) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, g := range m.grants() {
		drivers = append(drivers, g.driver)
	}
	return drivers
}

func (m *Member) drainAll(ctx context.Context) (working []*ownership.Driver, _ error) {
	m.mu.Lock()
	grants := m.grants()
	m.mu.Unlock()
	for _, g := range grants {
		m.drain(g, ownership.ErrClosed, m.timing.Drain)
	}
	var unpublished []*Grant
	for _, g := range grants {
		freed := g.driver.Freed()
		select {
		case <-freed:
		case <-ctx.Done():
		}
		switch {
		case wake.IsClosed(freed):
		case wake.IsClosed(g.workEnded):
			unpublished = append(unpublished, g)
		default:
			working = append(working, g.driver)
		}
	}
	if len(unpublished) > 0 {
		return working, fmt.Errorf("the end of %d tenures, including %s (token %d), may be missing from the claims log: %w",
			len(unpublished), unpublished[0].resource, unpublished[0].token, ownership.ErrUnknown)
	}
	return working, nil
}

func (m *Member) endLastSession(ctx context.Context, workEnded bool, err error) error {
	m.stopHeartbeats()
	<-m.heartbeatsDone
	<-m.probationDone
	m.stopQuarantine(ctx)

	m.stopJoining(ctx)

	// Stop the client before unblocking its callbacks, or it would rejoin and give up slots that are in use.
	m.stopClient(ownership.ErrClosed)
	close(m.clientStopped)
	m.cl.Close()
	readyprobe.Set(m.cfg.Probes, m.owner, readyprobe.Condition{})
	member, generation := m.cl.GroupMetadata()
	if workEnded && member != "" {
		m.expireOffset(ctx, membership.Member{Group: m.cfg.Group, ID: member, Generation: generation})
		err = errors.Join(err, m.leaveGroup(ctx, member))
	}
	if err == nil && member != "" && m.role.Shards {
		m.announceRebalance(ctx, generation)
	}
	if err == nil {
		m.probation.End(ctx)
	}
	if err == nil && member != "" {
		m.removeOffset(ctx)
	}
	m.mu.Lock()
	session := m.session.member
	m.session.member = ""
	m.mu.Unlock()
	if session != "" {
		m.ReportSession(ownership.SessionEvent{Session: session, Cause: err})
	}
	return err
}

// stopJoining prevents further JoinGroup requests, and waits briefly for the member id that a first one returns. Without that id
// the member cannot leave, and the group's next rebalance would wait for it for a whole session timeout (KIP-394).
func (m *Member) stopJoining(ctx context.Context) {
	m.mu.Lock()
	m.session.stopping = true
	joining := m.session.syncing && !m.session.excluded
	left := m.clock.Until(m.session.joinSent.Add(m.Timeout().Next()))
	m.mu.Unlock()
	if !joining {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, left)
	defer cancel()
	for ctx.Err() == nil {
		if member, _ := m.cl.GroupMetadata(); member != "" {
			return
		}
		_ = retry.Sleep(ctx, 5*time.Millisecond) // kgo has no hook for that response.
	}
}

func (m *Member) disconnect() {
	m.lines.Wait()
	m.Wait()
	if m.log != nil { // Every goroutine that sets it has ended.
		m.log.Close()
	}
	if m.renewals != nil {
		m.renewals.Close()
	}
}

// leaveGroup sends LeaveGroup on the client of the renewals. The group client would first wait for a rebalance in
// progress, which lasts as long as the slowest member drains.
func (m *Member) leaveGroup(ctx context.Context, member string) error {
	ctx, cancel := m.Timeout().Requests(ctx, 3) // The first broker may not respond.
	defer cancel()
	_, err := membership.Leave(ctx, m.renewals.Client(), m.cfg.Group, member)
	if err != nil {
		return fmt.Errorf("leaving the group (member %s expires with its session): %w: %w", member, ownership.ErrUnknown, kclient.WithRemedy(ctxutil.WithCause(ctx, err)))
	}
	return nil
}

// expireOffset is for a group that keeps other consumers, where only a member can commit. It delays the handover, so its
// timeout is short.
func (m *Member) expireOffset(ctx context.Context, self membership.Member) {
	log, err := m.Log()
	if err != nil || m.mapping.Slots > 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, m.timing.RequestTimeout/4)
	defer cancel()
	_ = membership.ExpireOffset(ctx, log.Coordinator(self.Group), self, m.claimsOffset())
}

// removeOffset removes the offset of the proofs, after the last append.
func (m *Member) removeOffset(ctx context.Context) {
	log, err := m.Log()
	if err != nil {
		return
	}
	ctx, cancel := m.Timeout().Request(ctx)
	defer cancel()
	membership.RemoveOffset(ctx, log.Coordinator(m.cfg.Group), m.cfg.Group, m.claimsOffset())
}
