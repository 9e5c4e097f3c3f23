package groupinfo

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tenure-go/tenure/internal/drivers/kafkaname"
	"github.com/tenure-go/tenure/internal/sharding/supervise"
)

// Identity is appended, after kafkaname.IdentityMarker, to the user data of a member's subscription. Assignors ignore
// the extra bytes, and the coordinator forgets them when the member leaves.
type Identity struct {
	Owner   string   `json:"owner"`
	Address string   `json:"address,omitempty"`
	Yield   []string `json:"yield,omitempty"` // Slots that the leader should assign to another member.
	// Refusals changes the subscription after a refused assignment. A follower that rejoins with an unchanged
	// subscription gets the same assignment without a rebalance.
	Refusals int `json:"refusals,omitempty"`
	// Leaving changes the subscription before a shard member leaves, for the same reason.
	Leaving bool `json:"leaving,omitempty"`
	// Health has the slots that a Worker or a shard member refuses.
	Health supervise.Report `json:"health,omitzero"`
}

// WithIdentity replaces the user data of a subscription with the member's generation and its identity.
//
// A Java leader before 3.4 reads the generation from the first four bytes of the user data, where kgo puts a count of
// topics. It ignores the owned partitions of a member with an old generation, and reassigns them without waiting for
// a revoke. Other leaders read the subscription's own fields, except that kgo needs a generation of at least 0 there.
func WithIdentity(subscription []byte, id Identity) []byte {
	meta := kmsg.NewConsumerMemberMetadata()
	_ = meta.ReadFrom(subscription) // kgo has just encoded it.
	text, _ := json.Marshal(id)
	meta.Generation = max(meta.Generation, 0)
	generation := binary.BigEndian.AppendUint32(nil, uint32(meta.Generation))
	meta.UserData = slices.Concat(generation, []byte(kafkaname.IdentityMarker), text)
	return meta.AppendTo(nil)
}

// IdentityOf returns the zero identity for a member that sends none.
func IdentityOf(subscription *kmsg.ConsumerMemberMetadata) (id Identity) {
	_, text, _ := bytes.Cut(subscription.UserData, []byte(kafkaname.IdentityMarker))
	_ = json.Unmarshal(text, &id)
	return id
}
