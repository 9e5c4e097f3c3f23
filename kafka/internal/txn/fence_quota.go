package txn

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/tenure-go/tenure/internal/ctxutil"
	"github.com/tenure-go/tenure/internal/wake"
	"github.com/tenure-go/tenure/ownership"
)

// pacer fits the transactions of a Fence to the brokers' producer quota. A transaction that waits for the quota while it is
// open times out, and its aborted records have used up the quota for its retry. Three rules prevent that:
//
//  1. No transaction starts while a broker throttles the client.
//  2. The transactions in flight have at most window bytes together. A larger one runs alone. Writers and Partitions form
//     their transactions to fit the window.
//  3. Throttling shrinks the window. A commit without throttling widens it by half of its bytes. Brokers allow a burst
//     of ten seconds' quota, so the window then holds what the quota admits in a few seconds.
type pacer struct {
	slow     time.Duration // How long a transaction counts as in flight, apart from throttling.
	head     ctxutil.Mutex // Held by the transaction that starts next.
	finished wake.Signal

	mu             sync.Mutex
	window         int
	flights        map[*flight]struct{}
	throttledUntil time.Time
	reported       time.Time
}

// flight is a transaction that the pacer has admitted.
type flight struct {
	bytes int
	began time.Time
}

const (
	minWindow     = 16 << 10
	initialWindow = 768 << 10 // One Produce request, which a broker accepts under any quota.
	maxWindow     = 1 << 30
	// longThrottle halves the window. A shorter one only stops its growth.
	longThrottle = 500 * time.Millisecond
	// throttleMemory is how long a quota is assumed to last, and the time between reports.
	throttleMemory = time.Minute
	// throttledTransactionTimeout is below the brokers' default transaction.max.timeout.ms.
	throttledTransactionTimeout = 5 * time.Minute
)

func newPacer(slow time.Duration) *pacer {
	return &pacer{slow: slow, head: make(ctxutil.Mutex, 1), finished: make(wake.Signal, 1), window: initialWindow, flights: map[*flight]struct{}{}}
}

// maxBytes returns the size that a transaction should not exceed.
func (p *pacer) maxBytes() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.window
}

func (p *pacer) recentlyThrottled() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return time.Since(p.throttledUntil) < throttleMemory
}

// start waits until a transaction may start, in order of arrival. One without records uses no quota.
func (p *pacer) start(ctx context.Context, bytes int) (*flight, error) {
	f := &flight{bytes: bytes}
	if bytes == 0 {
		return f, nil
	}
	if err := p.head.Lock(ctx); err != nil {
		return nil, err
	}
	defer p.head.Unlock()
	for {
		wait := p.tryStart(f)
		if wait == 0 {
			return f, nil
		}
		select {
		case <-p.finished:
		case <-time.After(wait):
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}
	}
}

// tryStart admits f, or returns when to try again.
func (p *pacer) tryStart(f *flight) (wait time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	now := time.Now()
	if p.throttledUntil.After(now) {
		return p.throttledUntil.Sub(now)
	}
	if bytes := p.inFlight(now); bytes > 0 && bytes+f.bytes > p.window {
		return p.slow / 4
	}
	f.began = now
	p.flights[f] = struct{}{}
	return 0
}

// inFlight leaves out slow transactions, so that an unavailable partition does not block the writes to others.
func (p *pacer) inFlight(now time.Time) (bytes int) {
	throttled := now.Sub(p.throttledUntil) < p.slow
	for f := range p.flights {
		if throttled || now.Sub(f.began) < p.slow {
			bytes += f.bytes
		}
	}
	return bytes
}

func (p *pacer) finish(f *flight, committed bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.flights, f)
	if committed && !p.throttledUntil.After(f.began) {
		p.window = min(p.window+f.bytes/2, maxWindow)
	}
	p.finished.Notify()
}

// throttle records a broker's delay, and returns whether it is time to report it.
func (p *pacer) throttle(delay time.Duration) (report bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	now := time.Now()
	if until := now.Add(delay); until.After(p.throttledUntil) {
		p.throttledUntil = until
	}
	p.window = min(p.window, p.inFlight(now))
	if delay >= longThrottle {
		p.window /= 2
	}
	p.window = max(p.window, minWindow)
	if now.Sub(p.reported) < throttleMemory {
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

// timeoutFor returns the timeout of a transaction. A write is atomic, so one that needs several Produce requests cannot be
// made smaller and must stay open between them. It gets more time under a quota, unless the user has chosen the timeout.
func (f *Fence) timeoutFor(bytes int) time.Duration {
	if f.defaultTimeout && bytes > f.cfg.MaxBatchBytes && f.pacer.recentlyThrottled() {
		return max(f.cfg.TransactionTimeout, throttledTransactionTimeout)
	}
	return f.cfg.TransactionTimeout
}
