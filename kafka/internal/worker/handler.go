package worker

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/adapter/ctxutil"
	"github.com/tenure-go/tenure/internal/base/retry"
	"github.com/tenure-go/tenure/internal/base/usercode"
	"github.com/tenure-go/tenure/internal/base/wake"
	"github.com/tenure-go/tenure/internal/records/blame"
	"github.com/tenure-go/tenure/internal/records/partition"
	"github.com/tenure-go/tenure/internal/records/recordcopy"
	"github.com/tenure-go/tenure/kafka/internal/fetch"
	"github.com/tenure-go/tenure/kafka/internal/keyorder"
	"github.com/tenure-go/tenure/kafka/internal/txn"
	"github.com/tenure-go/tenure/kafka/internal/txnclient"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
)

const (
	// maxCommitBytes is the output at which a handler commits, even if its batch continues.
	maxCommitBytes = 16 << 20
	// outagePatience applies with concurrent calls. A record that an outage has failed MaxAttempts times fails the batch only when no
	// other record has had its first attempt for this long. Failing the batch discards the results of the later records, and repeating
	// those calls would add to the load of a service that is already overloaded.
	outagePatience = 3 * time.Second
)

// handler is one attempt to run WorkerConfig.Handle. It commits only results that have no unfinished record before
// them, so each input is either committed with its output or dead letter, or delivered again.
//
// One offset therefore describes what is done. Storing which records are unfinished would let commits pass a slow record, but no other
// consumer could continue from such an offset.
type handler struct {
	p          *Partition
	link       link
	cfg        *Config
	limit      *blame.Limit
	sizer      partition.Sizer // Chooses how many results one commit has, and finds the one that Kafka refuses.
	rejections blame.Count     // The count of dead letters that is stored with the committed offset.
	// ctxCheckedAt is when mayContinue last called ctx.Err. It also serves as a cheap clock for the start of a call.
	ctxCheckedAt   atomic.Pointer[time.Time]
	firstAttemptAt atomic.Pointer[time.Time] // When a record last had its first attempt.
	stuckInOutage  atomic.Int32              // The number of records that are still retried after MaxAttempts outage errors.
	batchBegan     time.Time                 // No output of the batch was made earlier.
	chunks         *recordcopy.Chunks        // nil between batches, and with concurrent calls.
}

// handleRecords runs one attempt.
func handleRecords(ctx, writeCtx context.Context, p *Partition, link link) error {
	p.mu.Lock()
	h := &handler{p: p, link: link, cfg: &p.w.cfg, limit: &p.w.limit, rejections: p.rejections}
	p.mu.Unlock()
	p.startClock()
	return p.restartIfTimersMayMakeRoom(h.run(ctx, writeCtx))
}

func (h *handler) run(ctx, writeCtx context.Context) error {
	for {
		records, err := h.link.next(ctx)
		if err == nil && isTimer(records[0]) {
			err = h.p.storeFiring(ctx)
		}
		if err != nil {
			return err
		}
		for repeated := false; len(records) > 0; repeated = true {
			if repeated || len(records) == 1 {
				if err := h.fireAlone(ctx, writeCtx, records); err != nil {
					return err
				}
			}
			if records, err = h.handleBatch(ctx, writeCtx, records); err != nil {
				return err
			}
		}
	}
}

// handleBatch handles a batch, and adds further records to it while some are unfinished. Once ctx has ended, it only completes the calls
// that have begun, until writeCtx ends. It returns the records that must be handled again, because they may have read state that was not
// committed, or because a timer must fire before them.
func (h *handler) handleBatch(ctx, writeCtx context.Context, records []*kgo.Record) (again []*kgo.Record, _ error) {
	h.batchBegan = time.Now()
	ofTimers := isTimer(records[0])
	if h.cfg.Concurrency == 1 {
		h.chunks = new(recordcopy.Chunks)
	}
	running, abort := context.WithCancel(writeCtx)
	defer abort()
	callCtx := ctxutil.Checking(running, writeCtx)
	retrying, endRetries := context.WithCancel(ctx)
	retryCtx := ctxutil.Checking(retrying, ctx)
	window := keyorder.Start(ctx, records, keyorder.Config{
		Process:      func(c *keyorder.Call) keyorder.Result { return h.process(retryCtx, callCtx, c) },
		Concurrency:  h.cfg.Concurrency,
		OrderNilKeys: h.p.store != nil,
		MaxBytes:     h.link.commitBytes,
		MaxWait:      partition.BatchTime,
		More:         func(held int) []*kgo.Record { return h.more(ctx, held, ofTimers) },
		Changed:      h.p.stream.Changed(),
	})
	defer func() {
		endRetries()
		if ctx.Err() == nil { // The batch has failed, and the running calls would delay its retry.
			abort()
		}
		window.Stop()
		h.chunks = nil
		if h.p.store != nil {
			h.p.store.DropUncommitted()
		}
	}()
	for results := window.Next(); len(results) > 0; results = window.Next() {
		redoAfter, err := h.commit(context.WithoutCancel(ctx), results)
		if first, ok := errors.AsType[timersFirst](err); ok {
			return slices.Insert(window.After(first.record), 0, first.record), context.Cause(ctx)
		}
		if err != nil {
			return nil, h.limit.StoreBlock(err, h.rejections, func(blocked blame.Count) error { return h.link.storeCount(ctx, blocked) })
		}
		h.p.releaseCommitted()
		if redoAfter != nil {
			return window.After(redoAfter), context.Cause(ctx)
		}
	}
	return nil, context.Cause(ctx)
}

// commitBytes returns how many bytes of output and state one commit should have at most.
func (w *Worker) commitBytes() int {
	return max(1, min(maxCommitBytes, w.fence.MaxBytes(), w.fetcher.Share()))
}

// more returns further records for a running batch that has held records. It returns none for a batch of timers, and none during an
// outage, because the first attempts of a steady stream of new records would keep outagePatience from ever passing.
func (h *handler) more(ctx context.Context, held int, ofTimers bool) []*kgo.Record {
	if h.stuckInOutage.Load() > 0 || ofTimers {
		return nil
	}
	limit := min(h.cfg.MaxBatch, h.p.w.fetcher.MaxRecords(), h.p.room())
	return h.p.extendBatch(ctx, limit-held)
}

// process calls Handle until it succeeds or has used its attempts. A result that has an error and is not Final is a dead letter. When
// retryCtx ends, there are no more retries. callCtx is the context of the calls; when it has ended too, there is no first attempt either.
func (h *handler) process(retryCtx, callCtx context.Context, c *keyorder.Call) keyorder.Result {
	if !h.mayContinue(retryCtx) && callCtx.Err() != nil {
		return keyorder.Result{Err: context.Cause(callCtx), Final: true}
	}
	began := h.ctxCheckedAt.Load()
	if h.firstAttemptAt.Load() != began { // Comparing first is faster than an atomic store for each record.
		h.firstAttemptAt.Store(began)
	}
	result := h.attempt(callCtx, c)
	if result.Err == nil || result.Final {
		return result
	}
	return h.retry(retryCtx, callCtx, c, *began, result.Err)
}

// retry continues process after the first attempt has failed, and decides whether the record becomes a dead letter. An error with
// ErrBadRecord rejects the record at once. An outage never rejects it, but fails the batch after MaxAttempts (see outagePatience). Other
// errors reject it after MaxAttempts, or later if blame.Doubts grants more attempts.
func (h *handler) retry(retryCtx, callCtx context.Context, c *keyorder.Call, began time.Time, err error) keyorder.Result {
	r := c.Record
	backoff := retry.Backoff{Min: 50 * time.Millisecond, Max: time.Second}
	var doubts blame.Doubts
	var faults, outages int
	for retryCtx.Err() == nil { // Once retryCtx has ended, err may be only the cancellation.
		cause := blame.Classify(err, r)
		switch cause {
		case blame.Marked:
			return h.reject(r, err, faults+outages+1)
		case blame.Outage:
			outages++
			if outages == h.cfg.MaxAttempts {
				h.stuckInOutage.Add(1)
				defer h.stuckInOutage.Add(-1)
			}
			if outages >= h.cfg.MaxAttempts && (c.IsAlone() || time.Since(*h.firstAttemptAt.Load()) >= outagePatience) {
				return keyorder.Result{Err: blame.AtRecord(r, h.recordError(r, err)), Final: true}
			}
		default:
			faults++
			doubtful := cause == blame.Doubtful && doubts.TryAgain(r)
			if faults >= h.cfg.MaxAttempts && !doubtful {
				return h.reject(r, err, faults+outages)
			}
		}
		h.p.loop.Retrying(began, err)
		h.noteProgress(c)
		c.Backoff(retryCtx, backoff.Next(), cause == blame.Outage || cause == blame.Doubtful)
		if retryCtx.Err() != nil {
			break
		}
		h.noteProgress(c)
		began = time.Now()
		result := h.attempt(callCtx, c)
		if result.Err == nil || result.Final {
			return result
		}
		err = result.Err
	}
	return keyorder.Result{Err: context.Cause(retryCtx), Final: true}
}

// noteProgress tells the watchdog of a retry, unless that could hide an earlier call that hangs.
func (h *handler) noteProgress(c *keyorder.Call) {
	if c.IsEarliest() {
		h.p.Tenure().Progress()
	}
}

// mayContinue reports whether ctx is still valid, which keeps a process that was frozen from starting more records. To detect a freeze,
// ctx.Err makes a system call. That is too slow for every record, so mayContinue calls it at most once a millisecond.
func (h *handler) mayContinue(ctx context.Context) bool {
	if last := h.ctxCheckedAt.Load(); last != nil && time.Since(*last) < time.Millisecond {
		return !wake.IsClosed(ctx.Done())
	}
	defer h.ctxCheckedAt.Store(new(time.Now()))
	return ctx.Err() == nil
}

// callback is Handle or OnTimer.
type callback func(context.Context, *kgo.Record) ([]*kgo.Record, error)

// call passes handle a copy, so that a retry or a dead letter has the original. It copies the output too, because hooks and the
// commit change records, and Handle may return one record several times.
func (h *handler) call(ctx context.Context, handle callback, r *kgo.Record) (result keyorder.Result) {
	if r.Context != nil {
		ctx = ctxutil.WithValues(ctx, r.Context)
	}
	input := h.chunks.Of(r, fetch.RecordMemory(r))
	input.Context = ctx // kotel derives the context of a processing span from it.
	result.Err = usercode.Recover(func() error {
		output, err := handle(ctx, input)
		if err != nil {
			return err
		}
		result.Output = h.chunks.Slice(len(output))
		for i, out := range output {
			if out == nil { // The commit refuses it.
				continue
			}
			bytes := fetch.RecordMemory(out)
			out = h.chunks.Of(out, bytes)
			if out.Context == nil {
				out.Context = r.Context
			}
			result.Output[i] = out
			result.Bytes += bytes
		}
		return nil
	})
	return result
}

// commit commits results up to the first one that blocks the partition, whose error it returns. If a record's output is refused because
// of its content, the record becomes a dead letter. If that record has written state, later calls may have read those writes. commit then
// stops after the record and returns it, so that the later records are handled again.
func (h *handler) commit(ctx context.Context, results []keyorder.Result) (redoAfter *kgo.Record, _ error) {
	for len(results) > 0 {
		last := h.sizer.Commit(len(results), func(n int) partition.Attempt { return h.tryCommit(ctx, results[:n]) })
		switch first, err := results[0], last.Err; {
		case err == nil:
			results = results[last.Records:]
		case !last.Divisible:
			return nil, err
		case first.Err != nil:
			return nil, blame.AtRecord(first.Input, fmt.Errorf("%w; %w: %w", first.Err, blame.ErrDeadLetterRefused, err))
		case h.hasOwnTimer(first.Input):
			return nil, timersFirst{first.Input}
		case !h.isRefusedContent(err, first.Input):
			return nil, blame.AtRecord(first.Input, h.recordError(first.Input, err))
		default:
			results[0] = h.reject(first.Input, err, 1)
			if len(first.Writes) > 0 {
				redoAfter = first.Input
				results = results[:1]
			}
		}
	}
	return redoAfter, nil
}

// tryCommit commits the results that precede the first one that blocks the partition. It returns the blocking error only if no result
// precedes it.
func (h *handler) tryCommit(ctx context.Context, results []keyorder.Result) partition.Attempt {
	n, rejections, blocked := h.committable(results)
	if n == 0 {
		return partition.Attempt{Err: blocked}
	}
	verdict, err := h.write(ctx, results[:n], rejections)
	return partition.Attempt{Records: n, Err: err, Divisible: verdict == fence.NotApplied && !partition.IsBlocked(err) && mayBeAboutOneRecord(err)}
}

// committable returns how many results precede the one that blocks the partition, and the count of rejections at their end.
func (h *handler) committable(results []keyorder.Result) (n int, rejections blame.Count, blocked error) {
	rejections = h.rejections
	for i, r := range results {
		switch {
		case r.Final:
			blocked = r.Err
		case r.Err != nil:
			rejections, blocked = h.limit.AfterRejection(rejections, h.partitionName(r.Input), r.Input, r.Err)
		default:
			h.limit.AddSuccesses(1)
			rejections = h.limit.AfterSuccesses(rejections, 1)
		}
		if blocked != nil {
			return i, rejections, blocked
		}
	}
	return len(results), rejections, nil
}

func (h *handler) write(ctx context.Context, results []keyorder.Result, rejections blame.Count) (fence.Verdict, error) {
	output := make([]*kgo.Record, 0, len(results))
	hasHooks := h.link.changesOutput()
	for _, r := range results {
		for _, out := range r.Output {
			if out != nil && hasHooks { // After a refusal, a hook must not change it a second time.
				out = recordcopy.Of(out)
			}
			output = append(output, out)
		}
	}
	h.p.mu.Lock()
	h.p.rejections = rejections
	h.p.mu.Unlock()
	verdict, err := h.commitOutput(ctx, results, output)
	if err != nil {
		return verdict, err
	}
	h.rejections = rejections
	for _, r := range results {
		if r.Err != nil {
			h.reportDeadLetter(r)
		}
	}
	return verdict, nil
}

// mayBeAboutOneRecord reports whether a single record may have caused a write's error, so that a write of fewer records could succeed.
func mayBeAboutOneRecord(err error) bool {
	return errors.Is(err, ownership.ErrInvalid) || errors.Is(err, usercode.ErrPanicked) || errors.Is(err, kerr.CorruptMessage) ||
		errors.Is(err, txn.ErrTimeout) || txnclient.Classify(err) == txnclient.Rejected
}

// isRefusedContent reports whether an input's output would be refused again, whatever an operator does. A missing topic, partition or
// ACL would fail good records too, and so would a size limit that has been lowered. A timestamp is at fault only if the topic
// already refused it when the input was written.
func (h *handler) isRefusedContent(err error, input *kgo.Record) bool {
	switch {
	case errors.Is(err, ownership.ErrRecoverable):
		return false
	case errors.Is(err, kerr.InvalidTimestamp):
		expired, known := txnclient.TimestampExpiry(err)
		return known && expired.Before(h.batchBegan) && h.p.wasWrittenAfter(input, expired)
	case errors.Is(err, usercode.ErrPanicked): // In a hook or the partitioner.
		return blame.Classify(err, nil) != blame.Outage
	}
	return txn.IsInvalidRecord(err) || blame.ClassifyWrite(err, nil) != blame.Outage
}
