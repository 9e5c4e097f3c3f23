package txnclient

import (
	"context"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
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
	leader, err := c.Leader(ctx, b.TopicPartition, MetadataMinAge)
	if err != nil {
		return Ongoing, err
	}
	req := kmsg.NewPtrFetchRequest()
	req.ReplicaID, req.MaxBytes, req.IsolationLevel, req.SessionEpoch = -1, 64<<20, 1, -1
	// One byte is enough, because brokers always return the first batch whole.
	p := kmsg.NewFetchRequestTopicPartition()
	p.Partition, p.FetchOffset, p.PartitionMaxBytes = b.Partition, b.Offset, 1
	req.Topics = []kmsg.FetchRequestTopic{{Topic: b.Topic, Partitions: []kmsg.FetchRequestTopicPartition{p}}}
	resp, err := request[*kmsg.FetchResponse](ctx, c, c.Kgo.Broker(int(leader)), req)
	if err != nil {
		return Ongoing, err
	}
	if err := CodeError("Fetch", resp.ErrorCode); err != nil {
		return Ongoing, err
	}
	if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
		return Ongoing, WrapError("Fetch", errIncomplete)
	}
	got := resp.Topics[0].Partitions[0]
	switch k := kerr.TypedErrorForCode(got.ErrorCode); {
	case k == kerr.OffsetOutOfRange:
		return Missing, nil
	case k != nil:
		return Ongoing, partitionError("Fetch", b.TopicPartition, k.Code, nil)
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
