package leased

import (
	"encoding/json"

	"github.com/tenure-go/tenure/internal/sharding/shardset"
	"github.com/tenure-go/tenure/internal/sharding/supervise"
	"github.com/tenure-go/tenure/ownership"
)

// record is what a member publishes, as JSON. Its key is the member's ownership.Owner. A member that has left publishes an
// empty value.
type record struct {
	Format   int    `json:"format"`
	Address  string `json:"address,omitempty"`
	Weight   int    `json:"weight"`
	Cap      int    `json:"cap"`
	Draining bool   `json:"draining,omitempty"` // Also set on probation, so that the member gets nothing.
	// Paused is set by a member that cannot claim now, so that the others take the unowned shards.
	Paused bool  `json:"paused,omitempty"`
	Holds  []run `json:"holds,omitempty"`
	// Wants lists the shards that the member is ready to receive.
	Wants []int `json:"wants,omitempty"`

	Health supervise.Report `json:"health,omitzero"`
	Beats  int              `json:"beats,omitempty"` // See silence.go.
}

// run is a range of shards held under one token: the first shard, the last shard and the token.
type run [3]int64

// runsOf compresses tokens, which has 0 for a shard that is not held.
func runsOf(tokens []ownership.Token) []run {
	var runs []run
	for shard, token := range tokens {
		switch {
		case token == 0:
		case shard > 0 && tokens[shard-1] == token:
			runs[len(runs)-1][1]++
		default:
			runs = append(runs, run{int64(shard), int64(shard), int64(token)})
		}
	}
	return runs
}

func (r record) encode() string {
	text, _ := json.Marshal(r) // strings and numbers always encode
	return string(text)
}

// decodeRecord returns false for a member that has left, and for a record that is invalid or has another format.
func decodeRecord(text string, size int) (r record, ok bool) {
	ok = json.Unmarshal([]byte(text), &r) == nil && r.Format == format && r.Weight >= 1 && r.Weight <= shardset.MaxWeight && r.Cap >= 0 && r.Cap <= size
	for _, run := range r.Holds {
		ok = ok && run[0] >= 0 && run[1] < int64(size)
	}
	return r, ok
}
