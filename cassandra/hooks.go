package cassandra

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/tenure-go/tenure/internal/base/storewatch"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
)

// reportUnknown tells the hooks that an outcome is unknown, or how it was resolved.
func (w *Writer) reportUnknown(op string, err error, resolved ownership.Outcome) {
	e := ownership.UnknownEvent{Op: op, Resource: w.stamp.Resource, Err: err, Resolved: resolved}
	ownership.Each(w.f.cfg.Hooks, func(h ownership.HookUnknown) { h.OnUnknown(e) })
}

// reportTrouble tells the hooks about a failure that will be retried.
func (w *Writer) reportTrouble(r *retrier, err error) {
	e := ownership.TroubleEvent{Kind: ownership.TroubleOutage, Resource: w.stamp.Resource, Attempt: r.attempts, Waited: time.Since(r.began), Err: fmt.Errorf("%s: %w", w.location, err)}
	if w.tenure != nil {
		e.Owner = w.tenure.Owner()
	}
	w.outage.Failed(w.f.cfg.Hooks, e)
	w.f.server.Failed(cmp.Or(r.sent, time.Now()), e.Err)
}

// watch lets the monitor of a leader or job see the errors that are retried during a call.
func (w *Writer) watch(ctx context.Context) (end func()) {
	return storewatch.WatchWithoutProbe(ctx, &w.f.server, w.location)
}

func (w *Writer) reportVerdict(v fence.Verdict, err error, latency time.Duration) {
	ownership.Each(w.f.cfg.Hooks, func(h fence.HookVerdict) {
		h.OnVerdict(fence.VerdictEvent{Stamp: w.stamp, Verdict: v, Err: err, Latency: latency})
	})
	if v == fence.Accepted {
		w.outage.Succeeded(w.f.cfg.Hooks)
		w.f.server.Answered()
	}
}

// reportObserved reports the verdict that an enforcing fence would have given.
func (f *Fence) reportObserved(stamp fence.Stamp, v fence.Verdict, err error) {
	ownership.Each(f.cfg.Hooks, func(h fence.HookVerdict) {
		h.OnVerdict(fence.VerdictEvent{Stamp: stamp, Verdict: v, Err: err, Observed: true})
	})
}
