package groupinfo

import (
	"maps"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestExclusiveSlots(t *testing.T) {
	owned := func(p int32) []kmsg.ConsumerMemberMetadataOwnedPartition {
		return []kmsg.ConsumerMemberMetadataOwnedPartition{{Topic: "work", Partitions: []int32{p}}}
	}
	group := Description{Stable: true, Members: map[string]Member{
		"a": {assigned: map[string]bool{"work/0": true, "work/1": true, "work/2": true}, owned: owned(0)},
		"b": {owned: owned(1)},
	}}
	for member, want := range map[string][]string{"a": {"work/0", "work/2"}, "b": nil, "evicted": nil} {
		if got := slices.Sorted(maps.Keys(group.ExclusiveSlots(member))); !slices.Equal(got, want) {
			t.Errorf("%s may take %v, want %v", member, got, want)
		}
	}
	group.Stable = false
	if got := group.ExclusiveSlots("a"); len(got) > 0 {
		t.Errorf("a may take %v during a rebalance", got)
	}
}
