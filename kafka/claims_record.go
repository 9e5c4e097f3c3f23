package kafka

import (
	"bytes"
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

// The claims log is made of five kinds of record, told apart by their keys. Values
// are JSON, so that the brokers' own tools show an operator what is there.
//
//	claim/<slot>           {"v":1,"slot":…,"attempt":…,"owner":…,"member":…,"generation":…}
//	note/<slot>            {"v":1,"slot":…,"attempt":…,"owner":…,"token":…,"event":"held"|"ended"}
//	base/<value>/<nonce>   {"v":1,"topic":…,"base":…}
//	group/<nonce>          {"v":1,"topic":…,"group":…}
//	mark                   {"v":1,"nonce":…}
//
// A slot's newer claim, or note, replaces the older one at the next compaction. No
// two bases share a key: compaction would remove the first, and the tokens of the
// claims between the two would fall. The value is a part of the key too, so that
// not even a key used twice by mistake can replace a base by a lower one. The first
// group that is named is the log's, so compaction must not remove that either.
//
// The decoder takes what the encoder writes, byte for byte, and nothing else. That
// matters beyond tidiness: two readers that disagree on whether a record counts
// disagree on every token after it.
const formatVersion = 1

// Limits of what is stored, in bytes.
const (
	maxMember = 1024
	maxRecord = 8 << 10 // of a value: above any that the limits of names allow
)

// kind is what a record is.
type kind uint8

const (
	kindForeign kind = iota // not of this format: another's key
	kindDamaged             // the key of this format, but not its value
	kindClaim
	kindNote
	kindBase
	kindMark
	kindGroup
)

// record is a decoded record. Which fields are set depends on the kind.
type record struct {
	kind       kind
	slot       string          // claim, note
	attempt    string          // claim, note
	owner      string          // claim, note: as ownership.Owner writes itself
	member     string          // claim
	generation int32           // claim
	token      ownership.Token // note
	held       bool            // note: the tenure was proven; otherwise it has ended
	topic      string          // base, group: the id of the topic it was written to
	base       int64           // base
	group      string          // group
	nonce      string          // base, group, mark
}

type claimValue struct {
	V          int    `json:"v"`
	Slot       string `json:"slot"`
	Attempt    string `json:"attempt"`
	Owner      string `json:"owner"`
	Member     string `json:"member"`
	Generation int32  `json:"generation"`
}

type noteValue struct {
	V       int    `json:"v"`
	Slot    string `json:"slot"`
	Attempt string `json:"attempt"`
	Owner   string `json:"owner"`
	Token   int64  `json:"token"`
	Event   string `json:"event"`
}

type baseValue struct {
	V     int    `json:"v"`
	Topic string `json:"topic"`
	Base  int64  `json:"base"`
}

type groupValue struct {
	V     int    `json:"v"`
	Topic string `json:"topic"`
	Group string `json:"group"`
}

type markValue struct {
	V     int    `json:"v"`
	Nonce string `json:"nonce"`
}

const (
	claimPrefix = "claim/"
	notePrefix  = "note/"
	basePrefix  = "base/"
	groupPrefix = "group/"
	markKey     = "mark"

	eventHeld  = "held"
	eventEnded = "ended"
)

// errNewerFormat: a record of this format's keys that a later version has written.
// Skipping it would be guessing: it may be a base.
var errNewerFormat = errors.New("the claims log holds a record of a newer format; upgrade this process")

// newNonce returns 32 random hex digits: an attempt, or what makes a key fresh.
func newNonce() string {
	var b [16]byte
	_, _ = rand.Read(b[:]) // crypto/rand.Read never fails (Go 1.24)
	return hex.EncodeToString(b[:])
}

// encode returns the key and value of r, which must be valid.
func (r record) encode() (key, value []byte) {
	var v any
	switch r.kind {
	case kindClaim:
		v = claimValue{V: formatVersion, Slot: r.slot, Attempt: r.attempt, Owner: r.owner, Member: r.member, Generation: r.generation}
	case kindNote:
		event := eventEnded
		if r.held {
			event = eventHeld
		}
		v = noteValue{V: formatVersion, Slot: r.slot, Attempt: r.attempt, Owner: r.owner, Token: int64(r.token), Event: event}
	case kindBase:
		v = baseValue{V: formatVersion, Topic: r.topic, Base: r.base}
	case kindGroup:
		v = groupValue{V: formatVersion, Topic: r.topic, Group: r.group}
	case kindMark:
		v = markValue{V: formatVersion, Nonce: r.nonce}
	}
	value, _ = json.Marshal(v) // strings and numbers only: it cannot fail
	return []byte(r.key()), value
}

func (r record) key() string {
	switch r.kind {
	case kindClaim:
		return claimPrefix + r.slot
	case kindNote:
		return notePrefix + r.slot
	case kindBase:
		return basePrefix + strconv.FormatInt(r.base, 10) + "/" + r.nonce
	case kindGroup:
		return groupPrefix + r.nonce
	default:
		return markKey
	}
}

// decode reads one record. It never fails for what others may have written there,
// which is foreign or damaged; its only error is errNewerFormat.
func decode(key, value []byte) (record, error) {
	r := record{kind: kindForeign}
	name := string(key)
	var parse func([]byte, *record) bool
	switch {
	case strings.HasPrefix(name, claimPrefix):
		parse = parseClaim
	case strings.HasPrefix(name, notePrefix):
		parse = parseNote
	case strings.HasPrefix(name, basePrefix):
		parse = parseBase
	case strings.HasPrefix(name, groupPrefix):
		parse = parseGroup
	case name == markKey:
		parse = parseMark
	default:
		return r, nil
	}
	if len(value) > maxRecord || !utf8.Valid(value) {
		return record{kind: kindDamaged}, nil
	}
	if parse(value, &r) {
		if r.kind == kindBase || r.kind == kindGroup {
			r.nonce = name[strings.LastIndexByte(name, '/')+1:]
		}
		// Byte for byte what encode writes: no other spelling, order, field or key.
		if k, v := r.encode(); bytes.Equal(k, key) && bytes.Equal(v, value) && r.check() == nil {
			return r, nil
		}
	}
	var version struct {
		V int `json:"v"`
	}
	if json.Unmarshal(value, &version) == nil && version.V > formatVersion {
		return record{kind: kindDamaged}, fmt.Errorf("%w (key %.80q, version %d, known %d)", errNewerFormat, name, version.V, formatVersion)
	}
	return record{kind: kindDamaged}, nil
}

func parseClaim(value []byte, r *record) bool {
	var v claimValue
	if json.Unmarshal(value, &v) != nil || v.V != formatVersion {
		return false
	}
	*r = record{kind: kindClaim, slot: v.Slot, attempt: v.Attempt, owner: v.Owner, member: v.Member, generation: v.Generation}
	return true
}

func parseNote(value []byte, r *record) bool {
	var v noteValue
	if json.Unmarshal(value, &v) != nil || v.V != formatVersion || v.Event != eventHeld && v.Event != eventEnded {
		return false
	}
	*r = record{kind: kindNote, slot: v.Slot, attempt: v.Attempt, owner: v.Owner, token: ownership.Token(v.Token), held: v.Event == eventHeld}
	return true
}

func parseBase(value []byte, r *record) bool {
	var v baseValue
	if json.Unmarshal(value, &v) != nil || v.V != formatVersion {
		return false
	}
	*r = record{kind: kindBase, topic: v.Topic, base: v.Base}
	return true
}

func parseGroup(value []byte, r *record) bool {
	var v groupValue
	if json.Unmarshal(value, &v) != nil || v.V != formatVersion {
		return false
	}
	*r = record{kind: kindGroup, topic: v.Topic, group: v.Group}
	return true
}

func parseMark(value []byte, r *record) bool {
	var v markValue
	if json.Unmarshal(value, &v) != nil || v.V != formatVersion {
		return false
	}
	*r = record{kind: kindMark, nonce: v.Nonce}
	return true
}

// check reports what is wrong with r. It guards both directions: nothing is
// written that would not be read.
func (r record) check() error {
	var faults []error
	fault := func(field string, value any, rule string) {
		faults = append(faults, ownership.Invalid(field, value, rule, ""))
	}
	hexDigits := func(field, s string) {
		if b, err := hex.DecodeString(s); err != nil || len(b) != 16 || strings.ToLower(s) != s {
			fault(field, fmt.Sprintf("%.40q", s), "must be 32 lower-case hex digits")
		}
	}
	switch r.kind {
	case kindClaim, kindNote:
		faults = append(faults, ownership.CheckResource(r.slot))
		hexDigits("attempt", r.attempt)
		if r.owner == "" || len(r.owner) > ownership.MaxOwner+64 || !utf8.ValidString(r.owner) {
			fault("owner", fmt.Sprintf("%.40q", r.owner), fmt.Sprintf("must be 1 to %d bytes of UTF-8", ownership.MaxOwner+64))
		}
	}
	switch r.kind {
	case kindClaim:
		if r.member == "" || len(r.member) > maxMember || !utf8.ValidString(r.member) {
			fault("member", fmt.Sprintf("%.40q", r.member), fmt.Sprintf("must be 1 to %d bytes of UTF-8", maxMember))
		}
		if r.generation < 0 {
			fault("generation", r.generation, "must not be negative")
		}
	case kindNote:
		if r.token < 1 || r.token > maxToken {
			fault("token", r.token, fmt.Sprintf("must be from 1 to %d", maxToken))
		}
	case kindBase:
		hexDigits("topic", r.topic)
		hexDigits("nonce", r.nonce)
		if r.base < 1 || r.base > maxBase {
			fault("base", r.base, fmt.Sprintf("must be from 1 to %d", maxBase))
		}
	case kindGroup:
		hexDigits("topic", r.topic)
		hexDigits("nonce", r.nonce)
		if r.group == "" || len(r.group) > maxGroup || !utf8.ValidString(r.group) {
			fault("group", fmt.Sprintf("%.40q", r.group), fmt.Sprintf("must be 1 to %d bytes of UTF-8", maxGroup))
		}
	case kindMark:
		hexDigits("nonce", r.nonce)
	}
	return errors.Join(faults...)
}

// summaryAttempt marks a summary record. No real attempt is all zeros.
const summaryAttempt = "00000000000000000000000000000000"

// summaryRecord returns a status record for a slot that says whether owner holds any name in it.
// Processes of the first release look names up by slot and would otherwise report them vacant.
func summaryRecord(slot string, owner ownership.Owner, token ownership.Token, held bool) record {
	return record{kind: kindNote, slot: slot, attempt: summaryAttempt, owner: owner.String(), token: token, held: held}
}

// isSummary reports whether r is a summary record rather than the status of a tenure.
func (r record) isSummary() bool { return r.attempt == summaryAttempt }
