package lease

import (
	"context"
	"errors"
	"time"

	"github.com/tenure-go/tenure/internal/base/retry"
	"github.com/tenure-go/tenure/ownership"
)

// Waiters use only plain reads and writes. Each waiting process has one ticket in the resource's queue, and its own calls
// wait behind that ticket. A ticket is a hint with a TTL, which is overwritten and never deleted.
//
// The first waiter polls the resource's row. It starts at minPoll, and slows down to PollEvery as the hold gets longer.
// The other waiters poll the queue. Behind a long hold, all of them poll only the row.
//
// These files have the other rules:
//
//   - admission.go: a new claim finds out whether others wait, and then joins at the back.
//   - ticket.go and place.go: the format and the order of tickets.
//   - pace.go: how long a waiter sleeps.
//   - skip.go: how a dead waiter is skipped.
//   - release_log.go, inbox.go and poll.go: how a process waits for many resources without polling each row.
//   - ticket_store.go: what happens while hints are unavailable.

// turn is a waiter's permission to claim without regard to the queue.
type turn struct {
	seen      *Bucket  // the read that found the resource vacant, or nil
	skipped   []ticket // the waiters ahead, which have left it vacant for too long
	contended bool     // other processes wait
}

// wait is one stretch of waiting in a place. It uses plain reads, and the claim decides.
type wait struct {
	*place
	waiter *waiter

	row   Grant   // as last read
	known bool    // row may still be current
	alive bool    // the session of row, as last read
	seen  *Bucket // the answer of the last poll, if it read the row

	prepared bool // see prepareClaim
}

// await joins the queue and waits. It returns a turn when the resource is vacant and this process is next. It returns no
// turn when an ordinary attempt has to look into the row, such as one of an expired session. row is the grant that the last
// attempt found, if any. await fails only when ctx ends or the queue is full.
func (p *place) await(ctx context.Context, row Grant) (*turn, error) {
	w := &wait{place: p, waiter: p.o.newWaiter(p.resource), row: Grant{Resource: p.resource}}
	defer w.waiter.close()
	if !row.Free() {
		w.observe(row)
	}
	if err := p.sync(ctx); err != nil {
		return nil, err
	}
	for {
		err := w.poll(ctx)
		switch {
		case ctx.Err() != nil:
			w.deductVacancy()
			return nil, context.Cause(ctx)
		case errors.Is(err, ownership.ErrQueueFull):
			return nil, err
		case errors.Is(err, ownership.ErrInvalid): // the claim reports it
			return nil, nil
		case err != nil:
			w.waiter.readFailed()
			w.reportFailure(err)
		case w.needsAttempt():
			return nil, nil
		default:
			p.outage = outage{}
			p.retries.Succeeded(p.o.hooks)
			p.failure.Store(nil)
		}
		if !w.claimable() {
			p.vacant = time.Time{}
			continue
		}
		if t := w.takeTurn(ctx); t != nil && err == nil {
			return t, nil
		}
	}
}

// outage is a run of failed polls.
type outage struct {
	polls    int
	began    time.Time
	reported time.Time
}

// reportFailure passes a failed poll to the hooks, at most once per RenewEvery.
func (w *wait) reportFailure(err error) {
	o := w.o
	now := o.clock.Now()
	w.failure.Store(&err)
	w.outage.polls++
	if w.outage.polls == 1 {
		w.outage.began = now
	} else if now.Sub(w.outage.reported) < o.timing.RenewEvery {
		return
	}
	w.outage.reported = now
	e := ownership.TroubleEvent{Kind: ownership.TroubleOutage, Resource: w.resource, Owner: o.owner, Attempt: w.outage.polls, Waited: now.Sub(w.outage.began), Err: err}
	w.retries.Failed(o.hooks, e)
}

// poll sleeps, and then reads only what can tell this waiter something new.
func (w *wait) poll(ctx context.Context) error {
	w.seen = nil
	w.waiter.next.Store(len(w.ahead) < quickWaiters)
	if w.known && !w.claimable() && (!w.joined.Load() || w.pace.slow(w.o) || !w.o.tickets.available()) {
		return w.pollLongHold(ctx)
	}
	due := w.o.clock.Now().Add(min(w.interval(), w.untilClaim(), w.untilLastRefresh()))
	w.prepareClaim(ctx)
	if err := retry.Sleep(ctx, w.o.clock.Until(due)); err != nil {
		return err
	}
	w.alive = w.waiter.holderAlive()
	if len(w.ahead) == 0 {
		return w.pollAsFirst(ctx)
	}
	return w.pollFromBehind(ctx)
}

// claimPreparer is a [Store] whose claims need reads that it can make shortly before.
type claimPreparer interface {
	PrepareClaim(ctx context.Context, bucket string)
}

// prepareClaim takes those reads out of the handover. It acts once, when this waiter is the first behind a holder.
func (w *wait) prepareClaim(ctx context.Context) {
	store, ok := w.o.store.(claimPreparer)
	if !ok || w.prepared || len(w.ahead) > 0 || !w.known || w.claimable() {
		return
	}
	w.prepared = true
	ctx, cancel := w.o.request(ctx)
	defer cancel()
	store.PrepareClaim(ctx, w.o.store.Bucket(w.resource))
}

// pollLongHold polls the row as a Watch does, and shares requests with the process's other waiters.
func (w *wait) pollLongHold(ctx context.Context) (err error) {
	if extra := w.pace.extraSleep(w.o, len(w.ahead)); extra > 0 {
		if err := retry.Sleep(ctx, min(extra, w.untilLastRefresh())); err != nil {
			return err
		}
	}
	limit := w.untilClaim()
	if w.o.tickets.available() {
		limit = min(limit, w.untilSync())
	}
	if w.alive, err = w.waiter.wait(ctx, limit); err != nil {
		return err
	}
	changed, err := w.readRow(ctx)
	if err == nil && (changed || w.claimable() || w.syncDue()) {
		err = w.sync(ctx)
	}
	return err
}

// pollAsFirst polls the row. Another holder means that the queue is not as it was read.
func (w *wait) pollAsFirst(ctx context.Context) error {
	changed, err := w.readRow(ctx)
	if err == nil && (!w.joined.Load() || !w.claimable() && (changed || w.syncDue())) {
		err = w.sync(ctx)
	}
	return err
}

// pollFromBehind polls the queue. The row matters only if the queue has stopped or this waiter has become the first.
func (w *wait) pollFromBehind(ctx context.Context) error {
	if err := w.sync(ctx); err != nil {
		return err
	}
	if w.pace.moving(w.o) && len(w.ahead) > 0 {
		w.known = false
		w.waiter.close()
		return nil
	}
	_, err := w.readRow(ctx)
	return err
}

func (w *wait) interval() time.Duration {
	if !w.joined.Load() || !w.o.tickets.available() {
		return retry.Jitter(w.o.cfg.PollEvery)
	}
	return w.pace.interval(w.o, len(w.ahead))
}

// untilSync returns the time until the ticket must be read back or refreshed.
func (w *wait) untilSync() time.Duration {
	if left := w.o.clock.Until(w.refreshAt); w.confirmed && left > 0 {
		return left
	}
	return retry.Jitter(w.o.cfg.PollEvery)
}

// untilLastRefresh bounds a sleep, so that the ticket is refreshed well before it expires.
func (w *wait) untilLastRefresh() time.Duration {
	if !w.joined.Load() || w.refreshAt.IsZero() {
		return ownership.MaxTTL
	}
	return max(w.o.clock.Until(w.refreshAt)+w.mine.TTL/4, w.o.cfg.PollEvery)
}

// untilClaim returns the time until a dead holder's delay or the patience of the waiters ahead runs out.
func (w *wait) untilClaim() time.Duration {
	var at time.Time
	if !w.vacant.IsZero() {
		at = w.vacant.Add(w.o.skipDelay(w.row, w.ahead))
	} else if ready, dead := w.o.deadSessions.known(w.row.Session); dead && w.known {
		at = ready
	}
	if left := w.o.clock.Until(at); !at.IsZero() && left > 0 {
		return left
	}
	return ownership.MaxTTL
}

// readRow reads the resource's row, and reports whether it has changed.
func (w *wait) readRow(ctx context.Context) (changed bool, err error) {
	state, err := w.o.peekBucket(ctx, w.resource)
	row, known := state.Row(w.resource)
	if err != nil || !known {
		return false, err
	}
	if !state.Partial {
		w.seen = &state
	}
	if w.known && row.Attempt == w.row.Attempt {
		return false, nil
	}
	// If another waiter has won, wait for that one. A claim here would cost N waiters N linearizable reads at each of
	// N handovers.
	w.observe(row)
	if !row.Free() {
		w.holder.Store(heldBy(row, state.Fence))
	}
	return true, nil
}

// observe records a new state of the row.
func (w *wait) observe(row Grant) {
	w.row = row
	w.known = true
	w.alive = true
	w.pace.changed = w.o.clock.Now()
	w.waiter.follow(row.Session, true)
}

// claimable reports whether the row is free, or belongs to a dead session whose delay has passed.
func (w *wait) claimable() bool {
	if !w.known || w.row.Free() {
		return w.known
	}
	ready, dead := w.o.deadSessions.known(w.row.Session)
	return dead && !w.o.clock.Now().Before(ready)
}

// needsAttempt reports whether the row names no session, this process's session, or an expired one without a certificate.
func (w *wait) needsAttempt() bool {
	if !w.known || w.row.Free() {
		return false
	}
	_, dead := w.o.deadSessions.known(w.row.Session)
	return !dead && (!w.alive || w.row.Session.IsZero() || w.row.Session == w.o.sessionID())
}

// takeTurn returns nil while a vacant resource is left to the waiters ahead.
func (w *wait) takeTurn(ctx context.Context) *turn {
	o := w.o
	if w.vacant.IsZero() {
		w.vacant = o.clock.Now()
	}
	vacantFor := o.clock.Now().Sub(w.vacant)
	w.ahead = o.dropDead(ctx, w.resource, w.ahead)
	delay := o.skipDelay(w.row, w.ahead)
	if w.contended && !w.joined.Load() { // others wait, but their tickets could not be read
		delay = o.patience()
	}
	if vacantFor < delay {
		return nil
	}
	return &turn{seen: w.seen, skipped: w.ahead, contended: w.contended}
}

// peekBucket reads a resource's row and its fence with a plain read.
func (o *Ownership) peekBucket(ctx context.Context, resource string) (Bucket, error) {
	ctx, cancel := o.request(ctx)
	defer cancel()
	return o.store.Peek(ctx, o.store.Bucket(resource), []string{resource})
}

// peek rereads a row with a plain read. It returns last if the store's answer leaves the row out.
func (o *Ownership) peek(ctx context.Context, last Grant) (Grant, error) {
	state, err := o.peekBucket(ctx, last.Resource)
	if row, known := state.Row(last.Resource); known {
		return row, err
	}
	return last, err
}

// sessionID returns the id of this process's session, or zero.
func (o *Ownership) sessionID() ID {
	if s := o.sessions.current(); s != nil {
		return s.id
	}
	return ID{}
}
