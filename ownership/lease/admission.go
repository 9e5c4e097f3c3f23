package lease

import (
	"context"
	"errors"
	"sync"
	"time"
)

// admission says how the claim of one resource treats the queue. The zero value ignores it.
//
// A claim that has not waited its turn must know that nobody waits, and must not spend a round trip on that:
//
//   - The queue is read in parallel with the claim's first request.
//   - A claim of a row that is cached as free sends no read first. It relies on a read that ran in parallel with the
//     release. If nobody waited then, and the fence has not moved since, nobody has had a reason to join.
//   - After newNameStreak new names in a row, a claim expects another one, and reads neither its row nor its queue. Nobody
//     waits for a name that was never granted, and the store refuses the claim for any other name.
type admission struct {
	// single is set for Acquire and TryAcquire. The release of their grants reads the queue, unless expectNew or contended is set.
	single bool
	// check is the read that must find no waiter. It is nil if the claim need not ask.
	check *queueCheck
	// emptyAtRelease lets the claim of a row that is cached as free go ahead without check.
	emptyAtRelease bool
	// expectNew says that check has not been started, because the name is probably new.
	expectNew bool
	// contended says that the caller has seen other waiters.
	contended bool
	// seen is the bucket as the caller has just read it, or nil.
	seen *Bucket
}

// queuedError says that a claim was not sent because other calls wait for the resource. It never leaves this package.
type queuedError struct {
	row Grant // free, or of a dead holder
}

func (*queuedError) Error() string { return "other calls wait for the resource" }

// queueCheck is a read of a queue in the background.
type queueCheck struct {
	resource string
	started  time.Time
	cancel   context.CancelFunc
	done     chan struct{}
	others   bool // other processes wait; set before done is closed
}

// newNameStreak is the number of consecutive new names after which a claim expects another one. A wrong guess costs one
// refused claim.
const newNameStreak = 3

// checkValidity is how long the read at a release stands in for a new one.
const checkValidity = 100 * time.Millisecond

// admit returns the admission of a claim, which has waited its turn unless t is nil. It returns a *queuedError if this
// process has just released the resource and others were waiting.
func (o *Ownership) admit(ctx context.Context, resource string, t *turn) (admission, error) {
	a := admission{single: true}
	last := o.releaseChecks.take(resource)
	if t != nil {
		a.seen = t.seen
		a.contended = t.contended
		return a, nil
	}
	recent := last != nil && o.clock.Now().Sub(last.started) <= checkValidity
	crowded := last != nil && o.othersWait(ctx, last)
	a.emptyAtRelease = last != nil && !crowded
	switch {
	case crowded && o.clock.Now().Sub(last.started) <= o.timing.RequestTimeout: // which covers a slow release
		return a, &queuedError{row: Grant{Resource: resource}}
	case last == nil && o.newNames.Load() >= newNameStreak:
		a.expectNew = true
	case !o.tickets.available():
	case recent:
		a.check = last
	default:
		a.check = o.startCheck(resource, func() {})
	}
	return a, nil
}

// finish stops a read that the claim did not need.
func (a *admission) finish() {
	if a.check != nil {
		a.check.cancel()
		<-a.check.done
	}
}

// knownRows returns the wanted rows if the claim needs no read first, and whether it then needs no check of the queue.
func (c *claimer) knownRows(wanted []*reservation) (rows map[string]Grant, admitted bool) {
	a := c.admission
	switch {
	case a.expectNew && c.bucket.highest == 0:
		return map[string]Grant{wanted[0].resource: {Resource: wanted[0].resource}}, true
	case a.expectNew:
		c.expectOldName(wanted[0].resource)
	case a.seen != nil:
		return c.bucket.update(*a.seen, wanted), true
	case a.contended:
		return nil, true
	case a.check == nil || a.emptyAtRelease && !c.o.places.hasTicket(a.check.resource):
		rows = c.bucket.cachedFree(wanted)
		return rows, rows != nil
	}
	return nil, false
}

// expectOldName starts the read of the queue that the claim has left out.
func (c *claimer) expectOldName(resource string) {
	if c.admission.expectNew && c.o.tickets.available() {
		c.admission.check = c.o.startCheck(resource, func() {})
	}
	c.admission.expectNew = false
}

// countNewName updates the streak after the claim of a bucket that this process had not seen.
func (c *claimer) countNewName() {
	switch {
	case c.firstGrant:
		c.o.newNames.Add(1)
	case c.bucket.highest > 0:
		c.o.newNames.Store(0)
	}
}

// mustQueue reports whether the claim has to leave a vacant resource to its waiters. A ticket of this process counts too:
// either it belongs to another call, or the caller has to wait its turn.
func (c *claimer) mustQueue(ctx context.Context) bool {
	if c.admission.contended {
		// A claim that is refused after this long has probably been skipped. Its ticket has to be written again.
		return c.o.clock.Now().Sub(c.started) > minPatience
	}
	check := c.admission.check
	if check == nil || c.bucket.fence == 0 { // nobody waits for a resource that has never been granted
		return false
	}
	return c.o.places.hasTicket(check.resource) || c.o.othersWait(ctx, check)
}

// startCheck starts a read of the queue, and calls finished after it.
func (o *Ownership) startCheck(resource string, finished func()) *queueCheck {
	ctx, cancel := context.WithCancel(o.background)
	check := &queueCheck{resource: resource, started: o.clock.Now(), cancel: cancel, done: make(chan struct{})}
	o.goroutines.Go(func() {
		defer finished()
		defer close(check.done)
		defer cancel()
		if q, ok := o.tickets.read(ctx, resource); ok {
			check.others = len(q.without(o.ownerText)) > 0
		}
	})
	return check
}

// presumeWaiters returns a check that has found waiters without a read. If they have left, the next claim finds that out
// when it joins the queue.
func (o *Ownership) presumeWaiters(resource string) *queueCheck {
	check := &queueCheck{resource: resource, started: o.clock.Now(), cancel: func() {}, done: make(chan struct{}), others: true}
	close(check.done)
	return check
}

var errHintsSlow = errors.New("a read of it was too slow")

// othersWait returns the result of a check. A read that is late counts as failed.
func (o *Ownership) othersWait(ctx context.Context, check *queueCheck) bool {
	select {
	case <-check.done:
		return check.others
	default:
	}
	if !o.tickets.available() {
		return false
	}
	grace := time.NewTimer(o.tickets.grace())
	defer grace.Stop()
	select {
	case <-check.done:
		return check.others
	case <-grace.C:
		o.tickets.trip(queueScope(check.resource), errHintsSlow)
		return false
	case <-ctx.Done():
		return true // the claim must not be sent
	}
}

// releaseChecks keeps the reads that ran in parallel with releases, until the resource is acquired again.
type releaseChecks struct {
	mu         sync.Mutex
	byResource map[string]*queueCheck
	running    int
}

// maxReleaseChecks bounds the reads in flight during a mass release. Without one, the next claim reads its row first.
const maxReleaseChecks = 4 * concurrency

// start reads the queue of a grant that is about to be released, unless others were waiting when it was granted.
func (r *releaseChecks) start(o *Ownership, g *grant) {
	if !g.checkAtRelease || o.closing.Err() != nil || o.hints == nil {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.running >= maxReleaseChecks {
		return
	}
	if r.byResource == nil || len(r.byResource) >= maxCached {
		r.byResource = map[string]*queueCheck{}
	}
	if g.contended {
		r.byResource[g.resource] = o.presumeWaiters(g.resource)
		return
	}
	r.running++
	r.byResource[g.resource] = o.startCheck(g.resource, func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.running--
	})
}

// take removes and returns the read of the resource's last release, or nil.
func (r *releaseChecks) take(resource string) *queueCheck {
	r.mu.Lock()
	defer r.mu.Unlock()
	check := r.byResource[resource]
	delete(r.byResource, resource)
	return check
}
