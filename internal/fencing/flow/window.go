// Package flow fits the amount of data in flight to what the network and the brokers deliver.
//
// A request that is too large for a slow link or a quota times out, and so does its retry. Its data also fills the link's queue,
// in which renewals then wait. Produce requests, fetches and restores therefore follow one rule: the data in flight is at most
// what was last delivered within a fixed time. Transactions are a multiple of that size.
package flow

import (
	"sync"
	"time"
)

// The sizes of a Window in bytes.
const (
	minSize     = 16 << 10
	initialSize = 32 << 10
	maxSize     = 128 << 20
)

// slowMemory is how long a path counts as slow after the Window has shrunk.
const slowMemory = 5 * time.Minute

// Window is a Queue of requests, whose limit follows the path. It is safe for concurrent use.
type Window struct {
	*Queue
	target, maxLatency time.Duration

	mu      sync.Mutex // Take it after the Queue's lock.
	size    int
	latency time.Duration // Of a request without data. Less data cannot lower it.
	shrunk  time.Time
}

// NewWindow returns a Window whose data adds about target to the latency of a request. It takes any latency beyond maxLatency
// for the effect of its data.
func NewWindow(target, maxLatency time.Duration) *Window {
	w := &Window{target: target, maxLatency: maxLatency, size: initialSize}
	w.Queue = NewQueue(Rules{Limit: w.Size, Overdue: w.isOverdue, Recheck: target})
	return w
}

// BytesIn returns what the path delivers in the given time.
func (w *Window) BytesIn(d time.Duration) float64 {
	w.mu.Lock()
	defer w.mu.Unlock()
	return float64(w.size) * float64(d) / float64(w.latency+w.target)
}

// Size returns the bytes that may be in flight.
func (w *Window) Size() int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.size
}

// Slow reports whether the Window has recently shrunk. Otherwise its size is only a lower bound of what the path delivers.
func (w *Window) Slow() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return time.Since(w.shrunk) < slowMemory
}

// Observe records that the path has delivered so many bytes during one request.
func (w *Window) Observe(bytes int, took time.Duration) { w.observe(int64(bytes), took) }

func (w *Window) observe(bytes int64, took time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	small := bytes <= minSize
	if small || took < w.latency {
		w.latency = min(took, w.maxLatency)
	}
	if took <= w.latency+w.target {
		w.size = max(w.size, w.sizeAt(bytes, took))
	} else if !small {
		w.shrink(w.sizeAt(bytes, took))
	}
}

// Refuse records that the path has not delivered a request of this size, because of a timeout or a quota.
func (w *Window) Refuse(bytes int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if bytes > minSize {
		w.shrink(max(minSize, min(w.size, bytes)/2))
	}
}

func (w *Window) shrink(size int) {
	w.size = size
	w.shrunk = time.Now()
}

// sizeAt returns the size for a rate.
func (w *Window) sizeAt(bytes int64, took time.Duration) int {
	size := float64(bytes) * float64(w.latency+w.target) / float64(max(1, took))
	return int(max(minSize, min(size, maxSize)))
}

// Expected returns how long a request's data should take. That is the target, or longer if the request exceeds the Window.
func (w *Window) Expected(request *Entry) time.Duration {
	windows := max(1, float64(request.Size)/float64(request.limit))
	return time.Duration(windows * float64(w.target))
}

func (w *Window) isOverdue(request *Entry) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return time.Since(request.Began) >= w.latency+2*w.Expected(request)
}

// Delivered records the response to a request. Requests share the path, so each counts the others for the time of their overlap.
func (w *Window) Delivered(request *Entry, bytes int, took time.Duration) {
	w.Queue.mu.Lock()
	defer w.Queue.mu.Unlock()
	w.observe(int64(bytes)+request.overlap, took)
	for other := range w.entries {
		if !w.isOverdue(other) {
			share := float64(time.Since(other.Began)) / float64(max(1, took))
			other.overlap += int64(float64(bytes) * min(1, share))
		}
	}
}
