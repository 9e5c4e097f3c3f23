package txnclient

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// ProducerState is what a partition's leader knows about one producer.
type ProducerState struct {
	Open  bool  // The producer has records without a marker.
	Start int64 // The offset of the first of them.
	Epoch int16 // The epoch of the last of them.
	Err   error
}

// DescribeProducer returns the state of a producer in each of the partitions.
func (c *Client) DescribeProducer(ctx context.Context, id int64, partitions []TopicPartition, maxAge time.Duration) map[TopicPartition]ProducerState {
	states := map[TopicPartition]ProducerState{}
	byLeader, leaderless := c.byLeader(ctx, partitions, maxAge)
	for at, err := range leaderless {
		states[at] = ProducerState{Err: err}
	}
	for leader, partitions := range byLeader {
		resp, err := request[*kmsg.DescribeProducersResponse](ctx, c.Kgo.Broker(int(leader)), describeProducers(partitions))
		for _, at := range partitions {
			states[at] = ProducerState{Err: cmp.Or(err, errIncomplete)}
		}
		if err != nil {
			continue
		}
		for _, t := range resp.Topics {
			for _, p := range t.Partitions {
				at := TopicPartition{t.Topic, p.Partition}
				states[at] = producerState(id, at, p)
			}
		}
	}
	return states
}

// LastStableOffsets returns the offset below which each partition has no open transaction. It asks each leader once, and leaves out
// the partitions that fail.
func (c *Client) LastStableOffsets(ctx context.Context, partitions []TopicPartition, maxAge time.Duration) map[TopicPartition]int64 {
	const latest, readCommitted = -1, 1
	offsets := map[TopicPartition]int64{}
	byLeader, _ := c.byLeader(ctx, partitions, maxAge)
	for leader, partitions := range byLeader {
		maps.Copy(offsets, listOffsets(ctx, c.Kgo.Broker(int(leader)), partitions, latest, readCommitted))
	}
	return offsets
}

// byLeader groups partitions by their leaders, and says why the others have none.
func (c *Client) byLeader(ctx context.Context, partitions []TopicPartition, maxAge time.Duration) (map[int32][]TopicPartition, map[TopicPartition]error) {
	led := map[int32][]TopicPartition{}
	leaderless := map[TopicPartition]error{}
	for _, at := range partitions {
		if leader, err := c.Leader(ctx, at, maxAge); err != nil {
			leaderless[at] = err
		} else {
			led[leader] = append(led[leader], at)
		}
	}
	return led, leaderless
}

// ProducerAt names the producer whose open transaction begins at an offset, as exactly as the brokers and the ACLs allow.
func (c *Client) ProducerAt(ctx context.Context, at TopicPartition, offset int64) string {
	admin := kadm.NewClient(c.Kgo)
	described, _ := admin.DescribeProducers(ctx, kadm.TopicsSet{at.Topic: {at.Partition: {}}})
	for _, p := range described.SortedProducers() {
		if p.CurrentTxnStartOffset != offset {
			continue
		}
		listed, _ := admin.ListTransactions(ctx, []int64{p.ProducerID}, nil)
		if ids := listed.TransactionalIDs(); len(ids) > 0 {
			return fmt.Sprintf("transactional id %.200q", ids[0])
		}
		return fmt.Sprint("producer id ", p.ProducerID)
	}
	return "a producer"
}

func describeProducers(partitions []TopicPartition) *kmsg.DescribeProducersRequest {
	req := kmsg.NewPtrDescribeProducersRequest()
	for topic, numbers := range byTopic(partitions) {
		req.Topics = append(req.Topics, kmsg.DescribeProducersRequestTopic{Topic: topic, Partitions: numbers})
	}
	return req
}

func producerState(id int64, at TopicPartition, p kmsg.DescribeProducersResponseTopicPartition) ProducerState {
	for _, active := range p.ActiveProducers {
		if active.ProducerID == id && active.CurrentTxnStartOffset >= 0 {
			return ProducerState{Open: true, Start: active.CurrentTxnStartOffset, Epoch: int16(active.ProducerEpoch)}
		}
	}
	return ProducerState{Err: partitionError("DescribeProducers", at, p.ErrorCode, p.ErrorMessage)}
}

func byTopic(partitions []TopicPartition) map[string][]int32 {
	numbers := map[string][]int32{}
	for _, at := range partitions {
		numbers[at.Topic] = append(numbers[at.Topic], at.Partition)
	}
	return numbers
}
