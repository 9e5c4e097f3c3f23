package kafka

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tenure-go/tenure/ownership"
)

// Close implements [ownership.Ownership]. When all work has ended, and the log says
// so, it leaves the group, so that others need not wait. If work goes on past ctx or
// Timing.Drain it does not leave: the group then keeps the slots until the session
// has run out, which is after the deadlines that the work was told.
func (o *Ownership) Close(ctx context.Context) error {
	if o == nil || o.cl == nil {
		return nil // New failed, so nothing is open
	}
	if ctx == nil {
		return fmt.Errorf("closing: %w", errNilContext)
	}
	o.mu.Lock()
	if o.shut {
		o.mu.Unlock()
		select {
		case <-o.closed:
			return o.closeErr
		case <-ctx.Done():
			return fmt.Errorf("closing: %w", context.Cause(ctx))
		}
	}
	o.shut = true
	o.mu.Unlock()
	// A hook of the user's that panics in here passes through. Proofs end all the
	// same: a process that has closed must not hold for ever.
	defer close(o.closed)
	defer o.endBackground()
	if err := o.close(ctx); err != nil {
		o.closeErr = fmt.Errorf("closing: %w", err)
	}
	return o.closeErr
}

func (o *Ownership) close(ctx context.Context) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	timeout := time.AfterFunc(o.timing.Drain, func() {
		cancel(fmt.Errorf("after Timing.Drain = %v", o.timing.Drain))
	})
	defer timeout.Stop()

	o.beginClosing(ownership.ErrClosed) // no grant is made from here on
	o.mu.Lock()
	grants := o.grants()
	o.mu.Unlock()
	for _, g := range grants {
		o.endTenure(g, ownership.ErrClosed)
	}
	working, leaving := drainGrants(ctx, grants) // while it is proven, so that nobody is let in
	err := leftovers(working, leaving)
	o.proving()
	<-o.proved

	// The client first: a callback that waits for work lets it join again, and the group
	// would give the slot away.
	o.stopClient(ownership.ErrClosed)
	close(o.killed)
	o.cl.Close()
	member, _ := o.cl.GroupMetadata()
	if len(working) == 0 && member != "" {
		err = errors.Join(err, o.leaveGroup(ctx, member))
	}
	o.mu.Lock()
	pinned := o.session.member
	o.session.member = ""
	o.mu.Unlock()
	if pinned != "" {
		o.tell(ownership.SessionEvent{Session: pinned, Cause: err})
	}

	// What is still open ends here, whatever the network does.
	o.endBackground()
	for _, g := range working {
		g.driver.Abandon(errClosedUnknown)
	}
	o.goroutines.Wait()
	if o.log != nil { // nobody changes it any more
		o.log.close()
	}
	return err
}

// drainGrants waits until the work of all grants has ended and the log says so, and
// returns those of which the one or the other is not so when ctx ends.
func drainGrants(ctx context.Context, grants []*grant) (working, leaving []*grant) {
	for _, g := range grants {
		freed := g.driver.Freed()
		select {
		case <-freed:
			continue
		case <-ctx.Done():
		}
		switch {
		case isClosed(freed):
		case isClosed(g.leaving):
			leaving = append(leaving, g)
		default:
			working = append(working, g)
		}
	}
	return working, leaving
}

func leftovers(working, leaving []*grant) error {
	var faults []error
	if len(working) > 0 {
		faults = append(faults, fmt.Errorf("%d tenures, %s (token %d) among them, have not been released: %w; their slots stay with this member until its session ends",
			len(working), working[0].resource, working[0].token, ownership.ErrDraining))
	}
	if len(leaving) > 0 {
		faults = append(faults, fmt.Errorf("that %d tenures, %s (token %d) among them, have ended may not be in the claims log: %w",
			len(leaving), leaving[0].resource, leaving[0].token, ownership.ErrUnknown))
	}
	return errors.Join(faults...)
}

// leaveGroup takes the member out of the group. The member's own client is closed
// already: it would wait for a rebalance that is under way, which can take as long as
// the slowest member drains.
func (o *Ownership) leaveGroup(ctx context.Context, member string) error {
	ctx, cancel := context.WithTimeout(ctx, 3*o.timing.RequestTimeout) // the first broker that is asked can be silent
	defer cancel()
	cl, err := newClient(o.timing.RequestTimeout, o.opts)
	if err == nil {
		defer cl.Close()
		req := kmsg.NewPtrLeaveGroupRequest()
		req.Group, req.MemberID = o.cfg.Group, member
		m := kmsg.NewLeaveGroupRequestMember()
		m.MemberID = member
		req.Members = append(req.Members, m)
		var resp *kmsg.LeaveGroupResponse
		if resp, err = req.RequestWith(ctx, cl); err == nil {
			code := resp.ErrorCode
			if len(resp.Members) == 1 && code == 0 {
				code = resp.Members[0].ErrorCode
			}
			if err = kerr.ErrorForCode(code); errors.Is(err, kerr.UnknownMemberID) {
				err = nil // out already
			}
		}
	}
	if err != nil {
		return fmt.Errorf("leaving the group, which member %s does by itself when its session ends: %w: %w", member, ownership.ErrUnknown, explain(err))
	}
	return nil
}

var errClosedUnknown = fmt.Errorf("%w before the request completed: %w", ownership.ErrClosed, ownership.ErrUnknown)
