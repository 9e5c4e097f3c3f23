package membership

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tenure-go/tenure/internal/base/clock"
	"github.com/tenure-go/tenure/kafka/internal/kclient"
)

// Member identifies a member in one generation of a group.
type Member struct {
	Group      string
	ID         string
	Generation int32
}

// Offset is a position in the claims topic. Committing it moves no consumer's position.
type Offset struct {
	Topic   string
	TopicID [16]byte
	Offset  int64
}

// Prove sends a Heartbeat and an OffsetCommit. The error says why the proof may not count; a [Tracker] decides.
func Prove(ctx context.Context, cl *kgo.Client, now clock.Clock, m Member, at Offset) (Proof, error) {
	p := Proof{HeartbeatBroker: -1, CommitBroker: -1}
	heartbeat := kmsg.NewPtrHeartbeatRequest()
	heartbeat.Group = m.Group
	heartbeat.MemberID = m.ID
	heartbeat.Generation = m.Generation
	p.HeartbeatSent = now.Now()
	shard := cl.RequestSharded(ctx, heartbeat)[0]
	if shard.Err != nil {
		return p, fmt.Errorf("heartbeat%s: %w", destination(shard), kclient.WithRemedy(shard.Err))
	}
	p.HeartbeatBroker = shard.Meta.NodeID
	p.HeartbeatCode = shard.Resp.(*kmsg.HeartbeatResponse).ErrorCode
	if IsEviction(p.HeartbeatCode) {
		return p, fmt.Errorf("heartbeat: %w", kerr.ErrorForCode(p.HeartbeatCode))
	}

	p.CommitSent = now.Now()
	var err error
	p.CommitBroker, p.CommitCode, err = Commit(ctx, cl, m, at)
	return p, err
}

// Commit sends the OffsetCommit of a proof. It returns the broker that has responded, or -1, and its error code.
func Commit(ctx context.Context, cl *kgo.Client, m Member, at Offset) (broker int32, code int16, err error) {
	broker = -1
	shard := cl.RequestSharded(ctx, commitRequest(m, at))[0]
	code, err = commitCode(shard.Resp, shard.Err)
	if err == nil {
		broker = shard.Meta.NodeID
		err = kerr.ErrorForCode(code)
	}
	if err != nil {
		err = fmt.Errorf("offset commit%s: %w", destination(shard), kclient.WithRemedy(err))
	}
	return broker, code, err
}

// destination names the broker of a request that has no response, or returns "".
func destination(shard kgo.ResponseShard) string {
	if shard.Err == nil || shard.Meta.NodeID < 0 {
		return ""
	}
	return " to " + net.JoinHostPort(shard.Meta.Host, strconv.Itoa(int(shard.Meta.Port)))
}

// ProveEmpty reports whether a group had no member at some moment during the call. It commits an offset without a
// member id, which only an empty group accepts. The commit must be replicated, so a deposed coordinator cannot accept
// it, whereas it does answer DescribeGroups from memory.
func ProveEmpty(ctx context.Context, coordinator kmsg.Requestor, group string, at Offset) (bool, error) {
	code, err := commitCode(coordinator.Request(ctx, commitRequest(Outsider(group), at)))
	if err == nil {
		err = kerr.ErrorForCode(code)
	}
	switch {
	case err == nil:
		return true, nil
	case IsEviction(code), errors.Is(err, kerr.IllegalGeneration), errors.Is(err, kerr.RebalanceInProgress):
		return false, nil
	}
	return false, fmt.Errorf("checking that group %s is empty: %w", group, kclient.WithACL(err, "Read on group "+group))
}

func commitRequest(m Member, at Offset) *kmsg.OffsetCommitRequest {
	partition := kmsg.NewOffsetCommitRequestTopicPartition()
	partition.Offset = at.Offset
	topic := kmsg.NewOffsetCommitRequestTopic()
	topic.Topic = at.Topic
	topic.TopicID = at.TopicID
	topic.Partitions = append(topic.Partitions, partition)
	commit := kmsg.NewPtrOffsetCommitRequest()
	commit.Group = m.Group
	commit.MemberID = m.ID
	commit.Generation = m.Generation
	commit.Topics = append(commit.Topics, topic)
	return commit
}

func commitCode(response kmsg.Response, err error) (int16, error) {
	if err != nil {
		return 0, err
	}
	resp := response.(*kmsg.OffsetCommitResponse)
	if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
		return 0, errors.New("the response omits the partition")
	}
	return resp.Topics[0].Partitions[0].ErrorCode, nil
}

// leaveAttempts bounds the attempts after a failed dial. kgo asks any broker for the coordinator, and gives up after two failed
// dials. One stopped broker can cause both: first as a seed, and then as a broker from the metadata.
const leaveAttempts = 3

func isDialError(err error) bool {
	failed, ok := errors.AsType[*net.OpError](err)
	return ok && failed.Op == "dial"
}

// Leave removes a member from its group, and reports whether the group had it.
func Leave(ctx context.Context, cl *kgo.Client, group, member string) (found bool, _ error) {
	leaving := kmsg.NewLeaveGroupRequestMember()
	leaving.MemberID = member
	req := kmsg.NewPtrLeaveGroupRequest()
	req.Group = group
	req.MemberID = member
	req.Members = append(req.Members, leaving)
	resp, err := req.RequestWith(ctx, cl)
	for attempt := 1; attempt < leaveAttempts && isDialError(err); attempt++ {
		resp, err = req.RequestWith(ctx, cl)
	}
	if err != nil {
		return false, err
	}
	code := resp.ErrorCode
	if len(resp.Members) == 1 && code == 0 {
		code = resp.Members[0].ErrorCode
	}
	if code == kerr.UnknownMemberID.Code || code == kerr.GroupIDNotFound.Code {
		return false, nil
	}
	return code == 0, kerr.ErrorForCode(code)
}
