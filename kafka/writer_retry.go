package kafka

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/retry"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
)

// outageError marks a write that was not applied, for a reason that may pass.
type outageError struct{ error }

func (e outageError) Unwrap() error { return e.error }

// submitWithRetry submits a write again after each outageError, until ctx ends or the tenure is no
// longer held. It reports each failed attempt to OnTrouble.
func (w *Writer) submitWithRetry(ctx context.Context, records []*kgo.Record, at *offsetMark) (fence.Verdict, error) {
	period, began := w.tenure.CommitContext(), time.Now()
	backoff := retry.Backoff{Min: 10 * time.Millisecond, Max: time.Second}
	for try, maxAge := 1, topicAge; ; try, maxAge = try+1, topicMinAge {
		verdict := fence.NotApplied
		c, err := w.newCall(ctx, records, at, maxAge)
		if err == nil {
			verdict, err = w.submit(ctx, period, c)
		}
		if verdict != fence.NotApplied || !errors.As(err, &outageError{}) {
			return verdict, err
		}
		if errors.Is(err, errLate) && (len(records) > MaxQueuedRecords || c.bytes > MaxQueuedBytes) {
			return verdict, fmt.Errorf("%w; split this write of %d bytes, or raise the timeout", err, c.bytes)
		}
		e := ownership.TroubleEvent{Resource: w.stamp.Resource, Owner: w.tenure.Owner(), Attempt: try, Waited: time.Since(began), Err: err}
		ownership.Each(w.f.hooks, func(h ownership.HookTrouble) { h.OnTrouble(e) })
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
