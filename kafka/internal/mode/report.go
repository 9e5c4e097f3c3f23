package mode

import (
	"errors"
	"math"
	"time"

	"github.com/tenure-go/tenure/internal/adapter/hookutil"
	"github.com/tenure-go/tenure/kafka/internal/kclient"
	"github.com/tenure-go/tenure/ownership"
)

// ReportTrouble calls OnTrouble.
func (b *Base) ReportTrouble(e ownership.TroubleEvent) {
	e.Owner = b.cfg.Owner
	hookutil.Report(b.cfg.Hooks, e)
}

// ReportFailure is ReportTrouble for something that is retried.
func (b *Base) ReportFailure(retries *hookutil.Retries, e ownership.TroubleEvent) {
	e.Owner = b.cfg.Owner
	retries.Failed(b.cfg.Hooks, e)
}

// ReportSession calls OnSession.
func (b *Base) ReportSession(e ownership.SessionEvent) {
	e.Owner = b.cfg.Owner
	ownership.Each(b.cfg.Hooks, func(h ownership.HookSession) { h.OnSession(e) })
}

// ReportClaim calls OnClaim.
func (b *Base) ReportClaim(e ownership.ClaimEvent) {
	e.Owner = b.cfg.Owner
	ownership.Each(b.cfg.Hooks, func(h ownership.HookClaim) { h.OnClaim(e) })
}

// ReportRenewal calls OnRenewal, unless the renewal has failed in a routine way.
func (b *Base) ReportRenewal(e ownership.RenewalEvent, failingFor time.Duration) {
	e.Owner = b.cfg.Owner
	if e.Outcome == ownership.Applied {
		b.timeout.Record(e.Latency / 2) // A renewal has two requests.
	}
	if e.Remaining == math.MinInt64 { // Before its first renewal, a session has no deadline and holds nothing.
		e.Remaining = 0
		e.Tenures = 0
	}
	if !kclient.IsRoutineRenewal(e, failingFor, b.cfg.Timing) {
		ownership.Each(b.cfg.Hooks, func(h ownership.HookRenewal) { h.OnRenewal(e) })
	}
}

// A WaitError says what a task waits for. Trouble does not report it as an outage.
type WaitError string

func (e WaitError) Error() string { return string(e) }

// Trouble reports the consecutive failures of one background task.
type Trouble struct {
	base     *Base
	resource string
	every    time.Duration
	failures kclient.Failures
	retries  hookutil.Retries
	reported time.Time
}

// NewTrouble returns a Trouble that leaves at least the time every between two reports.
func (b *Base) NewTrouble(resource string, every time.Duration) *Trouble {
	return &Trouble{base: b, resource: resource, every: every}
}

// Note records the result of an attempt.
func (t *Trouble) Note(err error) {
	if err == nil {
		t.retries.Succeeded(t.base.cfg.Hooks)
	}
	if err == nil || t.base.closing.Err() != nil {
		t.failures = kclient.Failures{}
		return
	}
	now := t.base.cfg.Clock.Now()
	e, report := t.failures.Note(t.resource, err, now)
	if _, waits := errors.AsType[WaitError](err); waits {
		e.Kind = ownership.TroubleWaiting
	}
	if report && (e.Attempt == 1 || now.Sub(t.reported) >= t.every) {
		t.reported = now
		t.base.ReportFailure(&t.retries, e)
	}
}
