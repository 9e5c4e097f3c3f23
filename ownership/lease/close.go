package lease

import (
	"context"
	"errors"
	"fmt"

	"github.com/tenure-go/tenure/internal/adapter/ctxutil"
	"github.com/tenure-go/tenure/internal/adapter/hookutil"
	"github.com/tenure-go/tenure/internal/base/wake"
	"github.com/tenure-go/tenure/ownership"
)

// Close implements [ownership.Ownership]. It ends the tenures, waits for their work, releases the grants and then
// deletes the session. The session is renewed while work drains. If the work does not end in time, renewal stops
// and the session expires.
func (o *Ownership) Close(ctx context.Context) error {
	if o == nil || o.store == nil {
		return nil // New failed, so nothing is open
	}
	if ctx == nil {
		return fmt.Errorf("closing: %w", ctxutil.ErrNil)
	}
	o.mu.Lock()
	if o.stopped {
		o.mu.Unlock()
		select {
		case <-o.closed:
			return o.closeErr
		case <-ctx.Done():
			return fmt.Errorf("closing: %w", context.Cause(ctx))
		}
	}
	o.stopped = true
	o.mu.Unlock()
	// Deferred, so that renewal stops even if a user's hook panics.
	defer close(o.closed)
	defer o.endBackground()
	if err := o.close(ctx); err != nil {
		o.closeErr = fmt.Errorf("closing: %w", err)
	}
	o.entry.Close(o.closeErr == nil)
	return o.closeErr
}

func (o *Ownership) close(ctx context.Context) error {
	o.beginClosing(ownership.ErrClosed)
	ctx, stop := hookutil.LimitClose(ctx, o.timing, workingTenures(o.endTenures()))
	defer stop()
	settled := o.awaitIdle(ctx)
	grants := o.endTenures() // a claim that was in flight may have been applied
	stopReport := hookutil.ReportSlowClose(o.hooks, o.timing, func() []*ownership.Tenure { return workingTenures(grants) })
	working, releasing := drain(ctx, grants)
	stopReport()
	err := unreleasedError(working, releasing, settled)
	if s := o.sessions.current(); s != nil {
		close(s.stop)
		select {
		case <-s.done: // the delete needs the seq of a renewal in flight
		case <-ctx.Done():
		}
		if err == nil {
			err = o.endSession(ctx, s)
		}
		if err == nil {
			s.lose(ownership.ErrClosed)
		} else {
			s.lose(fmt.Errorf("%w: %w", ownership.ErrClosed, err))
		}
	}

	o.tickets.flush(ctx)
	o.unfinished.Close(ctx)

	// Cancel whatever is still in flight.
	open := fmt.Errorf("%w before its outcome was known: %w", ownership.ErrClosed, ownership.ErrUnknown)
	o.releases.close(o, open)
	o.endBackground()
	for _, g := range working {
		g.driver.Abandon(open)
	}
	o.awaitIdle(context.Background()) // calls that ctx did not wait for have ended with o.closing
	o.lines.Wait()
	o.goroutines.Wait()
	return err
}

// endTenures starts the drain of every tenure and returns the grants that have not been released.
func (o *Ownership) endTenures() []*grant {
	o.mu.Lock()
	var list []*grant
	for _, s := range o.reserved {
		if s.grant != nil {
			list = append(list, s.grant)
		}
	}
	o.mu.Unlock()
	for _, g := range list {
		g.driver.Drain(ownership.ErrClosed, o.timing.Drain)
	}
	return list
}

// awaitIdle waits until no API call or abandoned claim remains.
func (o *Ownership) awaitIdle(ctx context.Context) bool {
	o.mu.Lock()
	if o.calls == 0 && o.abandoned == 0 {
		o.mu.Unlock()
		return true
	}
	idle := make(chan struct{})
	o.idle = idle
	o.mu.Unlock()
	select {
	case <-idle:
		return true
	case <-ctx.Done():
		return false
	}
}

// drain waits until all grants are released. If ctx ends first, it returns the grants whose work still runs and
// those whose release is in flight.
func drain(ctx context.Context, grants []*grant) (working, releasing []*grant) {
	for _, g := range grants {
		freed := g.driver.Freed()
		select {
		case <-freed:
		case <-ctx.Done():
			select {
			case <-freed:
				continue
			default:
			}
			if g.releasing.Load() {
				releasing = append(releasing, g)
			} else {
				working = append(working, g)
			}
		}
	}
	return working, releasing
}

func workingTenures(grants []*grant) (tenures []*ownership.Tenure) {
	for _, g := range grants {
		if !g.releasing.Load() && !wake.IsClosed(g.driver.Freed()) {
			tenures = append(tenures, g.driver.Tenure())
		}
	}
	return tenures
}

// unreleasedError describes the grants that remain. The session must not be deleted while there are any.
func unreleasedError(working, releasing []*grant, settled bool) error {
	var errs []error
	if len(working) > 0 {
		errs = append(errs, fmt.Errorf("not released: %s: %w; the grants expire with the session", describeGrants(working), ownership.ErrDraining))
	}
	if len(releasing) > 0 {
		errs = append(errs, fmt.Errorf("releasing %s: %w; the grants expire with the session", describeGrants(releasing), ownership.ErrUnknown))
	}
	if !settled {
		errs = append(errs, fmt.Errorf("a cancelled claim is unresolved: %w; its grant, if any, expires with the session",
			ownership.ErrUnknown))
	}
	return errors.Join(errs...)
}

// describeGrants names the first grant and counts the rest.
func describeGrants(grants []*grant) string {
	text := fmt.Sprintf("%s (token %d)", grants[0].resource, grants[0].token)
	if more := len(grants) - 1; more > 0 {
		text += fmt.Sprintf(" and %d more", more)
	}
	return text
}

// endSession deletes the session's row, so that waiters need not wait for it to
// expire. Nothing is held any more, so failing costs others only time.
func (o *Ownership) endSession(ctx context.Context, s *session) error {
	s.mu.Lock()
	seq, next := s.seq, s.next
	s.mu.Unlock()
	d := unknownReporter{o: o, op: "close"}
	backoff := newBackoff(o.timing.RequestTimeout / 4)
	for {
		rctx, cancel := o.request(ctx)
		res := o.store.End(rctx, Session{ID: s.id, Owner: o.ownerText, Seq: seq})
		cancel()
		row, err := res.Current, res.Err
		switch res.Outcome {
		case ownership.Applied:
			d.resolved(ownership.Applied)
			return nil
		case ownership.Unknown:
			d.report(res.Err)
		}
		if err != nil {
			rctx, cancel := o.request(ctx)
			row, err = o.store.Session(rctx, s.id)
			cancel()
		}
		switch {
		case err == nil && !row.Alive():
			d.resolved(ownership.Applied)
			return nil
		case err == nil && row.Seq == next:
			seq = next // a renewal whose answer was lost had been applied
		case err == nil && row.Seq != seq:
			return fmt.Errorf("session %s was not deleted: %w: it %w", s.id, ownership.ErrRefused, notOurs(row))
		}
		if !errors.Is(err, ownership.ErrInvalid) { // ErrInvalid is permanent
			cause := backoff.Wait(ctx)
			if cause == nil {
				continue
			}
			err = errors.Join(cause, err)
		}
		if d.open {
			err = fmt.Errorf("%w: %w", ownership.ErrUnknown, err)
		}
		return fmt.Errorf("ending session %s, which expires by itself: %w", s.id, err)
	}
}
