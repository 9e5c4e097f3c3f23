package supervise

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/tenure-go/tenure/internal/base/access"
	"github.com/tenure-go/tenure/internal/base/usercode"
	"github.com/tenure-go/tenure/internal/base/wake"
	"github.com/tenure-go/tenure/ownership"
)

// Work is the work of one shard under one tenure.
type Work struct {
	Shard  int
	Tenure *ownership.Tenure
	// Loads is set if each attempt begins by loading a state, and then calls [Supervisor.Loaded].
	Loads bool
	// Enter is called whenever the tenure becomes held, before the first attempt. If it succeeds, leave is called after the last one.
	Enter func(ctx context.Context) (leave func(), err error)
	// Attempt works until it fails or ctx ends. If it returns nil, there is no further attempt.
	Attempt func(ctx context.Context) error
	// OnFailure receives each failure. Its result counts only for the error of an attempt that would be retried.
	OnFailure func(Failure) (giveUp bool)
	// OnTrouble is told when the shard leaves the member because it fails. It may be nil.
	OnTrouble func(ownership.TroubleEvent)
	// OnRecovery is called by [Supervisor.Follow] when work that has failed runs again. It may be nil.
	OnRecovery func()
	// AwaitsVerdict reports whether the work waits for the backend's verdict on a write. Such work does not ignore its cancellation.
	// The Supervisor calls it under its lock. It may be nil.
	AwaitsVerdict func() bool
}

// Failure describes an attempt that has failed.
type Failure struct {
	Err   error
	Try   int           // Counts from 1, and restarts after a success.
	Since time.Duration // The time since the first of the consecutive failures, or 0 if this is the first.
	// Final means that the tenure has ended, so the next attempt needs a new claim.
	Final bool
}

// Trouble returns the event for the hooks.
func (f Failure) Trouble(t *ownership.Tenure) ownership.TroubleEvent {
	return ownership.TroubleEvent{Kind: ownership.TroubleWorkFailed, Resource: t.Resource(), Owner: t.Owner(), Attempt: f.Try, Waited: f.Since, Err: f.Err}
}

// Everywhere marks the error of an attempt that would fail on every member. It is retried with backoff, and moves nothing.
func Everywhere(err error) error { return everywhere{err} }

type everywhere struct{ error }

// SlowBackend marks the error of an attempt whose backend did not respond in time. The work is not at fault, and a move would add to
// the backend's load. So the attempt is retried at least once a second, and moves nothing.
func SlowBackend(err error) error { return slowBackend{err} }

type slowBackend struct{ error }

func (e slowBackend) Unwrap() error { return e.error }

var errReleasedByWork = fmt.Errorf("%w by the shard's work", ownership.ErrReleased)

var errRefused = errors.New("this member gives the work up because it fails here, so that another member can try it")

// refusal returns the error that reports a refused shard. It includes the last failure, because no event has reported that failure if the
// work was slow to stop.
func (s *Supervisor) refusal(shard int) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if e := s.rules.shards[shard]; e != nil && e.err != "" {
		return fmt.Errorf("%s: %w", e.err, errRefused)
	}
	return errRefused
}

// Run attempts the work while its tenure is held, until owned or the tenure ends, or an attempt returns nil. It is the only loop that
// retries a shard.
func (s *Supervisor) Run(owned context.Context, w Work) {
	s.update(w.Shard, func(e *entry, _ time.Time) {
		e.loads = w.Loads
		e.onRecovery = w.OnRecovery
		e.awaitsVerdict = w.AwaitsVerdict
		e.onHang = func(err error) { w.OnFailure(Failure{Err: err, Try: 1}) }
	})
	access.Of(w.Tenure).Run(owned, func(ctx context.Context, _ *ownership.Tenure) error {
		s.began(w.Shard)
		defer s.returned(w.Shard)
		// Hung work never returns, so the cancellation is recorded when it happens.
		cancelled := sync.OnceFunc(func() { s.cancel(owned, w) })
		defer context.AfterFunc(ctx, cancelled)()
		defer cancelled()
		leave, err := w.Enter(ctx)
		if err != nil {
			return nil
		}
		defer leave()

		// The first attempt uses this goroutine, so a healthy shard needs only one. The retries are deferred so that they
		// also follow runtime.Goexit.
		err = usercode.ErrGoexit
		defer func() { s.retry(ctx, w, err) }()
		s.attempting(w.Shard)
		err = usercode.Recover(func() error { return w.Attempt(ctx) })
		return nil
	})
	if w.OnTrouble != nil && s.Refuses(w.Shard) && w.Tenure.State() != ownership.Lost {
		w.OnTrouble(Failure{Err: s.refusal(w.Shard), Try: 1}.Trouble(w.Tenure))
	}
	if cause := errors.Unwrap(w.Tenure.Err()); errors.Is(cause, ownership.ErrExpired) || errors.Is(cause, ownership.ErrRefused) {
		s.lost(w.Shard, cause)
	}
}

// retry repeats the work, whose last attempt returned err.
func (s *Supervisor) retry(ctx context.Context, w Work, err error) {
	var first time.Time
	for try := 1; err != nil && ctx.Err() == nil; try++ {
		r := s.attemptFailed(w.Shard, try, err)
		try = r.Try
		if try == 1 {
			first = time.Now()
		} else {
			r.Since = time.Since(first)
		}
		if w.OnFailure(r.Failure) {
			s.gaveUp(w.Shard)
			return
		}
		s.sleep(ctx, w.Tenure, time.After(r.delay), r.now)
		if ctx.Err() != nil {
			return
		}
		s.attempting(w.Shard)
		err = usercode.Call(func() error { return w.Attempt(ctx) })
	}
	if errors.Is(err, usercode.ErrPanicked) {
		w.OnFailure(Failure{Err: err, Try: 1, Final: true})
	}
}

// Idle waits until ctx ends or timeout fires. It reports progress, so that the watchdog does not take the wait for stuck work.
func (s *Supervisor) Idle(ctx context.Context, t *ownership.Tenure, timeout <-chan time.Time) {
	s.sleep(ctx, t, timeout, nil)
}

func (s *Supervisor) sleep(ctx context.Context, t *ownership.Tenure, timeout <-chan time.Time, interrupt wake.Signal) {
	var progress <-chan time.Time
	if s.stall > 0 {
		progress = time.Tick(s.stall / 4)
	}
	defer t.Progress()
	for {
		t.Progress()
		select {
		case <-progress:
			continue
		case <-timeout:
		case <-interrupt:
		case <-ctx.Done():
		}
		return
	}
}

// cancel records why the context of the work has ended.
func (s *Supervisor) cancel(owned context.Context, w Work) {
	cause := errors.Unwrap(w.Tenure.Err())
	switch {
	case errors.Is(cause, ownership.ErrStalled):
		w.OnFailure(s.abandoned(w.Shard, cause))
	case cause == ownership.ErrReleased && owned.Err() == nil && s.rules.kind == Shards: // After a planned stop, the backend releases the tenure.
		w.OnFailure(s.abandoned(w.Shard, errReleasedByWork))
	}
	s.cancelled(w.Shard)
}

// The remaining methods are the events of Run.

func (s *Supervisor) began(shard int) {
	s.update(shard, func(e *entry, now time.Time) {
		e.working = true
		e.since = now
	})
}

func (s *Supervisor) attempting(shard int) {
	s.update(shard, func(e *entry, now time.Time) {
		e.retryNow.Clear()
		e.progressed = false
		s.rules.start(e, now)
		e.loading = e.loads
	})
}

// nextAttempt says when to retry.
type nextAttempt struct {
	Failure
	delay time.Duration
	now   wake.Signal // Ends the delay.
}

// attemptFailed records a failed attempt, and returns when to retry. try is the attempt's number. It restarts at 1 if the attempt has had
// a success before it failed.
func (s *Supervisor) attemptFailed(shard, try int, err error) (next nextAttempt) {
	s.update(shard, func(e *entry, now time.Time) {
		if e.progressed {
			try = 1
		}
		next = nextAttempt{Failure: Failure{Err: err, Try: try}, now: e.retryNow}
		if marked, ok := err.(everywhere); ok {
			next.Err = marked.error
			next.delay = backoff(shard, try, maxDelay)
			e.forgetFailures()
			e.interrupt()
			return
		}
		if errors.As(err, &slowBackend{}) {
			next.delay = backoff(shard, try, outageDelay)
			e.interrupt()
			return
		}
		s.rules.fail(e, e.since, now, err)
		next.delay = s.rules.delay(shard, e)
	})
	return next
}

// gaveUp records that the user wants the shard to run elsewhere.
func (s *Supervisor) gaveUp(shard int) {
	s.update(shard, func(e *entry, now time.Time) {
		e.failures = max(e.failures, 1)
		s.rules.refuse(e, now)
		s.rules.abandon(e, 2*s.rules.backoffLength+s.rules.patience, now)
	})
}

// abandoned records that the work has stalled, or has released its tenure.
func (s *Supervisor) abandoned(shard int, err error) (f Failure) {
	s.update(shard, func(e *entry, now time.Time) {
		r := &s.rules
		r.fail(e, e.since, now, err)
		f = Failure{Err: err, Try: e.failures, Final: true}
		if err == errReleasedByWork {
			r.refuse(e, now)
			r.abandon(e, time.Second+backoff(shard, e.failures, maxDelay), now)
			return
		}
		r.abandon(e, r.delay(shard, e), now)
		e.awaitStop(now.Add(min(r.stop, r.settle))) // Stalled work has nothing to commit, so it needs no long drain.
	})
	return f
}

// lost records that a tenure has ended with its session, and refuses the shard if the member keeps losing sessions.
func (s *Supervisor) lost(shard int, err error) {
	s.update(shard, func(e *entry, now time.Time) {
		if r := &s.rules; r.countLostSession(now) {
			// The next slow start must outlast the time between two losses.
			r.fail(e, now.Add(-r.longAttempt), now, fmt.Errorf("the member's session has expired %d times: %w", r.losses, err))
			r.refuse(e, now)
		}
	})
}

func (s *Supervisor) cancelled(shard int) {
	s.Quarantine.Cancelled(shard)
	s.update(shard, func(e *entry, now time.Time) {
		e.cancelled = true
		e.awaitStop(now.Add(s.rules.stop))
	})
}

func (s *Supervisor) returned(shard int) {
	s.update(shard, func(e *entry, _ time.Time) {
		e.working = false
		e.cancelled = false
		e.quarantine = ""
		e.endLoad()
		e.stalled = false
		e.stallAt = time.Time{}
		e.interrupt()
		s.rules.stopped.Notify()
	})
}
