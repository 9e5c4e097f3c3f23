// Package flow fits the amount of data in flight to what the network and the brokers deliver.
//
// A request that is too large for a slow link or a quota times out, and so does its retry. Its data also fills the link's queue,
// in which renewals then wait. Produce requests, fetches and restores therefore follow one rule: the data in flight is at most
// what was last delivered within a fixed time. Transactions are a multiple of that size.
package flow

import (
	"context"
	"sync"
	"time"

	"github.com/tenure-go/tenure/internal/ctxutil"
	"github.com/tenure-go/tenure/internal/wake"
)

// The sizes of a Window in bytes.
const (
	minSize     = 16 << 10
	initialSize = 32 << 10
	maxSize     = 128 << 20
)

// slowMemory is how long a path counts as slow after the Window has shrunk.
const slowMemory = 5 * time.Minute

// Window is safe for concurrent use.
type Window struct {
	target, maxLatency time.Duration
	head               ctxutil.Mutex // Held by the transfer that starts next.
	ended              wake.Signal

	mu        sync.Mutex
	size      int
	latency   time.Duration // Of a request without data. Less data cannot lower it.
	transfers map[*Transfer]struct{}
	shrunk    time.Time
	waited    time.Time
}

// NewWindow returns a Window whose data adds about target to the latency of a request. It takes any latency beyond maxLatency
// for the effect of its data.
func NewWindow(target, maxLatency time.Duration) *Window {
	return &Window{target: target, maxLatency: maxLatency, head: make(ctxutil.Mutex, 1), ended: wake.NewSignal(), size: initialSize, transfers: map[*Transfer]struct{}{}}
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

// FullSince reports whether a transfer has waited for room after t.
func (w *Window) FullSince(t time.Time) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.waited.After(t)
}

// Observe records that the path has delivered so many bytes during one request.
func (w *Window) Observe(bytes int, took time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.observe(int64(bytes), took)
}

func (w *Window) observe(bytes int64, took time.Duration) {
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

// Transfer is a request that the Window has admitted.
type Transfer struct {
	// Expected is how long its data should take. That is the Window's target, or longer if the request exceeds the Window.
	Expected time.Duration

	w      *Window
	bytes  int
	began  time.Time
	shared int64 // The bytes of other transfers that the path has delivered since then.
}

// Start waits for room, in order of arrival. A request that exceeds the Window runs alone. The caller must call End.
func (w *Window) Start(ctx context.Context, bytes int) (*Transfer, error) {
	if err := w.head.Lock(ctx); err != nil {
		return nil, err
	}
	defer w.head.Unlock()
	for {
		if t := w.tryStart(bytes); t != nil {
			return t, nil
		}
		select {
		case <-w.ended:
		case <-time.After(w.target):
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}
	}
}

func (w *Window) tryStart(bytes int) *Transfer {
	w.mu.Lock()
	defer w.mu.Unlock()
	now := time.Now()
	if used := w.inFlight(now); used > 0 && used+bytes > w.size {
		w.waited = now
		return nil
	}
	windows := max(1, float64(bytes)/float64(w.size))
	t := &Transfer{Expected: time.Duration(windows * float64(w.target)), w: w, bytes: bytes, began: now}
	w.transfers[t] = struct{}{}
	return t
}

// inFlight drops overdue transfers, so that a broker that does not respond blocks no other.
func (w *Window) inFlight(now time.Time) (bytes int) {
	for t := range w.transfers {
		if now.Sub(t.began) < w.latency+2*t.Expected {
			bytes += t.bytes
		} else {
			delete(w.transfers, t)
		}
	}
	return bytes
}

// Delivered records the response. Transfers share the path, so each counts the others for the time of their overlap.
func (t *Transfer) Delivered(bytes int, took time.Duration) {
	w := t.w
	w.mu.Lock()
	defer w.mu.Unlock()
	w.observe(int64(bytes)+t.shared, took)
	for other := range w.transfers {
		overlap := float64(time.Since(other.began)) / float64(max(1, took))
		other.shared += int64(float64(bytes) * min(1, overlap))
	}
}

// End makes room for other transfers.
func (t *Transfer) End() {
	w := t.w
	w.mu.Lock()
	defer w.mu.Unlock()
	delete(w.transfers, t)
	w.ended.Notify()
}
