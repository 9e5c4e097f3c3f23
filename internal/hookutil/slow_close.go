package hookutil

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/tenure-go/tenure/internal/usercode"
	"github.com/tenure-go/tenure/ownership"
)

// slowClose is how long Close waits for work before it says so.
const slowClose = time.Second

// ReportSlowClose tells OnTrouble which tenure a Close is waiting for, if that wait lasts a second. working returns the
// tenures whose work has not ended. Close must call stop when its wait is over.
func ReportSlowClose(hooks ownership.Hooks, drain time.Duration, working func() []*ownership.Tenure) (stop func()) {
	reported := make(chan struct{})
	delay := min(slowClose, drain/2)
	timer := time.AfterFunc(delay, func() {
		defer close(reported)
		tenures := working()
		if len(tenures) == 0 {
			return
		}
		e := slowCloseEvent(tenures, drain)
		e.Waited = delay
		_ = usercode.Call(func() error { // A hook that panics must not end the program from a timer.
			ownership.Each(hooks, func(h ownership.HookTrouble) { h.OnTrouble(e) })
			return nil
		})
	})
	return func() {
		if !timer.Stop() {
			<-reported
		}
	}
}

func slowCloseEvent(tenures []*ownership.Tenure, drain time.Duration) ownership.TroubleEvent {
	first := slices.MinFunc(tenures, func(a, b *ownership.Tenure) int { return cmp.Compare(a.Resource(), b.Resource()) })
	names := fmt.Sprintf("%s (token %d)", first.Resource(), first.Token())
	if more := len(tenures) - 1; more > 0 {
		names += fmt.Sprintf(" and %d more", more)
	}
	err := fmt.Errorf("waiting in Close for %s, at most Timing.Drain = %v: %w; stop the work when its context ends, and call Release after Acquire",
		names, drain, ownership.ErrDraining)
	return ownership.TroubleEvent{Resource: first.Resource(), Owner: first.Owner(), Attempt: 1, Err: err}
}
