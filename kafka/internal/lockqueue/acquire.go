package lockqueue

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/tenure-go/tenure/internal/adapter/ctxutil"
	"github.com/tenure-go/tenure/internal/adapter/waitline"
	"github.com/tenure-go/tenure/internal/base/access"
	"github.com/tenure-go/tenure/internal/base/lockcall"
	"github.com/tenure-go/tenure/internal/base/retry"
	"github.com/tenure-go/tenure/internal/base/wake"
	"github.com/tenure-go/tenure/kafka/internal/claimlog"
	"github.com/tenure-go/tenure/ownership"
)

// Acquire waits for the resource. ctx must end when Close begins.
func (m *Member) Acquire(ctx context.Context, resource string) (*ownership.Tenure, error) {
	return m.lines.Acquire(ctx, resource)
}

// acquire sends a request and waits for its turn. It queues again, at the back, after its request or its session failed.
func (m *Member) acquire(ctx context.Context, resource string) (*ownership.Tenure, error) {
	began := m.clock.Now()
	backoff := m.backoff()
	for failures := 1; ; failures++ {
		r, err := m.enqueue(ctx, resource)
		if err == nil {
			var t *ownership.Tenure
			if t, err = m.awaitTurn(ctx, r); err == nil {
				return t, nil
			}
		}
		if ctx.Err() != nil {
			return nil, ctxutil.WithCause(ctx, err)
		}
		kind := ownership.TroubleOutage
		if errors.Is(err, ownership.ErrQueueFull) { // ownership.Run retries it, and has no hooks of its own.
			kind = ownership.TroubleLimit
		}
		m.ReportTrouble(ownership.TroubleEvent{Kind: kind, Resource: resource, Attempt: failures, Waited: m.clock.Now().Sub(began), Err: err})
		if errors.Is(err, ownership.ErrQueueFull) || backoff.Wait(ctx) != nil {
			return nil, ctxutil.WithCause(ctx, err)
		}
	}
}

func (m *Member) backoff() retry.Backoff {
	return retry.Backoff{Min: 50 * time.Millisecond, Max: m.timing.RenewEvery / 4}
}

// TryAcquire waits for the brokers but not for a holder, and appends nothing if the log already shows a live one. ctx
// must have a deadline.
func (m *Member) TryAcquire(ctx context.Context, resource string) (*ownership.Tenure, error) {
	if err := m.checkVacant(ctx, resource); err != nil {
		return nil, ctxutil.WithCause(ctx, err)
	}
	r, err := m.enqueue(ctx, resource)
	for backoff := m.backoff(); errors.Is(err, ownership.ErrUnknown) && backoff.Wait(ctx) == nil; {
		var again error
		if r, again = m.enqueue(ctx, resource); again == nil || ctx.Err() == nil {
			err = again
		}
	}
	if err != nil {
		return nil, ctxutil.WithCause(ctx, err)
	}
	head, err := m.liveHolder(ctx, r.session.log, resource)
	if err == nil && head.Token != r.token && !head.Vacant() {
		err = &ownership.HeldError{Holder: head}
	}
	if err != nil {
		// Until its tombstone is in the log, the request could make another TryAcquire fail.
		removed := make(chan error, 1)
		m.abandon(r, err, func(err error) { removed <- err })
		select {
		case <-removed:
		case <-ctx.Done():
		}
		return nil, err
	}
	t, err := m.awaitTurn(ctx, r)
	if err != nil {
		return nil, ctxutil.WithCause(ctx, err)
	}
	return t, nil
}

// checkVacant returns a HeldError if the records read so far show a holder, and the brokers confirm one.
func (m *Member) checkVacant(ctx context.Context, resource string) error {
	log, err := m.Log()
	if err != nil {
		return err
	}
	if !log.Holder(resource, resource).Vacant() {
		h, err := m.Holder(ctx, resource)
		if err != nil {
			return err
		}
		if !h.Vacant() {
			return &ownership.HeldError{Holder: h}
		}
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.notReady
}

// enqueue appends a request and waits until it is read back. The requests of ended sessions do not fill a queue.
func (m *Member) enqueue(ctx context.Context, resource string) (*Request, error) {
	r, err := m.send(ctx, resource)
	if errors.Is(err, ownership.ErrQueueFull) && m.removeAllEnded(ctx) == nil {
		return m.send(ctx, resource)
	}
	return r, err
}

func (m *Member) send(ctx context.Context, resource string) (*Request, error) {
	select {
	case m.appends <- struct{}{}:
		defer func() { <-m.appends }()
	case <-ctx.Done():
		return nil, m.whyWaiting(resource, false)
	}
	r, err := m.newRequest(ctx, resource)
	if err != nil {
		return nil, err
	}
	// The key is never sent again, because a copy behind later requests would survive compaction in place of the first.
	record := claimlog.Record{Kind: claimlog.KindRequest, Attempt: r.attempt, Resource: resource, Owner: m.owner, Session: r.session.id}
	appended := r.session.log.Send(record)
	switch err := m.awaitReadBack(ctx, r, appended); {
	case err == nil:
		return r, nil
	case errors.Is(ctx.Err(), context.Canceled): // The caller no longer wants the request, so its outcome is no trouble.
		m.withdraw(r, nil)
		return nil, err
	default:
		m.abandon(r, err, nil)
		return nil, err
	}
}

func (m *Member) awaitReadBack(ctx context.Context, r *Request, appended <-chan error) error {
	ctx, cancel := m.Timeout().Requests(ctx, 4)
	defer cancel()
	var failure error
	for {
		m.mu.Lock()
		token := r.token
		invalid := r.invalid
		m.mu.Unlock()
		switch {
		case invalid != nil:
			return invalid
		case token != 0:
			return nil
		case claimlog.Permanent(failure):
			return failure
		case failure != nil:
			return fmt.Errorf("%w: the request was not read back: %w", ownership.ErrUnknown, failure)
		}
		select {
		case <-r.changed:
		case failure = <-appended:
		case <-ctx.Done():
			failure = context.Cause(ctx)
		}
	}
}

// newRequest waits for a session and for the queue mode, and registers a request.
func (m *Member) newRequest(ctx context.Context, resource string) (*Request, error) {
	for {
		m.mu.Lock()
		if m.Closing().Err() != nil {
			m.mu.Unlock()
			return nil, ownership.ErrClosed
		}
		if s := m.session; s != nil && s.log.Queued() {
			r := &Request{
				m:        m,
				session:  s,
				attempt:  claimlog.NewID(),
				resource: resource,
				gaps:     s.log.Gaps(),
				sent:     m.clock.Now(),
				changed:  wake.NewSignal(),
			}
			m.requests[r.attempt] = r
			m.waiting[r] = true
			m.mu.Unlock()
			return r, nil
		}
		changed := m.changed.Next()
		m.mu.Unlock()
		select {
		case <-changed:
		case <-ctx.Done():
			return nil, m.whyWaiting(resource, false)
		}
	}
}

// awaitTurn waits until r is granted. It withdraws r if it fails.
func (m *Member) awaitTurn(ctx context.Context, r *Request) (*ownership.Tenure, error) {
	queued := false
	for {
		if head, _, _ := r.session.log.Head(r.resource); head.Attempt != r.attempt {
			queued = true
			lockcall.NoteBusy(ctx)
		} else if err := waitline.CheckWanted(ctx); err != nil {
			m.abandon(r, err, nil)
			return nil, err
		}
		t, err := m.tryGrant(r)
		if t != nil || err != nil {
			return t, err
		}
		select {
		case <-r.changed:
		case <-ctx.Done():
			err := m.whyWaiting(r.resource, queued)
			m.abandon(r, ctxutil.WithCause(ctx, err), nil)
			return nil, err
		}
	}
}

// tryGrant makes r a Held tenure if it is the earliest request and its session is within its safe deadline. That needs
// no new proof: nobody removes the request of a live session. It returns neither a tenure nor an error if r must wait.
func (m *Member) tryGrant(r *Request) (*ownership.Tenure, error) {
	m.mu.Lock()
	if err := cmp.Or(context.Cause(m.Closing()), r.invalid); err != nil {
		m.mu.Unlock()
		m.abandon(r, err, nil)
		return nil, err
	}
	head, _, _ := r.session.log.Head(r.resource)
	safe, end := m.deadlines(r.session)
	if head.Attempt != r.attempt || !m.clock.Now().Before(safe) {
		m.mu.Unlock()
		return nil, nil
	}
	cfg := ownership.DriverConfig{
		Resource: r.resource,
		Owner:    m.cfg.Owner,
		Token:    r.token,
		Stall:    m.timing.Stall,
		Hooks:    m.cfg.Hooks,
		Free:     func(done func(error)) { m.withdraw(r, claimlog.BoundRelease(m.timing, done)) },
	}
	access.Of(&cfg).Clock = m.clock
	access.Of(&cfg).Backend = &m.backend
	r.driver = ownership.NewDriver(cfg)
	t := r.driver.Tenure()
	delete(m.waiting, r)
	m.granted[t] = r
	m.mu.Unlock()

	if r.driver.Confirm(safe, end) != ownership.Held {
		err := t.Ensure(0)
		if err != nil {
			_ = t.Release(ctxutil.Cancelled)
			m.reportClaim(ownership.ClaimEvent{Outcome: ownership.NotApplied, Err: err}, r)
			return nil, err
		}
	}
	m.reportClaim(ownership.ClaimEvent{Outcome: ownership.Applied, Token: r.token}, r)
	return t, nil
}

// abandon withdraws a request that was never granted.
func (m *Member) abandon(r *Request, cause error, done func(error)) {
	m.withdraw(r, done)
	e := ownership.ClaimEvent{Outcome: ownership.NotApplied, Err: cause}
	if errors.Is(cause, ownership.ErrUnknown) {
		e.Outcome = ownership.Unknown
	}
	m.reportClaim(e, r)
}

// reportClaim reports a request that is withdrawn or granted. Its latency leaves out the time in the queue.
func (m *Member) reportClaim(e ownership.ClaimEvent, r *Request) {
	e.Resources = []string{r.resource}
	e.Latency = r.latency
	if r.token == 0 {
		e.Latency = m.clock.Now().Sub(r.sent)
	}
	m.ReportClaim(e)
}
