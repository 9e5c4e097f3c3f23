package slotgroup

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tenure-go/tenure/internal/shardset/plan"
	"github.com/tenure-go/tenure/kafka/internal/groupinfo"
)

// assignShards plans a shard set in which some member refuses a shard. It returns nil if the sticky assignor applies:
// nobody refuses anything, or a member runs an earlier release, which would undo the plan whenever it leads the group.
func assignShards(group *kgo.ConsumerBalancer, topic string, size int) *kgo.BalancePlan {
	var members []*kmsg.JoinGroupResponseMember
	var candidates []plan.Member
	owners := slices.Repeat([]int{plan.None}, size)
	generations := make([]int32, size)
	mixed := false
	refusals := false
	group.EachMember(func(member *kmsg.JoinGroupResponseMember, meta *kmsg.ConsumerMemberMetadata) {
		report := groupinfo.IdentityOf(meta).Health
		mixed = mixed || !report.Known() || !slices.Contains(meta.Topics, topic)
		refusals = refusals || !report.Normal()
		for _, shard := range ownedPartitions(meta, topic, size) {
			if owners[shard] == plan.None || meta.Generation > generations[shard] { // An evicted member can list it too.
				owners[shard] = len(members)
				generations[shard] = meta.Generation
			}
		}
		members = append(members, member)
		candidates = append(candidates, report.Candidate(plan.Member{Weight: 1, Cap: size}, size))
	})
	if mixed || !refusals {
		return nil
	}
	for _, move := range plan.New(candidates, owners).Moves {
		owners[move.Shard] = move.To
	}
	result := group.NewPlan()
	for shard, owner := range owners {
		if owner != plan.None {
			result.AddPartition(members[owner], topic, int32(shard))
		}
	}
	result.AdjustCooperative(group) // A moving shard stays unassigned until its owner has rejoined without it.
	return result
}

func ownedPartitions(meta *kmsg.ConsumerMemberMetadata, topic string, size int) (partitions []int32) {
	for _, owned := range meta.OwnedPartitions {
		for _, p := range owned.Partitions {
			if owned.Topic == topic && p >= 0 && int(p) < size {
				partitions = append(partitions, p)
			}
		}
	}
	return partitions
}
