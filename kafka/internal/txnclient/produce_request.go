package txnclient

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tenure-go/tenure/internal/base/wake"
	"github.com/tenure-go/tenure/ownership"
)

// produce sends one Produce request and sets the offset of each appended batch.
func (c *Client) produce(ctx context.Context, leader int32, txnID string, batches []*Batch, encoded wake.Signal) map[*Batch]error {
	byTopic, sent := map[string][]kmsg.ProduceRequestTopicPartition{}, map[TopicPartition]*Batch{}
	bytes := 0
	for _, b := range batches {
		b.attempts++
		bytes += len(b.raw)
		byTopic[b.Topic] = append(byTopic[b.Topic], kmsg.ProduceRequestTopicPartition{Partition: b.Partition, Records: b.raw})
		sent[b.TopicPartition] = b
	}
	req := &kmsg.ProduceRequest{TransactionID: &txnID, Acks: -1, TimeoutMillis: int32(c.Timeout.Milliseconds())}
	for topic, partitions := range byTopic {
		req.Topics = append(req.Topics, kmsg.ProduceRequestTopic{Topic: topic, Partitions: partitions})
	}
	size := len(txnID) + bytes + len(batches)*requestOverheadPerBatch
	resp, err := c.sendData(ctx, leader, produceRequest{ProduceRequest: req, version: c.produceVersion, size: size, encoded: encoded}, bytes)
	results := make(map[*Batch]error, len(batches))
	for _, b := range batches {
		results[b] = cmp.Or(err, errIncomplete)
	}
	if err != nil {
		return results
	}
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

// produceRequest changes how kgo sends a request.
type produceRequest struct {
	*kmsg.ProduceRequest
	version  int16
	size     int
	expected time.Duration // How long the data may need to reach the broker.
	encoded  wake.Signal   // kgo encodes and writes the requests to a broker one at a time.
	onWrite  func()        // Called when kgo has a connection, and is about to write the request.
}

// requestOverheadPerBatch exceeds what a request needs for a topic's name and a partition's header.
const requestOverheadPerBatch = 512

// AppendTo grows the client's write buffer once. kmsg would grow it in many steps, each of which copies it.
func (r produceRequest) AppendTo(dst []byte) []byte {
	defer r.encoded.Notify()
	defer r.onWrite()
	if cap(dst)-len(dst) < r.size {
		dst = slices.Grow(dst, r.size+r.size/4) // The client reuses the buffer, and the next request may be a little larger.
	}
	return r.ProduceRequest.AppendTo(dst)
}

// Timeout is what kgo adds to its read timeout.
func (r produceRequest) Timeout() int32 { return int32(min(r.expected.Milliseconds(), math.MaxInt32)) }

func (r produceRequest) MaxVersion() int16 { return r.version }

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
	case errors.Is(err, kerr.InvalidTimestamp):
		return explainTimestamps(err, p.ErrorRecords, time.Now())
	}
	return err
}

// ErrSplit marks the refusal of a batch whose records may fit into smaller ones. See [History.BatchLimit].
var ErrSplit = errors.New("the batch must be split")
