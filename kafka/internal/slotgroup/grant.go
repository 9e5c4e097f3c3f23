package slotgroup

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/tenure-go/tenure/internal/adapter/ctxutil"
	"github.com/tenure-go/tenure/internal/base/access"
	"github.com/tenure-go/tenure/kafka/internal/claimlog"
	"github.com/tenure-go/tenure/kafka/internal/mode"
	"github.com/tenure-go/tenure/kafka/internal/txnclient"
	"github.com/tenure-go/tenure/ownership"
)

// Grant is a claim that was read back from the claims log, together with its tenure.
//
//	assigned → claim appended → read back → prepared → membership proven → Held
type Grant struct {
	m          *Member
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

	// Guarded by Member.mu.
	state      grantState
	readiness  readiness
	proveAfter time.Time // Only a proof sent at or after this time confirms the grant.
	superseded error     // Set when the log shows that the token is obsolete.
	claimAgain bool
	revoked    bool // The rebalance callback waits for the work, so the group cannot give the slot to another member yet.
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
func (g *Grant) take() bool {
	if g.state != grantAvailable {
		return false
	}
	g.state = grantDelivered
	return true
}

// discard prevents delivery. If it returns true, the caller must release the tenure. The caller holds mu.
func (g *Grant) discard() bool {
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
func (g *Grant) wasHeld() bool { return g.state != grantUnconfirmed && g.state != grantAbandoned }

// Slot returns the name of the grant's slot.
func (g *Grant) Slot() string { return g.slot.name }

// Partition returns the partition of the grant's slot.
func (g *Grant) Partition() txnclient.TopicPartition {
	return txnclient.TopicPartition{Topic: g.slot.topic, Partition: g.slot.partition}
}

// Number identifies the grant's slot in Role.Health. With one topic it is the partition.
func (g *Grant) Number() int { return g.m.numbers.of(g.slot.topic, g.slot.partition) }

// ClaimAgain makes the member claim the slot again after a release of this tenure.
func (g *Grant) ClaimAgain() {
	g.m.mu.Lock()
	defer g.m.mu.Unlock()
	g.claimAgain = true
}

// Tenure implements [mode.Grant].
func (g *Grant) Tenure() *ownership.Tenure { return g.driver.Tenure() }

// Assignment implements [mode.Grant].
func (g *Grant) Assignment() uint64 { return g.assignment }

// LogPosition implements [mode.Grant].
func (g *Grant) LogPosition() int64 { return g.log.Position() }

// newGrant creates the tenure of a claim that was read back, in state Acquiring. The caller holds mu.
func (m *Member) newGrant(t claimTask, c claimlog.Claim, log *claimlog.Log, began, read time.Time) *Grant {
	g := &Grant{
		m: m, slot: t.slot, assignment: t.assignment, resource: t.resource.name, token: c.Token, attempt: c.Attempt,
		log: log, claimSent: began, proveAfter: read, workEnded: make(chan struct{}), published: make(chan struct{}),
	}
	meta := m.session.meta
	g.metadata.Store(&meta)
	g.ctx, g.cancel = context.WithCancel(m.Closing())
	cfg := ownership.DriverConfig{
		Resource: g.resource, Owner: m.owner, Token: c.Token, Stall: m.timing.Stall, Hooks: m.tenureHooks,
		Free: func(done func(error)) { m.free(g, done) },
	}
	access.Of(&cfg).Clock = m.clock
	access.Of(&cfg).Backend = &m.backend
	g.driver = ownership.NewDriver(cfg)
	if m.role.Prepare != nil {
		m.startPrepare(g)
	}
	return g
}

// proofCovers reports whether the last successful proof confirms g. The proof must have been sent after
// the claim was read back: otherwise a delayed claim, appended behind the next owner's, would become
// Held with the higher token. The caller holds mu.
func (m *Member) proofCovers(g *Grant) bool {
	owned := g.assignment == g.slot.assignment || g.revoked
	return g.readiness == prepared && g.log == m.log && owned && !m.session.lastProven.Before(g.proveAfter)
}

// confirm extends a tenure's deadlines, and offers it to callers the first time. The caller holds confirmMu.
func (m *Member) confirm(g *Grant, safe, end time.Time) {
	if g.driver.Confirm(safe, end) != ownership.Held {
		return
	}
	m.mu.Lock()
	if g.state != grantUnconfirmed {
		m.mu.Unlock()
		return
	}
	g.state = grantAvailable
	m.publishHeld(g)
	toCallback := m.role.Held != nil && g.take()
	if m.subscribers > 0 && g == g.slot.grant {
		m.offered = append(m.offered, g)
	}
	g.slot.resource(g.resource).changed.Notify()
	m.offerChanged.Notify()
	m.mu.Unlock()
	m.reportClaim(ownership.ClaimEvent{Resources: []string{g.resource}, Token: g.token, Outcome: ownership.Applied}, g.claimSent)
	if toCallback {
		m.role.Held(g)
	}
}

// drain ends a tenure in an orderly way: its work is cancelled but may commit until the limit.
func (m *Member) drain(g *Grant, cause error, limit time.Duration) {
	g.cancel()
	g.driver.Drain(cause, limit)
	m.releaseUndelivered(g)
}

// lose ends a tenure at once.
func (m *Member) lose(g *Grant, cause error) {
	g.cancel()
	g.driver.Lose(cause)
	m.releaseUndelivered(g)
}

// releaseUndelivered releases a tenure unless a caller has it.
func (m *Member) releaseUndelivered(g *Grant) {
	m.mu.Lock()
	discarded := g.discard()
	m.mu.Unlock()
	if discarded {
		_ = g.Tenure().Release(ctxutil.Cancelled)
	}
}

// free removes a grant whose tenure and work have ended. The resource can be claimed again at once.
func (m *Member) free(g *Grant, done func(error)) {
	g.cancel()
	cause := g.Tenure().Err()
	m.mu.Lock()
	g.discard()
	close(g.workEnded)
	if g == g.slot.grant && g.state == grantDelivered && !g.claimAgain && errors.Is(cause, ownership.ErrReleased) {
		g.slot.releasedIn = g.assignment
	}
	r := g.slot.resource(g.resource)
	r.grant = nil
	r.changed.Notify()
	wasHeld := g.wasHeld()
	if wasHeld {
		m.publishEnded(g, claimlog.BoundRelease(m.timing, done))
	}
	m.prune(g.slot, g.resource)
	m.mu.Unlock()
	if !wasHeld {
		done(nil)
		m.reportClaim(ownership.ClaimEvent{Resources: []string{g.resource}, Outcome: ownership.NotApplied, Err: cause}, g.claimSent)
	}
	m.reconcileNow.Notify()
}

// GroupMeta returns the member id and generation for a commit that starts now; ok is false once the tenure
// can no longer commit. They are captured in rebalance callbacks. The client's live generation would
// defeat the fence, because Kafka does not check that the member owns the partition.
func (g *Grant) GroupMeta() (_ txnclient.GroupMeta, ok bool) {
	if mode.Finished(g.Tenure()) {
		return txnclient.GroupMeta{}, false
	}
	return *g.metadata.Load(), true
}

// GrantOf returns the grant of a tenure that m handed out, or nil.
func (m *Member) GrantOf(t *ownership.Tenure) *Grant {
	m.mu.Lock()
	defer m.mu.Unlock()
	if g := m.grantFor(t.Resource()); g != nil && g.Tenure() == t {
		return g
	}
	return nil
}

// Holds reports whether this process has the tenure of a resource with that token.
func (m *Member) Holds(resource string, token ownership.Token) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	g := m.grantFor(resource)
	return g != nil && g.token == token
}

// EvictionError returns an error if the group has ended the tenure. That includes a tenure that expired
// locally before the process learned of its eviction.
func (g *Grant) EvictionError() error {
	err := g.Tenure().Err()
	if errors.Is(err, ownership.ErrRefused) {
		return err
	}
	g.m.mu.Lock()
	defer g.m.mu.Unlock()
	if errors.Is(err, ownership.ErrExpired) && g.slot.assignment != g.assignment {
		return fmt.Errorf("%w: the slot is not this member's any more: %w", ownership.ErrRefused, err)
	}
	return nil
}
