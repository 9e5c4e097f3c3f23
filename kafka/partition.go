package kafka

import (
	"context"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/kafka/internal/worker"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
)

// Partition is one Kafka partition under one tenure. Next, Poll and StartAtEpoch are for the goroutine of Work. The other
// methods are safe for concurrent use.
//
// With WorkerConfig.CoPartitioned, it is the same partition of all topics. Next returns the records of all of them, and the methods that
// describe one topic describe the first by name.
type Partition worker.Partition

func (p *Partition) engine() *worker.Partition { return (*worker.Partition)(p) }

// Batch is the result of [Partition.Poll].
type Batch struct {
	// Records are in offset order. There are none if only Next or Partitions has changed.
	Records []*kgo.Record
	// Next is the offset to resume at once Records are processed. It is past the transaction markers and aborted records
	// that follow them. It is -1 while nothing has been read and no offset was committed or given to StartAtEpoch.
	Next int64
	// Gap reports that the batch does not continue the previous one, because the log was truncated or records expired.
	// Offsets that transactions or compaction leave unused are not a gap.
	Gap bool
	// Partitions is the topic's partition count, which the worker refreshes every few seconds.
	Partitions int
	// Epoch is the leader epoch to store with Next, for [Partition.Verify]. It is -1 if it is unknown.
	Epoch int32
}

// Tenure returns the partition's tenure. Pass its token with every effect outside Kafka (package fence).
func (p *Partition) Tenure() *ownership.Tenure { return p.engine().Tenure() }

// Topic returns the topic's name.
func (p *Partition) Topic() string { return p.engine().Topic() }

// TopicID returns the id of the topic that this call of Work reads. If the topic is recreated, Next and Poll fail before
// they return a record of the new one.
func (p *Partition) TopicID() [16]byte { return p.engine().TopicID() }

// ID returns the partition's number.
func (p *Partition) ID() int32 { return p.engine().ID() }

// Start returns the group's committed offset at the start of this call of Work, or -1 if there was none.
func (p *Partition) Start() int64 { return p.engine().Start() }

// StartEpoch returns the leader epoch that was committed with [Partition.Start]. It is -1 if there was none, or unless a worker
// committed the offset on this cluster.
func (p *Partition) StartEpoch() int32 { return p.engine().StartEpoch() }

// Writer returns the fenced producer that [Partition.CommitWith] uses, for writes that commit no offset. It is nil
// without WorkerConfig.Transactions.
func (p *Partition) Writer() *Writer {
	w, _ := p.engine().PublicWriter().(*Writer)
	return w
}

// Next waits for records and returns at least one and at most WorkerConfig.MaxBatch, in order. The caller may keep them. Calling
// Next counts as progress for the watchdog. The group's lag reaches 0 even after transaction markers and aborted records.
//
// Next fails when ctx ends, the tenure is not held, the topic was deleted or recreated, or fetching failed permanently.
// Work should then return the error.
//
// Prefer [Partition.Poll] for work that stores its own offset, because Next does not show a gap in the log.
func (p *Partition) Next(ctx context.Context) ([]*kgo.Record, error) { return p.engine().Next(ctx) }

// Poll is [Partition.Next] for work that stores its own offset. It also returns, without records, when the position has
// passed transaction markers or aborted records, and when partitions were added. It commits nothing.
func (p *Partition) Poll(ctx context.Context) (Batch, error) {
	batch, err := p.engine().Poll(ctx)
	return Batch(batch), err
}

// StartAtEpoch seeks to the first record at or after a result of [Partition.Verify], for work that stores its own offset. The epoch
// lets the fetch detect a later truncation. The seek is refused once this call of Work has received records.
func (p *Partition) StartAtEpoch(ctx context.Context, at kgo.EpochOffset) error {
	return p.engine().StartAtEpoch(ctx, at)
}

// Log describes a partition's log.
type Log struct {
	// TopicID changes when the topic is recreated. Offsets are meaningful only within one id.
	TopicID [16]byte
	// Partitions is the topic's partition count.
	Partitions int
	// Start is the log start offset.
	Start int64
	// End is the offset after the last record (the high watermark).
	End int64
}

// Log asks the brokers for the current state of the partition's log, so that work can validate an offset that it stored
// itself. Transient errors are retried until ctx ends.
func (p *Partition) Log(ctx context.Context) (Log, error) {
	log, err := p.engine().Log(ctx)
	return Log(log), err
}

// Verify checks a position that work has stored against the log, and returns where to continue with
// [Partition.StartAtEpoch]. A lower offset means that the log was truncated there, even if it has grown back since. The
// returned epoch is one that the brokers confirm for the offset, or -1. Transient errors are retried until ctx ends.
//
// The last element of read is the position: a Batch.Next and its Batch.Epoch, or epoch -1. Earlier elements are optional,
// and locate a truncation that removed a whole epoch. All records between two elements must have had the epoch of the
// later one.
func (p *Partition) Verify(ctx context.Context, read ...kgo.EpochOffset) (kgo.EpochOffset, error) {
	return p.engine().Verify(ctx, read...)
}

// Commit commits the position after the record, if the tenure is held or draining. The verdicts are those of [Writer.Write]. After
// Unknown it is safe to repeat the call.
//
// Commit never lowers the offset: a record before the committed offset is Accepted and changes nothing. With
// WorkerConfig.Transactions, Commit is [Partition.CommitWith] without records. Otherwise a broker can process a timed-out
// request late, and records are then delivered again.
func (p *Partition) Commit(ctx context.Context, through *kgo.Record) (fence.Verdict, error) {
	return p.engine().Commit(ctx, through)
}

// CommitOffset is [Partition.Commit] for work that stores its own offset and keeps the group's offset current for lag
// monitoring. next is a Batch.Next, or the offset given to [Partition.StartAtEpoch]. It may be below the committed offset.
func (p *Partition) CommitOffset(ctx context.Context, next int64) (fence.Verdict, error) {
	return p.engine().CommitOffset(ctx, next)
}

// CommitWith produces records and commits the position after through in one transaction, so read_committed consumers see
// the output exactly once. The records are optional. It requires WorkerConfig.Transactions. The verdicts are those of
// [Writer.Write]; resolve Unknown with the Settle method of [Partition.Writer].
//
// Like [Partition.Commit], it never lowers the offset; the records are written in any case. A record of the last batch can
// be both through and, with another Topic, one of the records.
//
// With WorkerConfig.CoPartitioned, it commits the records of all topics that Next returned before through. With WorkerConfig.StateTopic,
// it also commits all writes to the [State] so far, so through must be the last record that has changed it.
//
// If through is nil, the offsets stay where they are, as a periodic clean-up needs. Pass a record of an earlier batch unchanged.
//
// Partitions share transactions, so an unavailable output partition can delay the others. Output can become readable after the
// next owner has started, so never restore state from it.
func (p *Partition) CommitWith(ctx context.Context, through *kgo.Record, records ...*kgo.Record) (fence.Verdict, error) {
	return p.engine().CommitWith(ctx, through, records...)
}
