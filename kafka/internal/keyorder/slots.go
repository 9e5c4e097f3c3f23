package keyorder

import (
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/base/usercode"
	"github.com/tenure-go/tenure/internal/base/wake"
	"github.com/tenure-go/tenure/internal/records/blame"
)

// Call is one call of Config.Process, and is valid until that returns.
type Call struct {
	Record *kgo.Record

	w        *Window
	number   int
	failures int           // Window.failures when the call or its last backoff began.
	isolated bool          // Later calls have succeeded since it failed.
	reserves bool          // It counts towards Window.reserved.
	resume   chan struct{} // Ends its wait for a slot.
}

// IsEarliest reports whether all earlier records have a result.
func (c *Call) IsEarliest() bool {
	c.w.mu.Lock()
	defer c.w.mu.Unlock()
	return c.number == c.w.done
}

// IsAlone reports whether no other record of the window can run beside this one.
func (c *Call) IsAlone() bool {
	c.w.mu.Lock()
	defer c.w.mu.Unlock()
	return min(c.w.cfg.Concurrency, len(c.w.results)) == 1
}

// work processes a record, and then others for as long as one may start.
func (w *Window) work(c *Call) {
	err := usercode.ErrGoexit // Unless the loop ends.
	defer func() {
		if err != nil {
			w.mu.Lock()
			defer w.mu.Unlock()
			w.finish(c, &Result{Err: blame.AtRecord(c.Record, err), Final: true})
			w.fillSlots()
			w.wakeNext()
		}
	}()
	err = usercode.Recover(func() error {
		for more := true; more; {
			result := w.cfg.Process(c)
			more = w.advance(c, &result)
		}
		return nil
	})
}

// advance finishes a call, and reports whether it has reused c for another record.
func (w *Window) advance(c *Call, r *Result) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.finish(c, r)
	number := w.pick()
	if number != none {
		w.begin(c, number)
		w.fillSlots()
	}
	w.wakeNext()
	return number != none
}

// The callers of the remaining methods hold mu.

func (w *Window) wakeNext() {
	if w.isReady() || w.lacksRecords() {
		w.changed.Notify()
	}
}

func (w *Window) fillSlots() {
	for number := w.pick(); number != none; number = w.pick() {
		c := &Call{w: w}
		w.begin(c, number)
		w.workers.Go(func() { w.work(c) })
	}
}

func (w *Window) begin(c *Call, number int) {
	c.Record = w.at(number).Input
	c.number = number
	c.failures = w.failures
	c.isolated = false
	w.started = max(w.started, number+1)
	w.calls++
	w.running++
}

func (w *Window) finish(c *Call, r *Result) {
	w.calls--
	w.running--
	r.Input = c.Record
	w.releaseKey(c.number)
	w.store(c.number, r)
	if r.Err == nil && r.Bytes > 0 { // A record without output may only have been ignored.
		w.noteSuccess(c)
	}
}

const none = -1

// pick returns the record to start next, or none. It first resumes the retries that precede it.
func (w *Window) pick() int {
	for w.running < w.cfg.Concurrency {
		switch {
		case len(w.runnable) > 0 && w.mayStart(w.runnable[0]) && !w.hasRetryBefore(w.runnable[0]):
			number := w.runnable[0]
			w.runnable = w.runnable[1:]
			return number
		case len(w.retries) > 0:
			w.resumeRetry()
		case !w.has(w.admitted) || !w.mayStart(w.admitted) || w.isKeyFull(w.admitted):
			return none
		default:
			number := w.admitted
			w.admitted++
			if w.acquireKey(number) {
				return number
			}
		}
	}
	return none
}

// mayStart exempts the record that Next waits for from the limits that later records have reached.
func (w *Window) mayStart(number int) bool {
	if number >= w.end || number >= w.started && wake.IsClosed(w.stopped) {
		return false
	}
	return w.hasFreeSlot() && !w.isFull() || number == w.done && w.doneBytes < w.maxBytes
}

func (w *Window) hasFreeSlot() bool { return w.running+w.reserved < w.cfg.Concurrency }
