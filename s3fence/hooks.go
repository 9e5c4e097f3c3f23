package s3fence

import (
	"context"
	"fmt"
	"time"

	"github.com/tenure-go/tenure/internal/base/storewatch"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
)

func (w *Writer) reportUnknown(op string, err error, resolved ownership.Outcome) {
	e := ownership.UnknownEvent{Op: op, Resource: w.stamp.Resource, Err: err, Resolved: resolved}
	ownership.Each(w.f.cfg.Hooks, func(h ownership.HookUnknown) { h.OnUnknown(e) })
}

func (w *Writer) reportVerdict(v fence.Verdict, err error, latency time.Duration) {
	e := fence.VerdictEvent{Stamp: w.stamp, Verdict: v, Err: err, Latency: latency}
	ownership.Each(w.f.cfg.Hooks, func(h fence.HookVerdict) { h.OnVerdict(e) })
	if v == fence.Accepted {
		w.outage.Succeeded(w.f.cfg.Hooks)
		w.f.server.Answered()
	}
}

// newRetrier returns one that reports to OnTrouble.
func (w *Writer) newRetrier(ctx context.Context) *retrier {
	r := newRetrier(ctx)
	r.report = func(attempt int, waited time.Duration, err error) {
		e := ownership.TroubleEvent{
			Kind:     ownership.TroubleOutage,
			Resource: w.stamp.Resource,
			Owner:    ownership.ParseOwner(w.stamp.Owner),
			Attempt:  attempt,
			Waited:   waited,
			Err:      fmt.Errorf("%s: %w", w.location(), err),
		}
		w.outage.Failed(w.f.cfg.Hooks, e)
		storewatch.Unanswered(ctx)
		if !isThrottled(err) {
			w.f.server.Failed(r.sent, e.Err)
		}
		storewatch.MonitorOf(ctx).Check(&w.f.server, r.began)
	}
	return r
}
