package txn

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/tenure-go/tenure/internal/fencing/flow"
	"github.com/tenure-go/tenure/kafka/internal/txnclient"
	"github.com/tenure-go/tenure/ownership"
)

// pacer fits the transactions of a Fence to what the link and the brokers' quota deliver in a few seconds. A larger transaction
// times out, and its aborted records take the bandwidth of its retry.
//
//  1. The transactions in flight have at most maxBytes together. A larger one runs alone, with a longer timeout. Writers and
//     Partitions form their transactions to fit.
//  2. The client measures how many bytes the network link can carry; see package flow.
//  3. A quota cannot be measured in advance, because brokers allow a burst of ten seconds' quota. So a commit without
//     throttling widens window by only half of its bytes, and throttling shrinks it.
//  4. No transaction starts while a broker throttles the client.
type pacer struct {
	client  *txnclient.Client
	sending time.Duration // How long the link may need for the transactions in flight.
	slow    time.Duration // How long a transaction counts as in flight, unless a quota or the link delays it.
	queue   *flow.Queue   // It calls the pacer under its lock, so do not use it under mu.

	mu       sync.Mutex
	window   int
	reported time.Time
}

const (
	minWindow     = 16 << 10
	initialWindow = 768 << 10 // One Produce request, which a broker accepts under any quota.
	maxWindow     = 512 << 20 // maxThrottledBytes doubles the window, and the result must fit a 32-bit int.
	// longThrottle halves the window. A shorter one only stops its growth.
	longThrottle = 500 * time.Millisecond
	// longTransactionTimeout is below the brokers' default transaction.max.timeout.ms.
	longTransactionTimeout = 5 * time.Minute
)

// newPacer gives the records of a transaction a quarter of its timeout, but no more than a shutdown can wait for.
func newPacer(client *txnclient.Client, txnTimeout time.Duration) *pacer {
	p := &pacer{client: client, sending: min(txnTimeout/4, 2*client.Timeout), slow: client.Timeout, window: initialWindow}
	p.queue = flow.NewQueue(flow.Rules{
		Limit:       func() int { return min(p.quotaBytes(), p.linkBytes()) },
		Overdue:     p.isOverdue,
		PausedUntil: client.LastThrottleEnd,
		Recheck:     p.slow / 4,
	})
	return p
}

// maxBytes returns the size that a transaction should not exceed if the given number of transactions share the link.
func (p *pacer) maxBytes(transactions int) int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return min(p.window, max(minWindow, p.linkBytes()/transactions))
}

func (p *pacer) linkBytes() int { return p.client.Capacity(p.sending) }

func (p *pacer) quotaBytes() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.window
}

func (p *pacer) recentlyThrottled() bool {
	return time.Since(p.client.LastThrottleEnd()) < txnclient.QuotaMemory
}

// start waits until a transaction may start. It returns nil for one without records, which uses no quota.
func (p *pacer) start(ctx context.Context, bytes int) (*flow.Entry, error) {
	if bytes == 0 {
		return nil, nil
	}
	return p.queue.Start(ctx, bytes)
}

// isOverdue reports whether a transaction should no longer count as in flight: it has run for longer than p.slow, and neither a quota nor
// a full link explains that. An unavailable partition therefore does not block the writes to others.
func (p *pacer) isOverdue(f *flow.Entry) bool {
	recently := time.Now().Add(-p.slow)
	if f.Began.After(recently) {
		return false
	}
	return !p.client.LastThrottleEnd().After(recently) && !p.client.Window.FullSince(recently)
}

// finish ends an entry that start has returned, and adjusts the window to the transaction's outcome (rule 3).
func (p *pacer) finish(f *flow.Entry, committed bool) {
	if f == nil {
		return
	}
	defer f.End()
	p.mu.Lock()
	defer p.mu.Unlock()
	throttled := p.client.LastThrottleEnd().After(f.Began)
	switch {
	case committed && !throttled:
		p.window = min(p.window+f.Size/2, maxWindow)
	case !committed && throttled:
		// Many short throttle times can add up to a timeout without shrinking the window. The retry gets longTransactionTimeout
		// only if it is larger than twice the window (see maxThrottledBytes), so a quarter of the failed transaction becomes the limit.
		p.window = max(minWindow, min(p.window, f.Size/4))
	}
}

// throttle shrinks the window after a broker's delay (rule 3), and returns whether it is time to report it.
func (p *pacer) throttle(delay time.Duration) (report bool) {
	now := time.Now()
	inFlight := p.queue.Used()
	p.mu.Lock()
	defer p.mu.Unlock()
	p.window = min(p.window, inFlight)
	if delay >= longThrottle {
		p.window /= 2
	}
	p.window = max(p.window, minWindow)
	if now.Sub(p.reported) < txnclient.QuotaMemory {
		return false
	}
	p.reported = now
	return true
}

// onThrottle handles a Produce response that has a throttle time.
func (f *Fence) onThrottle(broker int32, delay time.Duration) {
	if f.pacer.throttle(delay) {
		f.ReportTrouble(ownership.TroubleLimit, fmt.Errorf("%w: broker %d delays writes by %v, so transactions are smaller and slower; "+
			"raise producer_byte_rate or request_percentage for this user or client id, or write less", ownership.ErrThrottled, broker, delay))
	}
}

// isOversized reports whether a quota or a slow link may keep a transaction open for most of its timeout.
func (f *Fence) isOversized(bytes int) bool {
	exceedsQuota := f.pacer.recentlyThrottled() && bytes > f.maxThrottledBytes()
	exceedsLink := f.client.Window.Slow() && bytes/2 > f.pacer.linkBytes()
	return exceedsQuota || exceedsLink
}

// maxThrottledBytes returns the size above which a quota may delay a transaction beyond its timeout. A transaction finishes
// in time if it has one record batch, because a broker throttles only the next request, or if it fits the pacer's window.
// A record batch can be much smaller than MaxBatchBytes: on a slow link, in a state changelog, or under a low max.message.bytes.
func (f *Fence) maxThrottledBytes() int {
	oneBatch := f.client.SmallestBatchLimit(maxChangelogBatch)
	fitsQuota := 2 * f.pacer.quotaBytes() // The window can halve after the transaction was formed.
	return min(f.cfg.MaxBatchBytes, max(oneBatch, fitsQuota))
}

// timeoutFor returns the timeout of a transaction. Unless the user has chosen it, it is longer while the brokers are slow, and for an
// oversized write, which is atomic and cannot be made smaller.
func (f *Fence) timeoutFor(bytes int) time.Duration {
	usual := f.cfg.TransactionTimeout
	switch {
	case !f.defaultTimeout:
	case f.isOversized(bytes):
		return max(usual, longTransactionTimeout)
	case f.client.IsSlow() && !f.slowTimeoutRefused.Load():
		return f.slowTimeout()
	}
	return usual
}

// slowTimeout is the only step of growth, because each change costs an InitProducerID.
func (f *Fence) slowTimeout() time.Duration {
	return max(f.cfg.TransactionTimeout, min(4*f.cfg.TransactionTimeout, longTransactionTimeout))
}

// MaxBytes returns the size that a commit should not exceed. The commits that wait together share the link, so that all of them
// can end within a drain.
func (f *Fence) MaxBytes() int { return f.pacer.maxBytes(1 + int(f.commits.Load())) }

// CommitTimeout returns how long a commit without records may take before the caller should assume an outage. Such a commit takes several
// round trips, and can wait for the records of other commits.
func (f *Fence) CommitTimeout() time.Duration {
	if f.client.IsSlow() {
		return f.client.Timeout + f.timeoutFor(0)
	}
	return f.client.Timeout + min(f.cfg.TransactionTimeout, 8*f.client.Timeout)
}

// turnTimeout returns how long to wait for the producer's turn before the transaction that has it is assumed to be blocked.
func (f *Fence) turnTimeout() time.Duration {
	if f.client.Window.Slow() || f.pacer.recentlyThrottled() {
		return f.CommitTimeout()
	}
	return f.client.Timeout
}
