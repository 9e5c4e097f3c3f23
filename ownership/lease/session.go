package lease

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/tenure-go/tenure/ownership"
)

// sessionManager holds the process's session, and opens a new one with a new id when needed.
type sessionManager struct {
	mu      sync.Mutex
	now     *session
	opening chan struct{} // closed when the attempt in flight has ended; nil: none
}

// current returns the session that is open, or nil.
func (k *sessionManager) current() *session {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.now
}

// get returns the open session, or opens one.
func (k *sessionManager) get(ctx context.Context, o *Ownership) (*session, error) {
	for {
		k.mu.Lock()
		if k.now != nil {
			defer k.mu.Unlock()
			return k.now, nil
		}
		if wait := k.opening; wait != nil {
			k.mu.Unlock()
			select {
			case <-wait:
				continue
			case <-ctx.Done():
				return nil, context.Cause(ctx)
			}
		}
		done := make(chan struct{})
		k.opening = done
		k.mu.Unlock()

		s, err := o.openSession(ctx)
		k.mu.Lock()
		k.opening = nil
		if err == nil {
			k.now = s
		}
		k.mu.Unlock()
		close(done)
		if err != nil {
			return nil, err
		}
		s.start()
		return s, nil
	}
}

// drop forgets s, if it is still the current one.
func (k *sessionManager) drop(s *session) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.now == s {
		k.now = nil
	}
}

// session is this process's lease in the store. One goroutine renews it, and another audits its grants.
type session struct {
	id   ID
	o    *Ownership
	over chan struct{} // closed when the session ends
	stop chan struct{} // closed by Close: no further renewal
	done chan struct{} // the renewing goroutine has returned

	releaseLog releaseLogWriter
	notifier   notifier

	mu      sync.Mutex
	seq     int64     // last one known to be applied
	next    int64     // seq of the current or last renewal
	sent    time.Time // when the last successful renewal was first sent
	cause   error     // why it is over; nil while it is not
	grants  map[*grant]struct{}
	logDue  bool          // startReleaseLog is running, or has started the log
	claims  int           // claims in flight
	revoked []ID          // revocations received while claims were in flight
	renewed chan struct{} // closed and replaced at each renewal, and at the end
}

// openSession inserts a session. Each try uses a new id: a delayed duplicate insert could otherwise revive a session that has ended.
func (o *Ownership) openSession(ctx context.Context) (*session, error) {
	if err := o.checkSettingsRestored(ctx); err != nil {
		return nil, err
	}
	backoff := newBackoff(o.timing.RequestTimeout / 2)
	for {
		s := &session{
			id: o.newSessionID(), o: o, grants: map[*grant]struct{}{}, sent: o.clock.Now(),
			over: make(chan struct{}), stop: make(chan struct{}), done: make(chan struct{}), renewed: make(chan struct{}),
		}
		rctx, cancel := o.request(ctx)
		res := o.store.Open(rctx, Session{ID: s.id, Owner: o.ownerText, TTL: o.timing.TTL, Found: true})
		cancel()
		if res.Outcome == ownership.Unknown {
			d := unknownReporter{o: o, op: "open"}
			d.report(res.Err)
			rctx, cancel := o.request(ctx)
			row, err := o.store.Session(rctx, s.id)
			cancel()
			if err == nil && row.Alive() {
				res = Applied[Session]()
				d.resolved(ownership.Applied)
			}
		}
		switch {
		case res.Outcome == ownership.Applied && o.clock.Now().Before(o.timing.Safe(s.sent)):
			o.listInFile(s.id)
			return s, nil
		case res.Outcome == ownership.NotApplied && res.Err != nil:
			return nil, fmt.Errorf("opening a session: %w", res.Err)
		}
		if err := backoff.Wait(ctx); err != nil {
			return nil, fmt.Errorf("opening a session: %w", errors.Join(err, res.Err))
		}
	}
}

// start starts the session's goroutines.
func (s *session) start() {
	s.emit(ownership.SessionEvent{Open: true})
	s.o.goroutines.Go(s.renew)
	s.o.goroutines.Go(s.audit)
	if _, ok := s.o.store.(settingsVerifier); ok {
		s.o.goroutines.Go(s.auditSettings)
	}
	if store, ok := s.o.store.(maintainer); ok {
		s.o.goroutines.Go(func() { s.maintain(store) })
	}
	s.notifier.start(s)
}

// deadlines returns the deadlines from the last renewal, and why the session has ended, if it has.
func (s *session) deadlines() (safe, end time.Time, over error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.o.timing.Safe(s.sent), s.o.timing.End(s.sent), s.cause
}

// renewalOverdue reports whether the last successful renewal is older than RenewEvery.
func (s *session) renewalOverdue() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.o.clock.Now().After(s.sent.Add(s.o.timing.RenewEvery))
}

// nextRenewal returns a channel that is closed at the next successful renewal or when the session ends.
func (s *session) nextRenewal() <-chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.renewed
}

// ended returns why the session is over, or nil.
func (s *session) ended() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.cause
}

func (s *session) isOver() bool { return s.ended() != nil }

// claimBegins and claimEnds count claims in flight, because a revocation can arrive before the response to the
// claim that it revokes.
func (s *session) claimBegins() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.claims++
}

func (s *session) claimEnds() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.claims--; s.claims == 0 {
		s.revoked = nil
	}
}

// addGrants adds grants. It ends their tenures if the session has ended or a revocation arrived first.
func (s *session) addGrants(grants []*grant) {
	s.mu.Lock()
	for _, g := range grants {
		s.grants[g] = struct{}{}
	}
	if len(s.grants) >= releaseLogMinGrants && s.o.hints != nil && !s.logDue {
		s.logDue = true
		s.o.goroutines.Go(s.startReleaseLog)
	}
	cause, revoked := s.cause, s.revoked
	s.mu.Unlock()
	for _, g := range grants {
		for _, r := range revoked {
			if g.revokedBy(r) {
				g.driver.Lose(ownership.ErrRevoked)
			}
		}
		if cause != nil {
			g.driver.Lose(cause)
		}
	}
}

// discard removes a grant that is gone.
func (s *session) discard(g *grant) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.grants, g)
}

func (s *session) hasGrants() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.grants) > 0
}

// listGrants returns the grants that have not been released.
func (s *session) listGrants() []*grant {
	s.mu.Lock()
	defer s.mu.Unlock()
	list := make([]*grant, 0, len(s.grants))
	for g := range s.grants {
		list = append(list, g)
	}
	return list
}

// revoke ends the tenures that a revocation names, including those of claims in flight.
func (s *session) revoke(r ID) {
	s.mu.Lock()
	if s.claims > 0 {
		s.revoked = append(s.revoked, r)
	}
	s.mu.Unlock()
	for _, g := range s.listGrants() {
		if g.revokedBy(r) {
			g.driver.Lose(ownership.ErrRevoked)
		}
	}
}

// confirm records a successful renewal that was first sent at sent, and extends every tenure.
func (s *session) confirm(seq int64, sent time.Time) {
	s.mu.Lock()
	s.seq, s.sent = seq, sent
	s.mu.Unlock()
	safe, end := s.o.timing.Safe(sent), s.o.timing.End(sent)
	for _, g := range s.listGrants() {
		g.driver.Confirm(safe, end)
	}
	s.signal()
}

// signal wakes the callers of nextRenewal.
func (s *session) signal() {
	s.mu.Lock()
	defer s.mu.Unlock()
	close(s.renewed)
	s.renewed = make(chan struct{})
}

// lose ends the session and its tenures. It sends nothing: the remaining grants expire with the session.
func (s *session) lose(cause error) {
	s.mu.Lock()
	if s.cause != nil {
		s.mu.Unlock()
		return
	}
	s.cause = cause
	s.mu.Unlock()
	s.o.sessions.drop(s)
	for _, g := range s.listGrants() {
		g.driver.Lose(cause)
	}
	close(s.over)
	s.signal()
	if cause == ownership.ErrClosed { // unwrapped only after an orderly Close
		cause = nil
	}
	s.emit(ownership.SessionEvent{Cause: cause})
}

func (s *session) emit(e ownership.SessionEvent) {
	e.Session, e.Owner = s.id.String(), s.o.owner
	ownership.Each(s.o.hooks, func(h ownership.HookSession) { h.OnSession(e) })
}
