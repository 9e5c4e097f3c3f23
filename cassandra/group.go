package cassandra

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/tenure-go/tenure/ownership/fence"
)

// Writes to one partition wait in a queue, and what waits when the partition is
// free goes to it together, as one conditional batch: a group. What a lightweight
// transaction costs is then paid by all of them.
//
// A sender, which is a goroutine, does that. It runs while somebody waits for a
// verdict and ends with the last of them, so nothing has to be closed. It belongs
// to no caller: one that leaves takes nothing away from the others of its group.
//
// All statements of a batch have one timestamp. Two writes of a cell would not be
// one after the other but mixed, the greater value winning cell by cell, and a
// deletion would win against an insert that came after it. So writes that touch
// the same row are never in one group: the later one waits for the next.

// Limits of a group: beyond them a batch takes longer than the writes in it save.
// They keep far from the server's max_mutation_size, 4 MiB or more; the thresholds
// for the size of batches do not apply to conditional ones.
const (
	maxGroupRows  = 256
	maxGroupBytes = 256 << 10
)

// Limits of a [Writer]'s queue, together with what is under way. Calls beyond
// them wait, in order and under their context, before their values are copied. A
// single write that is larger gets in alone.
const (
	MaxQueuedRows  = 4096    // statements
	MaxQueuedBytes = 4 << 20 // of their values
)

// call is a write on its way.
type call struct {
	stmts        []statement
	op           *record // the row of its operation id; nil: it has none
	rows         int
	bytes        int
	touches      []string // rows that it changes
	alone        bool     // what it touches is not known, or it has conditions: a group of its own
	done         chan struct{}
	failedBefore bool // a server failure has already been retried

	// Under Writer.mu.
	state   callState
	waiters int        // callers that wait for the verdict
	most    int        // size of the groups that it may be in; 0: any
	left    error      // why its own caller left, once it has
	would   *judgement // of a fence that only observes
	twins   []*call    // the same operation again, which was not sent
	verdict fence.Verdict
	err     error
}

type callState uint8

const (
	queued callState = iota // nothing of it has been sent
	sent                    // it may have been applied, or may yet be
	over                    // it has a verdict
)

// entrant waits for room in the queue.
type entrant struct {
	rows, bytes int
	in          chan struct{}
}

// submit puts a call into the queue, makes sure that somebody sends it, and waits
// for its verdict. bind copies its values again, in case they were dropped.
func (w *Writer) submit(ctx context.Context, c *call, bind func() (*call, error)) (fence.Verdict, error) {
	over := w.over()
	w.mu.Lock()
	if !w.fits(c.rows, c.bytes) || len(w.entrants) > 0 {
		e := &entrant{rows: c.rows, bytes: c.bytes, in: make(chan struct{})}
		w.entrants = append(w.entrants, e)
		w.interest++
		w.start()
		w.mu.Unlock()
		c = nil // its values go, too
		if err := w.awaitRoom(ctx, over, e); err != nil {
			return fence.NotApplied, fmt.Errorf("waiting for room in the queue: %w", err)
		}
		var err error
		c, err = bind()
		w.mu.Lock()
		w.release(e.rows, e.bytes)
		if err != nil {
			w.admit()
			w.disregard(0)
			w.mu.Unlock()
			return fence.NotApplied, err
		}
	}
	w.rows, w.bytes = w.rows+c.rows, w.bytes+c.bytes
	w.queue = append(w.queue, c)
	c.waiters = 1
	w.interest++
	w.start()
	w.mu.Unlock()
	return w.await(ctx, over, c)
}

// over returns what ends when the tenure is not held any more, if there is one.
func (w *Writer) over() context.Context {
	if w.tenure == nil || w.f.cfg.Observe {
		return context.Background()
	}
	return w.tenure.CommitContext()
}

func (w *Writer) awaitRoom(ctx, over context.Context, e *entrant) error {
	var why error
	select {
	case <-e.in:
		return nil
	case <-ctx.Done():
		why = endOf(ctx)
	case <-over.Done():
		why = w.lost(over)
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
func (w *Writer) await(ctx, over context.Context, c *call) (fence.Verdict, error) {
	for {
		select {
		case <-c.done: // even if ctx has ended, too
			w.tellWould(c)
			if c.verdict == fence.Unknown { // for good, which Settle says again
				return c.verdict, &unsettledError{w: w, call: c, err: c.err}
			}
			return c.verdict, c.err
		default:
		}
		select {
		case <-c.done:
			continue
		case <-over.Done():
			why := w.lost(over)
			over = context.Background()
			w.mu.Lock()
			if c.state == queued {
				w.drop(c, why)
			}
			w.mu.Unlock() // else it is being settled
		case <-ctx.Done():
			v, err := w.leave(c, endOf(ctx))
			select {
			case <-c.done: // it has its verdict by now
			default:
				return v, err
			}
		}
	}
}

// lost says why the tenure is not held, or was not: it may be held again by now.
func (w *Writer) lost(over context.Context) error {
	if err := w.held(); err != nil {
		return err
	}
	return context.Cause(over)
}

// leave is what a caller does that waits no longer.
func (w *Writer) leave(c *call, why error) (fence.Verdict, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	switch c.state {
	case queued:
		w.drop(c, why)
	case sent:
		c.waiters--
		c.left = why
		w.disregard(1)
		return fence.Unknown, &unsettledError{w: w, call: c, err: unknown(w.cause, why)}
	}
	return c.verdict, c.err
}

// drop takes a call out of the queue. w.mu is held.
func (w *Writer) drop(c *call, why error) {
	if i := slices.Index(w.queue, c); i >= 0 {
		w.queue = slices.Delete(w.queue, i, i+1)
	}
	w.end(c, fence.NotApplied, withCause(why, w.cause))
	w.disregard(0) // it may have been the last
}

// start makes sure that there is a sender, and tells the one that waits for more
// to send. w.mu is held.
func (w *Writer) start() {
	if !w.sending {
		w.sending = true
		go w.send()
	} else if len(w.queue) >= w.want || w.rows >= maxGroupRows {
		w.hurry()
	}
}

// hurry ends a linger. w.mu is held.
func (w *Writer) hurry() {
	select {
	case w.nudge <- struct{}{}:
	default:
	}
}

// disregard notes that so many callers wait no longer. With the last of them, what
// the sender does ends. w.mu is held.
func (w *Writer) disregard(n int) {
	if w.interest -= n; w.interest == 0 && w.cancel != nil {
		w.cancel()
	}
}

// fits reports whether a call may join the queue. w.mu is held.
func (w *Writer) fits(rows, bytes int) bool {
	return w.rows == 0 || w.rows+rows <= MaxQueuedRows && w.bytes+bytes <= MaxQueuedBytes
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
func (w *Writer) end(c *call, v fence.Verdict, err error) {
	if c.state == over {
		return
	}
	c.state, c.verdict, c.err = over, v, err
	w.interest -= c.waiters
	w.release(c.rows, c.bytes)
	c.stmts = nil
	close(c.done)
	var back []*call
	for _, t := range c.twins {
		switch {
		case t.state == over:
		case v == fence.Accepted || v == fence.Duplicate:
			w.end(t, fence.Duplicate, nil)
		case v == fence.Stale:
			w.end(t, v, err)
		default: // now it is their turn
			back = append(back, t)
		}
	}
	w.queue = append(back, w.queue...)
	w.admit()
}

// finish gives calls their verdict.
func (w *Writer) finish(calls []*call, v fence.Verdict, err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, c := range calls {
		w.end(c, v, err)
	}
}

// requeue puts calls that were not applied back to where they came from: the head
// of the queue. Those whose caller has left are not sent again.
func (w *Writer) requeue(calls []*call, most int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	var back []*call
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

// send is the sender. At any time there is one at most, and what is said to be
// the sender's is touched by nobody else.
func (w *Writer) send() {
	for {
		w.mu.Lock()
		if w.interest == 0 || len(w.queue) == 0 && w.pending == nil {
			w.sending = false
			w.mu.Unlock()
			return
		}
		var ctx context.Context
		ctx, w.cancel = context.WithCancel(context.Background())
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
// waiting. But where many wrote at once a moment ago they will again, as soon as
// they have their verdicts: whoever is first waits for the others, until as many
// are there as there were, or the linger is over.
func (w *Writer) gather(ctx context.Context) []*call {
	w.mu.Lock()
	defer w.mu.Unlock()
	if wait := time.Until(w.until); len(w.queue) < w.want && w.rows < maxGroupRows && wait > 0 {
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

// form takes the next group out of the queue: in order, as far as the limits go,
// past calls that must wait for an earlier one. w.mu is held.
//
// Of calls with one operation id only the first goes: the server looks at what
// there is before the batch, and would let both pass.
func (w *Writer) form() []*call {
	var group, rest []*call
	touched := map[string]bool{}
	ids := map[string]*call{}
	rows, bytes, most := 0, 0, maxGroupRows
	for i, c := range w.queue {
		if c.op != nil && ids[c.op.key] != nil {
			first := ids[c.op.key]
			first.twins = append(first.twins, c)
			continue
		}
		if c.most > 0 {
			most = min(most, c.most)
		}
		if len(group) > 0 && (c.alone || group[0].alone || len(group) >= most ||
			rows+c.rows > maxGroupRows || bytes+c.bytes > maxGroupBytes) {
			rest = append(rest, w.queue[i:]...)
			break
		}
		if slices.ContainsFunc(c.touches, func(row string) bool { return touched[row] }) {
			rest = append(rest, c)
		} else {
			group = append(group, c)
			if c.op != nil {
				ids[c.op.key] = c
			}
			rows, bytes = rows+c.rows, bytes+c.bytes
		}
		for _, row := range c.touches {
			touched[row] = true // by those that wait, too: the order of a row's writes stays
		}
	}
	w.queue = rest
	return group
}

// seal marks the calls of a group as sent, except for those that left before.
func (w *Writer) seal(calls []*call) []*call {
	w.mu.Lock()
	defer w.mu.Unlock()
	calls = slices.DeleteFunc(calls, func(c *call) bool { return c.state == over })
	for _, c := range calls {
		c.state = sent
	}
	return calls
}

// expect notes how a group went, for the linger.
func (w *Writer) expect(n int, took time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.want = min(n+len(w.queue), maxGroupRows)
	w.until = time.Now().Add(min(took/lingerShare, maxLinger))
}

const (
	lingerShare = 4 // of the time that the batch before took
	maxLinger   = 5 * time.Millisecond
)
