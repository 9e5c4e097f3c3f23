package txn

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/tenure-go/tenure/kafka/internal/txnclient"
)

// offset returns the highest offset of the calls, because concurrent calls arrive in any order. It is nil if they have none.
func (p *part) offset() (highest *txnclient.Commit) {
	for _, c := range p.calls {
		if at := c.Value.offset; at != nil && (highest == nil || highest.Offset < at.Offset) {
			highest = at
		}
	}
	return highest
}

// groupRecords returns the records of all parts, in order, in batches that fit their topics' limits. A larger record is alone.
func (tx *transaction) groupRecords(limitOf func(topic string) int) (batches []*txnclient.Batch) {
	type openBatches struct {
		topic       string
		limit       int
		byPartition map[int32]*txnclient.Batch
	}
	byTopic := map[string]openBatches{}
	var open openBatches // Of the previous record's topic.
	for _, p := range tx.parts {
		for _, c := range p.calls {
			for i, r := range c.Value.records {
				at := c.Value.partitions[i]
				if at.Topic != open.topic {
					if _, found := byTopic[at.Topic]; !found {
						byTopic[at.Topic] = openBatches{at.Topic, limitOf(at.Topic), map[int32]*txnclient.Batch{}}
					}
					open = byTopic[at.Topic]
				}
				size := txnclient.RecordSize(r)
				b := open.byPartition[at.Partition]
				if b == nil || b.Bytes+size > open.limit {
					b = txnclient.NewBatch(at)
					open.byPartition[at.Partition] = b
					batches = append(batches, b)
				}
				b.Records = append(b.Records, r)
				b.Bytes += size
			}
		}
	}
	return batches
}

func (f *Fence) batchLimit(topic string) int {
	return f.client.History.BatchLimit(topic, f.cfg.MaxBatchBytes)
}

// encode collects the offsets, and encodes the records under the producer's current epoch.
func (w *Writer) encode(tx *transaction) {
	tx.producer = w.producer.ProducerID
	inClaimsLog := &txnclient.Commit{TopicPartition: w.f.defaultCommit, Offset: tx.position, Epoch: -1}
	for _, p := range tx.parts {
		for _, at := range cmp.Or(p.offset(), inClaimsLog).WithJoined() {
			tx.offsets = append(tx.offsets, at.Raised())
		}
	}
	tx.batches = tx.groupRecords(w.f.batchLimit)
	for _, b := range tx.batches {
		sequence := w.producer.sequences[b.TopicPartition]
		w.producer.sequences[b.TopicPartition] = int32((int64(sequence) + int64(len(b.Records))) & (1<<31 - 1))
		b.Encode(tx.producer, sequence, w.f.compressor)
	}
}

// ErrTimeout is the cause of a transaction that was aborted because it took too long.
var ErrTimeout = errors.New("the transaction exceeded three quarters of FenceConfig.TransactionTimeout")

// produceWithOffset adds the batches and the offsets to the transaction, in parallel.
func (w *Writer) produceWithOffset(ctx context.Context, tx *transaction) error {
	// Leave time for EndTxn: the coordinator fences a producer whose transaction times out.
	ctx, cancel := context.WithTimeoutCause(ctx, tx.timeout*3/4, fmt.Errorf("%w = %v", ErrTimeout, tx.timeout))
	defer cancel()
	if !w.f.client.V2 {
		var err error
		if len(tx.batches) > 0 {
			err = w.retryRequest(ctx, tx, func() error {
				err := w.f.client.AddPartitions(ctx, tx.producer, txnclient.PartitionsOf(tx.batches))
				if errors.Is(err, kerr.UnknownTopicOrPartition) {
					return outageError{err} // The retry checks whether the topic still exists.
				}
				return err
			})
		}
		if err == nil {
			err = w.retryRequest(ctx, tx, func() error { return w.f.client.AddGroup(ctx, tx.producer, tx.meta) })
		}
		if err != nil {
			return err
		}
	}
	tx.writesSent = true
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	var both sync.WaitGroup
	var offsetErr error
	both.Go(func() {
		offsetErr = w.retryRequest(ctx, tx, func() error {
			deleted, err := w.f.client.TxnCommitOffsets(ctx, tx.producer, tx.meta, tx.offsets)
			if len(deleted) > 0 && deleted[0] != w.f.defaultCommit {
				tx.deleted = deleted
				return txnclient.ErrTopicRecreated // A retry could reach a recreated topic.
			}
			if !w.f.client.V2 && txnclient.Unanswered(err) && ctx.Err() == nil {
				return outageError{err} // Offsets have no sequence number, so only a fencingAbort stops the late request.
			}
			return err
		})
		if offsetErr != nil {
			stop(offsetErr)
		}
	})
	err := w.produceAll(ctx, tx)
	if err != nil {
		stop(err)
	}
	both.Wait()
	// Report the failure that cancelled the other half.
	if err == nil || offsetErr != nil && !errors.Is(offsetErr, errStopped) {
		return offsetErr
	}
	return err
}

// produceAll produces the batches, retrying transient errors.
func (w *Writer) produceAll(ctx context.Context, tx *transaction) error {
	backoff := newRequestBackoff()
	maxAge := txnclient.MetadataMaxAge
	for left := slices.Clone(tx.batches); len(left) > 0; {
		results := w.f.client.ProduceNext(ctx, w.txnID, left, maxAge)
		for _, err := range results {
			if txnclient.Unanswered(err) {
				tx.unanswered.Store(true)
			}
		}
		var failed error
		tx.unavailable = nil
		tx.replicas = replicasByPartition{}
		for b, err := range results {
			switch {
			case err == nil:
				continue
			case txnclient.Classify(err) != txnclient.Transient:
				return err
			case txnclient.Deleted(err), w.mayLackMarker(b, err): // The retry checks the partition again.
				tx.unavailable = []txnclient.TopicPartition{b.TopicPartition}
				return outageError{err}
			}
			failed, maxAge, tx.unavailable = err, txnclient.MetadataMinAge, append(tx.unavailable, b.TopicPartition)
			tx.replicas[b.TopicPartition] = b.Replicas
		}
		if failed != nil {
			if err := w.waitRetry(ctx, tx, &backoff, failed); err != nil {
				return err
			}
		}
		left = slices.DeleteFunc(left, func(b *txnclient.Batch) bool { err, sent := results[b]; return sent && err == nil })
	}
	return nil
}
