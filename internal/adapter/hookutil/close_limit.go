package hookutil

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/tenure-go/tenure/internal/base/retry"
	"github.com/tenure-go/tenure/ownership"
)

// LimitClose returns the context of a Close that drains the tenures. It ends after Timing.Drain. A tenure that uses its whole
// drain is released only at that moment, so the release then gets one RequestTimeout more. Close must call stop.
func LimitClose(parent context.Context, timing ownership.Timing, tenures []*ownership.Tenure) (_ context.Context, stop func()) {
	ctx, cancel := context.WithCancelCause(parent)
	end := time.Now().Add(timing.Drain)
	usedWholeDrain := func(t *ownership.Tenure) bool { return t.Deadline().Sub(end).Abs() < timing.Margin }
	var timer sync.WaitGroup
	timer.Go(func() {
		if retry.Sleep(ctx, timing.Drain) == nil && slices.ContainsFunc(tenures, usedWholeDrain) {
			_ = retry.Sleep(ctx, timing.RequestTimeout)
		}
		cancel(fmt.Errorf("after Timing.Drain = %v", timing.Drain))
	})
	return ctx, func() {
		cancel(nil)
		timer.Wait()
	}
}
