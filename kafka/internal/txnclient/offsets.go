package txnclient

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// GroupMeta is the member id and generation that an offset commit carries.
type GroupMeta struct {
	Group      string // Empty for the Client's own group.
	Member     string
	Generation int32
}

// ErrNoMember rejects a commit without a member id and generation, which would bypass the group's checks.
var ErrNoMember = errors.New("no member id and generation to commit with; nothing was sent")

func (m GroupMeta) anonymous() bool { return m.Member == "" || m.Generation < 0 }

// Commit is an offset to commit.
type Commit struct {
	TopicPartition
	Offset   int64
	Epoch    int32 // Leader epoch, or -1.
	Metadata string
	Floor    *Floor // Optional.
	// Joined are the offsets of co-partitioned topics, for a transaction.
	Joined []Commit
}

// WithJoined returns c and the offsets that belong to it.
func (c Commit) WithJoined() []Commit { return append([]Commit{c}, c.Joined...) }

// TxnCommitOffsets adds offsets to the transaction. The group rejects them from an evicted member, so that
// member cannot commit even with the newest producer epoch, which any process can get. unknown lists the partitions that
// the coordinator does not know.
func (c *Client) TxnCommitOffsets(ctx context.Context, p ProducerID, meta GroupMeta, offsets []Commit) (unknown []TopicPartition, _ error) {
	if meta.anonymous() {
		return nil, ErrNoMember
	}
	byTopic := map[string][]kmsg.TxnOffsetCommitRequestTopicPartition{}
	for _, at := range offsets {
		byTopic[at.Topic] = append(byTopic[at.Topic], kmsg.TxnOffsetCommitRequestTopicPartition{
			Partition: at.Partition, Offset: at.Offset, LeaderEpoch: at.Epoch, Metadata: &at.Metadata,
		})
	}
	req := &kmsg.TxnOffsetCommitRequest{
		TransactionalID: p.TxnID, ProducerID: p.ID, ProducerEpoch: p.Epoch, Group: cmp.Or(meta.Group, c.Group), MemberID: meta.Member, Generation: meta.Generation,
	}
	for topic, partitions := range byTopic {
		req.Topics = append(req.Topics, kmsg.TxnOffsetCommitRequestTopic{Topic: topic, Partitions: partitions})
	}
	resp, err := request[*kmsg.TxnOffsetCommitResponse](ctx, c.Kgo, req)
	if err != nil {
		return nil, err
	}
	results := 0
	for _, t := range resp.Topics {
		for _, result := range t.Partitions {
			results++
			err = cmp.Or(err, CodeError("TxnOffsetCommit", result.ErrorCode))
			if result.ErrorCode == kerr.UnknownTopicOrPartition.Code {
				unknown = append(unknown, TopicPartition{t.Topic, result.Partition})
			}
		}
	}
	if results != len(offsets) {
		return nil, errIncomplete
	}
	return unknown, err
}

// GroupOffset is the group's offset of a partition.
type GroupOffset struct {
	kgo.EpochOffset // Offset -1 if there is none.
	Metadata        string
	Err             error
}

// FetchOffsets reads offsets, which are current only from a result of [Client.ProvenCoordinator]. It returns all that the group
// has if wanted is empty. With stable, the offset of an open transaction is an error.
func (c *Client) FetchOffsets(ctx context.Context, coordinator kmsg.Requestor, stable bool, wanted ...TopicPartition) (map[TopicPartition]GroupOffset, error) {
	// The request has both forms, because kgo converts to the form before version 8 only if it chooses the broker.
	req := &kmsg.OffsetFetchRequest{Group: c.Group, RequireStable: stable}
	group := kmsg.NewOffsetFetchRequestGroup()
	group.Group = c.Group
	for topic, numbers := range byTopic(wanted) {
		req.Topics = append(req.Topics, kmsg.OffsetFetchRequestTopic{Topic: topic, Partitions: numbers})
		group.Topics = append(group.Topics, kmsg.OffsetFetchRequestGroupTopic{Topic: topic, Partitions: numbers})
	}
	req.Groups = append(req.Groups, group)
	resp, err := request[*kmsg.OffsetFetchResponse](ctx, coordinator, req)
	if err != nil {
		return nil, err
	}
	offsets := map[TopicPartition]GroupOffset{}
	for _, at := range wanted {
		offsets[at] = GroupOffset{Err: WrapError("OffsetFetch", errIncomplete)}
	}
	fetched := fetchedGroup(resp)
	for _, t := range fetched.Topics {
		for _, p := range t.Partitions {
			offsets[TopicPartition{t.Topic, p.Partition}] = GroupOffset{
				EpochOffset: kgo.EpochOffset{Epoch: p.LeaderEpoch, Offset: p.Offset},
				Metadata:    *cmp.Or(p.Metadata, new(string)),
				Err:         CodeError("OffsetFetch", p.ErrorCode),
			}
		}
	}
	return offsets, CodeError("OffsetFetch", fetched.ErrorCode)
}

// fetchedGroup returns a response about one group in the form of version 8.
func fetchedGroup(resp *kmsg.OffsetFetchResponse) kmsg.OffsetFetchResponseGroup {
	if len(resp.Groups) > 0 {
		return resp.Groups[0]
	}
	group := kmsg.OffsetFetchResponseGroup{ErrorCode: resp.ErrorCode}
	for _, t := range resp.Topics {
		topic := kmsg.OffsetFetchResponseGroupTopic{Topic: t.Topic}
		for _, p := range t.Partitions {
			topic.Partitions = append(topic.Partitions, kmsg.OffsetFetchResponseGroupTopicPartition{
				Partition: p.Partition, Offset: p.Offset, LeaderEpoch: p.LeaderEpoch, Metadata: p.Metadata, ErrorCode: p.ErrorCode,
			})
		}
		group.Topics = append(group.Topics, topic)
	}
	return group
}

// ReadOffsets proves the coordinator, and calls FetchOffsets.
func (c *Client) ReadOffsets(ctx context.Context, stable bool, wanted ...TopicPartition) (map[TopicPartition]GroupOffset, error) {
	coordinator, err := c.ProvenCoordinator(ctx)
	if err != nil {
		return nil, err
	}
	return c.FetchOffsets(ctx, coordinator, stable, wanted...)
}

// IsStable reports whether the group confirms that no open transaction has an offset of the partition.
func (c *Client) IsStable(ctx context.Context, at TopicPartition) bool {
	offsets, err := c.ReadOffsets(ctx, true, at)
	return err == nil && offsets[at].Err == nil
}

// LogStart returns the first offset of a partition.
func (c *Client) LogStart(ctx context.Context, at TopicPartition) (int64, error) {
	return c.ListOffset(ctx, at, -1, -2, 0)
}

// ListOffset returns the offset at a timestamp. The timestamp -2 is the start of the log and -1 its end. A leader in another
// epoch refuses the request, unless leaderEpoch is -1.
func (c *Client) ListOffset(ctx context.Context, at TopicPartition, leaderEpoch int32, timestamp int64, isolation int8) (int64, error) {
	result, err := c.listOffset(ctx, at, leaderEpoch, timestamp, isolation)
	return result.Offset, err
}

// FirstRecordAfter returns the offset and timestamp of the first record or marker whose timestamp is after t. It finds none if the request
// fails. t must not be before 1970.
func (c *Client) FirstRecordAfter(ctx context.Context, at TopicPartition, t time.Time) (offset int64, timestamp time.Time, found bool) {
	result, err := c.listOffset(ctx, at, -1, t.UnixMilli()+1, 0)
	return result.Offset, time.UnixMilli(result.Timestamp), err == nil && result.Offset >= 0 && result.Timestamp >= 0
}

func (c *Client) listOffset(ctx context.Context, at TopicPartition, leaderEpoch int32, timestamp int64, isolation int8) (none kmsg.ListOffsetsResponseTopicPartition, _ error) {
	req := kmsg.NewPtrListOffsetsRequest()
	req.ReplicaID, req.IsolationLevel = -1, isolation
	req.Topics = []kmsg.ListOffsetsRequestTopic{{Topic: at.Topic, Partitions: []kmsg.ListOffsetsRequestTopicPartition{
		{Partition: at.Partition, CurrentLeaderEpoch: leaderEpoch, Timestamp: timestamp},
	}}}
	resp, err := request[*kmsg.ListOffsetsResponse](ctx, c.Kgo, req)
	if err != nil || len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
		return none, cmp.Or(err, errIncomplete)
	}
	result := resp.Topics[0].Partitions[0]
	return result, CodeError("ListOffsets", result.ErrorCode)
}

// ListOffsets is ListOffset for many partitions. It leaves out those that fail.
func (c *Client) ListOffsets(ctx context.Context, partitions []TopicPartition, timestamp int64, isolation int8) map[TopicPartition]int64 {
	return listOffsets(ctx, c.Kgo, partitions, timestamp, isolation)
}

func listOffsets(ctx context.Context, to kmsg.Requestor, partitions []TopicPartition, timestamp int64, isolation int8) map[TopicPartition]int64 {
	if len(partitions) == 0 {
		return nil
	}
	req := kmsg.NewPtrListOffsetsRequest()
	req.IsolationLevel = isolation
	for topic, numbers := range byTopic(partitions) {
		t := kmsg.ListOffsetsRequestTopic{Topic: topic}
		for _, number := range numbers {
			t.Partitions = append(t.Partitions, kmsg.ListOffsetsRequestTopicPartition{Partition: number, CurrentLeaderEpoch: -1, Timestamp: timestamp})
		}
		req.Topics = append(req.Topics, t)
	}
	resp, _ := req.RequestWith(ctx, to) // kgo merges the responses of the brokers that have answered.
	if resp == nil {
		return nil
	}
	offsets := map[TopicPartition]int64{}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			if p.ErrorCode == 0 {
				offsets[TopicPartition{t.Topic, p.Partition}] = p.Offset
			}
		}
	}
	return offsets
}
