package lease

import (
	"context"
	"sync"
	"time"

	"github.com/tenure-go/tenure/internal/adapter/ctxutil"
)

// A plain read misses a renewal that the replicas have accepted but not committed, as after its coordinator has timed out. That is
// harmless until the previous lease ends. The session then looks expired, and the next request that needs consensus completes the
// renewal and revives it. So Holder confirms an expiry by a linearizable read (model rule ConfirmExpiry).
//
// A claimant needs no such read, because the write of its certificate completes the renewal too. The reads contend with that write,
// so a process sends one at a time for a session, and reuses a confirmation for one TTL.

// expiries has the confirmations of expired sessions.
type expiries struct {
	mu        sync.Mutex
	bySession map[ID]*expiry
}

type expiry struct {
	turn       chan struct{} // has an element while a caller uses validUntil
	validUntil time.Time
}

func (e *expiries) of(id ID) *expiry {
	e.mu.Lock()
	defer e.mu.Unlock()
	if known := e.bySession[id]; known != nil {
		return known
	}
	if e.bySession == nil || len(e.bySession) >= maxCached {
		e.bySession = map[ID]*expiry{} // an evicted entry costs one read
	}
	e.bySession[id] = &expiry{turn: make(chan struct{}, 1)}
	return e.bySession[id]
}

// hasExpired reports whether the session is gone, and has no certificate.
func (s Session) hasExpired() bool { return !s.Found && !s.Dead }

// readConfirmedSession is readSession for a caller that reports an expiry without writing a certificate.
func (o *Ownership) readConfirmedSession(ctx context.Context, id ID) (Session, error) {
	row, err := o.readSession(ctx, id)
	if err != nil || !o.monotonicReads || !row.hasExpired() {
		return row, err
	}
	return ctxutil.Patiently(ctx, o.timeout, func(ctx context.Context) (Session, error) { return o.confirmExpiry(ctx, id, row) })
}

// confirmExpiry reads an expired session again, linearizably, unless a recent read has confirmed its row.
func (o *Ownership) confirmExpiry(ctx context.Context, id ID, row Session) (Session, error) {
	e := o.deadSessions.uncertified.of(id)
	select {
	case e.turn <- struct{}{}:
		defer func() { <-e.turn }()
	case <-ctx.Done():
		return Session{}, context.Cause(ctx)
	}
	began := o.clock.Now()
	if began.Before(e.validUntil) {
		return row, nil
	}
	row, err := o.store.Session(ctx, id)
	if err == nil && row.hasExpired() {
		e.validUntil = began.Add(o.timing.TTL)
	}
	return row, err
}
