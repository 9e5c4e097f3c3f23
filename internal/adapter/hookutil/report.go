package hookutil

import (
	"sync/atomic"

	"github.com/tenure-go/tenure/ownership"
)

// Report calls OnTrouble.
func Report(hooks ownership.Hooks, e ownership.TroubleEvent) {
	ownership.Each(hooks, func(h ownership.HookTrouble) { h.OnTrouble(e) })
}

// ReportRecovery calls OnRecovery.
func ReportRecovery(hooks ownership.Hooks, e ownership.RecoveryEvent) {
	ownership.Each(hooks, func(h ownership.HookRecovery) { h.OnRecovery(e) })
}

// Retries reports the failures of something that is retried, and then its recovery. The zero value is ready for concurrent use.
type Retries struct {
	failing atomic.Pointer[ownership.RecoveryEvent]
}

// Failed calls OnTrouble.
func (r *Retries) Failed(hooks ownership.Hooks, e ownership.TroubleEvent) {
	Report(hooks, e)
	r.failing.Store(&ownership.RecoveryEvent{Resource: e.Resource, Owner: e.Owner})
}

// Succeeded calls OnRecovery if the last call was Failed. It is cheap enough for each write.
func (r *Retries) Succeeded(hooks ownership.Hooks) {
	if e := r.failing.Load(); e != nil && r.failing.CompareAndSwap(e, nil) {
		ReportRecovery(hooks, *e)
	}
}
