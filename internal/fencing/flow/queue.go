package flow

import (
	"context"
	"sync"
	"time"

	"github.com/tenure-go/tenure/internal/adapter/ctxutil"
	"github.com/tenure-go/tenure/internal/base/wake"
)

// Rules say how much a Queue admits. A Queue calls them under its lock, so they must not call it.
type Rules struct {
	// Limit returns the size that the entries may have together.
	Limit func() int
	// Overdue reports whether an entry no longer counts, so that a broker that does not respond blocks no other. It is optional.
	Overdue func(*Entry) bool
	// PausedUntil returns the time before which nothing starts. It is optional.
	PausedUntil func() time.Time
	// Recheck is how often the first waiting entry applies the rules again.
	Recheck time.Duration
}

// Queue admits operations in order of arrival, while their sizes fit a limit. A larger one runs alone. It is safe for concurrent use.
type Queue struct {
	rules Rules
	head  ctxutil.Mutex // Held by the operation that starts next.
	ended wake.Signal

	mu      sync.Mutex
	entries map[*Entry]struct{}
	waited  time.Time
}

// Entry is an operation that a Queue has admitted.
type Entry struct {
	Size  int
	Began time.Time

	queue   *Queue
	limit   int   // The Queue's limit at the admission.
	overlap int64 // For a Window: the bytes of other entries that the path has delivered since the admission.
}

// NewQueue returns an empty Queue.
func NewQueue(rules Rules) *Queue {
	return &Queue{rules: rules, head: make(ctxutil.Mutex, 1), ended: wake.NewSignal(), entries: map[*Entry]struct{}{}}
}

// Start waits for room. The caller must call End.
func (q *Queue) Start(ctx context.Context, size int) (*Entry, error) {
	if err := q.head.Lock(ctx); err != nil {
		return nil, err
	}
	defer q.head.Unlock()
	for {
		entry, wait := q.tryStart(size)
		if entry != nil {
			return entry, nil
		}
		select {
		case <-q.ended:
		case <-time.After(wait):
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}
	}
}

// tryStart admits an operation, or returns when to try again.
func (q *Queue) tryStart(size int) (_ *Entry, wait time.Duration) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.rules.PausedUntil != nil {
		if pause := time.Until(q.rules.PausedUntil()); pause > 0 {
			return nil, pause
		}
	}
	limit := q.rules.Limit()
	if used := q.used(); used > 0 && used+size > limit {
		q.waited = time.Now()
		return nil, q.rules.Recheck
	}
	entry := &Entry{Size: size, Began: time.Now(), queue: q, limit: limit}
	q.entries[entry] = struct{}{}
	return entry, 0
}

// Used returns the size of the entries that count.
func (q *Queue) Used() int {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.used()
}

func (q *Queue) used() (size int) {
	for entry := range q.entries {
		if q.rules.Overdue == nil || !q.rules.Overdue(entry) {
			size += entry.Size
		}
	}
	return size
}

// FullSince reports whether an operation has waited for room after t.
func (q *Queue) FullSince(t time.Time) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.waited.After(t)
}

// End makes room for other operations. It may be called again, and the entry may be nil.
func (e *Entry) End() {
	if e == nil {
		return
	}
	q := e.queue
	q.mu.Lock()
	defer q.mu.Unlock()
	delete(q.entries, e)
	q.ended.Notify()
}

// HasEnded reports whether End was called.
func (e *Entry) HasEnded() bool {
	e.queue.mu.Lock()
	defer e.queue.mu.Unlock()
	_, found := e.queue.entries[e]
	return !found
}
