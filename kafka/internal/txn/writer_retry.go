package txn

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/tenure-go/tenure/internal/base/retry"
	"github.com/tenure-go/tenure/internal/fencing/groupcommit"
	"github.com/tenure-go/tenure/kafka/internal/kclient"
	"github.com/tenure-go/tenure/kafka/internal/txnclient"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
)

// outageError marks a write that was not applied, for a reason that may pass.
type outageError struct{ error }

func (e outageError) Unwrap() error { return e.error }

// submitWithRetry submits a write again after each outageError, until ctx ends or the tenure is no
// longer held. It reports each failed attempt to OnTrouble.
func (w *Writer) submitWithRetry(ctx context.Context, payload write) (fence.Verdict, error) {
	w.f.commits.Add(1)
	defer w.f.commits.Add(-1)
	period, began := w.tenure.CommitContext(), time.Now()
	backoff := retry.Backoff{Min: 10 * time.Millisecond, Max: time.Second}
	for try, maxAge := 1, txnclient.MetadataMaxAge; ; try, maxAge = try+1, txnclient.MetadataMinAge {
		verdict := fence.NotApplied
		c, err := w.newCall(ctx, payload, maxAge)
		if err == nil {
			c.Value.began = began
			c.Value.caller = ctx
			c.Value.period = period
			w.waiting.Add(1)
			verdict, err = w.queue.Submit(ctx, c, nil)
			w.waiting.Add(-1)
		}
		if verdict == fence.Accepted {
			w.outage.Succeeded(w.f.hooks)
			w.server.Answered()
		}
		if errors.Is(err, errWithdrawn) {
			return w.abortedVerdict(fmt.Errorf("%w: %w", cmp.Or(context.Cause(ctx), ownership.ErrClosed), err))
		}
		if verdict != fence.NotApplied || !errors.As(err, &outageError{}) {
			return verdict, err
		}
		if expired, ok := errors.AsType[timeoutError](err); ok && w.f.tooLargeToRetry(c.Size, expired.timeout) {
			err = fmt.Errorf("%w; split this write of %d bytes, or raise the timeout", err, c.Bytes)
			if w.f.isOversized(c.Bytes) { // An operator can raise the quota or the bandwidth.
				err = ownership.Recoverable(err)
			}
			return verdict, err
		}
		if !interrupted(ctx, w.tenure) {
			e := ownership.TroubleEvent{Kind: ownership.TroubleOutage, Resource: w.stamp.Resource, Owner: w.tenure.Owner(), Attempt: try, Waited: time.Since(began), Err: err}
			w.outage.Failed(w.f.hooks, e)
			w.server.Failed(time.Now(), err)
		}
		select {
		case <-time.After(backoff.Next()):
		case <-ctx.Done():
		case <-period.Done():
		case <-w.f.running.Done():
		}
		if stop := cmp.Or(context.Cause(ctx), context.Cause(period), context.Cause(w.f.running)); stop != nil {
			return verdict, fmt.Errorf("%w: %w", stop, err)
		}
	}
}

// tooLargeToRetry reports whether a write that timed out would only time out again. A slow link alone does not prove that, because the
// link also seems slow after an outage.
func (f *Fence) tooLargeToRetry(size groupcommit.Size, timeout time.Duration) bool {
	if f.timeoutFor(size.Bytes) > timeout {
		return false
	}
	if f.isOversized(size.Bytes) && (f.pacer.recentlyThrottled() || f.client.IsProducing()) {
		return true
	}
	return size.Rows > MaxQueuedRecords || size.Bytes > MaxQueuedBytes
}

var errWithdrawn = errors.New("the write was withdrawn before its commit")

// allowWithdrawal lets callers that stop waiting get NotApplied, with cause, instead of Unknown.
// A withdrawal aborts the transaction, so it is allowed only after a request has failed.
func (tx *transaction) allowWithdrawal(cause error) {
	cause = tx.opaqueIfShared(cause)
	for _, p := range tx.parts {
		p.writer.queue.Inspect(func(groupcommit.Stats) {
			for _, c := range p.calls {
				c.Value.withdrawable = cause
			}
		})
	}
}

// withdraw returns the verdict for a caller that leaves while its transaction is in flight.
func withdraw(c *writeCall) (fence.Verdict, error) {
	if c.Value.left = true; c.Value.withdrawable == nil {
		return fence.Unknown, nil
	}
	return fence.NotApplied, fmt.Errorf("%w: %w", errWithdrawn, c.Value.withdrawable)
}

// errStopped marks a retry loop that its context ended.
var errStopped = errors.New("stopped")

// retryRequest repeats a request within a transaction while its error is transient.
func (w *Writer) retryRequest(ctx context.Context, tx *transaction, request func() error) error {
	backoff := newRequestBackoff(noLimit)
	for {
		err := request()
		if txnclient.MayStillApply(err) {
			tx.unanswered.Store(true)
		}
		if errors.Is(err, txnclient.ErrNoMember) || errors.Is(err, txnclient.ErrTopicRecreated) || errors.As(err, &outageError{}) || txnclient.Classify(err) != txnclient.Transient {
			return err
		}
		if err := w.waitRetry(ctx, tx, &backoff, err); err != nil {
			return err
		}
	}
}

// noLimit lets the retries of a request continue until its context ends.
const noLimit time.Duration = math.MaxInt64

// requestBackoff is the state of one request's retries.
type requestBackoff struct {
	retry.Backoff
	failures kclient.Failures
	began    time.Time
	// limit is the time after which no retry starts. Unlike a context's deadline, it abandons no request that a broker is serving.
	limit time.Duration
}

func newRequestBackoff(limit time.Duration) requestBackoff {
	return requestBackoff{Backoff: txnclient.Backoff(), began: time.Now(), limit: limit}
}

var errRetryLimit = errors.New("the retries have ended")

// wait backs off. It fails if ctx ends or the limit is reached.
func (b *requestBackoff) wait(ctx context.Context) error {
	left := b.limit - time.Since(b.began)
	delay := b.Next()
	if err := retry.Sleep(ctx, min(delay, left)); err != nil {
		return err
	}
	if delay >= left {
		return errRetryLimit
	}
	return nil
}

// isPersistent records a failure, and reports whether the request is blocked by more than a routine delay.
func (w *Writer) isPersistent(b *requestBackoff) bool {
	return b.failures.Since(time.Now()) >= w.f.client.Timeout/2
}

// waitRetry backs off, and returns an error if the request must not be retried. A shared transaction gives up early,
// because the failure may concern only its carrier or some of its parts.
func (w *Writer) waitRetry(ctx context.Context, tx *transaction, backoff *requestBackoff, last error) error {
	tx.allowWithdrawal(last)
	w.server.Failed(time.Now(), last)
	persistent := w.isPersistent(backoff)
	if persistent || isSilence(last) {
		tx.admitted.End()
	}
	if persistent && tx.shared {
		return last
	}
	if stopped := backoff.wait(ctx); stopped != nil {
		return fmt.Errorf("%w: %w: %w", errStopped, stopped, last)
	}
	return tx.canSend()
}
