// Package groupcommit queues the writes of one fenced writer and commits them in batches, so that concurrent callers
// share the cost of one lightweight transaction or Kafka transaction.
//
// One sender goroutine commits the batches in order. It runs only while a caller is waiting, so a Queue needs no Close.
// It belongs to no caller: cancelling one call does not affect the others in its batch.
package groupcommit

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/tenure-go/tenure/internal/base/wake"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
)

// Size measures a call, a batch or a queue.
type Size struct{ Rows, Bytes int }

func (s Size) plus(o Size) Size       { return Size{s.Rows + o.Rows, s.Bytes + o.Bytes} }
func (s Size) minus(o Size) Size      { return Size{s.Rows - o.Rows, s.Bytes - o.Bytes} }
func (s Size) within(limit Size) bool { return s.Rows <= limit.Rows && s.Bytes <= limit.Bytes }

// Config connects a Queue to an adapter. Callbacks that run under the queue's lock must not call the queue.
type Config[T any] struct {
	// MaxQueued bounds the queued and in-flight calls, MaxBatch one batch. A single larger call is accepted alone.
	MaxQueued, MaxBatch Size
	// Tenure, if set, drops the unsent calls when it can no longer commit.
	Tenure *ownership.Tenure

	// Commit sends a batch, after calling MarkSent. It must Finish or Requeue every call, or make Pending true.
	Commit func(context.Context, []*Call[T])
	// Pending reports whether a batch has an unknown outcome. No other batch is sent until it is false.
	Pending func() bool
	// Resolve determines that outcome. If it returns an error, the current callers stop waiting and receive it.
	Resolve func(context.Context) error

	// The remaining fields are optional.

	// Lifetime stops the sender and releases all callers with ownership.ErrClosed.
	Lifetime context.Context
	// Spawn starts the sender, under the lock. It may refuse only if Lifetime is ending.
	Spawn func(sender func()) bool
	// Grace is how long a sent call still waits for its verdict when its context ended because the tenure did.
	Grace time.Duration
	// Leave runs under the lock when the caller of a sent call stops waiting. A verdict other than Unknown is returned
	// to that caller.
	Leave func(*Call[T]) (fence.Verdict, error)
}

// Call is one write. Set the exported fields before submitting it, and submit it once.
type Call[T any] struct {
	Value T
	Size
	Keys  []string // calls that share a key go into separate batches, in order
	ID    string   // of the queued calls that share an ID, only the first is sent; the others become duplicates
	Alone bool     // the call needs a batch of its own

	done       chan struct{}
	state      callState
	waiters    int
	maxBatch   int   // limit on the number of calls in its batch; 0 for none
	abandoned  error // why its caller stopped waiting
	duplicates []*Call[T]
	verdict    fence.Verdict
	err        error
}

type callState uint8

const (
	queued callState = iota // certainly not applied
	sent                    // may be applied, now or later
	finished
)

// Queue is safe for concurrent use.
type Queue[T any] struct {
	cfg Config[T]

	mu          sync.Mutex
	calls       []*Call[T]   // unsent, in order
	blocked     []*admission // waiting for room, in order
	size        Size         // of queued, admitted and in-flight calls
	waiters     int
	sending     bool
	cancel      context.CancelFunc // of the sender's current step
	interrupt   *interrupt
	lastErr     error
	broken      error
	lingerFor   int // number of calls worth waiting for
	lingerBytes int // their size that ends the wait, or 0
	lingerUntil time.Time
	flush       wake.Signal
}

// interrupt releases the callers that are waiting when Resolve fails.
type interrupt struct {
	done chan struct{}
	err  error
}

// New returns an empty queue.
func New[T any](cfg Config[T]) *Queue[T] {
	if cfg.Lifetime == nil {
		cfg.Lifetime = context.Background()
	}
	if cfg.Spawn == nil {
		cfg.Spawn = func(sender func()) bool { go sender(); return true }
	}
	return &Queue[T]{cfg: cfg, flush: wake.NewSignal(), interrupt: &interrupt{done: make(chan struct{})}}
}

// MarkSent returns the calls whose callers are still waiting. From here on, a caller that leaves is told Unknown.
func (q *Queue[T]) MarkSent(calls []*Call[T]) []*Call[T] {
	q.mu.Lock()
	defer q.mu.Unlock()
	calls = slices.DeleteFunc(calls, func(c *Call[T]) bool { return c.state == finished })
	for _, c := range calls {
		c.state = sent
	}
	return calls
}

// Finish gives a verdict to those of the calls that have none.
func (q *Queue[T]) Finish(calls []*Call[T], v fence.Verdict, err error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, c := range calls {
		q.finish(c, v, err)
	}
}

func (q *Queue[T]) finish(c *Call[T], v fence.Verdict, err error) {
	if c.state == finished {
		return
	}
	c.state, c.verdict, c.err = finished, v, err
	q.waiters -= c.waiters
	q.size = q.size.minus(c.Size)
	close(c.done)
	for _, d := range slices.Backward(c.duplicates) {
		switch {
		case d.state == finished:
		case v == fence.Accepted || v == fence.Duplicate:
			q.finish(d, fence.Duplicate, nil)
		case v == fence.Stale:
			q.finish(d, v, err)
		default:
			q.calls = slices.Insert(q.calls, 0, d)
		}
	}
	q.admit()
}

// Requeue returns calls that provably were not applied to the head of the queue, except those whose caller has left.
// A positive maxBatch limits the number of calls in their next batches.
func (q *Queue[T]) Requeue(calls []*Call[T], maxBatch int) {
	q.mu.Lock()
	defer q.mu.Unlock()
	var again []*Call[T]
	for _, c := range calls {
		switch {
		case c.state == finished:
		case c.abandoned != nil:
			q.finish(c, fence.NotApplied, c.abandoned)
		default:
			c.state, c.maxBatch = queued, cmp.Or(maxBatch, c.maxBatch)
			again = append(again, c)
		}
	}
	q.calls = append(again, q.calls...)
}

// SetLastError records the sender's latest failure, or nil. Callers that stop waiting see it in their error.
func (q *Queue[T]) SetLastError(err error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.lastErr = err
}

// Break fails all queued and future calls. The first error is kept, except that a stale token replaces it.
func (q *Queue[T]) Break(err error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.broken == nil || errors.Is(err, fence.ErrStale) {
		q.broken = err
	}
	q.dropIfBroken()
}

func (q *Queue[T]) dropIfBroken() {
	for q.broken != nil && len(q.calls) > 0 {
		q.drop(q.calls[0], q.broken)
	}
}

// Err returns the error that broke the queue, or nil.
func (q *Queue[T]) Err() error {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.broken
}

// Unsent returns the verdict of a call that err prevented from being sent.
func Unsent(err error) fence.Verdict {
	if errors.Is(err, fence.ErrStale) {
		return fence.Stale
	}
	return fence.NotApplied
}

// Stats is a snapshot of a queue. It is zero when nothing is queued, in flight or running.
type Stats struct {
	Size
	Queued, Blocked, Waiters int
	Sending                  bool
}

// Inspect calls f under the lock. While Sending is false, f may read state that belongs to the sender.
func (q *Queue[T]) Inspect(f func(Stats)) {
	q.mu.Lock()
	defer q.mu.Unlock()
	f(Stats{q.size, len(q.calls), len(q.blocked), q.waiters, q.sending})
}
