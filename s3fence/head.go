package s3fence

import (
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"github.com/tenure-go/tenure/internal/fencing/writeguard"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
)

// One head object has a fence's token, a generation that counts the takeovers, a random commit id, the state and the list
// of objects. A takeover or a write replaces the head with If-Match. The first takeover creates it with If-None-Match.
//
// The head is never deleted. A fence made of numbered files would admit a former owner again when those files are cleaned
// up. A takeover refuses to create a head beside existing data, because CleanUp would then delete that data.

// format is the version of the head and of the lists of garbage.
const format = 1

// head is the content of the head object, as JSON. It is not changed once it has been sent.
//
// The token and the commit id are in the body, because an ETag does not change with metadata. The random id also keeps an
// ETag from ever returning, which would let a late request apply.
type head struct {
	Format     int             `json:"v"`
	Token      ownership.Token `json:"token"`
	Generation int64           `json:"generation"` // The number of takeovers.
	Owner      string          `json:"owner"`
	// Tag tells two tenures with one token apart. It is optional, and a reader that does not know it may drop it.
	Tag    writeguard.Tag `json:"tag,omitempty"`
	Commit string         `json:"commit"`
	// Replaced has the commit ids that the latest takeovers replaced. From them a former owner learns whether its last
	// commit was applied.
	Replaced []string `json:"replaced,omitempty"`
	// Operations maps the hash of each operation id to its expiry, in Unix seconds by the store's clock.
	Operations map[string]int64 `json:"operations,omitempty"`
	State      []byte           `json:"state,omitempty"`
	Objects    []storedObject   `json:"objects,omitempty"` // Sorted by name. Encoding a map would double the time of a large write.
}

type storedObject struct {
	Name   string `json:"name"`
	Upload string `json:"upload"`
	Size   int64  `json:"size"`
}

const maxReplaced = 64

// maxHead exceeds a head at all limits, even if JSON escapes every byte of its names.
const maxHead = 40 << 20

func (h head) term() term { return term{h.Token, h.Generation} }

// successor returns the same head with a new commit id.
func (h head) successor() head {
	h.Format = format
	h.Commit = newID()
	return h
}

// takenOver returns the head that a takeover stores.
func (h head) takenOver(stamp fence.Stamp, tag writeguard.Tag) head {
	next := h.successor()
	next.Token = stamp.Token
	next.Tag = tag
	next.Generation++
	next.Owner = fmt.Sprintf("%.*s", MaxName, stamp.Owner)
	if h.Commit != "" {
		kept := h.Replaced[max(0, len(h.Replaced)-maxReplaced+1):]
		next.Replaced = append(slices.Clone(kept), h.Commit)
	}
	return next
}

// follows reports whether a commit is this head, or was replaced by a takeover that it remembers.
func (h head) follows(commit string) bool {
	return h.Commit == commit || slices.Contains(h.Replaced, commit)
}

func operationHash(id string) string {
	sum := sha256.Sum256([]byte(id))
	return base64.RawURLEncoding.EncodeToString(sum[:16])
}

func (h head) hasOperation(id string, now time.Time) bool {
	expiry, found := h.Operations[operationHash(id)]
	return found && now.Unix() <= expiry
}

func (h head) encode() []byte {
	body, _ := json.Marshal(h) // Strings and numbers cannot fail.
	return body
}

func decodeHead(key string, body []byte) (head, error) {
	var h head
	err := json.Unmarshal(body, &h)
	if h.Format > format {
		return head{}, errNewerFormat(key, h.Format)
	}
	valid := err == nil && h.Format == format && h.Token.Valid() && h.Generation > 0 && h.Commit != ""
	for i, o := range h.Objects {
		valid = valid && uploadID.MatchString(o.Upload) && (i == 0 || h.Objects[i-1].Name < o.Name)
	}
	if !valid {
		return head{}, ownership.Invalid("object "+key, fmt.Sprintf("%.40q", body), "must be the head of a fence", "restore it, or choose another Prefix")
	}
	return h, nil
}

func errNewerFormat(key string, version int) error {
	return ownership.Invalid("the format of object "+key, version, fmt.Sprintf("must be %d", format), "upgrade this process")
}

// uploads returns the sizes of the uploads that the head refers to, by id.
func (h head) uploads() map[string]int64 {
	sizes := make(map[string]int64, len(h.Objects))
	for _, o := range h.Objects {
		sizes[o.Upload] = o.Size
	}
	return sizes
}
