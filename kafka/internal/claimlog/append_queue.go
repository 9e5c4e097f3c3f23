package claimlog

import (
	"context"
	"fmt"
	"runtime"
	"slices"
	"sync"
	"time"

	"github.com/tenure-go/tenure/internal/base/retry"
	"github.com/tenure-go/tenure/internal/base/wake"
	"github.com/tenure-go/tenure/ownership"
)

// ErrClosedUnknown is the result of a request that Close has interrupted.
var ErrClosedUnknown = fmt.Errorf("%w before the request completed: %w", ownership.ErrClosed, ownership.ErrUnknown)

// An AppendQueue appends items to the log in the background, in order and in batches. It retries after any error, so a
// repeated or late append must be harmless. It is safe for concurrent use.
type AppendQueue[T any] struct {
	added wake.Signal

	mu      sync.Mutex
	entries []appendEntry[T] // Oldest first, including the batch in flight.
	lastErr error            // Of the last batch.
	stopped bool
	tried   wake.Broadcast // After each batch.
}

type appendEntry[T any] struct {
	item    T
	barrier bool // The entry has no item. It only waits for the earlier entries.
	done    func(error)
	addedAt time.Time
}

// NewAppendQueue returns an empty queue, which needs a call of Run.
func NewAppendQueue[T any]() *AppendQueue[T] { return &AppendQueue[T]{added: wake.NewSignal()} }

// Add queues an item. It calls done, if set, when the item is in the log or when Run has ended. done must not block or
// take a lock.
func (q *AppendQueue[T]) Add(item T, done func(error)) { q.add(appendEntry[T]{item: item, done: done}) }

func (q *AppendQueue[T]) add(entry appendEntry[T]) {
	q.mu.Lock()
	defer q.mu.Unlock()
	entry.addedAt = time.Now()
	q.entries = append(q.entries, entry)
	if q.stopped {
		q.finish(1, ErrClosedUnknown)
	}
	q.added.Notify()
}

// Flush queues items and waits until they and all earlier ones are in the log.
func (q *AppendQueue[T]) Flush(ctx context.Context, items ...T) error {
	for _, item := range items {
		q.Add(item, nil)
	}
	done := make(chan error, 1)
	q.add(appendEntry[T]{barrier: true, done: func(err error) { done <- err }})
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// FlushUntilFailure waits until the queue is empty or a batch has failed or has taken longer than limit.
func (q *AppendQueue[T]) FlushUntilFailure(ctx context.Context, limit time.Duration) {
	for ctx.Err() == nil {
		q.mu.Lock()
		over := len(q.entries) == 0 || q.lastErr != nil
		tried := q.tried.Next()
		q.mu.Unlock()
		if over {
			return
		}
		select {
		case <-tried:
		case <-time.After(limit):
			return
		case <-ctx.Done():
		}
	}
}

// Pending reports whether any item is not in the log yet.
func (q *AppendQueue[T]) Pending() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return slices.ContainsFunc(q.entries, func(e appendEntry[T]) bool { return !e.barrier })
}

// Delay returns for how long the oldest entry has waited, or 0.
func (q *AppendQueue[T]) Delay() time.Duration {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.entries) == 0 {
		return 0
	}
	return time.Since(q.entries[0].addedAt)
}

// FailureOf returns the error of the last batch if a pending item matches.
func (q *AppendQueue[T]) FailureOf(match func(T) bool) error {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.lastErr != nil && slices.ContainsFunc(q.entries, func(e appendEntry[T]) bool { return !e.barrier && match(e.item) }) {
		return q.lastErr
	}
	return nil
}

// Run passes batches of at most maxBatch items to send, until ctx ends.
func (q *AppendQueue[T]) Run(ctx context.Context, maxBatch int, backoff retry.Backoff, send func(context.Context, []T) error) {
	defer q.stop()
	shared := false // The last batch had several items.
	for ctx.Err() == nil {
		if shared {
			runtime.Gosched() // See rule 3 in batch.go.
		}
		n, items := q.nextBatch(maxBatch)
		if n == 0 {
			select {
			case <-ctx.Done():
			case <-q.added:
			}
			continue
		}
		shared = len(items) > 1
		var err error
		if len(items) > 0 {
			err = send(ctx, items)
		}
		q.endBatch(n, err)
		if err == nil {
			backoff.Reset()
		} else {
			_ = backoff.Wait(ctx)
		}
	}
}

// nextBatch returns the number of entries in the next batch, and their items.
func (q *AppendQueue[T]) nextBatch(maxBatch int) (n int, items []T) {
	q.mu.Lock()
	defer q.mu.Unlock()
	n = min(len(q.entries), maxBatch)
	for _, e := range q.entries[:n] {
		if !e.barrier {
			items = append(items, e.item)
		}
	}
	return n, items
}

func (q *AppendQueue[T]) endBatch(n int, err error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.lastErr = err
	q.tried.Notify()
	if err == nil {
		q.finish(n, nil)
	}
}

func (q *AppendQueue[T]) stop() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.stopped = true
	q.finish(len(q.entries), ErrClosedUnknown)
}

// finish removes the first n entries and reports their outcome. The caller holds mu.
func (q *AppendQueue[T]) finish(n int, err error) {
	for _, e := range q.entries[:n] {
		if e.done != nil {
			e.done(err)
		}
	}
	clear(q.entries[:n])
	q.entries = q.entries[n:]
	if len(q.entries) == 0 {
		q.entries = nil
	}
}
