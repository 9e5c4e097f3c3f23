package kafka

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/tenure-go/tenure/internal/ctxutil"
	"github.com/tenure-go/tenure/kafka/internal/claimlog"
	"github.com/tenure-go/tenure/kafka/internal/txnclient"
	"github.com/tenure-go/tenure/ownership"
)

// grant is a claim that was read back from the claims log, together with its tenure.
//
//	assigned → claim appended → read back → prepared → membership proven → Held
type grant struct {
	o          *Ownership
	slot       *slot
	assignment uint64
	resource   string
	token      ownership.Token
	attempt    string
	log        *claimlog.Log // The log in which the claim was made.
	claimSent  time.Time
	driver     *ownership.Driver
	metadata   atomic.Pointer[txnclient.GroupMeta]
	workEnded  chan struct{}   // Closed when the work has ended.
	published  chan struct{}   // Closed when the log records the tenure as held.
	ctx        context.Context // Ends with the tenure and bounds the prepare callback.
	cancel     context.CancelFunc

	// Guarded by Ownership.mu.
	state      grantState
	readiness  readiness
	proveAfter time.Time // Only a proof sent at or after this time confirms the grant.
	superseded error     // Set when the log shows that the token is obsolete.
}

// grantState says who must release a grant's tenure. Only confirm, take and discard change it.
//
//	unconfirmed ─confirm→ available ─take→ delivered
//	     │ discard            │ discard
//	     ↓                    ↓
//	 abandoned            withdrawn
type grantState uint8

const (
	grantUnconfirmed grantState = iota // The tenure has not been Held yet.
	grantAvailable                     // It has been Held, and no caller has taken it.
	grantDelivered                     // A caller has it and will release it.
	grantAbandoned                     // This package released it before it was Held.
	grantWithdrawn                     // This package released it after it was Held.
)

// readiness tracks the prepare callback: preparing → prepared → needsProof → preparing.
type readiness uint8

const (
	prepared   readiness = iota // A proof makes the tenure Held.
	preparing                   // The callback is running.
	needsProof                  // The callback must run again, but only after a new proof.
)

// take moves an available grant to the caller and reports whether it did. The caller holds mu.
func (g *grant) take() bool {
	if g.state != grantAvailable {
		return false
	}
	g.state = grantDelivered
	return true
}

// discard prevents delivery. If it returns true, the caller must release the tenure. The caller holds mu.
func (g *grant) discard() bool {
	switch g.state {
	case grantUnconfirmed:
		g.state = grantAbandoned
	case grantAvailable:
		g.state = grantWithdrawn
	default:
		return false
	}
	return true
}

// wasHeld reports whether the tenure was ever published as held. The caller holds mu.
func (g *grant) wasHeld() bool { return g.state != grantUnconfirmed && g.state != grantAbandoned }

func (g *grant) tenure() *ownership.Tenure { return g.driver.Tenure() }

func (g *grant) assignmentID() uint64 { return g.assignment }

func (g *grant) claimsPosition() int64 { return g.log.Position() }

// newGrant creates the tenure of a claim that was read back, in state Acquiring. The caller holds mu.
func (o *Ownership) newGrant(t claimTask, c claimlog.Claim, log *claimlog.Log, began, read time.Time) *grant {
	g := &grant{
		o: o, slot: t.slot, assignment: t.assignment, resource: t.resource.name, token: c.Token, attempt: c.Attempt,
		log: log, claimSent: began, proveAfter: read, workEnded: make(chan struct{}), published: make(chan struct{}),
	}
	meta := o.session.meta
	g.metadata.Store(&meta)
	g.ctx, g.cancel = context.WithCancel(o.closing)
	g.driver = ownership.NewDriver(ownership.DriverConfig{
		Resource: g.resource, Owner: o.owner, Token: c.Token, Stall: o.timing.Stall, Hooks: o.tenureHooks, Clock: o.cfg.clock,
		Free: func(done func(error)) { o.free(g, done) },
	})
	if o.callbacks.prepare != nil {
		o.startPrepare(g)
	}
	return g
}

// proofCovers reports whether the last successful proof confirms g. The proof must have been sent after
// the claim was read back: otherwise a delayed claim, appended behind the next owner's, would become
// Held with the higher token. The caller holds mu.
func (o *Ownership) proofCovers(g *grant) bool {
	return g.readiness == prepared && g.log == o.log && g.assignment == g.slot.assignment && !o.session.lastProven.Before(g.proveAfter)
}

// confirm extends a tenure's deadlines, and offers it to callers the first time. The caller holds confirmMu.
func (o *Ownership) confirm(g *grant, safe, end time.Time) {
	if g.driver.Confirm(safe, end) != ownership.Held {
		return
	}
	o.mu.Lock()
	if g.state != grantUnconfirmed {
		o.mu.Unlock()
		return
	}
	g.state = grantAvailable
	o.publishHeld(g)
	toCallback := o.callbacks.held != nil && g.take()
	if o.subscribers > 0 && g == g.slot.grant {
		o.offered = append(o.offered, g)
	}
	g.slot.resource(g.resource).changed.Notify()
	o.offerChanged.Notify()
	o.mu.Unlock()
	o.reportClaim(ownership.ClaimEvent{Resources: []string{g.resource}, Token: g.token, Outcome: ownership.Applied}, g.claimSent)
	if toCallback {
		o.callbacks.held(g)
	}
}

// drain ends a tenure in an orderly way: its work is cancelled but may commit for Timing.Drain.
func (o *Ownership) drain(g *grant, cause error) {
	g.cancel()
	g.driver.Drain(cause, o.timing.Drain)
	o.releaseUndelivered(g)
}

// lose ends a tenure at once.
func (o *Ownership) lose(g *grant, cause error) {
	g.cancel()
	g.driver.Lose(cause)
	o.releaseUndelivered(g)
}

// releaseUndelivered releases a tenure unless a caller has it.
func (o *Ownership) releaseUndelivered(g *grant) {
	o.mu.Lock()
	discarded := g.discard()
	o.mu.Unlock()
	if discarded {
		_ = g.tenure().Release(ctxutil.Cancelled)
	}
}

// free removes a grant whose tenure and work have ended. The resource can be claimed again at once.
func (o *Ownership) free(g *grant, done func(error)) {
	g.cancel()
	cause := g.tenure().Err()
	o.mu.Lock()
	g.discard()
	close(g.workEnded)
	if g == g.slot.grant && g.state == grantDelivered && errors.Is(cause, ownership.ErrReleased) {
		g.slot.releasedIn = g.assignment
	}
	r := g.slot.resource(g.resource)
	r.grant = nil
	r.changed.Notify()
	wasHeld := g.wasHeld()
	if wasHeld {
		o.publishEnded(g, claimlog.BoundRelease(o.timing.TTL, done))
	}
	o.prune(g.slot, g.resource)
	o.mu.Unlock()
	if !wasHeld {
		done(nil)
		o.reportClaim(ownership.ClaimEvent{Resources: []string{g.resource}, Outcome: ownership.NotApplied, Err: cause}, g.claimSent)
	}
	o.reconcileNow.Notify()
}

// meta returns the member id and generation for a commit that starts now; ok is false once the tenure
// can no longer commit. They are captured in rebalance callbacks. The client's live generation would
// defeat the fence, because Kafka does not check that the member owns the partition.
func (g *grant) meta() (_ txnclient.GroupMeta, ok bool) {
	if finished(g.tenure()) {
		return txnclient.GroupMeta{}, false
	}
	return *g.metadata.Load(), true
}

// grantOf returns the grant of a tenure that o handed out, or nil.
func (o *Ownership) grantOf(t *ownership.Tenure) *grant {
	o.mu.Lock()
	defer o.mu.Unlock()
	if g := o.grantFor(t.Resource()); g != nil && g.tenure() == t {
		return g
	}
	return nil
}

// evictionError returns an error if the group has ended the tenure. That includes a tenure that expired
// locally before the process learned of its eviction.
func (g *grant) evictionError() error {
	err := g.tenure().Err()
	if errors.Is(err, ownership.ErrRefused) {
		return err
	}
	g.o.mu.Lock()
	defer g.o.mu.Unlock()
	if errors.Is(err, ownership.ErrExpired) && g.slot.assignment != g.assignment {
		return fmt.Errorf("%w: the slot is not this member's any more: %w", ownership.ErrRefused, err)
	}
	return nil
}

// finished reports whether t has ended and is not draining, so that it can never commit again.
func finished(t *ownership.Tenure) bool { return t.State().Terminal() && t.CanCommit() != nil }
