package writeguard

import (
	"context"
	"errors"

	"github.com/tenure-go/tenure/internal/base/storewatch"
	"github.com/tenure-go/tenure/ownership"
)

// ReportFailure tells the monitor of a leader or job that a takeover or write has failed with err, because the work may log the
// error and continue. It ignores nil, the end of ctx, and errors that the call's own statements or function cause. It returns err.
//
// It also ends a tenure that a rival has displaced; see rival.go.
func ReportFailure(ctx context.Context, err error) error {
	loseToRival(err)
	monitor := storewatch.MonitorOf(ctx)
	if monitor == nil || err == nil || ctx.Err() != nil {
		return err
	}
	if errors.Is(err, ownership.ErrRecoverable) || errors.Is(err, ownership.ErrUnknown) {
		monitor.Failed(err)
	}
	return err
}

// ReportSettled tells the monitor of a leader or job that Settle has found an accepted write, if err is nil.
func ReportSettled(ctx context.Context, err error) {
	if err == nil {
		storewatch.MonitorOf(ctx).Succeeded()
	}
}
