package claimlog

import (
	"bytes"
	"encoding/json"
	"strings"
)

// The queue mode adds these records. A tombstone removes each of the first three, and no key is used twice.
//
//	request/<attempt>      {"v":1,"slot":…,"owner":…,"session":…}
//	revocation/<attempt>   {"v":1,"slot":…,"owner":…,"token":…,"session":…}
//	session/<session>      {"v":1,"owner":…}
//	group/queue-mode       {"v":2,"topic":…}
//	group/queue-ready      {"v":2,"topic":…}
//
// The last two have version 2 under the key prefix of the base. So a reader that does not know the queue mode stops
// at such a record, and grants nothing afterwards.
const (
	requestPrefix    = "request/"
	revocationPrefix = "revocation/"
	sessionPrefix    = "session/"
	queueModeKey     = groupPrefix + "queue-mode"
	queueReadyKey    = groupPrefix + "queue-ready"

	modeVersion = 2
)

// NewID returns an id for a request or a session.
func NewID() string { return newNonce() }

// RequestKey returns the key of a request.
func RequestKey(attempt string) string { return requestPrefix + attempt }

// RevocationKey returns the key of a request's revocation.
func RevocationKey(attempt string) string { return revocationPrefix + attempt }

// SessionKey returns the key of a session's record.
func SessionKey(session string) string { return sessionPrefix + session }

// queueKind returns the kind and the id of a key of the queue mode, or kindForeign.
func queueKind(key string) (Kind, string) {
	if id, ok := strings.CutPrefix(key, requestPrefix); ok {
		return KindRequest, id
	}
	if id, ok := strings.CutPrefix(key, revocationPrefix); ok {
		return KindRevocation, id
	}
	if id, ok := strings.CutPrefix(key, sessionPrefix); ok {
		return KindSession, id
	}
	return kindForeign, ""
}

func modeValue(topic string) []byte {
	value, _ := json.Marshal(storedValue{V: modeVersion, Topic: topic}) // A string cannot fail.
	return value
}

// decodeMode decodes the two records that switch a log to the queue mode.
func decodeMode(key string, value []byte) (Record, bool) {
	var r Record
	switch key {
	case queueModeKey:
		r.Kind = kindQueueMode
	case queueReadyKey:
		r.Kind = KindQueueReady
	default:
		return r, false
	}
	var v storedValue
	if json.Unmarshal(value, &v) != nil {
		return r, false
	}
	r.topic = v.Topic
	return r, bytes.Equal(value, modeValue(v.Topic))
}
