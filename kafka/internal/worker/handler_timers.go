package worker

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/records/partition"
	"github.com/tenure-go/tenure/kafka/internal/keyorder"
	"github.com/tenure-go/tenure/kafka/internal/state"
	"github.com/tenure-go/tenure/kafka/internal/timers"
)

// If a record's key has due timers, one attempt normally calls OnTimer for them and then Handle for the record. That saves a commit and
// keeps the key's order. But the record must never be blamed for a failure of those timers. So they fire alone, each with its own commit:
//
//  1. after OnTimer has failed in such an attempt, or the commit has refused its result;
//  2. if a timer keeps setting another due one, for longer than one attempt should take;
//  3. if the record is a batch of its own, as it is in the search for a failure or a crash.

// maxSharedTimers is the most timers that fire in the attempt of one record. partition.BatchTime limits their time (case 2 above).
const maxSharedTimers = 100

// timersFirst is the error that stops a batch at a record whose timers must fire alone.
type timersFirst struct{ record *kgo.Record }

func (timersFirst) Error() string { return "a timer must fire before the record" }

// callWithTimers is one attempt of a Worker that has OnTimer.
func (h *handler) callWithTimers(ctx *stateContext, c *keyorder.Call) keyorder.Result {
	r := c.Record
	buffer := &ctx.state.buffer
	at, value := buffer.Timer(r.Key)
	if isTimer(r) {
		if at != timers.At(r.Timestamp) { // The call for an earlier timer of the batch has moved or removed this timer.
			return keyorder.Result{}
		}
		r.Value = value
		return h.fire(ctx, c, r)
	}
	var fired keyorder.Result
	began := h.ctxCheckedAt.Load()
	for n := 0; at.FiresBefore(r); n++ {
		if n == maxSharedTimers || n > 0 && time.Since(*began) >= partition.BatchTime {
			return keyorder.Result{Err: timersFirst{r}, Final: true}
		}
		timer := h.p.timerRecord(r.Key, at)
		timer.Value = value
		fired = appendResult(fired, h.fire(ctx, c, &timer))
		if fired.Err != nil || buffer.Misuse() != nil {
			return keyorder.Result{Err: timersFirst{r}, Final: true}
		}
		at, value = buffer.Timer(r.Key)
	}
	result := h.call(ctx, h.cfg.Handle, r)
	if r.Timestamp.UnixMilli() < 0 && buffer.HasSetTimerBy(endOf1970) {
		result.Err = cmp.Or(result.Err, errNoTimestamp)
	}
	return appendResult(fired, result)
}

// A timer that is computed from a missing timestamp would fire at once.
var (
	endOf1970      = timers.At(time.Date(1971, 1, 1, 0, 0, 0, 0, time.UTC))
	errNoTimestamp = errors.New("the record has no timestamp, so its timer would be in 1970; use time.Now for such records, or set the topic's message.timestamp.type to LogAppendTime for new ones")
)

func appendResult(earlier, last keyorder.Result) keyorder.Result {
	if len(earlier.Output) > 0 {
		last.Output = append(earlier.Output, last.Output...)
		last.Bytes += earlier.Bytes
	}
	return last
}

// fire removes a timer, and calls OnTimer.
func (h *handler) fire(ctx *stateContext, c *keyorder.Call, timer *kgo.Record) keyorder.Result {
	ctx.state.buffer.BeginTimer(timer.Key, timer.Value, timers.At(timer.Timestamp))
	defer ctx.state.buffer.EndTimer()
	h.p.timers.running.add(c, timer)
	defer h.p.timers.running.remove(c)
	return h.call(ctx, h.cfg.OnTimer, new(withOwnBytes(timer)))
}

// withOwnBytes copies a timer's record, whose key and value refer to the state.
func withOwnBytes(timer *kgo.Record) kgo.Record {
	both := make([]byte, len(timer.Key)+len(timer.Value))
	n := copy(both, timer.Key)
	copy(both[n:], timer.Value)
	r := *timer
	r.Key = both[:n:n]
	r.Value = both[n:]
	return r
}

// hasOwnTimer reports whether the key of r has a timer that must fire before r. r must be the first uncommitted record.
func (h *handler) hasOwnTimer(r *kgo.Record) bool {
	return h.cfg.OnTimer != nil && !isTimer(r) && h.p.store.Timer(r.Key).FiresBefore(r)
}

// fireAlone fires the timers that precede the first of the uncommitted records.
func (h *handler) fireAlone(ctx, writeCtx context.Context, records []*kgo.Record) error {
	r := records[0]
	if !h.hasOwnTimer(r) {
		return nil
	}
	for h.hasOwnTimer(r) {
		timer := []*kgo.Record{new(h.p.timerRecord(r.Key, h.p.store.Timer(r.Key)))}
		h.p.loop.Delivering(ctx, timer)
		if _, err := h.handleBatch(ctx, writeCtx, timer); err != nil {
			return err
		}
	}
	h.p.loop.Delivering(ctx, records)
	return nil
}

// timerRemoval returns the writes that remove a timer which has become a dead letter. The key keeps the value that it had before the call of
// OnTimer.
func (h *handler) timerRemoval(timer *kgo.Record) []state.Write {
	buffer := state.Buffer{Store: h.p.store}
	buffer.BeginTimer(timer.Key, timer.Value, timers.At(timer.Timestamp))
	return buffer.Publish()
}
