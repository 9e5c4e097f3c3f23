package ownership

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tenure-go/tenure/internal/base/clock"
	"github.com/tenure-go/tenure/internal/base/storewatch"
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
	backend  *storewatch.Backend // nil for a third party's adapter
	stall    time.Duration
	delay    time.Duration // see DriverConfig.Delay
	hooks    Hooks
	free     func(done func(error))
	monitor  atomic.Pointer[storewatch.Monitor] // of the leader or job that runs under the tenure, or nil

	done  chan struct{} // closed when terminal
	freed chan struct{} // closed when free has reported its result in freeErr
	once  sync.Once     // the first report of free counts

	mu          sync.Mutex
	term        term
	cause       error         // why it is Suspect, Lost or Released
	since       time.Time     // of the current state
	progress    time.Time     // the last call of Progress
	unused      bool          // the watchdog is off, because the work waits for other resources
	period      *period       // the current period of Held; nil until somebody asks for its context
	changed     chan struct{} // closed at the next transition; nil until somebody waits
	timer       *time.Timer
	wake        time.Time // what timer is armed for; zero: nothing
	working     int       // the number of running bodies
	ended       bool      // Release was called: no further work will begin
	freeing     bool      // the grant's removal was decided, which happens once
	freeNow     bool      // unlock must call free
	freeErr     error
	events      []Transition // waiting for the hooks, in order
	dispatching bool         // a goroutine is calling the hooks

	drainUntil time.Time // the latest end of the drain; zero unless the tenure is draining
	commit     *period   // result of CommitContext; nil until it is called

	tenureAccess
}

// period is the context of one continuous period in state Held.
type period struct {
	context.Context
	cancel context.CancelCauseFunc
	tenure *Tenure
}

func (t *Tenure) newPeriod() *period {
	ctx, cancel := context.WithCancelCause(context.Background())
	return &period{Context: ctx, cancel: cancel, tenure: t}
}

// Err checks the clock first, so work that was paused sees the cancellation before any timer fires.
func (p *period) Err() error {
	if p.Context.Err() == nil {
		p.tenure.State()
	}
	return p.Context.Err()
}

// Value lets a fence find the tenure's monitor, for work that writes under Context or CommitContext. It also answers a holdsKey.
func (p *period) Value(key any) any {
	if storewatch.IsMonitorKey(key) {
		return p.tenure.monitor.Load()
	}
	if p.tenure.matches(key) && p.Context.Err() == nil {
		return true
	}
	return p.Context.Value(key)
}

// Resource returns the name that is owned.
func (t *Tenure) Resource() string { return t.resource }

// Owner returns the identity of this process.
func (t *Tenure) Owner() Owner { return t.owner }

// Token returns the fencing token, which never changes. Send it with every write; see package fence.
func (t *Tenure) Token() Token { return t.token }

// State returns the current state.
func (t *Tenure) State() State {
	t.lock()
	defer t.unlock()
	return t.term.state
}

// Deadline returns the safe deadline, until which the owner may act without another renewal. It only moves
// forward, and is meaningful only in state Held and during a drain. Use the value at once: a system suspend
// invalidates it. [Tenure.Ensure] has no such limit.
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

// Err returns a *[NotHeldError] with the cause if the tenure is Lost or Released, and nil before that.
func (t *Tenure) Err() error {
	t.lock()
	defer t.unlock()
	if !t.term.state.Terminal() {
		return nil
	}
	return t.notHeld(0)
}

// Done returns a channel that is closed when the tenure is Lost or Released. It stays open in state Suspect, so work
// must use [Tenure.Context] instead.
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

// Progress reports that the work has had a success, so that [Run] keeps the resource. It also resets the watchdog: if
// [Timing].Stall is set and Progress is not called for that long, the tenure is lost.
func (t *Tenure) Progress() {
	t.monitor.Load().Succeeded()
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
	freeing := t.beginRelease()
	select {
	case <-t.freed:
		return t.releaseError(t.freeErr)
	default:
	}
	if !freeing && ctx.Value(bodyKey{t}) != nil {
		return t.releaseError(fmt.Errorf("Release was called by the tenure's own work, so the grant is released when that work returns: %w", ErrDraining))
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
		return t.releaseError(fmt.Errorf("%w, and the grant is released when it ends: %w", ErrDraining, context.Cause(ctx)))
	}
	return t.releaseError(fmt.Errorf("%w, and the release continues in the background: %w", ErrUnknown, context.Cause(ctx)))
}

// beginRelease ends the tenure. It reports whether the removal of the grant has begun, which waits for a running body.
func (t *Tenure) beginRelease() (freeing bool) {
	now := t.lock()
	defer t.unlock()
	t.apply(now, event{kind: evRelease}, ErrReleased)
	t.ended = true
	t.maybeFree(now)
	return t.freeing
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

// lock takes the mutex, applies expired deadlines and returns the time. The caller must use that time until unlock.
// With a second reading, one step could pass both a deadline and an event, and the hooks would miss the Suspect
// state between them.
func (t *Tenure) lock() time.Time {
	t.mu.Lock()
	now := t.clock.Now()
	t.tick(now)
	return now
}

// tick applies the passage of time. The caller holds mu.
func (t *Tenure) tick(now time.Time) {
	t.apply(now, event{kind: evTick}, ErrExpired)
	if t.watched() && !now.Before(t.progress.Add(t.stall)) {
		// A Lost tenure ignores confirmations, so its deadline stops advancing.
		t.apply(now, event{kind: evLose}, fmt.Errorf("%w for %v; look for a call that hangs; if the work is only slow, raise Timing.Stall or call Progress more often", ErrStalled, t.stall))
	}
	t.maybeFree(now)
}

// watched reports whether the watchdog runs. The caller holds mu.
func (t *Tenure) watched() bool { return t.stall > 0 && t.term.state == Held && !t.unused }

// setUnused stops the watchdog, or starts it afresh.
func (t *Tenure) setUnused(unused bool) {
	now := t.lock()
	defer t.unlock()
	t.unused = unused
	t.progress = now
}

// apply runs one event through step and applies its effects. The caller holds mu, and unlock calls the hooks.
func (t *Tenure) apply(now time.Time, ev event, cause error) {
	before := t.term
	t.term = before.step(now, ev)
	if t.draining() {
		t.stepDrain(now, ev)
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
		// Keep the reason why the tenure became Suspect.
		cause = fmt.Errorf("%w; the tenure had become suspect: %w", cause, t.cause)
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

// maybeFree schedules the release of the grant once the work has ended, or its safe deadline and the delay have
// passed. An earlier release would let the next owner run beside the work. The caller holds mu.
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

// unlock sets the timer for the next deadline and releases mu. It then calls free and the hooks, which must not run
// under mu.
func (t *Tenure) unlock() {
	t.arm()
	free, dispatch := t.freeNow, len(t.events) > 0 && !t.dispatching
	t.freeNow = false
	if dispatch {
		t.dispatching = true
	}
	t.mu.Unlock()
	if free {
		if t.free != nil {
			t.free(t.reportFreed)
		} else {
			t.reportFreed(nil)
		}
	}
	if dispatch {
		t.dispatchEvents()
	}
}

// dispatchEvents passes the queued events to the hooks, in order. Events that arrive meanwhile join the queue. If a
// hook panics or ends its goroutine, only that event is lost.
func (t *Tenure) dispatchEvents() {
	t.mu.Lock()
	defer func() {
		t.dispatching = false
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

// arm sets the timer for the next deadline. It keeps a timer that fires earlier, so a renewal of a thousand tenures
// resets no timer. The caller holds mu.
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
		return t.drainDeadline()
	case t.term.state.Terminal():
		return t.term.safe.Add(t.delay)
	case t.watched() && t.progress.Add(t.stall).Before(t.term.safe):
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

// begin registers a running body and returns its context, if the tenure is Held. end unregisters the body.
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

// releasedByOwner reports whether a call of Release ended the tenure while it was Held.
func (t *Tenure) releasedByOwner() bool {
	t.lock()
	defer t.unlock()
	return t.term.state == Released && t.cause == ErrReleased
}
