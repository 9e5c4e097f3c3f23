package kafka

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
)

// Writer writes into Kafka under one tenure. A [Fence] gives it out when it has taken
// the slot's transactional id over.
//
// It is for many goroutines at once: what they write at the same time goes into one
// transaction. A writer that is alone does not wait for others.
type Writer struct {
	f      *Fence
	g      standing
	stamp  fence.Stamp
	tenure *ownership.Tenure
	txnID  string
	where  string // for errors

	mu           sync.Mutex
	partitioners map[string]kgo.TopicPartitioner
	queue        []*txnCall         // not sent yet, in order
	entrants     []*txnEntrant      // that wait for room, in order
	rows         int                // of what is queued or under way
	bytes        int                // of that
	interest     int                // callers that wait for something
	sending      bool               // there is a sender
	cancel       context.CancelFunc // of what the sender does
	cause        error              // of the trouble that it has with it
	broken       error              // why the writer is of no use any more
	want         int                // calls that are worth waiting for
	until        time.Time          // no longer than this
	nudge        chan struct{}      // holds one: there may be enough

	// The sender's.
	producer  *producer
	pending   *txn // whose outcome is unknown
	maybeOpen bool
}

func newWriter(f *Fence, g standing, txnID string) *Writer {
	return &Writer{
		f: f, g: g, stamp: fence.StampOf(g.tenure()), tenure: g.tenure(), txnID: txnID, where: "transactional id " + txnID,
		nudge: make(chan struct{}, 1), partitioners: map[string]kgo.TopicPartitioner{},
	}
}

// Stamp returns the stamp that the writer writes under.
func (w *Writer) Stamp() fence.Stamp { return w.stamp }

// Write appends the records, all or none, if the tenure is held and nobody has taken
// the slot over. Readers of what is committed see them in the order of the calls, from
// a moment after Write has returned on; who takes over sees all of them.
//
// Calls that come at the same time share a transaction. Each caller has a verdict of
// its own, and none is refused because of another's records. The records must not be
// changed until the verdict is known, and come back with Partition, Offset and
// Timestamp set when it is Accepted.
//
// The error is nil if and only if the verdict is Accepted. Stale comes with a
// *[fence.StaleError]: the brokers refused, and the tenure is over; stop. NotApplied
// says that nothing can be read of the records, and nothing ever will: with
// [ownership.ErrInvalid], an [ownership.NotHeldError], [ErrFenced], the end of ctx
// before anything was sent, or an error of a broker, which names what to do. Unknown,
// an [ownership.ErrUnknown], says that ctx ended before the outcome was known.
// [Writer.Settle] finds out; no later write is sent before that is known. A write is
// never a Duplicate: what is sent again is a write of its own. Where ctx ends with the
// tenure, a write that was sent is waited for, for Timing.RequestTimeout.
//
// Where writes come faster than brokers take them, calls wait for room in the queue
// ([MaxQueuedRecords], [MaxQueuedBytes]), in order, until ctx ends.
func (w *Writer) Write(ctx context.Context, records ...*kgo.Record) (fence.Verdict, error) {
	return w.tell(w.write(ctx, records, nil))
}

// write appends records together with an offset of the slot, if that is not nil: one of the
// two, at least.
func (w *Writer) write(ctx context.Context, records []*kgo.Record, at *offsetMark) (fence.Verdict, error) {
	if ctx == nil {
		return fence.NotApplied, errNilContext
	}
	if err := w.refusal(); err != nil {
		return brokenVerdict(err), err
	}
	if err := w.held(); err != nil {
		return fence.NotApplied, err // without a look at the brokers
	}
	if ctx.Err() != nil {
		return fence.NotApplied, endOf(ctx)
	}
	if len(records) > 0 || at == nil {
		if faults := w.f.checkRecords(records); len(faults) > 0 {
			return fence.NotApplied, errors.Join(faults...)
		}
	}
	return w.submitWithRetry(ctx, records, at)
}

// newCall chooses the partition of each record, using metadata that is at most maxAge old.
func (w *Writer) newCall(ctx context.Context, records []*kgo.Record, at *offsetMark, maxAge time.Duration) (*txnCall, error) {
	c := &txnCall{records: records, mark: at, done: make(chan struct{})}
	now := time.Now()
	var faults []error
	leaders := map[string][]int32{}
	for _, r := range records {
		c.bytes += recordSize(r)
		if _, seen := leaders[r.Topic]; seen || len(faults) >= maxFaults {
			continue
		}
		var err error
		if leaders[r.Topic], err = w.f.topics.leaders(ctx, r.Topic, maxAge); errors.Is(err, ownership.ErrInvalid) || meaningOfError(err) == refused {
			faults = append(faults, err)
		} else if err != nil {
			return nil, outageError{err}
		}
	}
	if len(faults) > 0 {
		return nil, errors.Join(faults...)
	}
	c.partitions = make([]int32, len(records))
	w.mu.Lock()
	defer w.mu.Unlock()
	for i, r := range records {
		if r.Timestamp.IsZero() {
			r.Timestamp = now
		}
		r.Timestamp = time.UnixMilli(r.Timestamp.UnixMilli())
		p := w.partitioners[r.Topic]
		if p == nil {
			p = w.f.cfg.Partitioner.ForTopic(r.Topic)
			w.partitioners[r.Topic] = p
		}
		n := len(leaders[r.Topic])
		var at int
		if by, ok := p.(kgo.TopicBackupPartitioner); ok { // its Partition panics
			at = by.PartitionByBackup(r, n, &noBackup{left: n})
		} else {
			at = p.Partition(r, n)
		}
		if at < 0 || at >= n {
			if faults = append(faults, ownership.Invalid(fmt.Sprintf("records[%d].Partition", i), at, fmt.Sprintf("must be from 0 to %d in topic %.60s", n-1, r.Topic), "choose another, or another FenceConfig.Partitioner")); len(faults) >= maxFaults {
				break
			}
			continue
		}
		if leaders[r.Topic][at] < 0 { // Wait outside the queue, so that other writes go on.
			return nil, outageError{fmt.Errorf("%s: %w", slotName(r.Topic, int32(at)), kerr.LeaderNotAvailable)}
		}
		c.partitions[i] = int32(at)
	}
	return c, errors.Join(faults...)
}

// noBackup tells partitioners that look at what waits for each partition that nothing does.
type noBackup struct{ left int }

func (b *noBackup) Rem() int { return b.left }

func (b *noBackup) Next() (partition int, waiting int64) {
	b.left--
	return b.left, 0
}

// Settle returns the verdict of a write whose verdict was Unknown, by the error that
// came with it. If it is not known yet it is found out, which ends with ctx: the
// brokers are told again to end the transaction, by commit while the tenure is held
// and by abort once it is not, and where that tells nothing the log is read. What is
// unknown for good, for the log is gone or may not be read, stays so.
func (w *Writer) Settle(ctx context.Context, err error) (fence.Verdict, error) {
	var u *txnUnsettled
	if ctx == nil || !errors.As(err, &u) || u.w != w {
		return fence.Unknown, fmt.Errorf("%w: %w", ownership.ErrUnknown, ownership.Invalid("error", fmt.Sprintf("%.200v", err),
			"must be one that this writer gave along with Unknown", "there is nothing to settle otherwise"))
	}
	w.mu.Lock()
	if u.call.state != over {
		u.call.waiters++
		w.interest++
		w.start()
	}
	w.mu.Unlock()
	return w.tell(w.await(ctx, context.Background(), u.call))
}

// txnUnsettled is the error of a caller who does not know the verdict.
type txnUnsettled struct {
	w    *Writer
	call *txnCall
	err  error
}

func (e *txnUnsettled) Error() string { return e.err.Error() }
func (e *txnUnsettled) Unwrap() error { return e.err }

// tell completes an error, and lets the hooks know.
func (w *Writer) tell(v fence.Verdict, err error) (fence.Verdict, error) {
	if err != nil {
		err = fmt.Errorf("writing as %s: %w", w.where, err)
	}
	w.f.report(w.stamp, v, err)
	return v, err
}

// held is the look at the clock before anything is sent.
func (w *Writer) held() error { return w.tenure.CanCommit() }

// leftOpen reports whether a transaction may be open that nobody is ending. What is the
// sender's is read here when there is none.
func (w *Writer) leftOpen() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return !w.sending && (w.pending != nil || w.maybeOpen)
}

// refusal says why the writer is of no use any more.
func (w *Writer) refusal() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.broken
}

func (w *Writer) setBroken(err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.broken == nil {
		w.broken = err
	}
}

// replace ends a writer whose transactional id is taken over by this very process. A
// transaction that it has under way is ended by that, or was before; it finds out.
func (w *Writer) replace() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.broken == nil {
		w.broken = errReplaced
	}
	for _, c := range append([]*txnCall(nil), w.queue...) {
		w.drop(c, errReplaced)
	}
}

func brokenVerdict(err error) fence.Verdict {
	if errors.Is(err, fence.ErrStale) {
		return fence.Stale
	}
	return fence.NotApplied
}

// trouble notes what the sender has to do with, for callers that leave.
func (w *Writer) trouble(err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.cause = err
}

// unknownOutcome is the error of an outcome that was not found out in time.
func unknownOutcome(cause, ended error) error {
	if cause == nil {
		return fmt.Errorf("%w: %w", ownership.ErrUnknown, ended)
	}
	return fmt.Errorf("%w: %w: %w", ownership.ErrUnknown, ended, cause)
}
