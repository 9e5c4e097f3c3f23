package lease

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"time"

	"github.com/tenure-go/tenure/internal/adapter/ctxutil"
	"github.com/tenure-go/tenure/ownership"
)

// Revoke asks the current owner to give up a resource. The owner sees the revocation at its next renewal, ends
// that tenure with [ownership.ErrRevoked] and releases the grant when the work has ended. Its other tenures
// continue.
//
// Revoke returns when the revocation is written or the resource is vacant; use Watch to wait for the release. An
// owner that stops renewing loses the resource after its TTL. The revoked owner's Acquire pauses for
// 4 · PollEvery + RequestTimeout after the release, so that a waiting process wins. TryAcquire does not pause.
// [ownership.ErrUnknown] means that ctx ended and the revocation may have been written, or may be written later.
func (o *Ownership) Revoke(ctx context.Context, resource string) error {
	return o.revoke(ctx, resource, "revoke", func(ctx context.Context, row Grant, s Session) (bool, Result[Session]) {
		r := revocation(row.Attempt, resource)
		if s.Revoked == r {
			return true, Applied[Session]()
		}
		res := o.store.Revoke(ctx, s.ID, r, s.TTL)
		// If another revocation is pending, retry after the owner has acknowledged it.
		return res.Outcome == ownership.NotApplied && res.Err == nil && res.Current.Revoked == r, res
	})
}

// RevokeForce declares the owner's whole session dead, which ends all of its tenures. Use it for an owner that
// renews but does not release. The owner learns of it at its next renewal, and other processes wait until its
// lease would have expired. Until then, Holder reports it as Revoked. Errors are as for Revoke.
func (o *Ownership) RevokeForce(ctx context.Context, resource string) error {
	return o.revoke(ctx, resource, "kill", func(ctx context.Context, _ Grant, s Session) (bool, Result[Session]) {
		res := o.store.Kill(ctx, s.ID, &s.Seq, s.TTL+o.timing.Skew)
		// If a renewal or the expiry came first, retry after another read.
		return refusedAsDead(res), res
	})
}

// revokeExpired writes the death certificate of a grant's expired session. Without one, a renewal could still apply, and the
// owner would keep the resource (model rule RevokeCertifies).
func (o *Ownership) revokeExpired(ctx context.Context, row Grant, _ Session) (bool, Result[Session]) {
	res := o.store.Kill(ctx, row.Session, nil, 0)
	return refusedAsDead(res), res
}

// refusedAsDead reports whether a write was refused because the session already has a death certificate.
func refusedAsDead(res Result[Session]) bool {
	return res.Outcome == ownership.NotApplied && res.Err == nil && res.Current.Dead
}

// pauseIfRevoked gives other processes time to claim a revoked grant that has just been released.
func (o *Ownership) pauseIfRevoked(g *grant) {
	if !errors.Is(g.driver.Tenure().Err(), ownership.ErrRevoked) {
		return
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	now := o.clock.Now()
	if n := len(o.paused); n&(n-1) == 0 { // Pruning only at powers of two keeps a mass revocation linear.
		maps.DeleteFunc(o.paused, func(_ string, until time.Time) bool { return until.Before(now) })
	}
	pause := 4*o.cfg.PollEvery + o.timing.RequestTimeout
	if g.session.isOver() { // after RevokeForce the others first wait out the certificate
		pause += o.timing.TTL + 2*o.timing.Skew + o.timing.Granularity + o.cfg.LockDelay
	}
	o.paused[g.resource] = now.Add(pause)
}

// revocation returns the id that revokes one grant. It hashes the resource too, because all grants of a claim
// share one attempt id. Writing the attempt id itself by hand revokes them all.
func revocation(attempt ID, resource string) ID {
	sum := sha256.Sum256(append(attempt[:], resource...))
	id := ID(sum[:16])
	id[6] = id[6]&0x0f | 0x80 // version 8 (RFC 9562): a custom UUID
	id[8] = id[8]&0x3f | 0x80
	return id
}

// revokedBy reports whether r means this grant.
func (g *grant) revokedBy(r ID) bool { return r == g.attempt || r == revocation(g.attempt, g.resource) }

// revoke retries until the write applies or the grant is gone. Each iteration rereads the session, which resolves
// an unknown outcome.
func (o *Ownership) revoke(ctx context.Context, resource, op string, try func(context.Context, Grant, Session) (done bool, _ Result[Session])) error {
	fail := func(err error) error { return fmt.Errorf("revoking %s: %w", resource, err) }
	if err := ownership.CheckResource(resource); err != nil {
		return fmt.Errorf("revoking: %w", err)
	}
	ctx, leave, err := o.enter(ctx)
	if err != nil {
		return fail(err)
	}
	defer leave()
	var (
		backoff = newBackoff(o.cfg.PollEvery)
		first   Grant
		last    error
	)
	d := unknownReporter{o: o, op: op, on: resource}
	for {
		row, s, h, err := o.holder(ctx, resource)
		switch {
		case err != nil:
			last = err
		case row.Free(), h.Revoked, !first.Attempt.IsZero() && row.Attempt != first.Attempt:
			d.resolved(ownership.Applied) // the grant is gone; do not revoke its successor
			return nil
		default:
			first = row
			write := try
			if h.Vacant() {
				write = o.revokeExpired
			}
			rctx, cancel := o.request(ctx)
			done, res := write(rctx, row, s)
			cancel()
			if done || res.Outcome == ownership.Applied {
				d.resolved(ownership.Applied)
				return nil
			}
			if last = res.Err; res.Outcome == ownership.Unknown {
				d.report(res.Err)
			}
		}
		if errors.Is(last, ownership.ErrInvalid) || errors.Is(last, fs.ErrPermission) && !d.open {
			return fail(last)
		}
		if backoff.Wait(ctx) != nil {
			last = ctxutil.WithCause(ctx, last)
			if d.open {
				last = fmt.Errorf("%w: %w", ownership.ErrUnknown, last)
			}
			return fail(last)
		}
	}
}
