package kafka

import (
	"context"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/kafka/internal/txn"
	"github.com/tenure-go/tenure/ownership/fence"
)

// Writer writes to Kafka under one tenure; see [Fence.TakeOver]. It is safe for concurrent use. Concurrent writes share a
// transaction.
type Writer struct{ txn *txn.Writer }

// Limits of a [Writer]'s queue, including the transaction in flight. Further calls wait in order until
// their context ends. A single larger write is admitted alone.
const (
	MaxQueuedRecords = txn.MaxQueuedRecords // 40,000
	MaxQueuedBytes   = txn.MaxQueuedBytes   // 8 MiB
)

// Stamp returns the resource and token of the Writer's tenure.
func (w *Writer) Stamp() fence.Stamp { return w.txn.Stamp() }

// Write appends records atomically if the tenure is held or draining. read_committed consumers see them
// once all earlier transactions in their partitions have ended, which can be after the next owner's TakeOver. To tell
// that owner where to resume, use [Writer.WriteCheckpoint]. Do not modify the records
// until the verdict is known; Accepted sets their Partition, Offset and Timestamp. A record without a Timestamp gets the
// time of the attempt that commits it. One caller's invalid records never fail another's write.
//
// The error is nil only for Accepted. The other verdicts are:
//
//   - Stale, with a *[fence.StaleError]: the brokers refused the write and the tenure is over.
//   - NotApplied: the records will never be visible. The error is [ownership.ErrInvalid], an
//     [ownership.NotHeldError], [ErrFenced], the context's error or a broker's refusal. It also matches
//     [ownership.ErrRecoverable] if a new takeover or an operator's repair can let the same write succeed.
//   - Unknown, with [ownership.ErrUnknown]: ctx ended first. [Writer.Settle] finds the outcome, and no
//     later write is sent until it is known.
//
// A write that provably was not applied is retried while ctx and the tenure last. If ctx ends because the
// tenure did, a write in flight is awaited for Timing.RequestTimeout. Write never returns Duplicate.
//
// [FenceConfig] and [MaxQueuedRecords] have the limits.
func (w *Writer) Write(ctx context.Context, records ...*kgo.Record) (fence.Verdict, error) {
	return w.txn.Write(ctx, records...)
}

// Settle takes the error of an Unknown write and waits for its verdict until ctx ends. The transaction is
// committed if the tenure is still held, and aborted otherwise, unless it has already ended. The verdict
// stays Unknown if only the output topic could show the outcome and its records are gone or unreadable.
func (w *Writer) Settle(ctx context.Context, err error) (fence.Verdict, error) {
	return w.txn.Settle(ctx, err)
}
