package membership

import (
	"context"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Proofs leave an offset on the claims topic. Once nobody renews it, monitoring tools show a lag that grows until the
// brokers expire it, by default after a week. Committing -1 would not help, because kadm counts that as the start of the log.

// ExpireOffset commits an offset that the brokers remove at their next check, by default within 10 minutes. They then also
// remove the group, if it is empty and has no other offset. It needs no ACL beyond those of a proof.
func ExpireOffset(ctx context.Context, coordinator kmsg.Requestor, m Member, at Offset) error {
	req := commitRequest(m, at)
	req.RetentionTimeMillis = 1
	code, err := commitCode(coordinator.Request(ctx, commitWithRetention{req}))
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(code)
}

// commitWithRetention limits an OffsetCommit to the last version that has a retention time.
type commitWithRetention struct{ *kmsg.OffsetCommitRequest }

func (commitWithRetention) MaxVersion() int16 { return 4 }

// Outsider returns the Member with which a process commits to an empty group.
func Outsider(group string) Member { return Member{Group: group, Generation: -1} }

// RemoveOffset deletes a group's offset, or without the ACL Delete lets it expire, if the group is empty. A member that
// remains commits the offset again. RemoveOffset ignores errors, because only monitoring depends on it.
func RemoveOffset(ctx context.Context, coordinator kmsg.Requestor, group string, at Offset) {
	req := kmsg.NewPtrOffsetDeleteRequest()
	req.Group = group
	req.Topics = []kmsg.OffsetDeleteRequestTopic{{Topic: at.Topic, Partitions: []kmsg.OffsetDeleteRequestTopicPartition{{Partition: 0}}}}
	resp, err := req.RequestWith(ctx, coordinator)
	if err != nil || resp.ErrorCode != 0 && resp.ErrorCode != kerr.GroupIDNotFound.Code {
		_ = ExpireOffset(ctx, coordinator, Outsider(group), at)
	}
}
