package ownership

import (
	"context"
	"time"
)

// Drain ends the tenure like [Driver.End], for an orderly stop such as Close or a rebalance. If the tenure was Held, its
// work may still commit (see [Tenure.CanCommit]) until limit or the safe deadline passes, whichever comes first. Meanwhile
// [Driver.Confirm] extends the safe deadline, as far as limit. The adapter must keep the grant until Free is called. Doubt,
// Lose and Abandon end the drain at once.
func (d *Driver) Drain(cause error, limit time.Duration) {
	t := d.t
	now := t.lock()
	defer t.unlock()
	if t.term.state == Held && limit > 0 {
		t.drainUntil = now.Add(limit)
	}
	t.apply(now, event{kind: evRelease}, cause)
}

// CanCommit returns nil if work may send a fenced write now, and a *[NotHeldError] otherwise. Work may write while the
// tenure is Held, and while it drains: after Close or a rebalance has cancelled [Tenure.Context], until the work ends or
// [Timing].Drain passes. If renewals fail, the drain ends when a Held tenure would stop. Fences call CanCommit before each
// write.
func (t *Tenure) CanCommit() error {
	t.lock()
	defer t.unlock()
	if !t.canCommit() {
		return t.notHeld(0)
	}
	return nil
}

// CommitContext is like [Tenure.Context], but it stays alive while the tenure drains (see [Tenure.CanCommit]). Use it to
// commit the work in progress during a shutdown.
func (t *Tenure) CommitContext() context.Context {
	t.lock()
	defer t.unlock()
	p := t.commit
	if p == nil {
		p = t.newPeriod()
		t.commit = p
		t.checkCommit()
	}
	return p
}

// The caller of the remaining methods holds mu.

func (t *Tenure) draining() bool { return !t.drainUntil.IsZero() }

func (t *Tenure) canCommit() bool { return t.term.state == Held || t.draining() }

// stepDrain applies an event to a draining tenure. A drain that has ended never resumes, because lock applies the time before
// any proof. No proof moves the safe deadline past the drain, so work that hangs delays the next owner no longer than that.
func (t *Tenure) stepDrain(now time.Time, ev event) {
	switch {
	case ev.kind == evDoubt || ev.kind == evLose || !now.Before(t.drainDeadline()):
		t.endDrain()
	case ev.kind == evProof:
		t.term.safe = later(t.term.safe, earlier(ev.safe, t.drainUntil))
		t.term.end = later(t.term.end, t.term.safe)
	}
}

// drainDeadline returns when the drain ends without another proof.
func (t *Tenure) drainDeadline() time.Time { return earlier(t.drainUntil, t.term.safe) }

func (t *Tenure) endDrain() {
	t.drainUntil = time.Time{}
	t.checkCommit()
}

// checkCommit cancels the commit context if work may no longer commit.
func (t *Tenure) checkCommit() {
	if t.commit != nil && !t.canCommit() {
		t.commit.cancel(t.notHeld(0))
		t.commit = nil
	}
}
