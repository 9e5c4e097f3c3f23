package kafka

import (
	"context"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/drivers/compacted"
	"github.com/tenure-go/tenure/internal/drivers/kafkaname"
	"github.com/tenure-go/tenure/kafka/internal/checkpoint"
	"github.com/tenure-go/tenure/kafka/internal/kclient"
	"github.com/tenure-go/tenure/kafka/internal/txn"
	"github.com/tenure-go/tenure/ownership/fence"
)

// MaxCheckpoint limits the size of a checkpoint, in bytes.
const MaxCheckpoint = checkpoint.MaxSize // 1,024

// ErrCheckpointLost means that a resource has committed a checkpoint that its topic no longer has, for example because the topic
// was deleted. It matches [ownership.ErrRecoverable], and lasts until a new checkpoint is written. If the claims topic was deleted
// too, checkpoints are empty without an error.
var ErrCheckpointLost = txn.ErrCheckpointLost

// WriteCheckpoint is [Writer.Write] that also replaces the resource's checkpoint in the same transaction. A checkpoint is any text
// of up to [MaxCheckpoint] bytes that tells the next owner where to resume. The records are optional. Concurrent calls commit in
// any order.
//
// A position in a source must follow the order of its commits, or rows are lost. The ids of a SQL sequence do not; see
// examples/sql/outbox.
//
// Checkpoints are stored in the compacted topic Config.Group + "-checkpoints", which the first use creates. They never expire, and
// a process that reads one keeps all in memory, so use a bounded set of names.
func (w *Writer) WriteCheckpoint(ctx context.Context, checkpoint string, records ...*kgo.Record) (fence.Verdict, error) {
	return w.txn.WriteCheckpoint(ctx, checkpoint, records...)
}

// Checkpoint returns the last checkpoint that this or an earlier owner of the resource has committed, or "" if there never was
// one. It first waits for the outcome of the Writer's earlier writes, so the result also shows whether an Unknown one was applied.
//
// Each call commits a transaction and can fail like [Writer.Write], so call it once after the takeover, and never during a
// WriteCheckpoint. It waits for all earlier transactions in the checkpoints topic, including that of another resource's crashed
// owner. Outages are retried while ctx and the tenure last. A checkpoint that was mirrored from another cluster is also reported
// to OnTrouble. See also [ErrCheckpointLost].
func (w *Writer) Checkpoint(ctx context.Context) (string, error) { return w.txn.Checkpoint(ctx) }

// checkpointsTopic is kept short, because a process reads all of it for its first checkpoint.
func (c Config) checkpointsTopic() checkpoint.Config {
	topic := kafkaname.Checkpoints(c.Group)
	return checkpoint.Config{Name: topic, Ensure: func(ctx context.Context, opts []kgo.Opt) error {
		if err := kclient.CheckTopicName(`Group + "-checkpoints"`, topic); err != nil {
			return err
		}
		return ensureCompactedTopic(ctx, c, opts, topic, 1, optionalLimits(compacted.ShortLog())...)
	}}
}
