package groupinfo

import (
	"encoding/binary"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// TestUserDataBeginsWithTheGeneration reads a subscription as a Java leader before 3.4 does.
func TestUserDataBeginsWithTheGeneration(t *testing.T) {
	owned := map[string][]int32{"work": {0, 2}}
	for generation, want := range map[int32]int32{-1: 0, 0: 0, 7: 7, 1 << 20: 1 << 20} {
		subscription := kgo.CooperativeStickyBalancer().JoinGroupMetadata([]string{"work"}, owned, generation)
		var meta kmsg.ConsumerMemberMetadata
		if err := meta.ReadFrom(WithIdentity(subscription, Identity{Owner: "a"})); err != nil {
			t.Fatal(err)
		}
		if got := int32(binary.BigEndian.Uint32(meta.UserData)); got != want || meta.Generation != want {
			t.Errorf("generation %d: the user data has %d and the subscription %d, want %d", generation, got, meta.Generation, want)
		}
		if IdentityOf(&meta).Owner != "a" || len(meta.OwnedPartitions) != 1 {
			t.Errorf("generation %d: the identity or the owned partitions are missing from %+v", generation, meta)
		}
	}
}
