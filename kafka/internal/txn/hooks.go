package txn

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/tenure-go/tenure/internal/adapter/hookutil"
	"github.com/tenure-go/tenure/internal/base/usercode"
	"github.com/tenure-go/tenure/kafka/internal/kclient"
	"github.com/tenure-go/tenure/kafka/internal/mode"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
)

// ReportTrouble passes an error about the group to OnTrouble.
func (f *Fence) ReportTrouble(kind ownership.TroubleKind, err error) {
	e := ownership.TroubleEvent{Kind: kind, Resource: f.group, Attempt: 1, Err: err}
	_ = usercode.Call(func() error { // a hook that panics must not end a transaction's goroutine
		hookutil.Report(f.hooks, e)
		return nil
	})
}

// interrupted reports whether the caller, Close or a rebalance has cancelled a call under a tenure that had no trouble. Every shutdown
// can do that, so the unknown outcome goes to the caller but not to the hooks. The log hooks recognize a shutdown by the error
// (ending.IsShutdown), but a transaction has one error for all its callers, so this function looks at each caller's context and tenure.
func interrupted(ctx context.Context, t *ownership.Tenure) bool {
	state := t.State()
	healthy := state != ownership.Suspect && (state != ownership.Lost || mode.EndedInOrder(t.Err()))
	return ctx != nil && errors.Is(ctx.Err(), context.Canceled) && healthy
}

// unknownReport passes the unknown outcome of one operation to OnUnknown, once, and then its resolution.
type unknownReport struct {
	op       string
	failures kclient.Failures
	cause    error // The error that was passed to OnUnknown, or nil before that.
}

func (u *unknownReport) failed(w *Writer, err error) {
	if u.cause == nil && !kclient.IsRoutine(err, u.failures.Since(time.Now())) {
		u.cause = err
		u.resolved(w, ownership.Unknown)
	}
}

func (u *unknownReport) resolved(w *Writer, outcome ownership.Outcome) {
	if u.cause != nil {
		e := ownership.UnknownEvent{Op: u.op, Resource: w.stamp.Resource, Err: u.cause, Resolved: outcome}
		ownership.Each(w.f.hooks, func(h ownership.HookUnknown) { h.OnUnknown(e) })
	}
}

// reportUnknown reports a failed attempt to end tx. The sender's ctx is cancelled whenever no caller waits, so only the
// callers' own contexts tell an interruption from a timeout.
func (tx *transaction) reportUnknown(ctx context.Context, err error) {
	for _, p := range tx.parts {
		timedOut := slices.ContainsFunc(p.calls, func(c *writeCall) bool { return !interrupted(c.Value.caller, p.writer.tenure) })
		if timedOut || ctx.Err() == nil {
			p.report.failed(p.writer, err)
		}
	}
}

func (tx *transaction) reportResolved() {
	if tx.outcome == ownership.Unknown {
		return
	}
	for _, p := range tx.parts {
		p.report.resolved(p.writer, tx.outcome)
	}
}

// ReportVerdict calls OnVerdict, unless a shutdown has interrupted the write.
func ReportVerdict(ctx context.Context, hooks ownership.Hooks, t *ownership.Tenure, v fence.Verdict, err error, latency time.Duration) {
	if v == fence.Unknown && interrupted(ctx, t) {
		return
	}
	ownership.Each(hooks, func(h fence.HookVerdict) {
		h.OnVerdict(fence.VerdictEvent{Stamp: fence.StampOf(t), Verdict: v, Err: err, Latency: latency})
	})
}
