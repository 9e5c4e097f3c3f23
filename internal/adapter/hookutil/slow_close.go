package hookutil

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/tenure-go/tenure/internal/base/usercode"
	"github.com/tenure-go/tenure/ownership"
)

// ReportSlowClose tells OnTrouble which tenure a Close is waiting for, when most of Timing.Drain has passed. By then a Worker or
// sink has cancelled its calls, so a backlog causes no report. working returns the tenures whose work has not ended. Close must call
// stop when its wait is over.
func ReportSlowClose(hooks ownership.Hooks, timing ownership.Timing, working func() []*ownership.Tenure) (stop func()) {
	delay := timing.Drain - min(timing.Drain, timing.TTL)*2/5
	return usercode.After(delay, func() {
		tenures := working()
		if len(tenures) == 0 {
			return
		}
		e := slowCloseEvent(tenures, timing.Drain)
		e.Waited = delay
		Report(hooks, e)
	})
}

func slowCloseEvent(tenures []*ownership.Tenure, drain time.Duration) ownership.TroubleEvent {
	first := slices.MinFunc(tenures, func(a, b *ownership.Tenure) int { return cmp.Compare(a.Resource(), b.Resource()) })
	names := fmt.Sprintf("%s (token %d)", first.Resource(), first.Token())
	if more := len(tenures) - 1; more > 0 {
		names += fmt.Sprintf(" and %d more", more)
	}
	err := fmt.Errorf("waiting in Close for %s, at most Timing.Drain = %v: %w; the work must return when its context ends, and a tenure from Acquire needs Release",
		names, drain, ownership.ErrDraining)
	return ownership.TroubleEvent{Kind: ownership.TroubleWaiting, Resource: first.Resource(), Owner: first.Owner(), Attempt: 1, Err: err}
}
