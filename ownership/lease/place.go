package lease

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"time"

	"github.com/tenure-go/tenure/internal/adapter/hookutil"
	"github.com/tenure-go/tenure/ownership"
)

// MaxWaiters is how many processes can wait for one resource. An Acquire that finds that many in the queue fails with
// [ownership.ErrQueueFull]. All goroutines of a process count as one.
const MaxWaiters = 1000

// place is this process's place in the queue for one resource.
type place struct {
	o        *Ownership
	resource string

	// Other calls read these three.
	joined  atomic.Bool
	holder  atomic.Pointer[heldError] // the last one seen; vacant if only waiters were
	failure atomic.Pointer[error]     // of the last request, if it failed

	mine      ticket // as last written
	joinedAt  time.Time
	confirmed bool      // a read has shown mine
	losses    int       // writes that did not show
	refreshAt time.Time // when mine must be written again
	ahead     []ticket  // as last read
	contended bool      // other processes wait, as far as is known
	failing   time.Time // since when reads of the queue fail, or zero
	lastToken ownership.Token
	pace      pace
	outage    outage
	retries   hookutil.Retries
	vacant    time.Time // since when the resource has been vacant and the queue has not moved, or zero
}

// sync reads the queue, and joins it or writes the ticket again if that is needed. Its only error is a full queue.
func (p *place) sync(ctx context.Context) error {
	o := p.o
	position := len(p.ahead)
	began := o.clock.Now()
	q, ok := o.tickets.read(ctx, p.resource)
	if !ok {
		o.tickets.reportDown(p.resource)
		p.readFailed()
		return nil
	}
	p.failing = time.Time{}
	p.pace.latency = o.clock.Now().Sub(began)
	p.contended = slices.ContainsFunc(q.waiting, func(t ticket) bool { return t.Owner != o.ownerText })
	moved := p.joined.Load() && q.lastToken > p.lastToken
	p.lastToken = max(p.lastToken, q.lastToken)
	if err := p.keepTicket(ctx, q); err != nil {
		return err
	}
	p.discountDeductions(q)
	p.ahead = q.ahead(p.mine)
	if moved {
		p.pace.advanced(o, position-len(p.ahead))
		p.vacant = time.Time{}
	}
	return nil
}

// staleLimit is how long a waiter that cannot read the queue relies on what it knew. If all waiters of an overloaded store
// claimed at their first failure, they would overload it further.
const staleLimit = 3 * time.Second

func (p *place) readFailed() {
	now := p.o.clock.Now()
	if p.failing.IsZero() {
		p.failing = now
	}
	if now.Sub(p.failing) >= staleLimit {
		p.ahead = nil
		p.contended = false
	}
}

// keepTicket makes sure that the queue has this process's ticket.
func (p *place) keepTicket(ctx context.Context, q queue) error {
	o := p.o
	stored := q.slots[p.mine.slot]
	found := stored.Owner == o.ownerText && stored.Number == p.mine.Number
	switch {
	case !p.joined.Load():
		if n := len(q.without(o.ownerText)); n >= MaxWaiters {
			return queueFullError(n)
		}
		p.mine = ticket{
			State: ticketWaiting, Number: q.lastNumber + 1, Owner: o.ownerText,
			Since: time.Now().UnixMilli(), Patience: o.patience(), slot: q.pickSlot(o.ownerText, 0),
		}
		p.joinedAt = o.clock.Now()
		p.pace.start(o)
		p.joined.Store(true)
		o.places.tickets.Add(1)
	case found && stored.State == ticketWaiting:
		p.confirmed = true
		if !p.refreshDue() {
			return nil
		}
	case found && stored.State == ticketSkipped:
		p.mine.Patience = min(2*p.mine.Patience, maxPatienceFactor*o.patience())
	default: // overwritten or expired
		p.confirmed = false
		p.losses++
		p.mine.slot = q.pickSlot(o.ownerText, p.losses)
	}
	p.write(ctx, q)
	return nil
}

func queueFullError(waiting int) error {
	rule := fmt.Sprintf("must be below %d (lease.MaxWaiters)", MaxWaiters)
	remedy := "try again later, or spread the work over more resources"
	return fmt.Errorf("%w: %w", ownership.ErrQueueFull, ownership.Invalid("the number of waiting processes", waiting, rule, remedy))
}

const (
	ticketTTLStep = 4 * time.Second
	maxTicketTTL  = time.Hour
)

// ticketTTL starts at the session's TTL. It grows with the wait, which keeps a standby cheap, and with the number of the
// process's tickets, so that less than one is refreshed in a second.
func (p *place) ticketTTL() time.Duration {
	o := p.o
	waited := o.clock.Now().Sub(p.joinedAt).Truncate(time.Second)
	forMany := time.Duration(o.places.tickets.Load()) * ticketTTLStep
	return max(o.timing.TTL, min(waited, time.Minute), min(forMany, maxTicketTTL))
}

func (p *place) write(ctx context.Context, q queue) {
	o := p.o
	t := &p.mine
	t.Session = o.sessionID()
	t.Token = p.lastToken
	t.TTL = p.ticketTTL()
	// Two steps also override a write in flight that ends the slot's ticket. The clock overrides expired cells,
	// whose versions cannot be read.
	t.Version = max(time.Now().UnixMicro(), t.Version+2*versionStep, q.slots[t.slot].Version+2*versionStep)
	p.refreshAt = o.clock.Now().Add(t.TTL/3 + rand.N(t.TTL/6))
	if !o.tickets.write(ctx, p.resource, *t) {
		p.refreshAt = time.Time{}
	}
}

func (p *place) refreshDue() bool {
	return !p.o.clock.Now().Before(p.refreshAt) || p.mine.Session != p.o.sessionID()
}

// syncDue reports whether the ticket needs a call of sync, whatever happens to the resource.
func (p *place) syncDue() bool { return !p.confirmed || !p.failing.IsZero() || p.refreshDue() }

// leave ends the ticket in the background. granted is the token that the process has got, or 0.
func (p *place) leave(granted ownership.Token) {
	if p.joined.Swap(false) {
		p.o.places.tickets.Add(-1)
		left := p.mine.ended(ticketLeft)
		left.Token = max(p.lastToken, granted)
		p.o.tickets.end(p.resource, []ticket{left})
	}
}

// gaveUp returns the error of a waiting call whose context has ended.
func (p *place) gaveUp(ctx context.Context) error {
	if g := p.o.grantOf(p.resource); g != nil {
		return p.explain(notReleasedError(ctx, g))
	}
	return p.explain(context.Cause(ctx))
}

// explain adds to the error of an interrupted wait why it took so long. The result matches ErrHeld if this place has seen a holder
// or an earlier waiter, unless the store is failing. That also covers a wait that ends during a handover.
func (p *place) explain(err error) error {
	failure := p.failure.Load()
	held := p.holder.Load()
	switch {
	case errors.Is(err, ownership.ErrHeld) || p.o.releaseIsLate(p.resource):
		return err
	case failure != nil:
		return fmt.Errorf("%w; the store does not answer: %v", err, *failure)
	case held != nil:
		return fmt.Errorf("%w: %w", err, held)
	}
	return err
}
