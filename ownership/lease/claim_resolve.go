package lease

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/tenure-go/tenure/ownership"
)

// resolve determines the outcome of a claim that returned Unknown, by these rules:
//
//   - Read the fence before the rows. Otherwise a claim that applies in between looks refused.
//   - If a row has our attempt id, the claim applied. The owner name proves nothing.
//   - If the fence has moved and no row is ours, the claim can no longer apply. See neverApplies for whether it has.
//   - If the fence has not moved, the claim may still arrive. Resend it unchanged.
//   - A refused resend proves nothing about the first request. Only moving the fence invalidates that one.
//
// The result is Unknown only if ctx or the session ends first.
func (c *claimer) resolve(ctx context.Context, claim Claim, cause error) Result[Bucket] {
	for {
		if err := c.endedBy(ctx); err != nil {
			return Unknown[Bucket](errors.Join(cause, err))
		}
		status, state, err := c.inspect(ctx, claim)
		switch {
		case err != nil:
			cause = err
		case status == claimApplied:
			return Applied[Bucket]()
		case status == claimDenied:
			return Refused(state)
		case status == claimOpen:
			res := c.resend(ctx, claim)
			if res.Outcome == ownership.Applied {
				return res
			}
			if res.Outcome == ownership.NotApplied && res.Err == nil && c.moveFence(ctx, claim) == ownership.Applied {
				return Refused(Bucket{Name: claim.Bucket, Partial: true})
			}
			if res.Err != nil {
				cause = res.Err
			}
		}
		_ = c.retries.sleep(ctx)
	}
}

// claimStatus is what the reads of a bucket show about a claim whose outcome was unknown.
type claimStatus uint8

const (
	claimUndecided claimStatus = iota // The caller must read again later.
	claimApplied
	claimDenied // The claim has not applied, and never will.
	claimOpen   // The fence has not moved, and the caller may send its next write.
)

// inspect reads the status of a claim. Where the store allows it, a plain read comes first. That read is enough for the winner and
// the losers of an election, who would otherwise contend for the bucket again.
func (c *claimer) inspect(ctx context.Context, claim Claim) (claimStatus, Bucket, error) {
	if c.o.monotonicReads {
		applied, state, err := c.readBack(ctx, claim, c.o.store.Peek)
		switch {
		case err != nil:
			return claimUndecided, state, err
		case applied:
			return claimApplied, state, nil
		case c.rivalHasWon(claim, state):
			return claimDenied, state, nil
		case !c.retries.Due():
			return claimUndecided, state, nil
		case state.Fence == claim.Fence:
			return claimOpen, state, nil
		}
	}
	began := time.Now()
	applied, state, err := c.readBack(ctx, claim, c.o.store.Grants)
	switch {
	case err != nil:
		c.retries.Failed(began)
		return claimUndecided, state, err
	case applied:
		return claimApplied, state, nil
	case c.neverApplies(claim, state):
		return claimDenied, state, nil
	case state.Fence == claim.Fence:
		return claimOpen, state, nil
	}
	return claimUndecided, state, nil
}

// rivalHasWon reports whether a row shows another claim that has moved the fence. This claim can then no longer apply. If it had
// applied first, the row would still be its own until the session's safe deadline (model rule RivalHasWon).
func (c *claimer) rivalHasWon(claim Claim, state Bucket) bool {
	for _, g := range state.Rows {
		if g.Token > claim.Fence && !g.Free() && g.Attempt != claim.Attempt {
			return c.beforeDeadline()
		}
	}
	return false
}

// neverApplies reports whether a read that has just ended, and shows no row of the claim, proves that the claim was not applied.
// After the session's safe deadline, the claim may have applied and been taken over. Only the next renewal rules that out.
func (c *claimer) neverApplies(claim Claim, state Bucket) bool {
	return state.Fence != claim.Fence && c.beforeDeadline()
}

func (c *claimer) beforeDeadline() bool {
	safe, _, _ := c.session.deadlines()
	return c.o.clock.Now().Before(safe)
}

// errSessionOver says that the session a request belonged to has ended.
var errSessionOver = errors.New("the session ended")

// endedBy returns an error if ctx or the session has ended.
func (c *claimer) endedBy(ctx context.Context) error {
	switch {
	case ctx.Err() != nil:
		return context.Cause(ctx)
	case c.session.isOver():
		return errSessionOver
	}
	return nil
}

// bucketReader is Store.Grants or Store.Peek.
type bucketReader func(ctx context.Context, bucket string, resources []string) (Bucket, error)

// readBack reports whether the claim has applied. A claim writes all its rows at once, so one row with its attempt id proves that.
// state can still lack some of the grants: a store can read the rows in several requests, and the claim can apply between two.
func (c *claimer) readBack(ctx context.Context, claim Claim, read bucketReader) (applied bool, state Bucket, err error) {
	rctx, cancel := c.o.request(ctx)
	defer cancel()
	state, err = read(rctx, claim.Bucket, resourcesOf(grantsOf(claim)))
	if err != nil {
		return false, state, fmt.Errorf("reading back bucket %s: %w", claim.Bucket, err)
	}
	for _, g := range state.Rows {
		if g.Attempt == claim.Attempt {
			return true, state, nil
		}
	}
	return false, state, nil
}

// grantsOf returns the rows that a claim writes.
func grantsOf(claim Claim) []Grant {
	grants := make([]Grant, len(claim.Rows))
	for i, r := range claim.Rows {
		grants[i] = Grant{Resource: r.Resource, Found: true, Token: claim.Next, Session: claim.Session, Attempt: claim.Attempt, Owner: claim.Owner}
	}
	return grants
}

// resend resends the claim unchanged. At most one request applies, because it moves the fence.
func (c *claimer) resend(ctx context.Context, claim Claim) Result[Bucket] {
	began := time.Now()
	rctx, cancel := c.o.request(ctx)
	defer cancel()
	res := c.o.store.Claim(rctx, claim)
	if res.Outcome == ownership.Unknown {
		c.retries.Failed(began)
		c.unknown.report(res.Err)
	}
	return res
}

// moveFence raises the fence without a grant, so that a delayed claim cannot apply. The skipped token is never
// granted.
func (c *claimer) moveFence(ctx context.Context, claim Claim) ownership.Outcome {
	began := time.Now()
	rctx, cancel := c.o.request(ctx)
	defer cancel()
	res := c.o.store.Claim(rctx, Claim{
		Bucket: claim.Bucket, Fence: claim.Fence, Next: claim.Fence + 1,
		Session: claim.Session, Attempt: claim.Attempt, Owner: claim.Owner})
	if res.Outcome == ownership.Unknown {
		c.retries.Failed(began)
		move := unknownReporter{o: c.o, op: "move fence", on: claim.Bucket}
		move.report(res.Err) // the next read of the fence resolves it
	}
	return res.Outcome
}

// abandon passes an unresolved claim, with its bucket lock and reservations, to a background goroutine.
func (c *claimer) abandon(claim Claim, reserved []*reservation) {
	o := c.o
	c.unlocked = true
	o.mu.Lock()
	o.abandoned++
	o.mu.Unlock()
	o.goroutines.Go(func() {
		if outcome := c.undo(o.background, claim); outcome != ownership.Unknown {
			c.unknown.resolved(outcome)
		}
		c.bucket.invalidate()
		o.buckets.unlock(c.bucket)
		o.unreserve(reserved...)
		o.mu.Lock()
		defer o.mu.Unlock()
		o.abandoned--
		o.noteIdle()
	})
}

// undo releases or invalidates an abandoned claim, because no other process removes a live session's grant. It
// returns Unknown only if the session or the Ownership ends first; any grant then expires with the session.
func (c *claimer) undo(ctx context.Context, claim Claim) ownership.Outcome {
	c.retries.polls = newBackoff(c.o.timing.RequestTimeout)
	status := claimOpen
	if !c.retries.Due() {
		status = claimUndecided
	}
	for c.endedBy(ctx) == nil {
		if status == claimOpen && c.moveFence(ctx, claim) == ownership.Applied {
			return ownership.NotApplied
		}
		status, _, _ = c.inspect(ctx, claim)
		switch status {
		case claimApplied:
			if c.o.releaseRows(ctx, c.session, c.bucket, grantsOf(claim)) == nil { // Model rule UndoAllRows.
				return ownership.Applied
			}
		case claimDenied:
			return ownership.NotApplied
		}
		_ = c.retries.sleep(ctx)
	}
	return ownership.Unknown
}
