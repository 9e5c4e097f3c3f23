package ownership

import (
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"
)

// Token is a fencing token. It strictly increases with every grant of a resource, and a fence refuses a token below the highest one
// that it has seen; see package fence. Valid tokens are greater than zero, and gaps between them have no meaning. On Cassandra and
// Kafka they are above 10¹⁵. Without a TokenFloor they stay below 2⁵³, so a JSON number holds them exactly.
type Token int64

// Valid reports whether t can have been granted.
func (t Token) Valid() bool { return t > 0 }

// String returns the token in decimal.
func (t Token) String() string { return strconv.FormatInt(int64(t), 10) }

// Limits of names, in bytes of UTF-8.
const (
	MaxResource = 512
	MaxOwner    = 256
)

// Owner identifies a process by a readable name and a random nonce. Processes with equal names still exclude each
// other.
type Owner struct {
	Name  string
	Nonce string
}

// NewOwner returns an Owner with a new random nonce of 16 hex digits. It does not validate name; see [CheckOwner].
func NewOwner(name string) Owner {
	var b [8]byte
	_, _ = rand.Read(b[:]) // crypto/rand.Read never fails (Go 1.24)
	return Owner{Name: name, Nonce: hex.EncodeToString(b[:])}
}

// String returns name#nonce, or the empty string for the zero Owner.
func (o Owner) String() string {
	if o.Nonce == "" {
		return o.Name
	}
	return o.Name + "#" + o.Nonce
}

// ParseOwner is the inverse of [Owner.String] for every Owner from [NewOwner]. It also accepts any other text, and
// the result's String is then s.
func ParseOwner(s string) Owner {
	if i := strings.LastIndexByte(s, '#'); i >= 0 && i < len(s)-1 {
		return Owner{Name: s[:i], Nonce: s[i+1:]}
	}
	return Owner{Name: s}
}

// Holder describes who holds a resource.
type Holder struct {
	// Resource is the name of the resource.
	Resource string
	// Owner is the holder, or the zero Owner if the resource is vacant.
	Owner Owner
	// Token is the holder's, 0 when the resource is vacant.
	Token Token
	// Fence is the highest token known to have been granted by this resource's counter, or 0. It never decreases,
	// and the next grant is higher. It can exceed Token, because resources can share a counter.
	Fence Token
	// Revoked reports that an operator has ended the tenure, but its work may still run. On Cassandra only a forced
	// revocation is shown, and the resource cannot be acquired meanwhile.
	Revoked bool
	// RevokedUntil is when a revoked holder's lease has certainly ended, by this process's clock. Each process
	// computes its own bound. It is zero on Kafka, where the holder is shown until its work or its session ends.
	RevokedUntil time.Time
}

// Vacant reports whether nobody holds the resource.
func (h Holder) Vacant() bool { return h.Token == 0 }

// String says who holds the resource, for logs.
func (h Holder) String() string {
	if h.Vacant() {
		return fmt.Sprintf("%s: vacant (fence %d)", h.Resource, h.Fence)
	}
	return fmt.Sprintf("%s: held by %s under token %d%s", h.Resource, h.Owner, h.Token, h.revocationNote())
}

func (h Holder) revocationNote() string {
	switch {
	case !h.Revoked:
		return ""
	case h.RevokedUntil.IsZero():
		return " (revoked)"
	}
	return " (revoked; may run until " + h.RevokedUntil.Format(time.RFC3339Nano) + ")"
}

// CheckResource reports everything that is wrong with a resource name: it must
// be valid UTF-8 of 1 to [MaxResource] bytes. The error is an [ErrInvalid].
func CheckResource(name string) error { return checkName("resource", name, MaxResource) }

// CheckOwner is [CheckResource] for owner names, with the limit [MaxOwner].
func CheckOwner(name string) error { return checkName("Owner", name, MaxOwner) }

func checkName(field, name string, limit int) error {
	var faults []error
	shown := shorten(name)
	if name == "" {
		faults = append(faults, Invalid(field, `""`, "must not be empty", "give it a name"))
	}
	if len(name) > limit {
		faults = append(faults, Invalid(field, fmt.Sprintf("%q (%d bytes)", shown, len(name)),
			fmt.Sprintf("must be at most %d bytes", limit), "shorten it"))
	}
	if !utf8.ValidString(name) {
		faults = append(faults, Invalid(field, fmt.Sprintf("%q", shown), "must be valid UTF-8", "encode it, for example in hex"))
	}
	return errors.Join(faults...)
}

// shorten truncates s for an error message, at a character boundary.
func shorten(s string) string {
	const limit = 40
	if len(s) <= limit {
		return s
	}
	cut := limit
	for cut > limit-utf8.UTFMax && !utf8.RuneStart(s[cut]) {
		cut--
	}
	return s[:cut] + "…"
}
