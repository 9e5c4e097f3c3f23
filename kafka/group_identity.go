package kafka

import (
	"bytes"
	"encoding/json"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tenure-go/tenure/internal/shardset/health"
)

// identity is appended, after identityMarker, to the user data of a member's subscription. Assignors ignore
// the extra bytes, and the coordinator forgets them when the member leaves.
type identity struct {
	Owner   string   `json:"owner"`
	Address string   `json:"address,omitempty"`
	Yield   []string `json:"yield,omitempty"` // Slots that the leader should assign to another member.
	// Refusals changes the subscription after a refused assignment. A follower that rejoins with an unchanged
	// subscription gets the same assignment without a rebalance.
	Refusals int `json:"refusals,omitempty"`
	// Leaving changes the subscription before a shard member leaves, for the same reason.
	Leaving bool `json:"leaving,omitempty"`
	// Health has the shards that a shard member refuses. Earlier releases neither send nor read it.
	Health health.Report `json:"health,omitzero"`
}

const identityMarker = "\x00tenure/1"

func withIdentity(subscription []byte, id identity) []byte {
	meta := kmsg.NewConsumerMemberMetadata()
	_ = meta.ReadFrom(subscription) // kgo has just encoded it.
	text, _ := json.Marshal(id)
	meta.UserData = slices.Concat(meta.UserData, []byte(identityMarker), text)
	return meta.AppendTo(nil)
}

// identityOf returns the zero identity for a member that sends none.
func identityOf(subscription *kmsg.ConsumerMemberMetadata) (id identity) {
	_, text, _ := bytes.Cut(subscription.UserData, []byte(identityMarker))
	_ = json.Unmarshal(text, &id)
	return id
}
