package txn

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/adapter/ctxutil"
	"github.com/tenure-go/tenure/internal/adapter/hookutil"
	"github.com/tenure-go/tenure/internal/base/storewatch"
	"github.com/tenure-go/tenure/internal/fencing/groupcommit"
	"github.com/tenure-go/tenure/internal/fencing/writeguard"
	"github.com/tenure-go/tenure/kafka/internal/mode"
	"github.com/tenure-go/tenure/kafka/internal/txnclient"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
)

// Writer writes under one tenure. kafka.Writer documents its methods and verdicts.
type Writer struct {
	f      *Fence
	g      mode.Grant
	stamp  fence.Stamp
	outage hookutil.Retries
	server *storewatch.Server // The Fence's until the takeover has succeeded.
	tenure *ownership.Tenure
	txnID  string
	label  string // Names the Writer in errors.

	producer *producer
	queue    *groupcommit.Queue[write]
	waiting  atomic.Int32 // The calls in the queue.
	noted    atomic.Bool  // This Writer has noted its checkpoint in the claims log.

	mu           sync.Mutex
	partitioners map[string]kgo.TopicPartitioner

	// Owned by the queue's sender.
	pending       *part // Calls whose verdicts wait for the outcome of their transaction.
	pendingShared error // If that transaction is shared, the error to pass to the shared queue's Settle.
	isolation     isolation
	maybeOpen     bool // The last abort may not have completed.
}

// The limits of a Writer's queue, including the transaction in flight.
const (
	MaxQueuedRecords = 40_000
	MaxQueuedBytes   = 8 << 20
)

// maxTransaction limits how many writes share a transaction. Larger ones add latency but no throughput.
var maxTransaction = groupcommit.Size{Rows: 10_000, Bytes: 2 << 20}

type writeCall = groupcommit.Call[write]

// write is the payload of one call.
type write struct {
	records    []*kgo.Record
	internal   int                        // How many records at the end are Tenure's own. They keep their Partition.
	partitions []txnclient.TopicPartition // One for each record.
	offset     *txnclient.Commit          // Optional.
	began      time.Time
	caller     context.Context
	period     context.Context // The tenure's CommitContext when the call began.

	// Guarded by the queue's lock.
	left         bool  // The caller stopped waiting.
	withdrawable error // If set, a caller that leaves gets NotApplied with this cause.
}

func newWriter(f *Fence, g mode.Grant, txnID string) *Writer {
	w := &Writer{
		f: f, g: g, stamp: fence.StampOf(g.Tenure()), tenure: g.Tenure(), txnID: txnID, label: "transactional id " + txnID,
		partitioners: map[string]kgo.TopicPartitioner{}, server: &f.takeovers,
	}
	w.queue = groupcommit.New(groupcommit.Config[write]{
		MaxQueued: groupcommit.Size{Rows: MaxQueuedRecords, Bytes: MaxQueuedBytes}, MaxBatch: maxTransaction,
		Tenure: w.tenure, Lifetime: f.running, Grace: f.client.Timeout, Spawn: f.spawn,
		Commit: w.commit, Resolve: w.settle, Leave: withdraw, Pending: func() bool { return w.pending != nil },
	})
	return w
}

// Stamp returns the resource and token of the Writer's tenure.
func (w *Writer) Stamp() fence.Stamp { return w.stamp }

// Write commits records, and reports the verdict.
func (w *Writer) Write(ctx context.Context, records ...*kgo.Record) (fence.Verdict, error) {
	began := time.Now()
	v, err := writeguard.Write(ctx, writeguard.Operation{}, func() (fence.Verdict, error) { return w.Commit(ctx, records, nil) })
	return w.Report(ctx, v, err, time.Since(began))
}

// Commit commits records, an offset, or both. It does not report the verdict.
//
// internal are further records of the transaction, which Tenure has made. They keep their Partition, and the user's record hooks
// do not see them.
func (w *Writer) Commit(ctx context.Context, records []*kgo.Record, at *txnclient.Commit, internal ...*kgo.Record) (fence.Verdict, error) {
	if ctx == nil {
		return fence.NotApplied, ctxutil.ErrNil
	}
	if err := cmp.Or(w.canSend(), context.Cause(ctx)); err != nil {
		return groupcommit.Unsent(err), err
	}
	defer storewatch.WatchWithoutProbe(ctx, w.server, w.label)()
	w.f.setDefaultTopic(records)
	return w.f.recordHooks.around(ctx, records, func() (fence.Verdict, error) {
		if len(records) > 0 || at == nil && len(internal) == 0 {
			if errs := w.f.checkRecords(records); len(errs) > 0 {
				return fence.NotApplied, errors.Join(errs...)
			}
		}
		if err := w.f.checkInternal(internal); err != nil {
			return fence.NotApplied, err
		}
		return w.submitWithRetry(ctx, write{records: append(slices.Clip(records), internal...), internal: len(internal), offset: at})
	})
}

// Settle takes the error of an Unknown write and waits for its verdict until ctx ends.
func (w *Writer) Settle(ctx context.Context, err error) (fence.Verdict, error) {
	if ctx == nil {
		return fence.Unknown, fmt.Errorf("%w: %w", ownership.ErrUnknown, ctxutil.ErrNil)
	}
	defer storewatch.WatchWithoutProbe(ctx, w.server, w.label)()
	v, settled := w.queue.Settle(ctx, err)
	writeguard.ReportSettled(ctx, settled)
	return w.Report(ctx, v, writeguard.Settled(err, v, settled), 0)
}

// Report adds context to an error and passes the verdict to the hooks.
func (w *Writer) Report(ctx context.Context, v fence.Verdict, err error, latency time.Duration) (fence.Verdict, error) {
	if err != nil {
		err = fmt.Errorf("writing as %s: %w", w.label, err)
	}
	ReportVerdict(ctx, w.f.hooks, w.tenure, v, err, latency)
	return v, writeguard.ReportFailure(ctx, err)
}

// canSend returns an error if the Writer was fenced or replaced, or if its tenure cannot commit now.
func (w *Writer) canSend() error { return cmp.Or(w.queue.Err(), w.tenure.CanCommit()) }

// IsWaiting reports whether a call waits for its verdict. It takes no lock.
func (w *Writer) IsWaiting() bool { return w.waiting.Load() > 0 }

// ended reports whether w can never send again.
func (w *Writer) ended() bool { return w.queue.Err() != nil || mode.Finished(w.tenure) }

// LeftOpen reports whether a transaction may be open while no sender is running to end it.
func (w *Writer) LeftOpen() (open bool) {
	w.queue.Inspect(func(s groupcommit.Stats) {
		open = !s.Sending && (w.pending != nil && w.pendingShared == nil || w.maybeOpen)
	})
	return open
}
