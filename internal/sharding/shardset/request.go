package shardset

import (
	"encoding/json"
	"fmt"
	"time"

	"github.com/tenure-go/tenure/internal/adapter/hint"
	"github.com/tenure-go/tenure/ownership"
)

// Request asks a member to drain, or to move one shard. It is stored as a hint. It names one process and one tenure, so
// it never affects a later one.
type Request struct {
	Member string          `json:"member"` // an ownership.Owner
	Drain  bool            `json:"drain,omitempty"`
	Shard  int             `json:"shard,omitempty"`
	Token  ownership.Token `json:"token,omitempty"`
}

type storedRequest struct {
	Version int `json:"v"`
	Request
}

const requestVersion = 1

// requestTTL is how long a member that is cut off or frozen has to read a request.
const requestTTL = 2 * time.Minute

// Hint returns the stored form of r. Its key is not that of any member.
func (r Request) Hint(scope string) hint.Hint {
	value, _ := json.Marshal(storedRequest{requestVersion, r}) // Strings and numbers cannot fail.
	key := fmt.Sprintf("%s/move/%d", r.Member, r.Shard)
	if r.Drain {
		key = r.Member + "/drain"
	}
	return hint.Hint{Scope: scope, Key: key, Value: string(value), Version: time.Now().UnixMicro(), TTL: requestTTL}
}

// DecodeRequest returns false if a hint's value is not a valid request for a set of the given size.
func DecodeRequest(value string, size int) (Request, bool) {
	var r storedRequest
	if json.Unmarshal([]byte(value), &r) != nil || r.Version != requestVersion {
		return Request{}, false
	}
	return r.Request, r.Drain || r.Token.Valid() && r.Shard >= 0 && r.Shard < size
}
