// Package keyorder processes a sliding window of records concurrently, and returns the results in the order of the records.
//
//  1. The records of one key run in order, one at a time. A free slot takes the earliest record that may run.
//  2. When a slot finds no record, the window asks for more. If there are none, it returns the results that it has.
//  3. No record passes a key whose queue is full. Its result could not be committed before that queue has been processed.
//  4. After a stop, only the records before the last started one still start, so that all results can be committed.
//  5. A record in backoff keeps its key. It keeps its slot from new records until later calls show that there is no outage.
package keyorder

import (
	"context"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/base/wake"
	"github.com/tenure-go/tenure/kafka/internal/state"
)

// Result is the outcome of one record.
type Result struct {
	Input  *kgo.Record
	Output []*kgo.Record
	Writes []state.Write
	Bytes  int // Of Output and Writes.
	Err    error
	// Attempts counts the calls for a rejected record. As an int32 it does not enlarge a Result.
	Attempts int32
	// Final means that no later record may start.
	Final bool

	done bool
	key  *keyQueue // From its admission until it is done. nil if the record needs no order.
}

// Config describes the processing of a window.
type Config struct {
	Process     func(*Call) Result
	Concurrency int
	// OrderNilKeys treats a nil key as the empty key.
	OrderNilKeys bool
	// MaxBytes returns the output at which Next returns. At twice as much, only the earliest record may start. Each
	// call of Next asks again.
	MaxBytes func() int
	// MaxWait is the time after which Next returns any results that it has.
	MaxWait time.Duration
	// More returns further records without waiting. It gets the number of records in the window, and runs within Next.
	More func(held int) []*kgo.Record
	// Changed is notified when More may have records.
	Changed <-chan struct{}
}

// Window holds records until the caller has finished with their results. Its methods are for one goroutine.
type Window struct {
	cfg     Config
	stopped <-chan struct{}
	workers sync.WaitGroup
	changed wake.Signal // Wakes Next.

	mu      sync.Mutex
	results []Result // From the record with the number first on.
	// The records before taken were returned by Next, and those before done have a result. Those before admitted have started or
	// wait for their key. None has started from started on, and none starts from end on.
	first, taken, done, started, admitted, end int

	keys     map[string]*keyQueue // Of the admitted records without a result.
	runnable []int                // The records whose wait for their key has ended, in order.
	calls    int                  // Of Process.
	running  int                  // The calls that are not in Backoff.
	backoffs

	maxBytes   int
	bytes      int  // Of all results.
	doneBytes  int  // From taken to done.
	takenBytes int  // From first to taken.
	urgent     bool // Next must not wait for more results.
}

// resultPool has empty slices for Window.results.
var resultPool = sync.Pool{New: func() any { return new([]Result) }}

// Start processes records. When ctx ends, rule 4 applies and Next returns results without delay. Call Stop afterwards.
func Start(ctx context.Context, records []*kgo.Record, cfg Config) *Window {
	w := &Window{
		cfg:      cfg,
		stopped:  ctx.Done(),
		changed:  wake.NewSignal(),
		results:  *resultPool.Get().(*[]Result),
		maxBytes: cfg.MaxBytes(),
		end:      math.MaxInt,
		keys:     map[string]*keyQueue{},
	}
	w.add(records)
	return w
}

// Stop starts no further record, and waits for the calls of Process.
func (w *Window) Stop() {
	w.mu.Lock()
	w.end = 0
	w.mu.Unlock()
	w.workers.Wait()
	clear(w.results)
	resultPool.Put(new(w.results[:0]))
	w.results = nil
}

// After returns the records that follow one of the window.
func (w *Window) After(r *kgo.Record) (later []*kgo.Record) {
	w.mu.Lock()
	defer w.mu.Unlock()
	i := slices.IndexFunc(w.results, func(result Result) bool { return result.Input == r })
	for _, result := range w.results[i+1:] {
		later = append(later, result.Input)
	}
	return later
}

// Next returns the next results, which are valid until the next call. It returns none when the window is empty or has stopped.
func (w *Window) Next() []Result {
	w.release()
	overdue := time.After(w.cfg.MaxWait)
	var lingered <-chan time.Time
	stopped := w.stopped
	for waited := false; ; waited = true {
		if w.wantsMore(waited) {
			w.add(w.cfg.More(len(w.results)))
		}
		if results, ok := w.take(); ok {
			return results
		}
		if lingered == nil && w.hasResultsAndIdleSlot() {
			lingered = time.After(linger)
		}
		select {
		case <-w.changed:
			continue
		case <-w.cfg.Changed:
			continue
		case <-overdue:
		case <-lingered:
		case <-stopped:
			stopped = nil
		}
		w.mu.Lock()
		w.urgent = true
		w.mu.Unlock()
	}
}

// linger delays the results of rule 2, so that fast calls can finish. They would otherwise need a second commit.
const linger = 2 * time.Millisecond

func (w *Window) hasResultsAndIdleSlot() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.done > w.taken && w.lacksRecords()
}

// wantsMore applies rule 2. A window that has finished returns its results first, unless they are only the rest of earlier ones.
func (w *Window) wantsMore(waited bool) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	open := w.end == math.MaxInt && !wake.IsClosed(w.stopped)
	isRest := !waited && w.first > 0 && len(w.results) > 0
	return open && w.lacksRecords() && (w.calls > 0 || isRest)
}

func (w *Window) add(records []*kgo.Record) {
	w.mu.Lock()
	defer w.mu.Unlock()
	held := len(w.results)
	w.results = slices.Grow(w.results, len(records))[:held+len(records)]
	for i, r := range records {
		w.results[held+i].Input = r
	}
	w.fillSlots()
}

// release removes the results that Next has returned.
func (w *Window) release() {
	maxBytes := w.cfg.MaxBytes()
	w.mu.Lock()
	defer w.mu.Unlock()
	w.maxBytes = maxBytes
	w.results = slices.Delete(w.results, 0, w.taken-w.first)
	w.first = w.taken
	w.bytes -= w.takenBytes
	w.takenBytes = 0
	w.fillSlots()
}

func (w *Window) take() (results []Result, ok bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.isReady() {
		return nil, false
	}
	for w.taken < w.done && w.takenBytes < w.maxBytes {
		w.takenBytes += w.at(w.taken).Bytes
		w.taken++
	}
	w.doneBytes -= w.takenBytes
	w.urgent = w.urgent && w.taken < w.done
	return w.results[:w.taken-w.first], true
}

// The callers of the remaining methods hold mu.

func (w *Window) at(number int) *Result { return &w.results[number-w.first] }

func (w *Window) has(number int) bool { return number-w.first < len(w.results) }

func (w *Window) isReady() bool {
	return w.calls == 0 || w.done > w.taken && (w.urgent || w.doneBytes >= w.maxBytes || w.isFull())
}

func (w *Window) isFull() bool { return w.bytes >= 2*w.maxBytes }

func (w *Window) lacksRecords() bool { return !w.has(w.admitted) && w.hasFreeSlot() }

func (w *Window) store(number int, r *Result) {
	r.done = true
	*w.at(number) = *r
	w.bytes += r.Bytes
	if r.Final {
		w.end = min(w.end, number+1)
	}
	for ; w.done < min(w.end, w.started) && w.at(w.done).done; w.done++ {
		w.doneBytes += w.at(w.done).Bytes
		w.urgent = w.urgent || w.at(w.done).Err != nil
	}
}
