package lease

import (
	"math/rand/v2"
	"time"
)

// pace sets a waiter's poll interval from its position and from how fast the queue moves. A waiter sleeps for half of the
// time that it expects to wait, or three quarters far from the front. So the number of its reads grows with the
// logarithm of the queue's length.
type pace struct {
	turn    time.Duration // the estimated time from one grant to the next; 0: unknown
	latency time.Duration // of the last read of the queue
	moved   time.Time     // when the queue last moved
	changed time.Time     // when the queue or the resource's row last changed
}

// minPoll is the shortest poll interval of a process that waits for one resource.
const minPoll = 4 * time.Millisecond

// shortestTurn is the lowest estimate of a turn that a waiter behind others uses.
const shortestTurn = 2 * minPoll

func (p *pace) start(o *Ownership) {
	now := o.clock.Now()
	p.moved = now
	p.changed = now
}

// advanced records that waiters have been served. The estimate starts low, falls at once and rises in steps. A waiter that
// oversleeps stops the queue, and the others would oversleep too if they took that stop for a turn.
func (p *pace) advanced(o *Ownership, positions int) {
	now := o.clock.Now()
	sample := now.Sub(p.moved) / time.Duration(max(positions, 1))
	p.turn = min(sample, max(2*p.turn, 2*shortestTurn, sample/4))
	if sample >= longHold(o) { // the end of a long hold says nothing about the next one
		p.turn = 0
	}
	p.moved = now
	p.changed = now
}

// moving reports whether a waiter was served so recently that a vacant resource need not be suspected.
func (p *pace) moving(o *Ownership) bool {
	return p.turn > 0 && o.clock.Now().Sub(p.moved) < o.cfg.PollEvery/2
}

// longHold is the time after which the first waiter's interval has grown to PollEvery.
func longHold(o *Ownership) time.Duration { return 4 * o.cfg.PollEvery }

// shortestPoll grows with the number of resources that the process waits for, which bounds its total rate.
func shortestPoll(o *Ownership) time.Duration {
	return minPoll * time.Duration(max(o.places.tickets.Load(), 1))
}

// slow reports whether polling more often than PollEvery is not worth its cost.
func (p *pace) slow(o *Ownership) bool {
	return o.clock.Now().Sub(p.changed) >= longHold(o) || shortestPoll(o) >= o.cfg.PollEvery
}

// interval returns the time until the next poll of a waiter that has position others ahead of it.
func (p *pace) interval(o *Ownership, position int) time.Duration {
	poll := o.cfg.PollEvery
	unchanged := o.clock.Now().Sub(p.changed)
	d := max(p.turn/8, unchanged/4)
	if position > 0 {
		quarters := max(2*position, 3*position-16) // of a turn
		d = max(p.turn, shortestTurn) * time.Duration(quarters) / 4
		d = max(d, unchanged*time.Duration(min(position, 4))/2) // one long turn says little about the others
	}
	// The waiters ahead may all give up, or be much faster than expected.
	longest := max(poll, min(poll*time.Duration(position)/4, p.longestSleep(o)))
	d = min(max(d, shortestPoll(o)), longest)
	return d - rand.N(d/4+1)
}

// longestSleep is a third of the TTL, from 2 s to 5 s. It doubles while the store answers slowly, so that a long queue does
// not keep it overloaded.
func (p *pace) longestSleep(o *Ownership) time.Duration {
	usual := min(max(o.timing.TTL/3, 2*time.Second), 5*time.Second)
	return min(max(200*p.latency, usual), 2*usual)
}

// extraSleep returns what a waiter far from the front adds to PollEvery during a long hold.
func (p *pace) extraSleep(o *Ownership, position int) time.Duration {
	poll := o.cfg.PollEvery
	return max(0, min(poll*time.Duration(position)/32, p.longestSleep(o))-poll)
}
