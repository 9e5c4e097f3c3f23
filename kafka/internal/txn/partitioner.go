package txn

import (
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/usercode"
)

// A user's partitioner gets what kgo promises it:
//
//  1. Each topic has one TopicPartitioner, which all Writers of the Fence share.
//  2. It needs no lock. Producers.partitioning covers all topics and Fences, because kgo's partitioners use one hasher for all of them.
//  3. OnNewBatch precedes the first record, the first after a transaction was sent, and one that would overfill a batch.
//  4. A TopicBackupPartitioner sees how many records it has placed since a transaction was sent.
//  5. A record that requires no consistency avoids the partitions without a leader; see Writer.partition.
//
// It runs only in the goroutine of a write, which gets its panic as an error. Without a user's partitioner, each Writer has its own
// default one, and waits for no other Writer.

var defaultPartitioner = kgo.StickyKeyPartitioner(nil)

// partitionerOf requires producers.partitioning if the user has set a partitioner.
func (f *Fence) partitionerOf(topic string) kgo.TopicPartitioner {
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

// userPartitioner applies rules 3 and 4 to one topic.
type userPartitioner struct {
	source        kgo.Partitioner
	topic         string
	maxBatchBytes int
	begun         atomic.Bool // No transaction was sent since beginBatch.

	plain      kgo.TopicPartitioner
	byBackup   kgo.TopicBackupPartitioner // plain, or nil.
	batchBytes int                        // Of the keys and values since beginBatch.
	backup     backup
}

// OnNewBatch needs no lock. The next record passes the event on.
func (p *userPartitioner) OnNewBatch() { p.begun.Store(false) }

func (p *userPartitioner) create() {
	if p.plain == nil {
		p.plain = p.source.ForTopic(p.topic)
		p.byBackup, _ = p.plain.(kgo.TopicBackupPartitioner)
	}
}

func (p *userPartitioner) RequiresConsistency(r *kgo.Record) bool {
	p.create()
	return p.plain.RequiresConsistency(r)
}

func (p *userPartitioner) Partition(r *kgo.Record, n int) int {
	p.batchBytes += len(r.Key) + len(r.Value)
	if p.batchBytes > p.maxBatchBytes || !p.begun.Load() {
		p.beginBatch(r)
	}
	if p.byBackup != nil { // Its Partition method may panic.
		return p.partitionByBackup(r, n)
	}
	return p.plain.Partition(r, n)
}

func (p *userPartitioner) beginBatch(first *kgo.Record) {
	p.create()
	p.batchBytes = len(first.Key) + len(first.Value)
	if !p.begun.Swap(true) {
		clear(p.backup.records)
	}
	if sticky, ok := p.plain.(kgo.TopicPartitionerOnNewBatch); ok {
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

// deadLetterPartitioner uses the fallback where the user's partitioner fails, which may expect the topic and key of an output.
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
