// Package waitline orders a process's Acquire calls for each resource, and keeps the resource in use while calls time out.
//
// When calls arrive faster than they are served, the oldest call is always about to time out. If its place in the backend's
// queue ended with it, every handover would go to a call that has just left. So the backend's Acquire runs as an attempt,
// which can outlast the call that started it:
//
//  1. The first call of a line passes its attempt to the next call when it gives up. So the front of the backend's queue
//     belongs to calls that still wait.
//  2. A line is overloaded for overloadFor after a call has given up. New calls then start no attempt until they are first.
//     So the process has one place in the backend's queue, and other processes get their turns.
//  3. If the only call of an overloaded line times out, its attempt is kept for the next call. So a process that keeps asking
//     keeps its place. The attempt ends if that call is late, or if its turn comes first; see [CheckWanted].
//  4. An overloaded line gives a tenure to the oldest call that has half of its time left, if there is one. Work usually runs
//     under the call's context, and would be cancelled right after its start.
//  5. If another call of the line got the resource in the second half of a failed wait, the error matches ErrHeld. During a
//     handover the backend knows no holder, so its own error would look like an outage.
package waitline

import (
	"container/list"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/tenure-go/tenure/internal/adapter/ctxutil"
	"github.com/tenure-go/tenure/internal/base/lockcall"
	"github.com/tenure-go/tenure/ownership"
)

const (
	overloadFor = 5 * time.Second
	// An attempt is kept for minKeep and twice the line's last pause, unless that pause was longer than maxPause.
	minKeep  = 20 * time.Millisecond
	maxPause = time.Second
)

// Config connects Lines to a backend.
type Config struct {
	// Acquire is one attempt. It must return when ctx ends.
	Acquire func(ctx context.Context, resource string) (*ownership.Tenure, error)
	// Explain returns the error of a call whose ctx has ended, and whose attempt continues or never started.
	Explain func(ctx context.Context, resource string) error
	// Parallel gives each call an attempt of its own, unless its line is overloaded. Otherwise the attempts for one resource
	// never overlap.
	Parallel bool
	// Closing ends all attempts. It must also end the contexts of the calls.
	Closing context.Context
}

// Lines has a line for each resource that calls wait for. It is safe for concurrent use.
type Lines struct {
	cfg      Config
	attempts sync.WaitGroup

	mu         sync.Mutex // guards all lines and calls, and the owners of the attempts
	byResource map[string]*line
}

type line struct {
	resource string
	calls    list.List     // of *call, oldest first
	kept     *attempt      // see rule 3; it stays here until a call takes it or it has returned
	keptBy   *call         // the call that left kept
	overload *time.Timer   // set while the line is overloaded
	emptied  time.Time     // when a call last left
	pause    time.Duration // for how long the line was empty, the last time

	holder    ownership.Holder // the last call that got the resource
	grantedAt time.Time
}

type call struct {
	ctx      context.Context
	element  *list.Element // nil once the call has left its line
	attempt  *attempt
	result   chan result
	halfTime time.Time // zero without a deadline
	ending   bool      // the call has given up, and waits only for the result of its attempt
}

type result struct {
	tenure *ownership.Tenure
	err    error
}

type attemptKey struct{}

type attempt struct {
	lines *Lines
	ctx   *attemptContext
	owner *call // nil if no call wants the result
}

// New returns Lines without calls.
func New(cfg Config) *Lines { return &Lines{cfg: cfg, byResource: map[string]*line{}} }

// Acquire waits until an attempt has acquired the resource for this call, or has failed.
func (ls *Lines) Acquire(ctx context.Context, resource string) (*ownership.Tenure, error) {
	began := time.Now()
	c := &call{ctx: ctx, result: make(chan result, 1)}
	if deadline, ok := ctx.Deadline(); ok {
		c.halfTime = deadline.Add(-time.Until(deadline) / 2)
	}
	l := ls.enter(c, resource)
	var r result
	select {
	case r = <-c.result:
	case <-ctx.Done():
		if ls.giveUp(l, c) {
			return nil, ls.withHolder(l, began, ls.cfg.Explain(ctx, resource))
		}
		r = <-c.result
	}
	cause := context.Cause(ctx)
	if cause == nil || r.err == nil {
		return r.tenure, r.err
	}
	if !errors.Is(r.err, cause) { // Closing can end the attempt between the end of ctx and giveUp.
		r.err = ls.cfg.Explain(ctx, resource)
	}
	return nil, ls.withHolder(l, began, r.err)
}

// withHolder applies rule 5.
func (ls *Lines) withHolder(l *line, began time.Time, err error) error {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	middle := began.Add(time.Since(began) / 2)
	if !l.grantedAt.After(middle) || errors.Is(err, ownership.ErrHeld) {
		return err
	}
	return fmt.Errorf("%w: %w", err, &ownership.HeldError{Holder: l.holder})
}

func (ls *Lines) enter(c *call, resource string) *line {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	l := ls.byResource[resource]
	if l == nil {
		l = &line{resource: resource}
		ls.byResource[resource] = l
	}
	previous := callAt(l.calls.Back())
	if previous != nil {
		lockcall.NoteBusy(c.ctx)
	} else if l.overload != nil {
		l.pause = time.Since(l.emptied)
	}
	c.element = l.calls.PushBack(c)
	if ls.cfg.Parallel && l.overload == nil && previous != nil && previous.attempt != nil {
		ls.start(l, c)
	}
	ls.advance(l)
	return l
}

// advance gives the first call an attempt, and forgets a line that has no state left.
func (ls *Lines) advance(l *line) {
	first := callAt(l.calls.Front())
	switch {
	case first == nil:
		if l.kept == nil && l.overload == nil && ls.byResource[l.resource] == l {
			delete(ls.byResource, l.resource)
		}
	case first.attempt != nil:
	case l.kept == nil:
		ls.start(l, first)
	case l.kept.ctx.Err() == nil:
		first.take(l.kept)
		l.kept = nil
	}
}

func (ls *Lines) start(l *line, c *call) {
	if ls.cfg.Closing.Err() != nil {
		return
	}
	a := &attempt{lines: ls}
	a.ctx = newAttemptContext(a)
	c.take(a)
	ls.attempts.Go(func() {
		stop := context.AfterFunc(ls.cfg.Closing, func() { a.ctx.endLike(ls.cfg.Closing) })
		defer stop()
		t, err := ls.cfg.Acquire(a.ctx, l.resource)
		a.ctx.endLike(ctxutil.Cancelled)
		if !ls.deliver(l, a, result{t, err}) && t != nil {
			_ = t.Release(ctxutil.Cancelled) // The release continues in the background.
		}
	})
}

// ErrUnwanted is the error of [CheckWanted]. No caller gets it.
var ErrUnwanted = errors.New("no call waits for the resource")

// CheckWanted is for an attempt whose turn has come. If no call waits for it, CheckWanted ends ctx and returns an error. The
// attempt then leaves the queue, which is quicker than a grant and its release.
func CheckWanted(ctx context.Context) error {
	a, ok := ctx.Value(attemptKey{}).(*attempt)
	if !ok {
		return nil
	}
	a.lines.mu.Lock()
	defer a.lines.mu.Unlock()
	if a.owner != nil {
		return nil
	}
	a.ctx.endLike(ctxutil.Cancelled)
	return ErrUnwanted
}

// deliver reports whether a call has received the result.
func (ls *Lines) deliver(l *line, a *attempt, r result) bool {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	defer ls.advance(l)
	if l.kept == a {
		l.kept = nil
	}
	c := a.owner
	if c == nil {
		return false
	}
	c.disown()
	if r.tenure != nil && l.overload != nil && !c.ending {
		c = chooseRecipient(c)
	}
	if t := r.tenure; t != nil {
		l.holder = ownership.Holder{Resource: l.resource, Owner: t.Owner(), Token: t.Token(), Fence: t.Token()}
		l.grantedAt = time.Now()
	}
	l.remove(c)
	c.result <- r
	return true
}

// chooseRecipient applies rule 4 to the tenure of a call that has no attempt any more. Each call before the recipient takes the
// attempt of the next call, so the attempts stay in order.
func chooseRecipient(owner *call) *call {
	now := time.Now()
	recipient := owner
	for recipient != nil && !recipient.halfTime.IsZero() && now.After(recipient.halfTime) {
		recipient = recipient.next()
	}
	if recipient == nil {
		return owner
	}
	for c := owner; c != recipient; c = c.next() {
		if next := c.next(); next.attempt != nil {
			c.take(next.disown())
		}
	}
	return recipient
}

// giveUp handles a call whose context has ended. It returns false if the call must wait for its result, which the attempt
// returns at once.
func (ls *Lines) giveUp(l *line, c *call) (left bool) {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	if c.element == nil {
		return false
	}
	wasOverloaded := l.overload != nil
	ls.markOverloaded(l)
	next := c.next()
	switch {
	case c.attempt == nil:
	case c.element != l.calls.Front():
		c.disown().ctx.endLike(c.ctx)
	case next != nil:
		if next.attempt != nil {
			next.disown().ctx.endLike(c.ctx)
		}
		next.take(c.disown())
	case wasOverloaded && l.pause <= maxPause && c.ctx.Err() == context.DeadlineExceeded:
		ls.keep(l, c)
	default:
		c.attempt.ctx.endLike(c.ctx)
		c.ending = true
		return false
	}
	l.remove(c)
	return true
}

// keep ends the attempt of c after a while, unless another call has taken it.
func (ls *Lines) keep(l *line, c *call) {
	a := c.disown()
	l.kept = a
	l.keptBy = c
	time.AfterFunc(minKeep+2*l.pause, func() {
		ls.mu.Lock()
		defer ls.mu.Unlock()
		if l.kept == a && l.keptBy == c {
			a.ctx.endLike(c.ctx)
		}
	})
}

func (ls *Lines) markOverloaded(l *line) {
	if l.overload != nil {
		l.overload.Reset(overloadFor)
		return
	}
	l.overload = time.AfterFunc(overloadFor, func() {
		ls.mu.Lock()
		defer ls.mu.Unlock()
		l.overload = nil
		ls.advance(l)
	})
}

// Wait returns when all attempts have returned. Config.Closing must have ended.
func (ls *Lines) Wait() {
	ls.mu.Lock() // After this, start sees that Closing has ended.
	for _, l := range ls.byResource {
		if l.overload != nil {
			l.overload.Stop()
		}
	}
	ls.mu.Unlock()
	ls.attempts.Wait()
}

func (l *line) remove(c *call) {
	l.calls.Remove(c.element)
	c.element = nil
	l.emptied = time.Now()
}

// next returns nil for the last call of a line.
func (c *call) next() *call { return callAt(c.element.Next()) }

func (c *call) take(a *attempt) {
	c.attempt = a
	a.owner = c
	a.ctx.useValuesOf(c.ctx)
}

func (c *call) disown() *attempt {
	a := c.attempt
	c.attempt = nil
	a.owner = nil
	return a
}

// callAt returns nil for a nil element.
func callAt(e *list.Element) *call {
	if e == nil {
		return nil
	}
	return e.Value.(*call)
}
