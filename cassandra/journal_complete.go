package cassandra

import (
	"context"
	"errors"
	"fmt"

	"github.com/tenure-go/tenure/cassandra/internal/cqlclient"
	"github.com/tenure-go/tenure/internal/base/access"
	"github.com/tenure-go/tenure/internal/base/background"
	"github.com/tenure-go/tenure/ownership"
)

// A call can return before its entry is applied, or before the outcome of its commit is known. No later call or takeover may ever
// come, so the process completes the entry in the background. That needs no tenure: an undecided commit is only cancelled after
// the tenure has ended, and anybody may apply a committed entry within applyWindow.

// completeLater completes the call that has returned err, if it was sent. The session's Client and the tenure's ownership both wait
// for that in Close.
func (w *JournalWriter) completeLater(err error) {
	c := w.log.queue.CallOf(err)
	if committed, ok := errors.AsType[*notVisibleError](err); ok {
		c = committed.call
	}
	if c == nil {
		return
	}
	ctx, endForSession := w.j.log.policy.Background.Start(context.Background())
	ctx, endForOwnership := w.ownershipGroup().Start(ctx)
	go func() {
		defer endForSession()
		defer endForOwnership()
		w.complete(ctx, c)
	}()
}

// ownershipGroup returns a group that nobody closes if the writer has no tenure, or one from another adapter.
func (w *JournalWriter) ownershipGroup() *background.Group {
	if w.log.tenure != nil {
		if g := access.Of(w.log.tenure).Background(); g != nil {
			return g
		}
	}
	return new(background.Group)
}

// complete waits until a call has its verdict. It gives up on a blocked entry, which the status shows and later scans try again.
func (w *JournalWriter) complete(ctx context.Context, c *call) {
	var retries retrier
	for backoff := cqlclient.NewBackoff(); ; {
		err := w.log.queue.Await(ctx, c)
		if err == nil || ctx.Err() == nil && !w.mayRetry(&retries, err) {
			return
		}
		if backoff.Wait(ctx) != nil {
			err := fmt.Errorf("%s: closing before an interrupted write is finished; if it was committed, the next takeover or scan applies it", w.log.location)
			w.log.outage.Failed(w.j.cfg.Hooks, ownership.TroubleEvent{Kind: ownership.TroubleOutage, Resource: w.log.stamp.Resource, Attempt: 1, Err: err})
			return
		}
	}
}

// mayRetry reports whether the writer has stopped applying its entry only because the tenure has ended.
func (w *JournalWriter) mayRetry(retries *retrier, err error) bool {
	e := w.unapplied.Load()
	if e == nil || !errors.Is(err, ownership.ErrNotHeld) {
		return false
	}
	cause := cqlclient.OrZero(e.lastErr.Load())
	_, isBlocked := errors.AsType[*BlockedError](cause)
	failsReplicas := isBlocked && cqlclient.CauseOf(cause) == cqlclient.CauseServerFailure // allow would never give that up
	return !failsReplicas && retries.allow(cause)
}
