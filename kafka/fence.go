package kafka

import (
	"context"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/adapter/ctxutil"
	"github.com/tenure-go/tenure/internal/fencing/writeguard"
	"github.com/tenure-go/tenure/kafka/internal/txn"
	"github.com/tenure-go/tenure/ownership"
)

// FenceConfig configures a [Fence]. The zero value is valid.
type FenceConfig struct {
	// TransactionTimeout is when the coordinator aborts an abandoned transaction. read_committed consumers block until then, or until
	// a new owner takes over. A commit must finish in three quarters of it. It must be whole milliseconds, from 1 s to the brokers'
	// transaction.max.timeout.ms, and below their transactional.id.expiration.ms. Default: Timing.TTL but at least 1 s, and four times
	// that while the brokers answer slowly. It is 5 minutes for a transaction that the brokers' quota or a slow link would delay for
	// more than a few seconds.
	TransactionTimeout time.Duration
	// MaxBatchBytes limits one uncompressed record batch, and therefore one record. For a larger record, raise the topic's
	// max.message.bytes too. Handle's input is rejected if its output or state exceeds the limit. From 1,024 to 1 GiB. Default:
	// 1,000,012, just below the brokers' default, or the client option kgo.ProducerBatchMaxBytes or kgo.ProducerBatchMaxBytesFn if
	// that is more.
	MaxBatchBytes int
	// Compression lists codecs in order of preference. Default: the client option kgo.ProducerBatchCompression or
	// kgo.WithCompressor, or else none. With WorkerConfig.Handle it is kgo's default, snappy.
	Compression []kgo.CompressionCodec
	// Partitioner chooses each record's partition. Default: the client option kgo.RecordPartitioner, or else
	// kgo.StickyKeyPartitioner(nil), which hashes keys like the Java client. kgo.ManualPartitioner() uses Record.Partition.
	// One Ownership or Worker never calls it concurrently.
	Partitioner kgo.Partitioner
}

// Fence writes to Kafka under the tenures of one [Ownership], so that a former owner's writes have no
// effect.
//
// In the queue mode, each name has the transactional id Group + "/" + name. Otherwise each slot has one, such as
// "payments/orders/7"; names that share a slot share the id, and their transactions run one at a time.
//
// A Fence runs up to 64 transactions at once. It is safe for concurrent use.
type Fence struct {
	own *Ownership
	txn *txn.Fence
}

// NewFence connects to the brokers with the options of own. ctx bounds only the connection. Close the Fence after own, so that
// work can commit while it drains. Missing ACLs are reported to OnTrouble.
//
// Prefer [Open], unless you need to change the settings of [FenceConfig].
func NewFence(ctx context.Context, own *Ownership, cfg FenceConfig) (*Fence, error) {
	if ctx == nil || !own.isOpen() {
		return nil, fmt.Errorf("kafka.NewFence: %w", ownership.Invalid("ctx or own", "nil", "must not be nil", "open an Ownership with New"))
	}
	f, err := own.newFence(ctx, cfg)
	if err != nil {
		return nil, fmt.Errorf("kafka.NewFence: %w", err)
	}
	f.checkACLs(ctx, own.cfg)
	return f, nil
}

func (o *Ownership) newFence(ctx context.Context, cfg FenceConfig) (*Fence, error) {
	group := o.cfg.txnGroup()
	group.Producers = &o.producers
	group.Claims = o.member.Log
	var f *txn.Fence
	err := outlast(ctx, o.cfg, o.opts, func() (err error) {
		f, err = txn.Open(ctx, group, txn.Config(cfg), o.opts...)
		return err
	})
	if err != nil {
		return nil, explainStart(err, o.opts)
	}
	f.Client().History = &o.history
	o.member.configure(f.Client())
	return &Fence{own: o, txn: f}, nil
}

func (c Config) txnGroup() txn.Group {
	return txn.Group{
		Name: c.Group, ClaimsTopic: c.ClaimsTopic, SlotsTopic: c.slotsTopic(), Timing: c.Timing, Hooks: c.Hooks,
		Checkpoints: c.checkpointsTopic(),
	}
}

// TakeOver fences the resource's earlier owners, ends their open transaction and returns a Writer. Read
// the state that writes depend on only afterwards, with kgo.ReadCommitted(): until then an earlier owner
// can still commit.
//
// The tenure must come from the Fence's Ownership. A second call for a resource replaces its earlier
// Writer. Writers of other resources keep working. TakeOver returns an error as soon as [ownership.Tenure.CanCommit] does.
func (f *Fence) TakeOver(ctx context.Context, t *ownership.Tenure) (*Writer, error) {
	if ctx == nil || t == nil {
		return nil, ownership.Invalid("ctx or tenure", "nil", "must not be nil", "pass the tenure that Acquire returned")
	}
	takeOver := f.own.member.takeOverOf(f.txn, t)
	if takeOver == nil {
		if err := t.Err(); err != nil {
			return nil, fmt.Errorf("taking over the transactional id of %s: %w", t.Resource(), err)
		}
		return nil, ownership.Invalid("tenure", t.Resource(), "must come from the Ownership passed to NewFence", "pass the tenure that its Acquire returned")
	}
	// Check before and after: a process that was paused in between must not get a Writer.
	if err := t.CanCommit(); err != nil {
		return nil, err
	}
	// Stop retrying when the tenure is Suspect. Another process may own the resource by then, and InitProducerID would fence it.
	ctx, stop := ctxutil.CancelWith(ctx, t.CommitContext())
	defer stop()
	w, err := takeOver(ctx)
	if err != nil {
		return nil, writeguard.ReportFailure(ctx, err)
	}
	if err := t.CanCommit(); err != nil {
		return nil, err
	}
	return &Writer{txn: w}, nil
}

// Close stops all Writers. Calls in progress return at once, with Unknown if their transaction may commit.
// The next owner or the transaction timeout ends any open transaction.
func (f *Fence) Close() {
	if f == nil || f.txn == nil {
		return // NewFence failed.
	}
	f.txn.Close()
}
