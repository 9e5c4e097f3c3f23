package lease

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/tenure-go/tenure/ownership"
)

// deadSessions caches which sessions have a death certificate, and when their grants become claimable. Concurrent
// checks of one session share one request, so a dead process costs one certificate.
type deadSessions struct {
	mu     sync.Mutex
	at     map[ID]time.Time
	checks map[ID]*sessionCheck

	uncertified expiries // sessions that have only expired
}

// sessionCheck is one check in progress. Its fields are set before done is closed.
type sessionCheck struct {
	done      chan struct{}
	alive     bool
	ready     time.Time
	err       error
	abandoned bool // err comes from the caller's context, not from the store
}

// known returns when a session's grants become claimable, if the session is known to be dead.
func (d *deadSessions) known(id ID) (ready time.Time, ok bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	ready, ok = d.at[id]
	return ready, ok
}

// checkSession reports whether a session is alive. If it is not, checkSession ensures that it has a death
// certificate and returns when its grants become claimable.
func (d *deadSessions) checkSession(ctx context.Context, o *Ownership, id ID) (alive bool, ready time.Time, err error) {
	for {
		d.mu.Lock()
		if ready, ok := d.at[id]; ok {
			d.mu.Unlock()
			return false, ready, nil
		}
		q := d.checks[id]
		if q == nil {
			q = &sessionCheck{done: make(chan struct{})}
			if d.checks == nil {
				d.checks = map[ID]*sessionCheck{}
			}
			d.checks[id] = q
			d.mu.Unlock()
			q.alive, q.ready, q.err = o.certifyDeath(ctx, id)
			q.abandoned = q.err != nil && ctx.Err() != nil
			d.mu.Lock()
			delete(d.checks, id)
			d.mu.Unlock()
			close(q.done)
			return q.alive, q.ready, q.err
		}
		d.mu.Unlock()
		select {
		case <-q.done:
			if !q.abandoned {
				return q.alive, q.ready, q.err
			}
		case <-ctx.Done():
			return false, time.Time{}, context.Cause(ctx)
		}
	}
}

// record caches a dead session and returns when its grants become claimable. The first recorded time wins.
func (d *deadSessions) record(id ID, ready time.Time) time.Time {
	d.mu.Lock()
	defer d.mu.Unlock()
	if known, ok := d.at[id]; ok {
		return known
	}
	if d.at == nil || len(d.at) >= maxCached {
		d.at = map[ID]time.Time{} // an evicted entry costs one read
	}
	d.at[id] = ready
	return ready
}

// certifyDeath reads a session and writes its death certificate if it has expired. Expiry alone is not final:
// server clocks differ, and a renewal that started before the expiry may still be applied.
func (o *Ownership) certifyDeath(ctx context.Context, id ID) (alive bool, ready time.Time, err error) {
	fail := func(err error) (bool, time.Time, error) {
		return false, time.Time{}, fmt.Errorf("declaring session %s dead: %w", id, err)
	}
	kill := unknownReporter{o: o, op: "kill"}
	retries := o.newContender(newBackoff(o.timing.RequestTimeout / 4))
	for {
		row, err := o.readExpiringSession(ctx, id)
		switch alive, ready, settled := o.interpret(id, row); {
		case err != nil && !kill.open:
			return false, time.Time{}, fmt.Errorf("reading session %s: %w", id, err)
		case err == nil && settled:
			if !alive {
				kill.resolved(ownership.Applied)
			}
			return alive, ready, nil
		case err != nil || !retries.Due(): // the certificate sent before has to be read back
			if err := retries.sleep(ctx); err != nil {
				return fail(err)
			}
			continue
		}
		began := time.Now()
		rctx, cancel := o.request(ctx)
		res := o.store.Kill(rctx, id, nil, 0)
		cancel()
		switch {
		case res.Outcome == ownership.Applied:
			kill.resolved(ownership.Applied)
			return false, o.deadSessions.record(id, o.clock.Now().Add(o.cfg.LockDelay)), nil
		case res.Outcome == ownership.Unknown:
			// Resending is safe: the write applies only to an expired session without a certificate.
			kill.report(res.Err)
			retries.Failed(began)
		case res.Err != nil && !kill.open:
			return fail(res.Err)
		case res.Err == nil:
			if alive, ready, settled := o.interpret(id, res.Current); settled {
				if !alive {
					kill.resolved(ownership.Applied)
				}
				return alive, ready, nil
			}
		}
		if err := retries.sleep(ctx); err != nil {
			return fail(err)
		}
	}
}

// interpret evaluates a session's row. settled is false if the session has expired but has no certificate.
func (o *Ownership) interpret(id ID, row Session) (alive bool, ready time.Time, settled bool) {
	switch {
	case row.Dead:
		// The delay counts from the certificate's write. Otherwise a process that lives shorter than the delay
		// could never acquire the resource.
		return false, o.deadSessions.record(id, o.clock.Now().Add(row.WaitLeft(o.timing.Skew)+o.cfg.LockDelay)), true
	case row.Alive():
		return true, time.Time{}, true
	}
	return false, time.Time{}, false
}
