package lease

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/tenure-go/tenure/internal/adapter/ctxutil"
	"github.com/tenure-go/tenure/ownership"
)

// ReleaseMany is [ownership.Tenure.Release] for several tenures. Those of one bucket are released together, with one
// request per Limits.MaxBatch of them. It waits for all, and returns the first error.
func (o *Ownership) ReleaseMany(ctx context.Context, tenures []*ownership.Tenure) error {
	if o == nil || slices.Contains(tenures, nil) {
		return ownership.Invalid("Ownership or tenure", "nil", "must not be nil", "check the errors of New and Acquire")
	}
	if ctx == nil {
		return ctxutil.ErrNil
	}
	func() {
		o.releases.pause(o, +1)
		defer o.releases.pause(o, -1)
		for _, t := range tenures {
			_ = t.Release(canceled)
		}
	}()
	var first error
	for _, t := range tenures {
		if err := t.Release(ctx); first == nil {
			first = err
		}
	}
	return first
}

// releaseQueue releases grants whose work has ended. It batches them by bucket, with one batch in flight per
// bucket, so an unavailable bucket does not block the others. Its goroutines run only while it has work.
type releaseQueue struct {
	mu      sync.Mutex
	queued  map[string][]pendingRelease // by bucket
	ready   []string                    // buckets that have something queued and are not busy
	busy    map[string]bool
	workers int
	paused  int   // ReleaseMany calls that are still queueing
	stopped error // set when nothing more is sent
}

type pendingRelease struct {
	grant *grant
	done  func(error)
}

// push queues a grant; it does not wait.
func (q *releaseQueue) push(o *Ownership, g *grant, done func(error)) {
	g.releaseBegan = o.clock.Now()
	g.releasing.Store(true)
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.stopped != nil {
		done(q.stopped)
		return
	}
	if q.queued == nil {
		q.queued, q.busy = map[string][]pendingRelease{}, map[string]bool{}
	}
	if len(q.queued[g.bucket]) == 0 && !q.busy[g.bucket] {
		q.ready = append(q.ready, g.bucket)
	}
	q.queued[g.bucket] = append(q.queued[g.bucket], pendingRelease{g, done})
	q.startWorker(o)
}

// startWorker starts a worker if there is work and the limit allows one. The caller holds mu.
func (q *releaseQueue) startWorker(o *Ownership) {
	if q.stopped == nil && q.paused == 0 && q.workers < concurrency && len(q.ready) > 0 {
		q.workers++
		o.goroutines.Go(func() { q.work(o) })
	}
}

// pause keeps new workers from starting (+1), or lets them start again (-1).
func (q *releaseQueue) pause(o *Ownership, by int) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.paused += by
	for range q.ready {
		q.startWorker(o)
	}
}

// count adjusts the number of workers that count towards the concurrency limit.
func (q *releaseQueue) count(o *Ownership, by int) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.workers += by
	q.startWorker(o)
}

// work releases batches until the queue is empty. A worker whose bucket times out stops counting towards the
// limit, so other buckets proceed.
func (q *releaseQueue) work(o *Ownership) {
	for {
		name, batch := q.next(o.limits.MaxBatch)
		if batch == nil {
			return
		}
		stuck := time.AfterFunc(o.timing.RequestTimeout, func() { q.count(o, -1) })
		o.release(o.background, name, batch)
		if !stuck.Stop() {
			q.count(o, +1)
		}
		q.mu.Lock()
		delete(q.busy, name)
		if len(q.queued[name]) > 0 {
			q.ready = append(q.ready, name)
		}
		q.mu.Unlock()
	}
}

// next returns the next batch. If there is none, it deregisters the worker.
func (q *releaseQueue) next(limit int) (bucket string, batch []pendingRelease) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.ready) == 0 {
		q.workers--
		return "", nil
	}
	bucket = q.ready[0]
	q.ready = q.ready[1:]
	q.busy[bucket] = true
	batch = q.queued[bucket]
	if len(batch) <= limit {
		delete(q.queued, bucket)
		return bucket, batch
	}
	q.queued[bucket] = batch[limit:]
	return bucket, batch[:limit:limit]
}

// close makes every later push fail with err.
func (q *releaseQueue) close(o *Ownership, err error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.paused = 0
	q.startWorker(o) // for grants that were queued during a pause
	q.stopped = err
}

// release releases grants of one bucket and reports each outcome.
func (o *Ownership) release(ctx context.Context, name string, batch []pendingRelease) {
	rows := map[*session][]Grant{}
	for _, p := range batch {
		rows[p.grant.session] = append(rows[p.grant.session], p.grant.row())
		o.releaseChecks.start(o, p.grant)
	}
	results := map[*session]error{}
	b, err := o.buckets.lock(ctx, name)
	for s, of := range rows {
		if err != nil {
			results[s] = fmt.Errorf("%w: %w", ownership.ErrUnknown, err)
		} else {
			results[s] = o.releaseRows(ctx, s, b, of)
		}
	}
	if err == nil {
		for _, p := range batch {
			if p.grant.movesOn {
				b.setFree(p.grant.resource, false, false)
			}
		}
		o.buckets.unlock(b)
	}
	for _, p := range batch {
		p.grant.session.discard(p.grant)
		o.pauseIfRevoked(p.grant)
		o.unreserve(p.grant.reservation)
		p.done(results[p.grant.session])
	}
}

// releaseRows removes the session's rows, conditional on their attempt ids. It returns nil once they are removed
// or the store has refused the session. It retries until then, or until the session ends or the store returns a
// permanent error. The caller holds the bucket's lock and the reservations.
func (o *Ownership) releaseRows(ctx context.Context, s *session, b *bucket, rows []Grant) error {
	defer s.notifier.flush()
	defer s.releaseLog.add(ctx, rows)
	d := unknownReporter{o: o, op: "release", on: b.name}
	retries := o.newContender(newBackoff(o.timing.RequestTimeout))
	var cause error
	for {
		switch over := s.ended(); {
		case errors.Is(over, ownership.ErrRefused):
			d.resolved(ownership.Applied)
			return nil
		case over != nil:
			return fmt.Errorf("releasing %s: %w: %w", rows[0].Resource, ownership.ErrUnknown, errors.Join(over, cause))
		case ctx.Err() != nil:
			return fmt.Errorf("releasing %s: %w: %w", rows[0].Resource, ownership.ErrUnknown, errors.Join(context.Cause(ctx), cause))
		}
		if d.open && o.monotonicReads {
			if _, err := o.readGrants(ctx, b.name, resourcesOf(rows)); err != nil || !retries.Due() {
				_ = retries.sleep(ctx)
				continue
			}
		}
		began := time.Now()
		rctx, cancel := o.request(ctx)
		res := o.store.Release(rctx, b.name, rows)
		cancel()
		cause = res.Err
		switch {
		case res.Outcome == ownership.Applied:
			for _, g := range rows {
				b.setFree(g.Resource, true, o.limits.KeepsRows)
			}
			d.resolved(ownership.Applied)
			return nil
		case errors.Is(res.Err, ownership.ErrInvalid): // a permanent store error
			err := fmt.Errorf("releasing %s, which ends with the session: %w", rows[0].Resource, res.Err)
			if d.open {
				err = fmt.Errorf("%w: %w", ownership.ErrUnknown, err)
			}
			return err
		case res.Outcome == ownership.NotApplied && res.Err != nil: // not sent; retry
		default:
			// The outcome is unknown, or one row changed owner: resend the rows that are still ours. A delayed
			// duplicate is harmless, because attempt ids are unique.
			if res.Outcome == ownership.Unknown {
				d.report(res.Err)
				retries.Failed(began)
			}
			left, err := o.stillOurs(ctx, s, b, rows)
			if err != nil {
				cause = err
				break
			}
			if len(left) == 0 {
				d.resolved(ownership.Applied)
				return nil
			}
			if len(left) < len(rows) {
				retries.polls.Reset()
			}
			rows = left
		}
		_ = retries.sleep(ctx)
	}
}

func resourcesOf(rows []Grant) []string {
	names := make([]string, len(rows))
	for i, g := range rows {
		names[i] = g.Resource
	}
	return names
}

// stillOurs returns the rows that still have our attempt id, or our session id. The latter are orphans, because
// the reservation excludes any other local claim.
func (o *Ownership) stillOurs(ctx context.Context, s *session, b *bucket, rows []Grant) ([]Grant, error) {
	rctx, cancel := o.request(ctx)
	defer cancel()
	state, err := o.store.Grants(rctx, b.name, resourcesOf(rows))
	if err != nil {
		return nil, fmt.Errorf("reading back the release in bucket %s: %w", b.name, err)
	}
	b.known, b.fence = true, state.Fence
	var left []Grant
	for _, g := range rows {
		now := state.Rows[g.Resource]
		b.setFree(g.Resource, now.Free(), now.Found)
		if !now.Free() && (now.Attempt == g.Attempt || now.Session == s.id) {
			left = append(left, now)
		}
	}
	return left, nil
}
