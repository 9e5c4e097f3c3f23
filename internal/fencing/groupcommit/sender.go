package groupcommit

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/tenure-go/tenure/internal/base/retry"
)

// MaxLinger is the longest that the sender waits for a batch to fill.
const MaxLinger = 5 * time.Millisecond

// send is the sender goroutine. At most one runs at a time.
func (q *Queue[T]) send() {
	for {
		pending := q.cfg.Pending()
		q.mu.Lock()
		if q.waiters == 0 || q.cfg.Lifetime.Err() != nil || len(q.calls) == 0 && !pending {
			q.sending = false
			q.mu.Unlock()
			return
		}
		ctx, cancel := context.WithCancel(q.cfg.Lifetime)
		q.cancel = cancel
		q.mu.Unlock()
		if pending {
			q.resolve(ctx)
		} else if calls := q.nextBatch(ctx); len(calls) > 0 {
			q.cfg.Commit(ctx, calls)
		}
		cancel()
	}
}

func (q *Queue[T]) resolve(ctx context.Context) {
	err := q.cfg.Resolve(ctx)
	if err == nil || ctx.Err() != nil {
		return
	}
	q.mu.Lock()
	q.interrupt.err = err
	close(q.interrupt.done)
	q.interrupt = &interrupt{done: make(chan struct{})}
	q.mu.Unlock()
	_ = retry.Sleep(ctx, MaxLinger) // let the callers leave before another attempt
}

// RecordBatch tunes the linger. Call it before Finish. Callers that shared a batch usually write again at once, so the
// sender waits for as many calls, for up to a quarter of the batch's latency. A lone caller never waits.
func (q *Queue[T]) RecordBatch(calls int, latency time.Duration) {
	q.Linger(calls, 0, min(latency/4, MaxLinger))
}

// Linger makes the next batch wait for further calls, but not beyond limit. If bytes is positive, that size ends the wait too.
// Each call replaces the previous one.
func (q *Queue[T]) Linger(calls, bytes int, limit time.Duration) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.lingerFor = min(calls+len(q.calls), q.cfg.MaxBatch.Rows)
	q.lingerBytes = bytes
	q.lingerUntil = time.Now().Add(limit)
	q.flush.Notify()
}

func (q *Queue[T]) batchReady() bool {
	return len(q.calls) >= q.lingerFor || q.size.Rows >= q.cfg.MaxBatch.Rows || q.lingerBytes > 0 && q.unsentBytes() >= q.lingerBytes
}

func (q *Queue[T]) unsentBytes() (n int) {
	for _, c := range q.calls {
		n += c.Bytes
	}
	return n
}

func (q *Queue[T]) nextBatch(ctx context.Context) []*Call[T] {
	q.mu.Lock()
	defer q.mu.Unlock()
	for ctx.Err() == nil && time.Now().Before(q.lingerUntil) && !q.batchReady() {
		q.linger(ctx, time.Until(q.lingerUntil))
	}
	q.dropIfBroken()
	if ctx.Err() != nil { // earlier callers cancelled this step, which must not fail later ones
		return nil
	}
	return q.selectBatch()
}

// linger releases q.mu while it waits.
func (q *Queue[T]) linger(ctx context.Context, wait time.Duration) {
	q.mu.Unlock()
	defer q.mu.Lock()
	select {
	case <-q.flush:
	case <-time.After(wait):
	case <-ctx.Done():
	}
}

// selectBatch removes the next batch from the queue. It takes calls in order up to the limits, and skips those that
// share a key with an earlier call.
func (q *Queue[T]) selectBatch() []*Call[T] {
	var batch, rest []*Call[T]
	var size Size
	keys, ids, maxCalls := map[string]bool{}, map[string]*Call[T]{}, q.cfg.MaxBatch.Rows
	for i, c := range q.calls {
		if first := ids[c.ID]; first != nil {
			first.duplicates = append(first.duplicates, c)
			continue
		}
		maxCalls = min(maxCalls, cmp.Or(c.maxBatch, maxCalls))
		if len(batch) > 0 && (c.Alone || batch[0].Alone || len(batch) >= maxCalls || !size.plus(c.Size).within(q.cfg.MaxBatch)) {
			rest = append(rest, q.calls[i:]...)
			break
		}
		if slices.ContainsFunc(c.Keys, func(key string) bool { return keys[key] }) {
			rest = append(rest, c)
		} else if batch, size = append(batch, c), size.plus(c.Size); c.ID != "" {
			ids[c.ID] = c
		}
		for _, key := range c.Keys {
			keys[key] = true // a skipped call also blocks later calls on its keys
		}
	}
	q.calls = rest
	return batch
}
