package txnclient

import (
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tenure-go/tenure/ownership"
)

// Status is a transaction's state as a read_committed consumer sees it.
type Status uint8

const (
	Ongoing Status = iota
	Committed
	Aborted
	Missing // Its records are no longer in the log.
)

// ReadBack fetches a batch of producer id to find the status of its transaction.
func (c *Client) ReadBack(ctx context.Context, id int64, b *Batch) (Status, error) {
	got, err := c.FetchBatch(ctx, b.TopicPartition, -1, b.Offset)
	switch {
	case errors.Is(err, kerr.OffsetOutOfRange):
		return Missing, nil
	case err != nil:
		return Ongoing, err
	case got.LastStableOffset <= b.Offset:
		return Ongoing, nil
	}
	var first kmsg.RecordBatch
	if err := first.ReadFrom(got.RecordBatches); err != nil || first.FirstOffset != b.Offset || first.ProducerID != id {
		return Missing, nil
	}
	for _, a := range got.AbortedTransactions {
		if a.ProducerID == id && a.FirstOffset == b.Offset {
			return Aborted, nil
		}
	}
	return Committed, nil
}

// FetchBatch fetches the record batch at an offset, with read_committed. leaderEpoch is as in [Client.ListOffset].
func (c *Client) FetchBatch(ctx context.Context, at TopicPartition, leaderEpoch int32, offset int64) (*kmsg.FetchResponseTopicPartition, error) {
	leader, err := c.Leader(ctx, at, MetadataMinAge)
	if err != nil {
		return nil, err
	}
	// One byte is enough, because brokers always return the first batch whole.
	// That can take long, so only the connection has a timeout, which counts from the last byte.
	req := FetchCommitted(at, offset, 1)
	req.Topics[0].Partitions[0].CurrentLeaderEpoch = leaderEpoch
	resp, err := req.RequestWith(ctx, c.Kgo.Broker(int(leader)))
	if err != nil {
		return nil, WrapError("Fetch", err)
	}
	return FetchedPartition(at, resp)
}

// FindRecord passes the transaction markers and aborted records at an offset. It returns the offset that it has reached, and
// whether a committed record is there. It stops at an error or an open transaction.
func (c *Client) FindRecord(ctx context.Context, at TopicPartition, offset int64) (_ int64, found bool) {
	for ctx.Err() == nil {
		got, err := c.FetchBatch(ctx, at, -1, offset)
		var batch kmsg.RecordBatch
		if err != nil || batch.ReadFrom(got.RecordBatches) != nil {
			break
		}
		if hasCommittedRecords(batch, got) {
			return offset, true
		}
		offset = max(offset, batch.FirstOffset+int64(batch.LastOffsetDelta)) + 1
	}
	return offset, false
}

// hasCommittedRecords reads only the header of the first batch of a response, because its records may be too large for the process.
func hasCommittedRecords(first kmsg.RecordBatch, got *kmsg.FetchResponseTopicPartition) bool {
	const controlBatch = 1 << 5
	for _, a := range got.AbortedTransactions {
		if a.ProducerID == first.ProducerID && a.FirstOffset <= first.FirstOffset {
			return false
		}
	}
	return first.Attributes&controlBatch == 0 && first.NumRecords > 0
}

// FetchCommitted returns a read_committed fetch of one partition, without a session or a wait.
func FetchCommitted(at TopicPartition, offset int64, maxBytes int32) *kmsg.FetchRequest {
	partition := kmsg.NewFetchRequestTopicPartition()
	partition.Partition = at.Partition
	partition.FetchOffset = offset
	partition.PartitionMaxBytes = maxBytes
	req := kmsg.NewPtrFetchRequest()
	req.ReplicaID = -1
	req.MaxBytes = 64 << 20
	req.IsolationLevel = 1
	req.SessionEpoch = -1
	req.Topics = []kmsg.FetchRequestTopic{{Topic: at.Topic, Partitions: []kmsg.FetchRequestTopicPartition{partition}}}
	return req
}

// FetchedPartition takes the response to FetchCommitted.
func FetchedPartition(at TopicPartition, resp *kmsg.FetchResponse) (*kmsg.FetchResponseTopicPartition, error) {
	if err := CodeError("Fetch", resp.ErrorCode); err != nil {
		return nil, err
	}
	if resp.ThrottleMillis > 0 && len(resp.Topics) == 0 {
		return nil, fmt.Errorf("%w; raise consumer_byte_rate, which must exceed a tenth of the largest record batch", ownership.ErrThrottled)
	}
	if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
		return nil, WrapError("Fetch", errIncomplete)
	}
	got := &resp.Topics[0].Partitions[0]
	return got, partitionError("Fetch", at, got.ErrorCode, nil)
}
