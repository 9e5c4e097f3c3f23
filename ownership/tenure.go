package ownership

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/tenure-go/tenure/internal/clock"
)

// Tenure is one continuous period of ownership of one resource, by one owner, with one token. After Lost or
// Released, acquire a new one.
//
// All methods are safe for concurrent use. They check the clock first, so a process that was paused past its lease
// sees "not held" on its first call.
//
// Call [Tenure.Release] when the work has ended, even after a loss. [Run] does that for you.
type Tenure struct {
	resource string
	owner    Owner
	token    Token
	clock    clock.Clock
	stall    time.Duration
	delay    time.Duration // of free, past the deadline, while work goes on
	hooks    Hooks
	free     func(done func(error))

	done  chan struct{} // closed when terminal
	freed chan struct{} // closed when the grant's fate is known; freeErr is set before
	once  sync.Once     // the first report of free counts

	mu       sync.Mutex
	term     term
	cause    error         // why it is Suspect, Lost or Released
	since    time.Time     // of the current state
	progress time.Time     // last sign of life of the work
	period   *period       // the current period of Held; nil until somebody asks for its context
	changed  chan struct{} // closed at the next transition; nil until somebody waits
	timer    *time.Timer
	wake     time.Time // what timer is armed for; zero: nothing
	working  int       // bodies of Run at work
	ended    bool      // Release was called: no further work will begin
	freeing  bool      // the grant's removal was decided, which happens once
	freeNow  bool      // and free is to be called at unlock
	freeErr  error
	events   []Transition // not yet told to the hooks, in order
	telling  bool         // somebody is telling them

	drainUntil time.Time // end of the drain; zero unless the tenure is draining
	commit     *period   // result of CommitContext; nil until it is called
}

// period is one period of Held, as its work sees it.
type period struct {
	context.Context
	cancel context.CancelCauseFunc
	tenure *Tenure
}

func (t *Tenure) newPeriod() *period {
	ctx, cancel := context.WithCancelCause(context.Background())
	return &period{Context: ctx, cancel: cancel, tenure: t}
}

// Err looks at the clock first, so that work which slept is told at once even
// though no timer of the runtime has fired yet.
func (p *period) Err() error {
	if p.Context.Err() == nil {
		p.tenure.State()
	}
	return p.Context.Err()
}

// Resource returns the name that is owned.
func (t *Tenure) Resource() string { return t.resource }

// Owner returns who owns it: this process.
func (t *Tenure) Owner() Owner { return t.owner }

// Token returns the fencing token, which never changes. Send it with every write; see package fence.
func (t *Tenure) Token() Token { return t.token }

// State returns the state at this instant of the clock.
func (t *Tenure) State() State {
	t.lock()
	defer t.unlock()
	return t.term.state
}

// Deadline returns the safe deadline, until which the owner may act without another renewal. It only moves
// forward, and is meaningful only in state Held. Use the value at once: a system suspend invalidates it.
// [Tenure.Ensure] has no such limit.
func (t *Tenure) Deadline() time.Time {
	t.lock()
	defer t.unlock()
	return t.clock.Wall(t.term.safe)
}

// Ensure returns nil if the tenure is Held and no other process can acquire the resource for at least d, and a
// *[NotHeldError] otherwise. It is a local check and does not replace a fence, because the process may pause right
// after it.
func (t *Tenure) Ensure(d time.Duration) error {
	now := t.lock()
	defer t.unlock()
	if t.term.state != Held {
		return t.notHeld(0)
	}
	if remaining := t.term.safe.Sub(now); remaining < d {
		return t.notHeld(remaining)
	}
	return nil
}

// Err returns nil while the tenure is not over, and a *[NotHeldError] that says
// why it ended once it is Lost or Released.
func (t *Tenure) Err() error {
	t.lock()
	defer t.unlock()
	if !t.term.state.Terminal() {
		return nil
	}
	return t.notHeld(0)
}

// Done returns a channel that is closed when the tenure is Lost or Released. It
// stays open through Suspect; work listens to [Tenure.Context] instead.
func (t *Tenure) Done() <-chan struct{} { return t.done }

// Context returns a context that is cancelled when the tenure leaves Held, with a *[NotHeldError] as its cause. In
// other states it is already cancelled. If a Suspect tenure becomes Held again, call Context for a new one.
//
// Its Err checks the clock. A derived context does not, and is cancelled slightly later after a system suspend.
func (t *Tenure) Context() context.Context {
	t.lock()
	defer t.unlock()
	return t.context()
}

func (t *Tenure) context() context.Context {
	if t.period == nil {
		t.period = t.newPeriod()
		if t.term.state != Held {
			t.period.cancel(t.notHeld(0))
		}
	}
	return t.period
}

// Progress resets the watchdog. If [Timing].Stall is set and Progress is not called for that long, the tenure is
// lost.
func (t *Tenure) Progress() {
	now := t.lock()
	defer t.unlock()
	t.progress = now
}

// Release ends the tenure and releases its grant, so that other processes need not wait for the TTL. Call it only
// when your work has ended; if a body of [Run] is running, Release cancels it and waits. It is idempotent, and
// never affects a later owner's grant.
//
// It returns nil when the grant is gone. [ErrDraining] means that the work has not returned, because ctx ended
// first or the body itself called Release; the grant is released later. [ErrUnknown] means that the backend has
// not answered; the release is retried in the background until the session ends. In every case the tenure is over.
func (t *Tenure) Release(ctx context.Context) error {
	if ctx == nil {
		return t.releaseError(errNilContext)
	}
	now := t.lock()
	t.apply(now, event{kind: evRelease}, ErrReleased)
	t.ended = true
	t.maybeFree(now)
	freeing := t.freeing
	t.unlock()
	select {
	case <-t.freed:
		return t.releaseError(t.freeErr)
	default:
	}
	if !freeing && ctx.Value(bodyKey{t}) != nil {
		return t.releaseError(fmt.Errorf("called by its own work, so the grant follows when that returns: %w", ErrDraining))
	}
	select {
	case <-t.freed:
		return t.releaseError(t.freeErr)
	case <-ctx.Done():
	}
	t.lock()
	freeing = t.freeing
	t.unlock()
	if !freeing {
		return t.releaseError(fmt.Errorf("%w, and the grant follows when it does: %w", ErrDraining, context.Cause(ctx)))
	}
	return t.releaseError(fmt.Errorf("%w, it is resolved in the background: %w", ErrUnknown, context.Cause(ctx)))
}

func (t *Tenure) releaseError(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("releasing %s (token %d): %w", t.resource, t.token, err)
}

// bodyKey marks the context of a body of Run with its tenure. The tenure is part
// of the key, so that a Run inside a body hides nothing.
type bodyKey struct{ t *Tenure }

// lock takes the mutex and lets the clock speak, so that nothing is decided on
// a state that time has overtaken. All that is decided until unlock is decided
// at the one instant that it returns: were the clock read again, step could take
// a Held tenure past its deadline and through the event in one go, and nobody
// would hear of the Suspect between.
func (t *Tenure) lock() time.Time {
	t.mu.Lock()
	now := t.clock.Now()
	t.tick(now)
	return now
}

// tick applies the passage of time. The caller holds mu.
func (t *Tenure) tick(now time.Time) {
	t.apply(now, event{kind: evTick}, ErrExpired)
	if t.stall > 0 && t.term.state == Held && !now.Before(t.progress.Add(t.stall)) {
		// The deadline freezes where it is: Lost takes no more proofs.
		t.apply(now, event{kind: evLose}, fmt.Errorf("%w for %v; call Progress more often, or raise Timing.Stall", ErrStalled, t.stall))
	}
	t.maybeFree(now)
}

// apply runs one event through step and carries out what follows from it. The
// caller holds mu; the hooks hear of it at unlock.
func (t *Tenure) apply(now time.Time, ev event, cause error) {
	before := t.term
	t.term = before.step(now, ev)
	if t.draining() && (ev.kind == evDoubt || ev.kind == evLose || !now.Before(t.drainUntil)) {
		t.endDrain()
	}
	if t.term.state == before.state {
		return
	}
	switch {
	case t.term.state == Held:
		cause = nil
		t.progress = now // each period starts with a fresh watchdog
	case ev.kind == evProof:
		cause = ErrExpired
	case before.state == Suspect && ev.kind != evLose && t.cause != nil && t.cause != ErrExpired:
		// Neither the clock nor the owner knows more than the doubt did.
		cause = fmt.Errorf("%w, in doubt because: %w", cause, t.cause)
	}
	t.cause = cause
	var remaining time.Duration
	if !t.term.safe.IsZero() {
		remaining = t.term.safe.Sub(now)
	}
	t.events = append(t.events, Transition{
		Tenure: t, From: before.state, To: t.term.state, Cause: cause,
		Remaining: remaining, InState: now.Sub(t.since),
	})
	t.since = now
	if t.term.state != Held && t.period != nil {
		t.period.cancel(t.notHeld(0))
	}
	t.checkCommit()
	if t.term.state == Held {
		t.period = nil // the next caller of Context gets the new period's
	}
	if t.changed != nil {
		close(t.changed)
		t.changed = nil
	}
	if t.term.state.Terminal() {
		close(t.done)
		t.maybeFree(now)
	}
}

// maybeFree decides to hand the grant back once nothing can be done under it any
// more: the work has ended, or the deadline that it was told has passed, and the
// delay after it (DESIGN 2.6). The caller holds mu.
func (t *Tenure) maybeFree(now time.Time) {
	if t.freeing || !t.term.state.Terminal() {
		return
	}
	if (!t.ended || t.working > 0) && now.Before(t.term.safe.Add(t.delay)) {
		return
	}
	t.freeing, t.freeNow = true, true
	t.endDrain()
}

func (t *Tenure) reportFreed(err error) {
	t.once.Do(func() {
		t.freeErr = err
		close(t.freed)
	})
}

// unlock arms the timer for the next instant at which the clock has something to
// say and releases mu. Then it does what must not happen under mu, for it is the
// adapter's and the user's code: giving the grant back, and telling the hooks.
func (t *Tenure) unlock() {
	t.arm()
	free, tell := t.freeNow, len(t.events) > 0 && !t.telling
	t.freeNow = false
	if tell {
		t.telling = true
	}
	t.mu.Unlock()
	if free {
		if t.free != nil {
			t.free(t.reportFreed)
		} else {
			t.reportFreed(nil)
		}
	}
	if tell {
		t.tell()
	}
}

// tell calls the hooks with every event there is. Events that come meanwhile,
// perhaps from a hook, join the queue; so all hooks see all events in order. A
// hook that panics, or ends its goroutine, costs its own event only.
func (t *Tenure) tell() {
	t.mu.Lock()
	defer func() {
		t.telling = false
		t.mu.Unlock()
	}()
	for len(t.events) > 0 {
		e := t.events[0]
		t.events = t.events[1:]
		t.tellOne(e)
	}
	t.events = nil
}

func (t *Tenure) tellOne(e Transition) {
	t.mu.Unlock()
	defer t.mu.Lock()
	t.hooks.transition(e)
}

// arm sets the timer for the next deadline. One that is armed for an earlier
// instant is left alone: it fires, looks and arms itself again. So a renewal of
// a thousand tenures sets no timer. The caller holds mu.
func (t *Tenure) arm() {
	next := t.nextDeadline()
	if next.IsZero() {
		if t.timer != nil {
			t.timer.Stop()
			t.wake = time.Time{}
		}
		return
	}
	if !t.wake.IsZero() && !t.wake.After(next) {
		return
	}
	t.wake = next
	if wait := t.clock.Until(next); t.timer == nil {
		t.timer = time.AfterFunc(wait, t.fire)
	} else {
		t.timer.Reset(wait)
	}
}

func (t *Tenure) fire() {
	t.mu.Lock()
	t.wake = time.Time{}
	t.tick(t.clock.Now())
	t.unlock()
}

func (t *Tenure) nextDeadline() time.Time {
	switch {
	case t.freeing:
		return time.Time{}
	case t.draining():
		return t.drainUntil
	case t.term.state.Terminal():
		return t.term.safe.Add(t.delay)
	case t.term.state == Held && t.stall > 0 && t.progress.Add(t.stall).Before(t.term.safe):
		return t.progress.Add(t.stall)
	case t.term.state == Held:
		return t.term.safe
	default:
		return t.term.end
	}
}

// notHeld describes the present state as an error. The caller holds mu.
func (t *Tenure) notHeld(remaining time.Duration) error {
	return &NotHeldError{Resource: t.resource, Token: t.token, State: t.term.state, Remaining: remaining, Cause: t.cause}
}

// awaitHeld waits until the tenure is held. It returns the cause of ctx, or why
// the tenure is over.
func (t *Tenure) awaitHeld(ctx context.Context) error {
	for {
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		t.lock()
		state, err, changed := t.term.state, t.notHeld(0), t.changed
		if state != Held && !state.Terminal() && changed == nil {
			changed = make(chan struct{})
			t.changed = changed
		}
		t.unlock()
		switch {
		case state == Held:
			return nil
		case state.Terminal():
			return err
		}
		select {
		case <-changed:
		case <-ctx.Done():
		}
	}
}

// begin counts a body in, if the tenure is held, and returns the period's
// context; end counts it out. If that was the last, a Release follows.
func (t *Tenure) begin() (held context.Context, ok bool) {
	t.lock()
	defer t.unlock()
	if t.term.state != Held || t.ended {
		return nil, false
	}
	t.working++
	return t.context(), true
}

func (t *Tenure) end() {
	t.lock()
	defer t.unlock()
	t.working--
}

// gaveBack reports whether the tenure, while held, was ended by a call of
// Release, and by nothing else.
func (t *Tenure) gaveBack() bool {
	t.lock()
	defer t.unlock()
	return t.term.state == Released && t.cause == ErrReleased
}
