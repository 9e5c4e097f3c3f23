package lease

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tenure-go/tenure/internal/adapter/ctxutil"
	"github.com/tenure-go/tenure/internal/base/retry"
	"github.com/tenure-go/tenure/internal/base/wake"
	"github.com/tenure-go/tenure/ownership"
)

// renewal advances a session to one seq. All its requests have the same condition, so at most one applies, and the refusal of any
// later one shows that. Silence causes another request, but cancels none: a slow answer counts like a quick one.
type renewal struct {
	session      *session
	from, target int64
	acknowledge  ID
	unknown      unknownReporter
	backoff      retry.Backoff

	// mayApply has the requests that the store may have applied, in order. Deadlines count from the first,
	// because the lease may have started with it.
	mayApply  []*renewRequest
	awaited   *renewRequest // The last request, until it is answered.
	responses chan *renewRequest
	senders   sync.WaitGroup
}

type renewRequest struct {
	sent   time.Time
	result Result[Session]
	// These are nil without a read-back.
	readDue atomic.Pointer[time.Time]
	row     *Session
}

// renewResult is what one response shows.
type renewResult struct {
	outcome ownership.Outcome
	err     error
	refusal error // not nil: the session is over
	revoked ID    // by an operator, as far as is known
}

// renewOnce repeats one renewal until it succeeds or the session ends, and reports whether the session is alive.
func (s *session) renewOnce() bool {
	o := s.o
	r := &renewal{session: s, unknown: unknownReporter{o: o, op: "renew"}, backoff: newBackoff(0), responses: make(chan *renewRequest)}
	s.mu.Lock()
	s.next = nextSeq(s.seq, o.clock.Now())
	r.from, r.target = s.seq, s.next
	s.mu.Unlock()
	ctx, cancel := context.WithCancel(o.background)
	defer r.senders.Wait()
	defer cancel()
	for {
		if !s.mayRenew() {
			return false
		}
		r.send(ctx)
		if renewed, goOn := r.await(ctx); !goOn {
			return renewed && !s.isOver()
		}
	}
}

// mayRenew ends the session after its grace period, and reports whether another request may be sent.
func (s *session) mayRenew() bool {
	if wake.IsClosed(s.stop) {
		return false
	}
	o := s.o
	now := o.clock.Now()
	safe, end, over := s.deadlines()
	if !now.Before(end) {
		s.lose(fmt.Errorf("%w: session %s was not renewed for %v", ownership.ErrExpired, s.id, o.timing.TTL+o.timing.Grace))
		return false
	}
	if !now.Before(safe) { // after a suspend the tenures' timers are late, so make them check the clock
		for _, g := range s.listGrants() {
			g.driver.Tenure().State()
		}
	}
	return over == nil
}

// nextSeq returns the seq of the next renewal: a counter in the upper bits and a random number in the lower 16. If
// a virtual machine is cloned, the clone that renews second finds a seq that it did not choose, instead of
// mistaking it for its own lost response. The clock is mixed in because the clones' generators may share their
// state.
func nextSeq(seq int64, now time.Time) int64 {
	const bits = 16
	var b [2]byte
	_, _ = rand.Read(b[:]) // never fails (Go 1.24)
	return (seq>>bits+1)<<bits | int64(uint16(b[0])<<8|uint16(b[1])^uint16(now.UnixNano()))
}

func (r *renewal) send(ctx context.Context) {
	s, o := r.session, r.session.o
	request := &renewRequest{sent: o.clock.Now()}
	r.awaited = request
	r.mayApply = append(r.mayApply, request)
	acknowledge := r.acknowledge
	r.senders.Go(func() {
		request.result = o.store.Renew(ctx, Session{ID: s.id, Owner: o.ownerText, Seq: r.target, TTL: o.timing.TTL, Found: true}, r.from, acknowledge)
		if request.result.Outcome == ownership.Unknown && ctx.Err() == nil {
			r.readBack(ctx, request)
		}
		select {
		case r.responses <- request:
		case <-ctx.Done():
		}
	})
}

// readBack is not needed for safety, because the refusal of the next request shows the same row. But between distant servers, a read
// can succeed while every write times out.
func (r *renewal) readBack(ctx context.Context, request *renewRequest) {
	o := r.session.o
	o.timeout.Record(o.clock.Now().Sub(request.sent))
	request.readDue.Store(new(time.Now().Add(r.patience())))
	if row, err := o.store.Session(ctx, r.session.id); err == nil {
		request.row = &row
	}
}

// timeForRead returns how much longer the last request's read-back may delay the next request.
func (r *renewal) timeForRead() time.Duration {
	if r.awaited == nil || r.awaited.readDue.Load() == nil {
		return 0
	}
	return time.Until(*r.awaited.readDue.Load())
}

// await handles the responses to all requests, until the renewal has ended or needs another request.
func (r *renewal) await(ctx context.Context) (renewed, goOn bool) {
	s := r.session
	next := time.NewTimer(r.patience())
	defer next.Stop()
	var stop chan struct{} // Close lets the last request finish, because the deletion of the session would contend with it.
	for {
		select {
		case <-ctx.Done():
			return false, false
		case <-s.over:
			return false, false
		case <-stop:
			return false, false
		case <-next.C:
			if left := r.timeForRead(); left > 0 {
				next.Reset(left)
				continue
			}
			r.reportSilence()
			return false, true
		case request := <-r.responses:
			a := r.apply(request)
			switch {
			case a.outcome == ownership.Applied:
				r.unknown.resolved(ownership.Applied)
				return true, false
			case a.refusal != nil:
				// An unknown outcome stays unknown: another request may have applied before the session ended.
				s.lose(fmt.Errorf("%w: session %s %w", ownership.ErrRefused, s.id, a.refusal))
				return false, false
			case a.revoked != r.acknowledge:
				if r.acknowledge = a.revoked; !a.revoked.IsZero() { // zero: the revocation expired
					s.revoke(a.revoked)
				}
				return false, true // at once, to keep the other tenures
			case request == r.awaited:
				r.awaited = nil
				stop = s.stop
				next.Reset(r.pause())
			}
		}
	}
}

// patience returns how long a request may be unanswered before the next is sent. Requests contend in the store, so that is as long
// as other requests get. It is at most half of the remaining lease, so that two lost requests leave time for a third.
func (r *renewal) patience() time.Duration {
	o := r.session.o
	least := min(o.timing.RequestTimeout, o.timing.RenewEvery)
	return min(o.timeout.Next(), max(r.leaseLeft()/2, least))
}

// pause returns the delay after a failure. It is at most half of the remaining lease, so that a store that recovers in time gets a retry.
func (r *renewal) pause() time.Duration {
	timing := r.session.o.timing
	r.backoff.Max = timing.RenewEvery / 2
	if left := r.leaseLeft(); left > 0 {
		r.backoff.Max = min(r.backoff.Max, max(left/2, timing.RequestTimeout/8))
	}
	return r.backoff.Next()
}

func (r *renewal) leaseLeft() time.Duration {
	safe, _, _ := r.session.deadlines()
	return r.session.o.clock.Until(safe)
}

func (r *renewal) reportSilence() {
	if r.awaited == nil {
		return
	}
	waited := r.session.o.clock.Now().Sub(r.awaited.sent)
	err := fmt.Errorf("%w: %w", context.DeadlineExceeded, ctxutil.NoAnswer(waited))
	r.unknown.report(err)
	r.session.report(renewResult{outcome: ownership.Unknown, err: err}, r.awaited.sent)
}

// apply extends the tenures if a response shows that the renewal has applied, and reports the response.
func (r *renewal) apply(request *renewRequest) renewResult {
	res := request.result
	a := renewResult{outcome: res.Outcome, err: res.Err, revoked: r.acknowledge}
	switch {
	case res.Outcome == ownership.Applied:
	case res.Outcome == ownership.NotApplied && res.Err == nil:
		r.interpret(res.Current, &a)
	case res.Outcome == ownership.NotApplied:
		r.mayApply = slices.DeleteFunc(r.mayApply, func(other *renewRequest) bool { return other == request })
	default:
		r.unknown.report(res.Err)
		if request.row != nil {
			r.interpret(*request.row, &a)
		}
	}
	if a.outcome == ownership.Applied {
		r.session.confirm(r.target, r.mayApply[0].sent)
	}
	r.session.report(a, request.sent)
	return a
}

// interpret derives the outcome from the session's row.
func (r *renewal) interpret(row Session, a *renewResult) {
	switch {
	case row.Dead:
		a.refusal = errors.New("was declared dead")
		if row.Wait > 0 { // only RevokeForce sets it
			a.refusal = fmt.Errorf("%w: %w", a.refusal, ownership.ErrRevoked)
		}
	case !row.Found:
		a.refusal = errors.New("has expired")
	case row.Seq == r.target:
		*a = renewResult{outcome: ownership.Applied}
	case row.Seq != r.from:
		a.refusal = notOurs(row)
	default:
		a.revoked = row.Revoked
	}
}

func notOurs(row Session) error {
	return fmt.Errorf("has renewal %d, which this process did not send; the process may have been cloned, for example from a virtual machine snapshot", row.Seq)
}

func (s *session) report(a renewResult, sent time.Time) {
	o := s.o
	now := o.clock.Now()
	o.timeout.Record(now.Sub(sent))
	s.mu.Lock()
	e := ownership.RenewalEvent{
		Session: s.id.String(), Owner: o.owner, Outcome: a.outcome, Latency: now.Sub(sent),
		Remaining: o.timing.Safe(s.sent).Sub(now), Tenures: len(s.grants), Err: a.err,
	}
	s.mu.Unlock()
	ownership.Each(o.hooks, func(h ownership.HookRenewal) { h.OnRenewal(e) })
}
