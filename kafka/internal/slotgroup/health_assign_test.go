package slotgroup

import (
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tenure-go/tenure/internal/sharding/plan"
	"github.com/tenure-go/tenure/internal/sharding/supervise"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka/internal/groupinfo"
)

func TestRefusedSlotMovesOnlyAfterItsOwnerHasReleasedIt(t *testing.T) {
	healthy := supervise.Report{Version: 1}
	refusing := healthy
	refusing.Groups = []supervise.Group{{Condition: supervise.Condition{Refusal: plan.Failed}, Shards: [][2]int{{0, 0}}}}

	if got := assigneesOfSlot(t, joining("a", refusing, 0), joining("b", healthy)); len(got) != 0 {
		t.Errorf("while a owns the slot, it is assigned to %q, want nobody", got)
	}
	if got := assigneesOfSlot(t, joining("a", refusing), joining("b", healthy)); !slices.Equal(got, []string{"b"}) {
		t.Errorf("after a has released the slot, it is assigned to %q, want b", got)
	}
}

const topic = "work"

// joining returns a member as the group's leader sees it.
func joining(id string, health supervise.Report, owned ...int32) kmsg.JoinGroupResponseMember {
	const generation = 1
	subscription := kgo.CooperativeStickyBalancer().JoinGroupMetadata([]string{topic}, map[string][]int32{topic: owned}, generation)
	subscription = groupinfo.WithIdentity(subscription, groupinfo.Identity{Owner: id, Health: health})
	return kmsg.JoinGroupResponseMember{MemberID: id, ProtocolMetadata: subscription}
}

// assigneesOfSlot plans a group that has one slot.
func assigneesOfSlot(t *testing.T, members ...kmsg.JoinGroupResponseMember) (ids []string) {
	t.Helper()
	group, err := kgo.NewConsumerBalancer(balancer{}, members)
	testutil.Must(t, err)
	result := assignByHealth(group, numbering{topic}, map[string]int32{topic: 1})
	if result == nil {
		t.Fatal("the refusal was ignored")
	}
	for id, assigned := range result.AsMemberIDMap() {
		if len(assigned[topic]) > 0 {
			ids = append(ids, id)
		}
	}
	return ids
}
