package leased

import (
	"context"
	"sync"
	"time"

	"github.com/tenure-go/tenure/internal/base/retry"
	"github.com/tenure-go/tenure/internal/base/wake"
)

// demand shortens the interval between reads of the records while requests wait for a route.
type demand struct {
	signal wake.Signal

	mu     sync.Mutex
	read   wake.Broadcast
	readAt time.Time
	since  time.Time // when the current wait began
	lastAt time.Time // when a request last waited
}

// demandGap is the pause after which a waiting request counts as the start of a new wait.
const demandGap = time.Second

// NextChange implements shardset.View. Every read closes the channel, so a request that still waits calls it again.
func (d *demand) NextChange() <-chan struct{} {
	d.mu.Lock()
	defer d.mu.Unlock()
	now := time.Now()
	if now.Sub(d.lastAt) > demandGap {
		d.since = now
	}
	d.lastAt = now
	d.signal.Notify()
	return d.read.Next()
}

// readEnded wakes the waiting requests.
func (d *demand) readEnded() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.readAt = time.Now()
	d.read.Notify()
}

// delay returns the time until the next read for waiting requests. The interval starts at shortest and grows with the wait,
// because a shard that stays unowned must not multiply the load.
func (d *demand) delay(shortest time.Duration) time.Duration {
	d.mu.Lock()
	defer d.mu.Unlock()
	return time.Until(d.readAt.Add(max(shortest, time.Since(d.since)/10)))
}

// awaitPoll waits until the next read is due: after idle, soon after a signal on changed, or when requests need it.
func (v *view) awaitPoll(ctx context.Context, idle time.Duration, changed wake.Signal) {
	ctx, cancel := context.WithTimeout(ctx, idle)
	defer cancel()
	var needed <-chan time.Time
	for signal := v.signal; ; signal = nil {
		select {
		case <-signal:
			needed = time.After(v.delay(v.activePoll(len(v.latest.Load().members))))
			continue
		case <-changed:
			_ = retry.Sleep(ctx, v.activePoll(0)/2) // Changes come in bursts.
		case <-needed:
		case <-ctx.Done():
		}
		return
	}
}
