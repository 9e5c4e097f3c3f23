package mode

import (
	"context"
	"errors"
	"fmt"

	"github.com/tenure-go/tenure/internal/adapter/hookutil"
	"github.com/tenure-go/tenure/kafka/internal/claimlog"
	"github.com/tenure-go/tenure/ownership"
)

// CloseSteps are the parts of Close that depend on the mode. Close calls Drain, EndSession and Disconnect in that order.
type CloseSteps struct {
	// Working returns the tenures whose work has not ended.
	Working func() []*ownership.Driver
	// Drain cancels all work, and waits until it has ended and the claims log shows that, or until ctx ends. Renewals
	// continue meanwhile. It returns the tenures that are still working.
	Drain func(ctx context.Context) (working []*ownership.Driver, err error)
	// EndSession stops the renewals. It leaves the group only if workEnded is true. Otherwise the session must expire, which
	// happens after the work's safe deadline. The result includes drainErr.
	EndSession func(ctx context.Context, workEnded bool, drainErr error) error
	// Disconnect waits for the goroutines and closes the clients. The background context has ended.
	Disconnect func()
}

// CloseWith runs the steps once. Later calls wait for that result.
func (b *Base) CloseWith(ctx context.Context, steps CloseSteps) error {
	if b.closeCalled.Swap(true) {
		select {
		case <-b.closed:
			return b.closeErr
		case <-ctx.Done():
			return fmt.Errorf("closing: %w", context.Cause(ctx))
		}
	}
	// Stop the renewals even if a hook panics, or this process would keep its resources for ever.
	defer close(b.closed)
	defer b.endBackground()
	if err := b.close(ctx, steps); err != nil {
		b.closeErr = fmt.Errorf("closing: %w", err)
	}
	b.cfg.Entry.Close(b.closeErr == nil)
	return b.closeErr
}

// Closed returns a channel that is closed when Close has ended.
func (b *Base) Closed() <-chan struct{} { return b.closed }

// CloseError returns the result of Close, once [Base.Closed] is closed.
func (b *Base) CloseError() error { return b.closeErr }

func (b *Base) close(caller context.Context, steps CloseSteps) error {
	b.beginClosing(ownership.ErrClosed) // No tenure is created after this.
	tenures := func() []*ownership.Tenure { return tenuresOf(steps.Working()) }
	ctx, stop := hookutil.LimitClose(caller, b.cfg.Timing, tenures())
	defer stop()
	stopReport := hookutil.ReportSlowClose(b.cfg.Hooks, b.cfg.Timing, tenures)
	working, err := steps.Drain(ctx)
	stopReport()
	err = errors.Join(drainingError(tenuresOf(working)), err)
	defer b.unfinished.Close(ctx) // It comes last, so that the other members need not wait for it.
	if err == nil {
		ctx = caller // Work that used up Timing.Drain must not keep the process from leaving.
	}
	err = steps.EndSession(ctx, len(working) == 0, err)

	b.endBackground()
	for _, driver := range working {
		driver.Abandon(claimlog.ErrClosedUnknown)
	}
	steps.Disconnect()
	return err
}

func tenuresOf(drivers []*ownership.Driver) (tenures []*ownership.Tenure) {
	for _, driver := range drivers {
		tenures = append(tenures, driver.Tenure())
	}
	return tenures
}

func drainingError(working []*ownership.Tenure) error {
	if len(working) == 0 {
		return nil
	}
	return fmt.Errorf("%d tenures, including %s (token %d), have not been released: %w; they stay with this process until its session ends",
		len(working), working[0].Resource(), working[0].Token(), ownership.ErrDraining)
}
