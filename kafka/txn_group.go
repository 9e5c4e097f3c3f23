package kafka

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
)

// Writes under one tenure wait in a queue, and what waits when the transaction before
// has ended goes into the next one together: a group. What a transaction costs is then
// paid by all of them.
//
// A sender, which is a goroutine, does that. It runs while somebody waits for a
// verdict and ends with the last of them, or with the Fence. It belongs to no caller:
// one that leaves takes nothing away from the others of its group.

// Limits of a group: beyond them a transaction takes longer than the writes in it
// save. A single write that is larger goes alone.
const (
	maxGroupRecords = 10_000
	maxGroupBytes   = 2 << 20
)

// Limits of a [Writer]'s queue, together with what is under way. Calls beyond them
// wait, in order and under their context. A single write that is larger gets in
// alone.
const (
	MaxQueuedRecords = 40_000
	MaxQueuedBytes   = 8 << 20
)

// txnCall is a write on its way.
type txnCall struct {
	records    []*kgo.Record
	partitions []int32
	mark       *offsetMark // the slot's offset that goes with it; nil: none
	bytes      int
	period     context.Context
	done       chan struct{}

	// Under Writer.mu.
	state   callState
	waiters int   // callers that wait for the verdict
	most    int   // size of the groups that it may be in; 0: any
	left    error // why its own caller left, once it has
	undone  error // why it was not committed and will not be, before it has a verdict
	verdict fence.Verdict
	err     error
}

type callState uint8

const (
	queued callState = iota // nothing of it has been sent
	sent                    // it may be committed, or may yet be
	over                    // it has a verdict
)

// txnEntrant waits for room in the queue.
type txnEntrant struct {
	rows, bytes int
	in          chan struct{}
}

// submit puts a call into the queue, makes sure that somebody sends it, and waits for
// its verdict.
func (w *Writer) submit(ctx, period context.Context, c *txnCall) (fence.Verdict, error) {
	c.period = period
	w.mu.Lock()
	if !w.fits(len(c.records), c.bytes) || len(w.entrants) > 0 {
		e := &txnEntrant{rows: len(c.records), bytes: c.bytes, in: make(chan struct{})}
		w.entrants = append(w.entrants, e)
		w.interest++
		w.start()
		w.mu.Unlock()
		if err := w.awaitRoom(ctx, period, e); err != nil {
			return fence.NotApplied, fmt.Errorf("waiting for room in the queue: %w", err)
		}
		w.mu.Lock()
		w.release(e.rows, e.bytes)
	}
	w.rows, w.bytes = w.rows+len(c.records), w.bytes+c.bytes
	w.queue = append(w.queue, c)
	c.waiters = 1
	w.interest++
	if w.broken != nil { // meanwhile
		w.drop(c, w.broken)
	} else {
		w.start()
	}
	w.mu.Unlock()
	return w.await(ctx, period, c)
}

func (w *Writer) awaitRoom(ctx, period context.Context, e *txnEntrant) error {
	var why error
	select {
	case <-e.in:
		return nil
	case <-ctx.Done():
		why = endOf(ctx)
	case <-period.Done():
		why = w.lost(period)
	case <-w.f.running.Done():
		why = ownership.ErrClosed
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if i := slices.Index(w.entrants, e); i >= 0 {
		w.entrants = slices.Delete(w.entrants, i, i+1)
		w.interest--
	} else {
		w.release(e.rows, e.bytes)
	}
	w.admit()
	w.disregard(0) // it may have been the last
	return why
}

// await waits for the verdict of a call that is queued, or was.
func (w *Writer) await(ctx, period context.Context, c *txnCall) (fence.Verdict, error) {
	for {
		select {
		case <-c.done: // even if ctx has ended, too
			if c.verdict == fence.Unknown { // for good, which Settle says again
				return c.verdict, &txnUnsettled{w: w, call: c, err: c.err}
			}
			return c.verdict, c.err
		default:
		}
		select {
		case <-c.done:
		case <-period.Done():
			why := w.lost(period)
			period = context.Background()
			w.mu.Lock()
			if c.state == queued {
				w.drop(c, why)
			}
			w.mu.Unlock() // else it is being found out
		case <-w.f.running.Done():
			return w.leave(c, ownership.ErrClosed)
		case <-ctx.Done():
			if !w.patient(ctx, c) {
				return w.leave(c, endOf(ctx))
			}
		}
	}
}

// patient waits a little longer, for the verdict of what was sent, where ctx ended
// with the tenure: the brokers' word on that is on its way, and worth more to the
// caller than that nobody knows. It reports whether there is one.
func (w *Writer) patient(ctx context.Context, c *txnCall) bool {
	w.mu.Lock()
	under := c.state == sent
	w.mu.Unlock()
	if !under || !errors.Is(endOf(ctx), ownership.ErrNotHeld) {
		return false
	}
	late := time.NewTimer(w.f.timeout)
	defer late.Stop()
	select {
	case <-c.done:
		return true
	case <-late.C:
	case <-w.f.running.Done():
	}
	return false
}

// lost says why the tenure is not held, or was not: it may be held again by now.
func (w *Writer) lost(period context.Context) error {
	if err := w.held(); err != nil {
		return err
	}
	return context.Cause(period)
}

// leave is what a caller does that waits no longer.
func (w *Writer) leave(c *txnCall, why error) (fence.Verdict, error) {
	putOut := w.g.putOut()
	w.mu.Lock()
	defer w.mu.Unlock()
	switch c.state {
	case queued:
		w.drop(c, why)
	case sent:
		c.waiters--
		c.left = why
		w.disregard(1)
		if c.undone != nil {
			return w.renounced(fmt.Errorf("%w: %w", why, c.undone), putOut)
		}
		return fence.Unknown, &txnUnsettled{w: w, call: c, err: unknownOutcome(w.cause, why)}
	}
	return c.verdict, c.err
}

// drop takes a call out of the queue. w.mu is held.
func (w *Writer) drop(c *txnCall, why error) {
	if i := slices.Index(w.queue, c); i >= 0 {
		w.queue = slices.Delete(w.queue, i, i+1)
	}
	w.end(c, brokenVerdict(why), why)
	w.disregard(0) // it may have been the last
}

// start makes sure that there is a sender, and tells the one that waits for more to
// send. w.mu is held.
func (w *Writer) start() {
	switch {
	case w.sending:
		if len(w.queue) >= w.want || w.rows >= maxGroupRecords {
			w.hurry()
		}
	case w.f.begin():
		w.sending = true
		go w.send()
	}
}

// hurry ends a linger. w.mu is held.
func (w *Writer) hurry() {
	select {
	case w.nudge <- struct{}{}:
	default:
	}
}

// disregard notes that so many callers wait no longer. With the last of them, what the
// sender does ends. w.mu is held.
func (w *Writer) disregard(n int) {
	if w.interest -= n; w.interest == 0 && w.cancel != nil {
		w.cancel()
	}
}

// fits reports whether a call may join the queue. w.mu is held.
func (w *Writer) fits(rows, bytes int) bool {
	return w.rows == 0 || w.rows+rows <= MaxQueuedRecords && w.bytes+bytes <= MaxQueuedBytes
}

// release gives room back. w.mu is held.
func (w *Writer) release(rows, bytes int) { w.rows, w.bytes = w.rows-rows, w.bytes-bytes }

// admit lets those in for whom there is room, in order. w.mu is held.
func (w *Writer) admit() {
	for len(w.entrants) > 0 && w.fits(w.entrants[0].rows, w.entrants[0].bytes) {
		e := w.entrants[0]
		w.entrants = w.entrants[1:]
		w.rows, w.bytes = w.rows+e.rows, w.bytes+e.bytes
		w.interest--
		close(e.in)
	}
}

// end gives a call its verdict. w.mu is held.
func (w *Writer) end(c *txnCall, v fence.Verdict, err error) {
	if c.state == over {
		return
	}
	c.state, c.verdict, c.err = over, v, err
	w.interest -= c.waiters
	w.release(len(c.records), c.bytes)
	c.records = nil
	close(c.done)
	w.admit()
}

// finish gives calls their verdict.
func (w *Writer) finish(calls []*txnCall, v fence.Verdict, err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, c := range calls {
		w.end(c, v, err)
	}
}

// requeue puts calls of a transaction that was undone back to where they came from:
// the head of the queue. Those whose caller has left are not sent again, nor those
// that were tried often.
func (w *Writer) requeue(calls []*txnCall, most int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	var back []*txnCall
	for _, c := range calls {
		switch {
		case c.state == over:
		case c.left != nil:
			w.end(c, fence.NotApplied, c.left)
		default:
			c.state = queued
			if most > 0 {
				c.most = most
			}
			back = append(back, c)
		}
	}
	w.queue = append(back, w.queue...)
}

// send is the sender. At any time there is one at most, and what is said to be the
// sender's is touched by nobody else.
func (w *Writer) send() {
	defer w.f.senders.Done()
	for {
		w.mu.Lock()
		if w.interest == 0 || w.f.running.Err() != nil || len(w.queue) == 0 && w.pending == nil {
			w.sending = false
			w.mu.Unlock()
			return
		}
		var ctx context.Context
		ctx, w.cancel = context.WithCancel(w.f.running)
		cancel := w.cancel
		w.mu.Unlock()
		if w.pending != nil {
			w.settle(ctx)
		} else if calls := w.gather(ctx); len(calls) > 0 {
			w.commit(ctx, calls)
		}
		cancel()
	}
}

// gather takes the next group from the queue. A writer that is alone is not kept
// waiting. But where many wrote at once a moment ago they will again, as soon as they
// have their verdicts: whoever is first waits for the others, until as many are there
// as there were, or the linger is over.
func (w *Writer) gather(ctx context.Context) []*txnCall {
	w.mu.Lock()
	defer w.mu.Unlock()
	if wait := time.Until(w.until); len(w.queue) < w.want && w.rows < maxGroupRecords && wait > 0 {
		w.linger(ctx, wait)
	}
	if ctx.Err() != nil { // all had left, and whoever came since must not hear of it
		return nil
	}
	return w.form()
}

// linger waits until somebody hurries, or ctx ends. w.mu is held, except meanwhile.
func (w *Writer) linger(ctx context.Context, wait time.Duration) {
	select {
	case <-w.nudge: // of long ago
	default:
	}
	w.mu.Unlock()
	defer w.mu.Lock()
	timer := time.NewTimer(wait)
	defer timer.Stop()
	select {
	case <-w.nudge:
	case <-timer.C:
	case <-ctx.Done():
	}
}

// form takes the next group out of the queue: in order, as far as the limits go.
// w.mu is held.
func (w *Writer) form() []*txnCall {
	n, rows, bytes, most := 0, 0, 0, maxGroupRecords
	for _, c := range w.queue {
		if c.most > 0 {
			most = min(most, c.most)
		}
		if n > 0 && (n >= most || rows+len(c.records) > maxGroupRecords || bytes+c.bytes > maxGroupBytes) {
			break
		}
		n, rows, bytes = n+1, rows+len(c.records), bytes+c.bytes
	}
	group := slices.Clone(w.queue[:n])
	w.queue = slices.Delete(w.queue, 0, n)
	for _, c := range group {
		c.state, c.undone = sent, nil
	}
	for _, p := range w.partitioners { // what comes now goes into new batches
		if sticky, ok := p.(kgo.TopicPartitionerOnNewBatch); ok {
			sticky.OnNewBatch()
		}
	}
	return group
}

// expect notes how a group went, for the linger.
func (w *Writer) expect(n int, took time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.want = min(n+len(w.queue), maxGroupRecords)
	w.until = time.Now().Add(min(took/lingerShare, maxLinger))
}

const (
	lingerShare = 4 // of the time that the transaction before took
	maxLinger   = 5 * time.Millisecond
)
