package keyorder

import (
	"context"
	"slices"
	"time"

	"github.com/tenure-go/tenure/internal/base/retry"
)

// successesPerSlot is how many later calls must succeed to free the slot of one record in backoff. As in blame.Limit, failures
// therefore count as an outage if they are over a quarter of the records.
const successesPerSlot = 3

// backoffs is the state of rule 5.
type backoffs struct {
	failures  int     // Counts the calls of Backoff, to tell which calls began after a failure.
	reserved  int     // The slots that records in backoff keep from new records.
	undecided []*Call // Those of them whose slot successes can free, by the time of their failure.
	successes int     // Towards the first of undecided.
	retries   []*Call // The calls whose delay has passed, in the order of their records.
}

// Backoff waits for a delay or the end of ctx, and then for a slot. After a known outage, no new record gets the slot meanwhile.
func (c *Call) Backoff(ctx context.Context, delay time.Duration, outage bool) {
	c.w.suspend(c, outage)
	_ = retry.Sleep(ctx, delay)
	c.w.queueRetry(c)
	<-c.resume
}

func (w *Window) suspend(c *Call, outage bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.running--
	w.failures++
	c.failures = w.failures
	c.reserves = outage || !c.isolated
	if c.reserves {
		w.reserved++
	}
	if c.reserves && !outage {
		w.undecided = append(w.undecided, c)
	}
	w.fillSlots()
	w.wakeNext()
}

func (w *Window) queueRetry(c *Call) {
	w.mu.Lock()
	defer w.mu.Unlock()
	c.resume = make(chan struct{})
	i, _ := slices.BinarySearchFunc(w.retries, c, func(a, b *Call) int { return a.number - b.number })
	w.retries = slices.Insert(w.retries, i, c)
	w.fillSlots()
}

// The callers of the remaining methods hold mu.

func (w *Window) hasRetryBefore(number int) bool {
	return len(w.retries) > 0 && w.retries[0].number < number
}

func (w *Window) resumeRetry() {
	c := w.retries[0]
	w.retries = slices.Delete(w.retries, 0, 1)
	w.unreserve(c)
	w.running++
	close(c.resume)
}

func (w *Window) noteSuccess(c *Call) {
	if len(w.undecided) == 0 || c.failures < w.undecided[0].failures {
		return
	}
	w.successes++
	if w.successes == successesPerSlot {
		w.undecided[0].isolated = true
		w.unreserve(w.undecided[0])
	}
}

func (w *Window) unreserve(c *Call) {
	if !c.reserves {
		return
	}
	c.reserves = false
	w.reserved--
	if len(w.undecided) > 0 && w.undecided[0] == c {
		w.successes = 0
	}
	w.undecided = slices.DeleteFunc(w.undecided, func(other *Call) bool { return other == c })
}
