package txnclient

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tenure-go/tenure/kafka/internal/kclient"
	"github.com/tenure-go/tenure/ownership"
)

// maxRequestBytes keeps a Produce request well below the brokers' default socket.request.max.bytes.
const maxRequestBytes = 16 << 20

// maxRequestBatches keeps a request to many partitions within its timeout.
const maxRequestBatches = 128

// ProduceNext sends the first batch of each partition, to all leaders in parallel, and returns the
// result for each batch that it tried.
func (c *Client) ProduceNext(ctx context.Context, txnID string, batches []*Batch, maxAge time.Duration) map[*Batch]error {
	results := map[*Batch]error{}
	byLeader, size := map[int32][]*Batch{}, map[int32]int{}
	for _, b := range firstPerPartition(batches) {
		var err error
		b.Replicas, err = c.Replicas(ctx, b.TopicPartition, maxAge)
		if leader := b.Replicas.Leader; err != nil {
			results[b] = err
		} else if size[leader] < maxRequestBytes && len(byLeader[leader]) < maxRequestBatches {
			byLeader[leader], size[leader] = append(byLeader[leader], b), size[leader]+len(b.raw)
		}
	}
	var mu sync.Mutex
	var all sync.WaitGroup
	for leader, batches := range byLeader {
		send := func() {
			errs := c.produce(ctx, leader, txnID, batches)
			mu.Lock()
			defer mu.Unlock()
			maps.Copy(results, errs)
		}
		if len(byLeader) == 1 {
			send()
		} else {
			all.Go(send)
		}
	}
	all.Wait()
	c.reportWritten(results)
	return results
}

// reportWritten passes the appended batches to the user's kgo hooks.
func (c *Client) reportWritten(results map[*Batch]error) {
	plugins := kclient.PluginsOf(c.Kgo)
	kclient.Notify(plugins, func(h kgo.HookProduceBatchWritten) {
		for b, err := range results {
			if err == nil {
				h.OnProduceBatchWritten(plugins.Broker(b.Replicas.Leader), b.Topic, b.Partition, b.metrics)
			}
		}
	})
}

// PartitionsOf returns the distinct partitions of batches.
func PartitionsOf(batches []*Batch) (partitions []TopicPartition) {
	for _, b := range firstPerPartition(batches) {
		partitions = append(partitions, b.TopicPartition)
	}
	return partitions
}

func firstPerPartition(batches []*Batch) (first []*Batch) {
	seen := map[TopicPartition]bool{}
	for _, b := range batches {
		if !seen[b.TopicPartition] {
			seen[b.TopicPartition], first = true, append(first, b)
		}
	}
	return first
}

// produce sends one Produce request and sets the offset of each appended batch.
func (c *Client) produce(ctx context.Context, leader int32, txnID string, batches []*Batch) map[*Batch]error {
	byTopic, sent := map[string][]kmsg.ProduceRequestTopicPartition{}, map[TopicPartition]*Batch{}
	size := len(txnID)
	for _, b := range batches {
		b.attempts++
		size += len(b.raw) + requestOverheadPerBatch
		byTopic[b.Topic] = append(byTopic[b.Topic], kmsg.ProduceRequestTopicPartition{Partition: b.Partition, Records: b.raw})
		sent[b.TopicPartition] = b
	}
	req := &kmsg.ProduceRequest{TransactionID: &txnID, Acks: -1, TimeoutMillis: int32(c.Timeout.Milliseconds())}
	for topic, partitions := range byTopic {
		req.Topics = append(req.Topics, kmsg.ProduceRequestTopic{Topic: topic, Partitions: partitions})
	}
	var resp *kmsg.ProduceResponse
	err := c.awaitThrottle(ctx, leader)
	if err == nil {
		resp, err = request[*kmsg.ProduceResponse](ctx, c, c.Kgo.Broker(int(leader)), sizedRequest{req, size})
	}
	results := make(map[*Batch]error, len(batches))
	for _, b := range batches {
		results[b] = cmp.Or(err, errIncomplete)
	}
	if err != nil {
		return results
	}
	c.recordThrottle(leader, resp.ThrottleMillis)
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			if b := sent[TopicPartition{t.Topic, p.Partition}]; b != nil {
				b.Offset, results[b] = p.BaseOffset, c.batchError(b, p)
			}
		}
	}
	for _, b := range batches {
		if results[b] == nil && b.attempts == 1 { // The client may still hold an unanswered attempt.
			putBuffer(b.raw)
			b.raw = nil
		}
	}
	return results
}

// batchError returns the error in a batch's response, and adds the response to the history.
func (c *Client) batchError(b *Batch, p kmsg.ProduceResponseTopicPartition) error {
	err := partitionError("Produce", b.TopicPartition, p.ErrorCode, p.ErrorMessage)
	tooLarge := errors.Is(err, kerr.MessageTooLarge) || errors.Is(err, kerr.RecordListTooLarge)
	switch {
	case err == nil:
		c.History.accept(b.Topic, len(b.raw))
	case tooLarge && len(b.Records) > 1:
		c.History.split(b.Topic, b.Bytes)
		return fmt.Errorf("%w: %w", ErrSplit, err)
	case tooLarge && c.History.refuse(b.Topic, len(b.raw)):
		return ownership.Recoverable(err)
	}
	return err
}

// ErrSplit marks the refusal of a batch whose records may fit into smaller ones. See [History.BatchLimit].
var ErrSplit = errors.New("the batch must be split")
