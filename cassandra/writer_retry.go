package cassandra

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/tenure-go/tenure/cassandra/internal/binder"
	"github.com/tenure-go/tenure/cassandra/internal/cqlclient"
	"github.com/tenure-go/tenure/internal/base/retry"
	"github.com/tenure-go/tenure/internal/drivers/cqlvalue"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
)

// maxSchemaErrors is how often a schema error is accepted as a node lagging behind. The attempts take about a second.
const maxSchemaErrors = 7

// retrier tracks the consecutive failures of one request.
type retrier struct {
	backoff                retry.Backoff
	began                  time.Time
	sent                   time.Time // of the last attempt, if that is known
	attempts, schemaErrors int
	timeouts               int
}

// pace returns the context for the next attempt.
func (r *retrier) pace(ctx context.Context) context.Context {
	return cqlclient.AfterFailures(ctx, r.timeouts)
}

// allow reports whether a retry can succeed after err.
func (r *retrier) allow(err error) bool {
	if errors.Is(err, ErrStatement) {
		return false
	}
	if c := cqlclient.CauseOf(err); c == cqlclient.CauseMissingTable || c == cqlclient.CauseUnknownName {
		r.schemaErrors++
		return r.schemaErrors < maxSchemaErrors
	}
	return !permanent(err) && !errors.Is(err, ownership.ErrInvalid)
}

// permanent reports whether the same request would fail again on any node.
func permanent(err error) bool {
	switch cqlclient.CauseOf(err) {
	case cqlclient.CauseStatement, cqlclient.CauseDenied, cqlclient.CauseClosed, cqlclient.CauseTombstones:
		return true
	}
	return errors.Is(err, ErrCondition) || errors.Is(err, ownership.ErrNotHeld)
}

// backOff reports a failed attempt to the hooks and waits. It returns false if ctx ends first. err may be nil.
func (w *Writer) backOff(ctx context.Context, r *retrier, err error) bool {
	if r.attempts++; r.attempts == 1 {
		r.backoff, r.began = cqlclient.NewBackoff(), time.Now()
	}
	if errors.Is(err, cqlclient.ErrNoAnswer) {
		r.timeouts++
	}
	if err != nil && ctx.Err() == nil {
		w.reportTrouble(r, err)
	}
	return r.backoff.Wait(ctx) == nil
}

// awaitRetry waits until a failed request may be sent again. It returns an error if the failure is permanent, or if
// ctx or the tenure has ended.
func (w *Writer) awaitRetry(ctx context.Context, r *retrier, err error) error {
	if !r.allow(err) {
		return err
	}
	if !w.backOff(ctx, r, err) {
		return withCause(cqlclient.ContextError(ctx), err)
	}
	return withCause(w.enforceHeld(), err)
}

// retry repeats a request while a retry can help, and ctx and the tenure last.
func (w *Writer) retry(ctx context.Context, request func(context.Context) error) error {
	for retries := (retrier{}); ; {
		retries.sent = time.Now()
		err := request(retries.pace(ctx))
		if err == nil {
			w.f.server.Answered()
			return nil
		}
		if err := w.awaitRetry(ctx, &retries, err); err != nil {
			return err
		}
	}
}

// retryOrFail handles a batch that provably was not applied. Outages are retried while the callers and the tenure last.
// If one call may have caused the failure, the batch is bisected to find it.
func (w *Writer) retryOrFail(ctx context.Context, p *sentBatch, err error) {
	w.queue.SetLastError(nil) // a permanent error must not reach later calls
	cause, retryable := cqlclient.CauseOf(err), w.retries.allow(err)
	if cause != cqlclient.CauseOutage {
		w.schemaVerified = false
	}
	if cause == cqlclient.CauseStatement {
		p.calls = w.verify(ctx, p.calls)
		err = w.binder.BlameSchema(err)
	}
	if len(p.calls) == 0 {
		return
	}
	if len(p.calls) > 1 && (cause == cqlclient.CauseStatement || cause == cqlclient.CauseUnknownName || p.cancelling && !errors.Is(err, ownership.ErrNotHeld)) {
		w.queue.Requeue(p.calls, (len(p.calls)+1)/2)
		return
	}
	if c := p.calls[0]; cause == cqlclient.CauseServerFailure {
		// The write kept failing, yet the empty batch that cancelled it succeeded. Once, that can be the end of an outage.
		retryable, c.Value.failedBefore = !c.Value.failedBefore, true
		bytes := c.Bytes
		if c.Value.journal == nil { // A journal's transaction holds the statements as they were sent.
			bytes = max(bytes, binder.ExpandedBytes(c.Value.bound))
		}
		// Replicas also fail writes without a reason while they apply a schema change.
		if !retryable && bytes > maxBatchBytes && w.f.statements.AwaitAgreement(ctx) == nil {
			err = cqlvalue.DataError(fmt.Errorf("the server accepts small writes but fails this one of %d bytes: %w; "+
				"split it, and set FenceConfig.MaxWriteBytes below the server's max_mutation_size", bytes, err))
		}
	}
	w.requeueOrFail(ctx, p.calls, retryable, err)
}

func (w *Writer) requeueOrFail(ctx context.Context, calls []*call, retryable bool, err error) {
	if !retryable {
		w.retries = retrier{}
		w.finish(calls, fence.NotApplied, err)
		return
	}
	w.queue.SetLastError(err)
	w.queue.Requeue(calls, 0)
	w.backOff(ctx, &w.retries, err)
}
