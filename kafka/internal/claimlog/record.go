package claimlog

import (
	"bytes"
	"cmp"
	"crypto/rand"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/tenure-go/tenure/ownership"
)

// The key identifies the kind of a record. Values are JSON, so that standard tools can show them.
//
//	claim/<resource>       {"v":1,"slot":…,"attempt":…,"owner":…,"member":…,"generation":…}
//	note/<resource>        {"v":1,"slot":…,"attempt":…,"owner":…,"token":…,"event":"held"|"ended"}
//	address/<resource>     {"v":1,"slot":…,"owner":…,"token":…,"address":…}
//	revoke/<resource>      {"v":1,"slot":…,"owner":…,"token":…}
//	base/<value>/<nonce>   {"v":1,"topic":…,"base":…}
//	group/<nonce>          {"v":1,"topic":…,"group":…}
//	mark                   {"v":1,"nonce":…}
//
// "note" is a status record, and "slot" holds the resource name. Compaction keeps each resource's last
// claim and status. Bases have unique keys, because removing one would lower the tokens after it; the
// value is in the key so that even a reused nonce cannot lower a base. Group records have unique keys
// because the first one counts.
//
// A base's nonce begins with the highest token that its writer knew; see baseNonce.
//
// The decoder accepts only the encoder's exact bytes. Two readers that disagreed on one record could
// disagree on every later token.
const formatVersion = 1

// Size limits, in bytes.
const (
	maxMember = 1024
	maxRecord = 8 << 10 // Exceeds every valid value.
)

// Kind is the type of a record.
type Kind uint8

const (
	kindForeign Kind = iota // An unknown key.
	kindDamaged             // A known key with an invalid value.
	KindClaim
	KindStatus
	kindBase
	kindMark
	kindGroup
	KindAddress // Where a shard's owner takes requests.
	KindRevoke  // An operator's request to end one tenure.

	// The queue mode; see queue_record.go.
	KindRequest
	KindRevocation
	KindSession
	KindTombstone
	kindQueueMode
	KindQueueReady
)

// Record is a decoded record. Which fields are set depends on the kind.
type Record struct {
	Kind       Kind
	Resource   string          // claim, status, address
	Attempt    string          // claim, status
	Owner      string          // claim, status, address
	member     string          // claim
	generation int32           // claim
	Token      ownership.Token // status, address
	Held       bool            // status: false once the tenure has ended
	topic      string          // base, group: the id of the topic it was written to
	Base       int64           // base
	group      string          // group
	nonce      string          // base, group, mark
	Address    string          // address
	Session    string          // request, revocation, session
	Key        string          // tombstone, hint
}

// storedValue is the JSON value of every kind of record. The field order is part of the format.
type storedValue struct {
	V          int             `json:"v"`
	Resource   string          `json:"slot,omitempty"`
	Attempt    string          `json:"attempt,omitempty"`
	Owner      string          `json:"owner,omitempty"`
	Member     string          `json:"member,omitempty"`
	Generation *int32          `json:"generation,omitempty"`
	Token      ownership.Token `json:"token,omitempty"`
	Event      string          `json:"event,omitempty"`
	Topic      string          `json:"topic,omitempty"`
	Base       int64           `json:"base,omitempty"`
	Group      string          `json:"group,omitempty"`
	Nonce      string          `json:"nonce,omitempty"`
	Address    string          `json:"address,omitempty"`
	Session    string          `json:"session,omitempty"`
}

const (
	claimPrefix   = "claim/"
	statusPrefix  = "note/"
	basePrefix    = "base/"
	groupPrefix   = "group/"
	addressPrefix = "address/"
	revokePrefix  = "revoke/"
	markKey       = "mark"

	eventHeld  = "held"
	eventEnded = "ended"
)

// ErrNewerFormat means that a later release wrote a record. It may be a base, so it cannot be skipped.
var ErrNewerFormat = errors.New("the claims log holds a record of a newer format; upgrade this process")

// newNonce returns 32 random hex digits.
func newNonce() string {
	var b [16]byte
	_, _ = rand.Read(b[:]) // It never fails.
	return hex.EncodeToString(b[:])
}

// A base record's nonce starts with the highest token that its writer knew, in tokenDigits hex digits. The other digits are
// random. The token cannot be a JSON field, because a reader treats a record with an unknown field as damaged.
const tokenDigits = 20

// noncePrefix returns a token as fixed-width hex digits, so that the strings sort as the tokens do.
func noncePrefix(token int64) string { return fmt.Sprintf("%0*x", tokenDigits, token) }

// baseNonce returns the nonce for a new base record.
func baseNonce(highestKnown ownership.Token) string {
	return noncePrefix(int64(highestKnown)) + newNonce()[tokenDigits:]
}

// knewTokenAbove reports whether the writer of a base knew a token above limit. A stored nonce can be all random,
// which reads as a very high token.
func (r Record) knewTokenAbove(limit int64) bool {
	return r.nonce[:tokenDigits] > noncePrefix(limit)
}

// encode returns the key and value of r, which must be valid.
func (r Record) encode() (key, value []byte) {
	var v storedValue
	switch r.Kind {
	case KindClaim:
		v = storedValue{Resource: r.Resource, Attempt: r.Attempt, Owner: r.Owner, Member: r.member, Generation: &r.generation}
	case KindStatus:
		event := eventEnded
		if r.Held {
			event = eventHeld
		}
		v = storedValue{Resource: r.Resource, Attempt: r.Attempt, Owner: r.Owner, Token: r.Token, Event: event}
	case kindBase:
		v = storedValue{Topic: r.topic, Base: r.Base}
	case kindGroup:
		v = storedValue{Topic: r.topic, Group: r.group}
	case KindAddress:
		v = storedValue{Resource: r.Resource, Owner: r.Owner, Token: r.Token, Address: r.Address}
	case KindRevoke:
		v = storedValue{Resource: r.Resource, Owner: r.Owner, Token: r.Token}
	case kindMark:
		v = storedValue{Nonce: r.nonce}
	case KindRequest:
		v = storedValue{Resource: r.Resource, Owner: r.Owner, Session: r.Session}
	case KindRevocation:
		v = storedValue{Resource: r.Resource, Owner: r.Owner, Token: r.Token, Session: r.Session}
	case KindSession:
		v = storedValue{Owner: r.Owner}
	case KindTombstone:
		return []byte(r.Key), nil
	case kindQueueMode:
		return []byte(queueModeKey), modeValue(r.topic)
	case KindQueueReady:
		return []byte(queueReadyKey), modeValue(r.topic)
	}
	v.V = formatVersion
	value, _ = json.Marshal(v) // Strings and numbers cannot fail.
	return []byte(r.key()), value
}

func (r Record) key() string {
	switch r.Kind {
	case KindClaim:
		return claimPrefix + r.Resource
	case KindStatus:
		return statusPrefix + r.Resource
	case kindBase:
		return basePrefix + strconv.FormatInt(r.Base, 10) + "/" + r.nonce
	case kindGroup:
		return groupPrefix + r.nonce
	case KindAddress:
		return addressPrefix + r.Resource
	case KindRevoke:
		return revokePrefix + r.Resource
	case KindRequest:
		return RequestKey(r.Attempt)
	case KindRevocation:
		return RevocationKey(r.Attempt)
	case KindSession:
		return SessionKey(r.Session)
	default:
		return markKey
	}
}

// decode parses a record. Foreign and damaged records are not errors; only a newer format is.
func decode(key, value []byte) (Record, error) {
	name := string(key)
	if r, ok := decodeMode(name, value); ok {
		return r, nil
	}
	k, id := queueKind(name)
	switch {
	case k != kindForeign && value == nil:
		return Record{Kind: KindTombstone, Key: name}, nil
	case k != kindForeign:
	case strings.HasPrefix(name, claimPrefix):
		k = KindClaim
	case strings.HasPrefix(name, statusPrefix):
		k = KindStatus
	case strings.HasPrefix(name, basePrefix):
		k = kindBase
	case strings.HasPrefix(name, groupPrefix):
		k = kindGroup
	case strings.HasPrefix(name, addressPrefix):
		k = KindAddress
	case strings.HasPrefix(name, revokePrefix):
		k = KindRevoke
	case name == markKey:
		k = kindMark
	default:
		return Record{Kind: kindForeign}, nil
	}
	if len(value) > maxRecord || !utf8.Valid(value) {
		return Record{Kind: kindDamaged}, nil
	}
	if v := (storedValue{}); json.Unmarshal(value, &v) == nil {
		r := Record{
			Kind: k, Resource: v.Resource, Attempt: v.Attempt, Owner: v.Owner, member: v.Member, generation: *cmp.Or(v.Generation, new(int32)),
			Token: v.Token, Held: v.Event == eventHeld, topic: v.Topic, Base: v.Base, group: v.Group, nonce: v.Nonce, Address: v.Address,
			Session: v.Session,
		}
		switch r.Kind {
		case kindBase, kindGroup:
			r.nonce = name[strings.LastIndexByte(name, '/')+1:]
		case KindRequest, KindRevocation:
			r.Attempt = id
		case KindSession:
			r.Session = id
		}
		if k, v := r.encode(); bytes.Equal(k, key) && bytes.Equal(v, value) && r.validate() == nil {
			return r, nil
		}
	}
	var version struct {
		V int `json:"v"`
	}
	if json.Unmarshal(value, &version) == nil && version.V > formatVersion && k != KindAddress && k != KindRevoke { // These affect no token.
		return Record{Kind: kindDamaged}, fmt.Errorf("%w (key %.80q, version %d, known %d)", ErrNewerFormat, name, version.V, formatVersion)
	}
	return Record{Kind: kindDamaged}, nil
}

// validate is applied both before writing and after reading, so every written record is readable.
func (r Record) validate() error {
	var errs []error
	invalid := func(field string, value any, rule string) {
		errs = append(errs, ownership.Invalid(field, value, rule, ""))
	}
	hexDigits := func(field, s string) {
		if b, err := hex.DecodeString(s); err != nil || len(b) != 16 || strings.ToLower(s) != s {
			invalid(field, fmt.Sprintf("%.40q", s), "must be 32 lower-case hex digits")
		}
	}
	switch r.Kind {
	case KindClaim, KindStatus, KindRequest, KindRevocation:
		errs = append(errs, ownership.CheckResource(r.Resource))
		hexDigits("attempt", r.Attempt)
		fallthrough
	case KindSession:
		if r.Owner == "" || len(r.Owner) > ownership.MaxOwner+64 || !utf8.ValidString(r.Owner) {
			invalid("owner", fmt.Sprintf("%.40q", r.Owner), fmt.Sprintf("must be 1 to %d bytes of UTF-8", ownership.MaxOwner+64))
		}
	}
	switch r.Kind {
	case KindClaim:
		if r.member == "" || len(r.member) > maxMember || !utf8.ValidString(r.member) {
			invalid("member", fmt.Sprintf("%.40q", r.member), fmt.Sprintf("must be 1 to %d bytes of UTF-8", maxMember))
		}
		if r.generation < 0 {
			invalid("generation", r.generation, "must not be negative")
		}
	case KindStatus:
		if r.Token < 1 || r.Token > maxToken {
			invalid("token", r.Token, fmt.Sprintf("must be from 1 to %d", maxToken))
		}
	case kindBase:
		hexDigits("topic", r.topic)
		hexDigits("nonce", r.nonce)
		if r.Base < 1 || r.Base > MaxBase {
			invalid("base", r.Base, fmt.Sprintf("must be from 1 to %d", int64(MaxBase)))
		}
	case kindGroup:
		hexDigits("topic", r.topic)
		hexDigits("nonce", r.nonce)
		if r.group == "" || len(r.group) > MaxGroup || !utf8.ValidString(r.group) {
			invalid("group", fmt.Sprintf("%.40q", r.group), fmt.Sprintf("must be 1 to %d bytes of UTF-8", MaxGroup))
		}
	case kindMark:
		hexDigits("nonce", r.nonce)
	case KindRequest, KindRevocation, KindSession:
		hexDigits("session", r.Session)
	}
	return errors.Join(errs...)
}

// summaryAttempt marks a summary record: a status record of a slot that says whether its owner holds any name in it. No process
// writes a new one, but stored logs have them. No real attempt is all zeros.
const summaryAttempt = "00000000000000000000000000000000"

// IsSummary reports whether r is a summary record rather than the status of a tenure.
func (r Record) IsSummary() bool { return r.Attempt == summaryAttempt }

// MaxGroup is the longest group name, in bytes.
const MaxGroup = 255
