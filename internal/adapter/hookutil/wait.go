package hookutil

import (
	"sync/atomic"
	"time"

	"github.com/tenure-go/tenure/ownership"
)

// LongWait returns a time that exceeds the waits of a healthy start.
func LongWait(requestTimeout time.Duration) time.Duration { return max(5*time.Second, requestTimeout) }

// Wait reports a start that keeps waiting, such as for a topic. It is safe for concurrent use.
type Wait struct {
	hooks    ownership.Hooks
	resource string
	began    time.Time
	interval time.Duration
	reports  atomic.Int64
	retries  Retries
}

// BeginWait starts to time a wait.
func BeginWait(hooks ownership.Hooks, resource string, requestTimeout time.Duration) *Wait {
	return &Wait{hooks: Resolve(hooks), resource: resource, began: time.Now(), interval: LongWait(requestTimeout)}
}

// Continue calls OnTrouble when the wait has lasted LongWait, and again after each further LongWait.
func (w *Wait) Continue(reason error) {
	waited := time.Since(w.began)
	due := int64(waited / w.interval)
	if w.reports.Swap(due) >= due {
		return
	}
	w.retries.Failed(w.hooks, ownership.TroubleEvent{Kind: ownership.TroubleWaiting, Resource: w.resource, Attempt: int(due), Waited: waited, Err: reason})
}

// End takes the result. It calls OnRecovery if a wait that was reported has succeeded.
func (w *Wait) End(err error) {
	if err == nil {
		w.retries.Succeeded(w.hooks)
	}
}
