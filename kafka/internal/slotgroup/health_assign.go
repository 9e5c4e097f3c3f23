package slotgroup

import (
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tenure-go/tenure/internal/sharding/plan"
	"github.com/tenure-go/tenure/internal/sharding/quarantine"
	"github.com/tenure-go/tenure/internal/sharding/supervise"
	"github.com/tenure-go/tenure/kafka/internal/groupinfo"
	"github.com/tenure-go/tenure/kafka/internal/txnclient"
)

// numbering has the sorted topics of a member. It gives each slot a number that stays when partitions are added. It is empty
// for a member with a pattern.
type numbering []string

func (n numbering) of(topic string, partition int32) int {
	return quarantine.PartitionNumber(n, topic, partition)
}

// topicsIn returns the sorted topics that have numbers. With a pattern, those are all that the group subscribes to.
func (n numbering) topicsIn(group *kgo.ConsumerBalancer) []string {
	if len(n) > 0 {
		return n
	}
	return slices.Sorted(maps.Keys(group.MemberTopics()))
}

// all returns the partitions of the topics by their numbers.
func (n numbering) all(topics []string, counts map[string]int32) map[int]txnclient.TopicPartition {
	slots := map[int]txnclient.TopicPartition{}
	for _, topic := range topics {
		for partition := range counts[topic] {
			slots[n.of(topic, partition)] = txnclient.TopicPartition{Topic: topic, Partition: partition}
		}
	}
	return slots
}

// assignByHealth plans a group in which some member refuses a slot. It returns nil if the sticky assignor applies: nobody
// refuses anything, or a member has other topics or sends no report. That member would undo the plan whenever it leads the group.
//
// The planner's shards are indexes into the sorted numbers, which have gaps if the topics differ in size.
func assignByHealth(group *kgo.ConsumerBalancer, n numbering, counts map[string]int32) *kgo.BalancePlan {
	topics := n.topicsIn(group)
	slots := n.all(topics, counts)
	if len(slots) == 0 || !plansByHealth(group, topics) {
		return nil
	}
	numbers := slices.Sorted(maps.Keys(slots))
	var members []*kmsg.JoinGroupResponseMember
	var candidates []plan.Member
	owners := slices.Repeat([]int{plan.None}, len(numbers))
	generations := make([]int32, len(numbers))
	group.EachMember(func(member *kmsg.JoinGroupResponseMember, meta *kmsg.ConsumerMemberMetadata) {
		for _, shard := range ownedShards(meta, n, topics, numbers) {
			if owners[shard] == plan.None || meta.Generation > generations[shard] { // An evicted member can list it too.
				owners[shard] = len(members)
				generations[shard] = meta.Generation
			}
		}
		members = append(members, member)
		candidates = append(candidates, candidateOf(groupinfo.IdentityOf(meta).Health, numbers))
	})
	for _, move := range plan.New(candidates, owners).Moves {
		owners[move.Shard] = move.To
	}
	result := group.NewPlan()
	for shard, owner := range owners {
		if owner != plan.None {
			slot := slots[numbers[shard]]
			result.AddPartition(members[owner], slot.Topic, slot.Partition)
		}
	}
	result.AdjustCooperative(group) // A moving slot stays unassigned until its owner has rejoined without it.
	return result
}

func plansByHealth(group *kgo.ConsumerBalancer, topics []string) bool {
	mixed := false
	refusals := false
	group.EachMember(func(_ *kmsg.JoinGroupResponseMember, meta *kmsg.ConsumerMemberMetadata) {
		report := groupinfo.IdentityOf(meta).Health
		mixed = mixed || !report.Known() || !slices.Equal(slices.Sorted(slices.Values(meta.Topics)), topics)
		refusals = refusals || !report.Normal()
	})
	return refusals && !mixed
}

func candidateOf(report supervise.Report, numbers []int) plan.Member {
	candidate := report.Candidate(plan.Member{Weight: 1, Cap: len(numbers)}, numbers[len(numbers)-1]+1)
	byShard := map[int]plan.Refusal{}
	for number, refusal := range candidate.Refuses {
		if shard, found := slices.BinarySearch(numbers, number); found {
			byShard[shard] = refusal
		}
	}
	candidate.Refuses = byShard
	return candidate
}

func ownedShards(meta *kmsg.ConsumerMemberMetadata, n numbering, topics []string, numbers []int) (shards []int) {
	for _, owned := range meta.OwnedPartitions {
		if !slices.Contains(topics, owned.Topic) {
			continue
		}
		for _, partition := range owned.Partitions {
			if shard, found := slices.BinarySearch(numbers, n.of(owned.Topic, partition)); found {
				shards = append(shards, shard)
			}
		}
	}
	return shards
}
