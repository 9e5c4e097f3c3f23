package txnclient

import (
	"cmp"
	"context"
	"math"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tenure-go/tenure/internal/fencing/groupcommit"
	"github.com/tenure-go/tenure/ownership/fence"
)

// The plain commits of all partitions share requests, of which one is in flight. Each request is a replicated write, and the
// coordinator serves them one at a time. With a request for each partition, slow replication alone would overload the connection.

// plainCommit is one call of CommitOffset.
type plainCommit struct {
	meta   GroupMeta
	at     Commit
	result error // Set before the call is Accepted.
}

type plainCall = groupcommit.Call[plainCommit]

// MaxOffsetsPerRequest keeps the offsets of one request within one record batch of __consumer_offsets.
const MaxOffsetsPerRequest = 1000

func (c *Client) newCommitQueue() *groupcommit.Queue[plainCommit] {
	return groupcommit.New(groupcommit.Config[plainCommit]{
		MaxQueued: groupcommit.Size{Rows: math.MaxInt}, // Each partition has one waiting call.
		MaxBatch:  groupcommit.Size{Rows: MaxOffsetsPerRequest},
		Lifetime:  c.Kgo.Context(),
		Spawn:     c.spawn,
		Commit:    c.sendCommits,
		Pending:   func() bool { return false },
	})
}

// CommitOffset commits an offset outside any transaction.
func (c *Client) CommitOffset(ctx context.Context, meta GroupMeta, at Commit) error {
	if meta.anonymous() {
		return ErrNoMember
	}
	call := &plainCall{Value: plainCommit{meta: meta, at: at}, Size: groupcommit.Size{Rows: 1}, Keys: []string{at.TopicPartition.String()}}
	if verdict, err := c.commits.Submit(ctx, call, nil); verdict != fence.Accepted {
		return WrapError("OffsetCommit", cmp.Or(context.Cause(ctx), err))
	}
	return call.Value.result
}

// sendCommits sends the calls that have the member and generation of the first. The request continues if its callers leave,
// because the broker would still work on it.
func (c *Client) sendCommits(_ context.Context, calls []*plainCall) {
	meta := calls[0].Value.meta
	for i, call := range calls {
		if call.Value.meta != meta {
			c.commits.Requeue(calls[i:], 0)
			calls = calls[:i]
			break
		}
	}
	calls = c.commits.MarkSent(calls)
	if len(calls) == 0 {
		return
	}
	resp, err := request[*kmsg.OffsetCommitResponse](c.Kgo.Context(), c.Kgo, c.commitRequest(meta, calls))
	codes := map[TopicPartition]int16{}
	if err == nil {
		for _, t := range resp.Topics {
			for _, p := range t.Partitions {
				codes[TopicPartition{t.Topic, p.Partition}] = p.ErrorCode
			}
		}
	}
	for _, call := range calls {
		if code, answered := codes[call.Value.at.TopicPartition]; answered {
			call.Value.result = CodeError("OffsetCommit", code)
		} else {
			call.Value.result = cmp.Or(err, errIncomplete)
		}
	}
	c.commits.Finish(calls, fence.Accepted, nil)
}

func (c *Client) commitRequest(meta GroupMeta, calls []*plainCall) *kmsg.OffsetCommitRequest {
	byTopic := map[string][]kmsg.OffsetCommitRequestTopicPartition{}
	for _, call := range calls {
		at := call.Value.at
		byTopic[at.Topic] = append(byTopic[at.Topic], kmsg.OffsetCommitRequestTopicPartition{
			Partition: at.Partition, Offset: at.Offset, LeaderEpoch: at.Epoch, Metadata: &at.Metadata,
		})
	}
	req := kmsg.NewPtrOffsetCommitRequest()
	req.Group = c.Group
	req.MemberID = meta.Member
	req.Generation = meta.Generation
	for topic, partitions := range byTopic {
		req.Topics = append(req.Topics, kmsg.OffsetCommitRequestTopic{Topic: topic, Partitions: partitions})
	}
	return req
}
