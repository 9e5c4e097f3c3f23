package cassandra

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/tenure-go/tenure/internal/retry"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
)

// maxSchemaErrors is how often a schema error is accepted as a node lagging behind. The attempts take about a second.
const maxSchemaErrors = 7

func newBackoff() retry.Backoff { return retry.Backoff{Min: 20 * time.Millisecond, Max: time.Second} }

// retrier tracks the consecutive failures of one request.
type retrier struct {
	backoff                retry.Backoff
	began                  time.Time
	attempts, schemaErrors int
}

// allow reports whether a retry can succeed after err.
func (r *retrier) allow(err error) bool {
	if c := causeOf(err); c == causeMissingTable || c == causeUnknownName {
		r.schemaErrors++
		return r.schemaErrors < maxSchemaErrors
	}
	return !permanent(err)
}

// permanent reports whether the same request would fail again on any node.
func permanent(err error) bool {
	switch causeOf(err) {
	case causeStatement, causeDenied, causeClosed, causeTombstones:
		return true
	}
	return errors.Is(err, ErrCondition) || errors.Is(err, ownership.ErrNotHeld)
}

// backOff reports a failed attempt to the hooks and waits. It returns false if ctx ends first. err may be nil.
func (w *Writer) backOff(ctx context.Context, r *retrier, err error) bool {
	if r.attempts++; r.attempts == 1 {
		r.backoff, r.began = newBackoff(), time.Now()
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
		return withCause(endOf(ctx), err)
	}
	return withCause(w.held(), err)
}

// withCause adds the last failure to the reason why waiting ended. It returns nil if reason is nil.
func withCause(reason, last error) error {
	if reason == nil || last == nil || errors.Is(reason, last) {
		return reason
	}
	return fmt.Errorf("%w: %w", reason, last)
}

// failed handles a batch that provably was not applied. Outages are retried while the callers and the tenure last.
// If one call may have caused the failure, the batch is bisected to find it.
func (w *Writer) failed(ctx context.Context, p *pending, err error) {
	why, retryable := causeOf(err), w.retries.allow(err)
	if why != causeOutage {
		w.f.forget()
	}
	if len(p.calls) > 1 && (why == causeStatement || why == causeUnknownName || p.giveUp && !errors.Is(err, ownership.ErrNotHeld)) {
		w.requeue(p.calls, (len(p.calls)+1)/2)
		return
	}
	if c := p.calls[0]; why == causeServerFailure {
		// The write kept failing, yet the empty batch that cancelled it succeeded. Once, that can be the end of an outage.
		retryable, c.failedBefore = !c.failedBefore, true
		if !retryable && c.bytes > maxGroupBytes {
			err = &statementError{fmt.Errorf("the server accepts small writes but fails this one of %d bytes: %w; "+
				"split it, and set FenceConfig.MaxWriteBytes below the server's max_mutation_size", c.bytes, err)}
		}
	}
	if !retryable {
		w.retries = retrier{}
		w.finish(p.calls, fence.NotApplied, err)
		return
	}
	w.trouble(err)
	w.requeue(p.calls, 0)
	w.backOff(ctx, &w.retries, err)
}
