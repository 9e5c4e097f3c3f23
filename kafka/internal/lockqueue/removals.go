package lockqueue

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/tenure-go/tenure/internal/retry"
	"github.com/tenure-go/tenure/internal/wake"
	"github.com/tenure-go/tenure/kafka/internal/claimlog"
	"github.com/tenure-go/tenure/ownership"
)

// maxRemovalBatch keeps one batch of tombstones well within a request's timeout.
const maxRemovalBatch = 2000

var errClosedUnknown = fmt.Errorf("%w before the request completed: %w", ownership.ErrClosed, ownership.ErrUnknown)

// removals queues the keys that need a tombstone. A key is never wanted again, so repeated and late tombstones are
// harmless.
type removals struct {
	added wake.Signal

	mu      sync.Mutex
	queued  []removal // Oldest first, including the batch in flight.
	lastErr error     // Of the last batch.
	stopped bool
	tried   wake.Broadcast // After each batch.
}

type removal struct {
	key  string      // Empty if it only waits for the earlier removals.
	done func(error) // Optional. It must not block or take a lock.
}

// add queues a key. It calls done when the tombstone has been read back, or when the Member has closed.
func (q *removals) add(key string, done func(error)) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.queued = append(q.queued, removal{key, done})
	if q.stopped {
		q.finish(1, errClosedUnknown)
	}
	q.added.Notify()
}

// flush queues keys and waits until they and all earlier ones are removed.
func (q *removals) flush(ctx context.Context, keys ...string) error {
	for _, key := range keys {
		q.add(key, nil)
	}
	done := make(chan error, 1)
	q.add("", func(err error) { done <- err })
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// flushUntilFailure waits until the queue is empty or a batch has failed.
func (q *removals) flushUntilFailure(ctx context.Context) {
	for ctx.Err() == nil {
		q.mu.Lock()
		over := len(q.queued) == 0 || q.lastErr != nil
		tried := q.tried.Next()
		q.mu.Unlock()
		if over {
			return
		}
		select {
		case <-tried:
		case <-ctx.Done():
		}
	}
}

// finish takes the first n removals off the queue. The caller holds q.mu.
func (q *removals) finish(n int, err error) {
	for _, r := range q.queued[:n] {
		if r.done != nil {
			r.done(err)
		}
	}
	clear(q.queued[:n])
	q.queued = q.queued[n:]
	if len(q.queued) == 0 {
		q.queued = nil
	}
}

// next returns the number of removals in the next batch, and their keys.
func (q *removals) next() (n int, keys []string) {
	q.mu.Lock()
	defer q.mu.Unlock()
	n = min(len(q.queued), maxRemovalBatch)
	for _, r := range q.queued[:n] {
		if r.key != "" {
			keys = append(keys, r.key)
		}
	}
	return n, keys
}

// pending reports whether any key has no tombstone yet.
func (q *removals) pending() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return slices.ContainsFunc(q.queued, func(r removal) bool { return r.key != "" })
}

// blocking returns the error of the last batch if other requests wait behind one that could not be removed.
func (q *removals) blocking(log *claimlog.Log) error {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.lastErr != nil && slices.ContainsFunc(q.queued, func(r removal) bool { return log.HasWaitersBehind(r.key) }) {
		return q.lastErr
	}
	return nil
}

// removeLoop appends the queued tombstones, and retries after any error, until the Member has closed.
func (m *Member) removeLoop() {
	ctx, q := m.background, &m.removals
	failures := trouble{m: m, every: m.timing.RenewEvery}
	backoff := retry.Backoff{Min: 50 * time.Millisecond, Max: m.timing.RequestTimeout / 2}
	for ctx.Err() == nil {
		n, keys := q.next()
		if n == 0 {
			select {
			case <-ctx.Done():
			case <-q.added:
			}
			continue
		}
		err := m.remove(ctx, keys)
		q.mu.Lock()
		q.lastErr = err
		q.tried.Notify()
		if err == nil {
			q.finish(n, nil)
		}
		q.mu.Unlock()
		failures.note(err)
		if err == nil {
			backoff.Reset()
		} else {
			_ = backoff.Wait(ctx)
		}
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	q.stopped = true
	q.finish(len(q.queued), errClosedUnknown)
}

func (m *Member) remove(ctx context.Context, keys []string) error {
	if len(keys) == 0 {
		return nil
	}
	log, err := m.Log()
	if err == nil {
		ctx, cancel := context.WithTimeout(ctx, m.timing.RequestTimeout)
		defer cancel()
		err = log.Remove(ctx, keys)
	}
	if err != nil {
		return fmt.Errorf("removing %d records from the claims log: %w", len(keys), err)
	}
	return nil
}
