package txn

import (
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/base/usercode"
)

// A user's partitioner gets what kgo promises it:
//
//  1. Each topic has one TopicPartitioner, which all Writers of the Fence share.
//  2. The partitioner needs no lock of its own. Producers.partitioning covers all topics and Fences, because kgo's partitioners use one
//     hasher for all of them.
//  3. OnNewBatch is called before the first record, before the first record after a transaction was sent, and before a record that would
//     overfill a batch.
//  4. A TopicBackupPartitioner sees how many records it has placed since a transaction was sent.
//  5. A record that requires no consistency avoids the partitions without a leader; see Writer.partition.
//
// The partitioner runs only in the goroutine of the write's caller. If it panics, the write returns an error. Without a user's
// partitioner, each Writer has its own default one, and waits for no other Writer.

var defaultPartitioner = kgo.StickyKeyPartitioner(nil)

// partitionerOf returns the partitioner of a topic. If the user has set a partitioner, the caller holds producers.partitioning.
func (f *Fence) partitionerOf(topic string) kgo.TopicPartitioner {
	f.outputTopics.Store(topic, true)
	if f.cfg.Partitioner == nil {
		return defaultPartitioner.ForTopic(topic)
	}
	if f.partitioners[topic] == nil {
		f.partitioners[topic] = &userPartitioner{source: f.cfg.Partitioner, topic: topic, maxBatchBytes: f.cfg.MaxBatchBytes}
	}
	if f.isDeadLetterTopic(topic) {
		return deadLetterPartitioner{f.partitioners[topic], defaultPartitioner.ForTopic(topic)}
	}
	return f.partitioners[topic]
}

// userPartitioner wraps the user's partitioner for one topic. It calls OnNewBatch (rule 3), and counts the records of each partition for
// a TopicBackupPartitioner (rule 4).
type userPartitioner struct {
	source        kgo.Partitioner
	topic         string
	maxBatchBytes int
	begun         atomic.Bool // No transaction was sent since beginBatch.

	wrapped    kgo.TopicPartitioner
	byBackup   kgo.TopicBackupPartitioner // The same as wrapped if that implements the interface, or else nil.
	batchBytes int                        // Of the keys and values since beginBatch.
	backup     backup
}

// OnNewBatch only sets a flag, and so needs no lock. The next call of Partition calls the user's OnNewBatch.
func (p *userPartitioner) OnNewBatch() { p.begun.Store(false) }

func (p *userPartitioner) create() {
	if p.wrapped == nil {
		p.wrapped = p.source.ForTopic(p.topic)
		p.byBackup, _ = p.wrapped.(kgo.TopicBackupPartitioner)
	}
}

func (p *userPartitioner) RequiresConsistency(r *kgo.Record) bool {
	p.create()
	return p.wrapped.RequiresConsistency(r)
}

func (p *userPartitioner) Partition(r *kgo.Record, n int) int {
	p.batchBytes += len(r.Key) + len(r.Value)
	if p.batchBytes > p.maxBatchBytes || !p.begun.Load() {
		p.beginBatch(r)
	}
	if p.byBackup != nil { // Its Partition method may panic.
		return p.partitionByBackup(r, n)
	}
	return p.wrapped.Partition(r, n)
}

func (p *userPartitioner) beginBatch(first *kgo.Record) {
	p.create()
	p.batchBytes = len(first.Key) + len(first.Value)
	if !p.begun.Swap(true) {
		clear(p.backup.records)
	}
	if sticky, ok := p.wrapped.(kgo.TopicPartitionerOnNewBatch); ok {
		sticky.OnNewBatch()
	}
}

func (p *userPartitioner) partitionByBackup(r *kgo.Record, n int) int {
	if n > len(p.backup.records) {
		p.backup.records = make([]int64, n)
	}
	p.backup.left = n
	at := p.byBackup.PartitionByBackup(r, n, &p.backup)
	if at >= 0 && at < n {
		p.backup.records[at]++
	}
	return at
}

// backup is a kgo.TopicBackupIter.
type backup struct {
	records []int64 // By partition.
	left    int
}

func (b *backup) Rem() int { return b.left }

func (b *backup) Next() (partition int, records int64) {
	b.left--
	return b.left, b.records[b.left]
}

// deadLetterPartitioner uses the fallback if the user's partitioner panics or returns an invalid partition. The user's partitioner may
// have been written only for the topics and keys of the normal output.
type deadLetterPartitioner struct {
	*userPartitioner
	fallback kgo.TopicPartitioner
}

func (p deadLetterPartitioner) RequiresConsistency(r *kgo.Record) bool {
	required := p.fallback.RequiresConsistency(r)
	_ = usercode.Recover(func() error {
		required = p.userPartitioner.RequiresConsistency(r)
		return nil
	})
	return required
}

func (p deadLetterPartitioner) Partition(r *kgo.Record, n int) (at int) {
	err := usercode.Recover(func() error {
		at = p.userPartitioner.Partition(r, n)
		return nil
	})
	if err != nil || at < 0 || at >= n {
		return p.fallback.Partition(r, n)
	}
	return at
}
