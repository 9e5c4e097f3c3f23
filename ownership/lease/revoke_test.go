package lease_test

import (
	"context"
	"errors"
	"iter"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/lease"
	"github.com/tenure-go/tenure/ownership/memory"
)

// Revoke writes into the owner's session, which makes the store refuse the next renewal. The owner then ends that tenure and
// clears the revocation. The session and its other tenures continue, even those of the same claim.
func TestRevoke(t *testing.T) {
	scenarioOn(t, memory.StoreOptions{Buckets: 1}, func(w *world) {
		p, operator := w.process("p"), w.process("operator")
		got, err := p.TryAcquireMany(w.within(time.Minute), []string{"a", "b"})
		if err != nil || w.row("a").Attempt != w.row("b").Attempt {
			t.Fatal(got, err)
		}
		id := w.row("a").Session
		if err := operator.Revoke(w.within(time.Minute), "a"); err != nil {
			t.Fatal(err)
		}
		w.wantState(got[0], ownership.Held) // until the renewal
		if changed := operator.count(memory.OpRelease, memory.OpClaim, memory.OpKill); changed > 0 || w.row("a").Free() {
			t.Error("the operator touched the grant of a living session")
		}
		w.pass(renewal)
		w.wantLost(got[0], ownership.ErrRevoked)
		w.wantState(got[1], ownership.Held)
		if s := w.session(id); !s.Revoked.IsZero() || s.Seq>>16 != 1 {
			t.Errorf("the session is %+v, want renewal 1 and the cell cleared", s)
		}
		w.release(got[0])
		operator.try("a")
	})
}

// A second revocation of one session waits until the first was met.
func TestRevokeTwo(t *testing.T) {
	scenario(t, func(w *world) {
		p, operator := w.process("p"), w.process("operator")
		a, b := p.acquire("a"), p.acquire("b")
		for _, r := range []string{"a", "b"} {
			go func() {
				if err := operator.Revoke(w.within(time.Minute), r); err != nil {
					t.Error(err)
				}
			}()
		}
		w.pass(3 * renewal)
		w.wantLost(a, ownership.ErrRevoked)
		w.wantLost(b, ownership.ErrRevoked)
	})
}

// A revocation names one grant. If it arrives after the same process has acquired the resource again, it revokes nothing.
func TestRevocationThatComesLate(t *testing.T) {
	scenario(t, func(w *world) {
		p, operator := w.process("p"), w.process("operator")
		w.release(p.acquire("a"))
		old := p.acquire("a")
		operator.view.Inject(memory.Fault{Op: memory.OpRevoke, Mode: memory.Late})
		go func() { _ = operator.Revoke(w.within(poll/2), "a") }()
		w.pass(poll)
		w.release(old)
		next := p.acquire("a")
		if n := operator.view.Deliver(); n != 1 {
			t.Fatalf("%d were late", n)
		}
		w.pass(2 * renewal)
		w.wantState(next, ownership.Held)
		if s := w.session(w.row("a").Session); !s.Revoked.IsZero() {
			t.Errorf("the cell was not cleared: %+v", s)
		}
	})
}

// An operator may write an attempt by hand: it ends everything that it won.
func TestRevokeByHand(t *testing.T) {
	scenarioOn(t, memory.StoreOptions{Buckets: 1}, func(w *world) {
		p := w.process("p")
		got, _ := p.TryAcquireMany(w.within(time.Minute), []string{"a", "b"})
		other := p.acquire("c")
		g := w.row("a")
		w.store.Revoke(context.Background(), g.Session, g.Attempt, ttl)
		w.pass(renewal)
		for _, tenure := range got {
			w.wantLost(tenure, ownership.ErrRevoked)
		}
		w.wantState(other, ownership.Held)
	})
}

// The revocation of a grant may reach its owner before the answer to the claim that
// won it. It is not lost.
func TestRevocationOvertakesTheGrant(t *testing.T) {
	scenario(t, func(w *world) {
		p, operator := w.process("p"), w.process("operator")
		other := p.acquire("b")
		w.pass(renewal - timeout/2)
		p.view.Inject(memory.Fault{Op: memory.OpClaim, Mode: memory.SlowAnswer, Delay: timeout - poll})
		time.AfterFunc(poll, func() {
			if err := operator.Revoke(w.within(time.Minute), "a"); err != nil {
				t.Error(err)
			}
		})
		if got, err := p.TryAcquire(context.Background(), "a"); got != nil || !errors.Is(err, ownership.ErrRevoked) {
			t.Errorf("TryAcquire: %v, %v", got, err)
		}
		w.pass(renewal)
		w.noGhost("a")
		w.wantState(other, ownership.Held)
	})
}

// The cell can lapse between the refusal and the copy that acknowledges it. Nothing
// is revoked then.
func TestRevocationThatLapses(t *testing.T) {
	scenario(t, func(w *world) {
		var refused atomic.Int64
		p := w.alter("p", func(a *altered) {
			next := a.Store
			a.renew = func(ctx context.Context, s lease.Session, from int64, ack lease.ID) lease.Result[lease.Session] {
				switch refused.Add(1) {
				case 1:
					return lease.Refused(lease.Session{ID: s.ID, Owner: s.Owner, Seq: from, TTL: s.TTL, Found: true, Revoked: lease.NewID()})
				case 2:
					if ack.IsZero() {
						t.Error("the revocation is not acknowledged")
					}
					return lease.Refused(lease.Session{ID: s.ID, Owner: s.Owner, Seq: from, TTL: s.TTL, Found: true})
				}
				return next.Renew(ctx, s, from, ack)
			}
		})
		a, b := p.acquire("a"), p.acquire("b")
		w.pass(2 * ttl)
		w.wantState(a, ownership.Held)
		w.wantState(b, ownership.Held)
		if n := refused.Load(); n < 3 {
			t.Fatalf("%d renewals", n)
		}
	})
}

// If a revocation may have been written and the reads after it fail, the error is ErrUnknown.
func TestRevokeUnknown(t *testing.T) {
	for name, revoke := range map[string]func(p *process, ctx context.Context) error{
		"Revoke":      func(p *process, ctx context.Context) error { return p.Revoke(ctx, "a") },
		"RevokeForce": func(p *process, ctx context.Context) error { return p.RevokeForce(ctx, "a") },
	} {
		t.Run(name, func(t *testing.T) {
			scenario(t, func(w *world) {
				p, operator := w.process("p"), w.process("operator")
				p.acquire("a")
				operator.view.Observe(func(r memory.Request) {
					if r.Answered && (r.Op == memory.OpRevoke || r.Op == memory.OpKill) {
						operator.view.Inject(memory.Fault{Mode: memory.Lose, Times: -1})
					}
				})
				operator.view.Inject(memory.Fault{Op: memory.OpRevoke, Mode: memory.Lose})
				operator.view.Inject(memory.Fault{Op: memory.OpKill, Mode: memory.Lose})
				err := revoke(operator, w.within(3*timeout))
				if !errors.Is(err, ownership.ErrUnknown) || !errors.Is(err, context.DeadlineExceeded) {
					t.Errorf("%v; want ErrUnknown", err)
				}
			})
			scenario(t, func(w *world) { // and one that was never sent is not unknown
				p, operator := w.process("p"), w.process("operator")
				p.acquire("a")
				operator.view.Inject(memory.Fault{Op: memory.OpRevoke, Mode: memory.Reject, Times: -1})
				operator.view.Inject(memory.Fault{Op: memory.OpKill, Mode: memory.Reject, Times: -1})
				if err := revoke(operator, w.within(timeout)); err == nil || errors.Is(err, ownership.ErrUnknown) {
					t.Errorf("%v", err)
				}
			})
		})
	}
}

// A free resource needs no revocation. An expired session only needs a death certificate, which asks for no wait.
func TestRevokeOfWhatNobodyHolds(t *testing.T) {
	scenario(t, func(w *world) {
		p, operator := w.process("p"), w.process("operator")
		for _, revoke := range []func(context.Context, string) error{operator.Revoke, operator.RevokeForce} {
			if err := revoke(w.within(time.Minute), "nobody"); err != nil {
				t.Error(err)
			}
			if err := revoke(w.within(time.Minute), ""); !errors.Is(err, ownership.ErrInvalid) {
				t.Error(err)
			}
		}
		if n := operator.count(memory.OpRevoke, memory.OpKill); n > 0 {
			t.Errorf("%d changes were sent", n)
		}
		p.acquire("a")
		p.crash()
		w.pass(ttl)
		for _, revoke := range []func(context.Context, string) error{operator.RevokeForce, operator.Revoke} {
			if err := revoke(w.within(time.Minute), "a"); err != nil {
				t.Error(err)
			}
		}
		if n := operator.count(memory.OpRevoke); n > 0 {
			t.Errorf("%d revocations were sent", n)
		}
		if s := w.session(w.row("a").Session); !s.Dead || s.Wait != 0 {
			t.Errorf("the session is %+v, want a certificate without a wait", s)
		}
	})
}

// RevokeForce writes a death certificate, so every tenure of the session ends at the next renewal. A renewal that overtakes
// the certificate does not prevent that.
func TestRevokeByForce(t *testing.T) {
	scenario(t, func(w *world) {
		p, operator := w.process("p"), w.process("operator")
		a, b := p.acquire("a"), p.acquire("b")
		w.pass(renewal - timeout/2)
		operator.view.Inject(memory.Fault{Op: memory.OpKill, Mode: memory.Slow, Delay: timeout - poll}) // p renews first
		if err := operator.RevokeForce(w.within(time.Minute), "a"); err != nil {
			t.Fatal(err)
		}
		if n := operator.count(memory.OpKill); n != 2 {
			t.Errorf("%d certificates were tried, want a second one with the new seq", n)
		}
		w.pass(renewal)
		w.wantLost(a, ownership.ErrRefused)
		w.wantLost(b, ownership.ErrRefused)
	})
}

func TestWaiterWinsAfterRevocation(t *testing.T) {
	for _, force := range []bool{false, true} {
		scenarioOn(t, memory.StoreOptions{}, func(w *world) {
			p, waiter := w.process("p"), w.process("waiter")
			held, won, waiting := p.try("a"), make(chan error, 1), w.within(time.Minute)
			go func() {
				_, err := waiter.Acquire(waiting, "a")
				won <- err
			}()
			revoke := waiter.Revoke
			if force {
				revoke = waiter.RevokeForce
			}
			if err := revoke(w.within(time.Minute), "a"); err != nil {
				t.Fatal(err)
			}
			<-held.Done()
			_ = held.Release(w.within(time.Minute))
			_, again := p.Acquire(w.within(time.Minute), "a")
			if err := <-won; err != nil || again == nil {
				t.Errorf("force %v: the waiter got %v, and the revoked owner %v", force, err, again)
			}
		})
	}
}

// The pause serves processes that only poll, because the queue already puts a waiter first.
func TestRevokedOwnerPausesBeforeItClaimsAgain(t *testing.T) {
	scenarioOn(t, memory.StoreOptions{}, func(w *world) {
		p := w.process("p")
		held := p.try("a")
		testutil.Must(w, w.process("operator").Revoke(w.within(time.Minute), "a"))
		<-held.Done()
		lost := w.now()
		_ = held.Release(w.within(time.Minute))
		p.acquire("a")
		if pause := w.now() - lost; pause < 4*poll {
			w.Errorf("the revoked owner claimed again after %v, want at least %v", pause, 4*poll)
		}
	})
}

func TestForcedRevocationIsReported(t *testing.T) {
	scenario(t, func(w *world) {
		p := w.process("p")
		operator := w.process("operator", func(c *lease.Config) { c.LockDelay = time.Hour })
		tenure := p.acquire("a")
		ctx := w.within(time.Minute)
		next, stop := iter.Pull2(operator.Watch(ctx, "a"))
		defer stop()
		next()
		if err := errors.Join(operator.RevokeForce(ctx, "a"), operator.RevokeForce(ctx, "a"), operator.Revoke(ctx, "a")); err != nil {
			w.Fatal(err)
		}
		p.crash()
		read, _ := operator.Holder(ctx, "a")
		watched, _, _ := next()
		for _, h := range []ownership.Holder{read, watched, operator.refused("a")} {
			if !h.Revoked || h.Token != tenure.Token() || h.RevokedUntil.Before(tenure.Deadline()) {
				w.Errorf("%v; the safe deadline is %v", h, tenure.Deadline())
			}
		}
		if h, err, ok := next(); !ok || err != nil || !h.Vacant() || time.Now().Before(read.RevokedUntil) {
			w.Errorf("after %v: %v, %v at %v", read, h, err, time.Now())
		}
	})
}
