package cassandra

import (
	"context"

	"github.com/tenure-go/tenure/ownership/fence"
)

// In observe mode a rejected batch is reported, then sent again under the token that is installed.

// shadowVerdict is the verdict that an enforcing fence would have given.
type shadowVerdict struct {
	verdict fence.Verdict
	err     error
}

// requeueIfObserving records a rejection and requeues the batch in observe mode. Otherwise it returns false.
func (w *Writer) requeueIfObserving(ctx context.Context, p *sentBatch, v fence.Verdict, reason error, current fenceState) bool {
	if !w.f.cfg.Observe {
		return false
	}
	w.setShadowVerdict(p.calls, v, reason)
	w.adoptFence(ctx, current)
	w.queue.Requeue(p.calls, 0)
	return true
}

// adoptFence continues from the installed token and sequence number. It takes over again if the token is missing or
// lower than the writer's.
func (w *Writer) adoptFence(ctx context.Context, current fenceState) {
	if current.fence == nil || current.seq == nil || current.token() < w.stamp.Token {
		if _, err := w.takeOver(ctx); err != nil {
			w.queue.SetLastError(err) // the next batch is rejected and retries the takeover
		}
		return
	}
	w.batchToken, w.seq = current.token(), *current.seq
}

// setShadowVerdict keeps the first shadow verdict of each call, unless the new one is Stale.
func (w *Writer) setShadowVerdict(calls []*call, v fence.Verdict, reason error) {
	for _, c := range calls {
		if c.Value.shadow == nil || v == fence.Stale {
			c.Value.shadow = &shadowVerdict{v, reason}
		}
	}
}
