package sinkrun

import (
	"context"
)

// monitor reports the partition's offset and status, now and until stop is called.
func (c *consumer) monitor(ctx context.Context) (stop func()) {
	committed := c.p.Start()
	if c.control.StartIsForeign() { // left in place, it would look like a reset after a crash
		committed = -1
	}
	return c.owner.Monitor(ctx, func() {
		if offset := c.owner.GroupOffset(); offset >= 0 && offset != committed && c.commitGroupOffset(ctx, offset) {
			committed = offset
		}
		c.checkOutage()
	})
}

// commitGroupOffset copies the stored offset to the consumer group, for lag monitoring.
func (c *consumer) commitGroupOffset(ctx context.Context, offset int64) (ok bool) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	_, err := c.p.CommitOffset(ctx, offset)
	return err == nil
}
