package console

import (
	"context"
	"fmt"
	"time"
)

// ScanLimit is the time limit of a read that visits every name that was ever used. No default fits every number of names, so
// without --timeout only the wait for each page is limited.
type ScanLimit struct {
	ctx  context.Context
	wait time.Duration
}

// ScanLimit applies --timeout from now, or fallback to each page if it is not set.
func (c *Console) ScanLimit(ctx context.Context, fallback time.Duration) ScanLimit {
	if c.Timeout == 0 {
		return ScanLimit{ctx, fallback}
	}
	return ScanLimit{c.Bounded(ctx, fallback), c.Timeout}
}

// Run calls scan, which must call progress after each response. If the limit ends the scan, the error matches
// context.DeadlineExceeded.
func (l ScanLimit) Run(scan func(ctx context.Context, progress func()) error) error {
	ctx, cancel := context.WithCancelCause(l.ctx)
	defer cancel(nil)
	timer := time.AfterFunc(l.wait, func() { cancel(context.DeadlineExceeded) })
	defer timer.Stop()
	err := scan(ctx, func() { timer.Reset(l.wait) })
	if err != nil && ctx.Err() != nil && l.ctx.Err() != context.Canceled {
		return fmt.Errorf("the scan has not finished after a wait of %v: %w", l.wait, context.DeadlineExceeded)
	}
	return err
}
