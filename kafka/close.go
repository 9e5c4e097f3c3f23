package kafka

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/tenure-go/tenure/internal/ctxutil"
	"github.com/tenure-go/tenure/internal/hookutil"
	"github.com/tenure-go/tenure/internal/wake"
	"github.com/tenure-go/tenure/kafka/internal/kclient"
	"github.com/tenure-go/tenure/kafka/internal/membership"
	"github.com/tenure-go/tenure/ownership"
)

// Close implements [ownership.Ownership]. Work can still commit while it drains. When all work has ended,
// Close leaves the group, so other members take over at once. If work outlasts ctx or Timing.Drain, Close
// does not leave: the resources then move when the session expires, which is after the work's safe deadline.
func (o *Ownership) Close(ctx context.Context) error {
	if !o.isOpen() {
		return nil // New failed.
	}
	if ctx == nil {
		return fmt.Errorf("closing: %w", ctxutil.ErrNil)
	}
	if o.queue != nil {
		if err := o.queue.Close(ctx); err != nil {
			return fmt.Errorf("closing: %w", err)
		}
		return nil
	}
	o.mu.Lock()
	if o.closeCalled {
		o.mu.Unlock()
		select {
		case <-o.closed:
			return o.closeErr
		case <-ctx.Done():
			return fmt.Errorf("closing: %w", context.Cause(ctx))
		}
	}
	o.closeCalled = true
	o.mu.Unlock()
	// Stop the heartbeats even if a hook panics, or this process would keep its slots for ever.
	defer close(o.closed)
	defer o.endBackground()
	if err := o.close(ctx); err != nil {
		o.closeErr = fmt.Errorf("closing: %w", err)
	}
	return o.closeErr
}

func (o *Ownership) close(caller context.Context) error {
	ctx, cancel := context.WithCancelCause(caller)
	defer cancel(nil)
	timeout := time.AfterFunc(o.timing.Drain, func() {
		cancel(fmt.Errorf("after Timing.Drain = %v", o.timing.Drain))
	})
	defer timeout.Stop()

	o.beginClosing(ownership.ErrClosed) // No grant is created after this.
	o.mu.Lock()
	grants := o.grants()
	o.mu.Unlock()
	for _, g := range grants {
		o.drain(g, ownership.ErrClosed)
	}
	stopReport := hookutil.ReportSlowClose(o.hooks, o.timing.Drain, func() []*ownership.Tenure { return workingTenures(grants) })
	working, unpublished := drainGrants(ctx, grants) // Heartbeats continue, so the slots stay here.
	stopReport()
	err := drainError(working, unpublished)
	if err == nil {
		ctx = caller // Work that used up Timing.Drain must not keep the member from leaving.
	}
	o.stopHeartbeats()
	<-o.heartbeatsDone
	<-o.probationDone

	// Stop the client before unblocking its callbacks, or it would rejoin and give up slots that are in use.
	o.stopClient(ownership.ErrClosed)
	close(o.clientStopped)
	o.cl.Close()
	member, generation := o.cl.GroupMetadata()
	if len(working) == 0 && member != "" {
		o.expireOffset(ctx, membership.Member{Group: o.cfg.Group, ID: member, Generation: generation})
		err = errors.Join(err, o.leaveGroup(ctx, member))
	}
	if err == nil && member != "" && o.cfg.shardSet {
		o.announceRebalance(ctx, generation)
	}
	if err == nil {
		o.probation.End(ctx)
	}
	if err == nil && member != "" {
		o.removeOffset(ctx)
	}
	o.mu.Lock()
	session := o.session.member
	o.session.member = ""
	o.mu.Unlock()
	if session != "" {
		o.reportSession(ownership.SessionEvent{Session: session, Cause: err})
	}

	o.endBackground()
	for _, g := range working {
		g.driver.Abandon(errClosedUnknown)
	}
	o.goroutines.Wait()
	if o.log != nil { // Every goroutine that sets it has ended.
		o.log.Close()
	}
	return err
}

// drainGrants waits until each grant's work has ended and its end is published. It returns the grants that
// are still working or unpublished when ctx ends.
func drainGrants(ctx context.Context, grants []*grant) (working, unpublished []*grant) {
	for _, g := range grants {
		freed := g.driver.Freed()
		select {
		case <-freed:
			continue
		case <-ctx.Done():
		}
		switch {
		case wake.IsClosed(freed):
		case wake.IsClosed(g.workEnded):
			unpublished = append(unpublished, g)
		default:
			working = append(working, g)
		}
	}
	return working, unpublished
}

func workingTenures(grants []*grant) (tenures []*ownership.Tenure) {
	for _, g := range grants {
		if !wake.IsClosed(g.workEnded) && !wake.IsClosed(g.driver.Freed()) {
			tenures = append(tenures, g.driver.Tenure())
		}
	}
	return tenures
}

func drainError(working, unpublished []*grant) error {
	var errs []error
	if len(working) > 0 {
		errs = append(errs, fmt.Errorf("%d tenures, including %s (token %d), have not been released: %w; their slots stay with this member until its session ends",
			len(working), working[0].resource, working[0].token, ownership.ErrDraining))
	}
	if len(unpublished) > 0 {
		errs = append(errs, fmt.Errorf("the end of %d tenures, including %s (token %d), may be missing from the claims log: %w",
			len(unpublished), unpublished[0].resource, unpublished[0].token, ownership.ErrUnknown))
	}
	return errors.Join(errs...)
}

// leaveGroup sends LeaveGroup on a new client. The group client would first wait for a rebalance in
// progress, which lasts as long as the slowest member drains.
func (o *Ownership) leaveGroup(ctx context.Context, member string) error {
	ctx, cancel := context.WithTimeout(ctx, 3*o.timing.RequestTimeout) // The first broker may not respond.
	defer cancel()
	cl, err := kclient.New(o.timing.RequestTimeout, o.opts)
	if err == nil {
		defer cl.Close()
		err = membership.Leave(ctx, cl, o.cfg.Group, member)
	}
	if err != nil {
		return fmt.Errorf("leaving the group (member %s expires with its session): %w: %w", member, ownership.ErrUnknown, kclient.WithRemedy(err))
	}
	return nil
}

// expireOffset is for a group that keeps other consumers, where only a member can commit. It delays the handover, so its
// timeout is short.
func (o *Ownership) expireOffset(ctx context.Context, self membership.Member) {
	log, err := o.currentLog()
	if err != nil || o.cfg.Slots > 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, o.timing.RequestTimeout/4)
	defer cancel()
	_ = membership.ExpireOffset(ctx, log.Coordinator(self.Group), self, o.claimsOffset())
}

// removeOffset removes the offset of the proofs, after the last append.
func (o *Ownership) removeOffset(ctx context.Context) {
	log, err := o.currentLog()
	if err != nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, o.timing.RequestTimeout)
	defer cancel()
	membership.RemoveOffset(ctx, log.Coordinator(o.cfg.Group), o.cfg.Group, o.claimsOffset())
}
