package lease

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/tenure-go/tenure/internal/base/access"
	"github.com/tenure-go/tenure/ownership"
)

// claim tries to acquire reserved resources of one bucket. Each reservation gets a grant, is cancelled, or stays
// until the background has resolved its claim. The error covers every resource that was not granted.
func (o *Ownership) claim(ctx context.Context, name string, reserved []*reservation, a *admission) ([]*grant, error) {
	sess, err := o.sessions.get(ctx, o)
	if err != nil {
		o.unreserve(reserved...)
		return nil, acquireError(reserved, err)
	}
	b, err := o.buckets.lock(ctx, name)
	if err != nil {
		o.unreserve(reserved...)
		return nil, acquireError(reserved, err)
	}
	sess.claimBegins()
	c := &claimer{
		o: o, session: sess, bucket: b, admission: a, started: o.clock.Now(), lastSeen: b.highest,
		sessions: map[ID]sessionStatus{}, unknown: unknownReporter{o: o, op: "claim", on: name},
	}
	unseen := b.highest == 0
	got, rest, err := c.run(ctx, reserved)
	sess.claimEnds()
	if !c.unlocked && unseen && a.single {
		c.countNewName()
	}
	if !c.unlocked {
		o.buckets.unlock(c.bucket)
	}
	o.unreserve(rest...)
	held := got[:0]
	for _, g := range got {
		if lost := o.awaitHeld(ctx, g); lost != nil {
			err = errors.Join(err, fmt.Errorf("acquiring %s: %w", g.resource, lost))
			continue
		}
		held = append(held, g)
	}
	return held, err
}

func acquireError(reserved []*reservation, err error) error {
	if len(reserved) == 1 {
		return fmt.Errorf("acquiring %s: %w", reserved[0].resource, err)
	}
	return fmt.Errorf("acquiring %s and %d more: %w", reserved[0].resource, len(reserved)-1, err)
}

// awaitHeld waits until a new grant is Held, which is immediate unless the session is past its safe deadline. On
// failure it releases the grant.
func (o *Ownership) awaitHeld(ctx context.Context, g *grant) error {
	t := g.driver.Tenure()
	for {
		renewed := g.session.nextRenewal() // subscribe first, so that no renewal is missed
		if safe, end, cause := g.session.deadlines(); cause == nil {
			g.driver.Confirm(safe, end)
		} else {
			g.driver.Lose(cause)
		}
		switch state := t.State(); {
		case state.Terminal():
			_ = t.Release(canceled)
			return t.Err()
		case state == ownership.Held && ctx.Err() == nil:
			return nil
		}
		select {
		case <-renewed:
		case <-ctx.Done():
			_ = t.Release(canceled)
			return context.Cause(ctx)
		}
	}
}

// canceled is for a Release that is not waited for.
var canceled = func() context.Context {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	return ctx
}()

// claimer runs one claim while it holds the bucket's lock.
type claimer struct {
	o          *Ownership
	session    *session
	bucket     *bucket
	admission  *admission
	started    time.Time
	lastSeen   ownership.Token      // the highest fence that this process had seen before the claim
	rows       map[string]Grant     // as last read
	sessions   map[ID]sessionStatus // the holders' sessions, each read once
	unknown    unknownReporter
	retries    *contender // of the last claim whose outcome was unknown
	unlocked   bool       // the caller must not unlock the bucket; see checkSession and abandon
	firstGrant bool       // the claim was applied to a bucket without a fence
}

// sessionStatus is the result of checking a holder's session.
type sessionStatus struct {
	alive bool
	ready time.Time // if not alive: since when its grants may be claimed
}

// readMode says how the rows are read before the next claim.
type readMode int

const (
	noRead readMode = iota
	plainRead
	// linearizableRead is needed when a plain read could be older than the cache, and before reporting a resource
	// as held, unless plain reads are monotonic. A claim may rely on a stale read, because the store checks its conditions.
	linearizableRead
)

// run claims until every resource is granted or known to be held. It returns the grants, and the reservations that
// the caller must cancel.
func (c *claimer) run(ctx context.Context, reserved []*reservation) (got []*grant, rest []*reservation, err error) {
	var (
		backoff  = newBackoff(c.o.cfg.PollEvery / 4)
		refusals int
		held     []error
		wanted   = reserved
		next     = plainRead
	)
	fail := func(err error) ([]*grant, []*reservation, error) {
		return nil, reserved, errors.Join(append(held, acquireError(wanted, err))...)
	}
	rows, admitted := c.knownRows(wanted)
	if c.rows = rows; rows != nil {
		next = noRead
	}
	for {
		if err := c.endedBy(ctx); err != nil {
			return fail(err)
		}
		how := next
		if next = noRead; how != noRead {
			if err := c.read(ctx, wanted, how); err != nil {
				return fail(err)
			}
		}
		if orphans := c.orphans(); len(orphans) > 0 {
			// Return permanent store errors here. The next iteration handles cancellation and session loss.
			if err := c.o.releaseRows(ctx, c.session, c.bucket, orphans); errors.Is(err, ownership.ErrInvalid) {
				return fail(err)
			}
			next = linearizableRead
			continue
		}
		free, taken, err := c.splitFree(ctx, wanted)
		if err != nil {
			return fail(err)
		}
		if len(taken) > 0 && how == plainRead && !c.o.monotonicReads {
			next = linearizableRead
			continue
		}
		held = append(held, taken...)
		if len(free) == 0 {
			return nil, reserved, errors.Join(held...)
		}
		wanted = free
		if !admitted && c.mustQueue(ctx) {
			return nil, reserved, &queuedError{row: c.rows[wanted[0].resource]}
		}
		admitted = false // a refusal means that another process has claimed since
		token, err := c.o.nextToken(ctx, c.bucket)
		if err != nil {
			return fail(err)
		}
		claim := c.build(wanted, token)
		switch res := c.send(ctx, claim); {
		case res.Outcome == ownership.Applied:
			return c.granted(claim, wanted), without(reserved, wanted), errors.Join(held...)
		case res.Outcome == ownership.Unknown:
			c.abandon(claim, wanted)
			err := fmt.Errorf("%w: the claim is undone in the background: %w", ownership.ErrUnknown, res.Err)
			return nil, without(reserved, wanted), errors.Join(append(held, acquireError(wanted, err))...)
		case res.Err != nil: // not applied, and no state returned
			return fail(res.Err)
		default:
			clear(c.sessions)
			c.expectOldName(wanted[0].resource)
			if c.rows = c.bucket.update(res.Current, wanted); c.rows == nil {
				next = linearizableRead
			}
		}
		if refusals++; refusals <= 3 { // a refusal returns the current state, so the first retries need no backoff
			continue
		}
		if err := backoff.Wait(ctx); err != nil {
			return fail(err)
		}
	}
}

// without returns the reservations that are not in granted.
func without(reserved, granted []*reservation) []*reservation {
	return slices.DeleteFunc(slices.Clone(reserved), func(s *reservation) bool { return slices.Contains(granted, s) })
}

// read loads the rows into c.rows.
func (c *claimer) read(ctx context.Context, reserved []*reservation, how readMode) error {
	names := make([]string, len(reserved))
	for i, s := range reserved {
		names[i] = s.resource
	}
	read := c.o.store.Grants
	if how == plainRead {
		read = c.o.store.Peek
	}
	rctx, cancel := c.o.request(ctx)
	defer cancel()
	state, err := read(rctx, c.bucket.name, names)
	if err != nil {
		return fmt.Errorf("reading bucket %s: %w", c.bucket.name, err)
	}
	state.Partial = false // a read returns every row
	c.rows = c.bucket.update(state, reserved)
	return nil
}

// orphans returns rows that name this session but have no tenure, left by an abandoned claim or a manual edit. No
// other process removes a live session's grant.
func (c *claimer) orphans() []Grant {
	var list []Grant
	for _, g := range c.rows {
		if !g.Free() && g.Session == c.session.id {
			list = append(list, g)
		}
	}
	return list
}

// splitFree separates claimable resources from held ones, and certifies the death of expired holders. The claim is conditional on
// exactly these rows, so it cannot replace a newer owner.
func (c *claimer) splitFree(ctx context.Context, reserved []*reservation) (free []*reservation, taken []error, err error) {
	for _, s := range reserved {
		g := c.rows[s.resource]
		if g.Free() {
			free = append(free, s)
			continue
		}
		v, ok := c.sessions[g.Session]
		if !ok {
			if v, err = c.checkSession(ctx, g.Session); err != nil {
				return nil, nil, fmt.Errorf("checking whether %s still holds %s: %w", g.Owner, g.Resource, err)
			}
			c.sessions[g.Session] = v
		}
		if !v.alive && !c.o.clock.Now().Before(v.ready) {
			free = append(free, s)
			continue
		}
		held := heldBy(g, c.bucket.fence)
		held.Holder = c.o.withRevocation(held.Holder, v.ready)
		taken = append(taken, fmt.Errorf("acquiring %s: %w", s.resource, held))
	}
	return free, taken, nil
}

// checkSession checks a holder's session. It unlocks the bucket meanwhile, so that a slow session read does not
// block the bucket's other claims and releases. That is safe: no write of this claim is in flight, the
// reservations exclude this process's other calls, and the claim's conditions detect changes by other processes.
func (c *claimer) checkSession(ctx context.Context, id ID) (v sessionStatus, err error) {
	if ready, dead := c.o.deadSessions.known(id); dead {
		return sessionStatus{ready: ready}, nil
	}
	c.o.buckets.unlock(c.bucket)
	v.alive, v.ready, err = c.o.deadSessions.checkSession(ctx, c.o, id)
	b, ended := c.o.buckets.lock(ctx, c.bucket.name)
	if ended != nil {
		c.unlocked = true
		return v, ended
	}
	c.bucket = b
	return v, err
}

// build makes the request, with a new attempt id.
func (c *claimer) build(wanted []*reservation, token ownership.Token) Claim {
	b := c.bucket
	claim := Claim{
		Bucket: b.name, Fence: b.fence, Next: token,
		Session: c.session.id, Attempt: NewID(), Owner: c.o.ownerText,
		Rows: make([]ClaimRow, len(wanted)),
	}
	for i, s := range wanted {
		row := c.rows[s.resource]
		claim.Rows[i] = ClaimRow{Resource: s.resource, Found: row.Found, Over: row.Attempt}
	}
	return claim
}

// send sends the claim and resolves an unknown outcome while ctx and the session last.
func (c *claimer) send(ctx context.Context, claim Claim) Result[Bucket] {
	began := time.Now()
	rctx, cancel := c.o.request(ctx)
	res := c.o.store.Claim(rctx, claim)
	cancel()
	if res.Outcome == ownership.Unknown {
		c.retries = c.o.newContender(newBackoff(c.o.timing.RequestTimeout / 4))
		c.retries.Failed(began)
		c.unknown.report(res.Err)
		if res = c.resolve(ctx, claim, res.Err); res.Outcome != ownership.Unknown {
			c.unknown.resolved(res.Outcome)
		}
	}
	c.report(claim, res.Outcome, res.Err)
	return res
}

// granted creates the tenures of an applied claim.
func (c *claimer) granted(claim Claim, reserved []*reservation) []*grant {
	o := c.o
	c.bucket.known, c.bucket.fence, c.bucket.highest = true, claim.Next, claim.Next
	c.firstGrant = claim.Fence == 0
	got := make([]*grant, 0, len(reserved))
	for _, s := range reserved {
		c.bucket.setFree(s.resource, false, false)
		g := &grant{resource: s.resource, bucket: c.bucket.name, token: claim.Next, attempt: claim.Attempt, session: c.session, reservation: s}
		g.contended = c.admission.contended
		g.movesOn = c.movesOn(claim)
		g.checkAtRelease = c.admission.single && !c.admission.expectNew && !g.movesOn
		g.auditDue = o.clock.Now().Add(o.cfg.AuditEvery)
		cfg := ownership.DriverConfig{
			Resource: s.resource, Owner: o.owner, Token: claim.Next, Stall: o.timing.Stall, Delay: o.cfg.LockDelay, Hooks: o.hooks,
			Free: func(done func(error)) { o.releases.push(o, g, done) },
		}
		access.Of(&cfg).Clock = o.clock
		access.Of(&cfg).Backend = &o.backend
		g.driver = ownership.NewDriver(cfg)
		o.mu.Lock()
		s.grant = g
		close(s.claimed)
		o.mu.Unlock()
		got = append(got, g)
	}
	c.session.addGrants(got)
	return got
}

// movesOn reports whether another process had the resource last, so that one will probably have it next too. The release then keeps
// nothing for the next claim, which reads first: a claim on an outdated row would waste a transaction.
func (c *claimer) movesOn(claim Claim) bool {
	return c.admission.single && !c.admission.contended && claim.Fence != c.lastSeen
}

func (c *claimer) report(claim Claim, outcome ownership.Outcome, err error) {
	e := ownership.ClaimEvent{Owner: c.o.owner, Outcome: outcome, Latency: c.o.clock.Now().Sub(c.started), Err: err}
	for _, r := range claim.Rows {
		e.Resources = append(e.Resources, r.Resource)
	}
	if outcome == ownership.Applied {
		e.Token = claim.Next
	}
	ownership.Each(c.o.hooks, func(h ownership.HookClaim) { h.OnClaim(e) })
}
