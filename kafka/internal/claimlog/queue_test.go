package claimlog

import (
	"errors"
	"strings"
	"testing"
	"time"
)

const (
	queueTopic   = "0123456789abcdef0123456789abcdef"
	queueAttempt = "aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa"
	queueSession = "55555555555555555555555555555555"
)

// These bytes are the stored format.
func TestQueueRecordFormat(t *testing.T) {
	for _, c := range []struct {
		record     Record
		key, value string
	}{
		{
			Record{Kind: KindRequest, Attempt: queueAttempt, Resource: "a/b", Owner: "o", Session: queueSession},
			"request/" + queueAttempt, `{"v":1,"slot":"a/b","owner":"o","session":"` + queueSession + `"}`,
		},
		{
			Record{Kind: KindRevocation, Attempt: queueAttempt, Resource: "a/b", Owner: "o", Session: queueSession, Token: 7},
			"revocation/" + queueAttempt, `{"v":1,"slot":"a/b","owner":"o","token":7,"session":"` + queueSession + `"}`,
		},
		{Record{Kind: KindSession, Session: queueSession, Owner: "o"}, "session/" + queueSession, `{"v":1,"owner":"o"}`},
		{Record{Kind: KindTombstone, Key: "request/" + queueAttempt}, "request/" + queueAttempt, ""},
		// The prefix "group/" and a version above 1 stop a reader that does not know the queue mode.
		{Record{Kind: kindQueueMode, topic: queueTopic}, "group/queue-mode", `{"v":2,"topic":"` + queueTopic + `"}`},
		{Record{Kind: KindQueueReady, topic: queueTopic}, "group/queue-ready", `{"v":2,"topic":"` + queueTopic + `"}`},
	} {
		key, value := c.record.encode()
		if string(key) != c.key || string(value) != c.value {
			t.Errorf("got %s %s, want %s %s", key, value, c.key, c.value)
		}
		if r, err := decode(key, value); err != nil || r != c.record {
			t.Errorf("%s was decoded as %+v, %v", key, r, err)
		}
	}
}

func TestQueueRecordOfANewerFormatStopsTheReader(t *testing.T) {
	for _, key := range []string{"request/" + queueAttempt, "session/" + queueSession, "group/queue-mode"} {
		if _, err := decode([]byte(key), []byte(`{"v":3}`)); !errors.Is(err, ErrNewerFormat) {
			t.Errorf("%s: %v", key, err)
		}
	}
}

// A session id becomes part of the name of a group that other processes commit to and delete.
func TestRequestWithABadSessionIsIgnored(t *testing.T) {
	value := `{"v":1,"slot":"x","owner":"o","session":"payments"}`
	if r, err := decode([]byte("request/"+queueAttempt), []byte(value)); err != nil || r.Kind != kindDamaged {
		t.Errorf("got %+v, %v", r, err)
	}
}

func TestCopiedReadyRecordStartsNoQueue(t *testing.T) {
	state := newLogState(queueTopic)
	for i, topic := range []string{strings.Repeat("f", 32), queueTopic} {
		key, value := Record{Kind: KindQueueReady, topic: topic}.encode()
		if _, err := state.apply(position{0, int64(i)}, key, value); err != nil || state.queueReady != (topic == queueTopic) {
			t.Errorf("after the record of topic %s: ready %v, %v", topic, state.queueReady, err)
		}
	}
}

func TestQueueStateForgetsRemovedRecords(t *testing.T) {
	s := newQueueState()
	records := []Record{
		{Kind: KindSession, Session: queueSession, Owner: "o"},
		{Kind: KindRequest, Attempt: queueAttempt, Resource: "x", Owner: "o", Session: queueSession},
		{Kind: KindRevocation, Attempt: queueAttempt, Resource: "x", Owner: "o", Session: queueSession, Token: 1},
	}
	for range 2 { // Every record and every tombstone arrives twice.
		for _, r := range records {
			s.apply(&Change{Record: r, Granted: 1}, time.Time{})
		}
	}
	for range 2 {
		for _, r := range records {
			s.apply(&Change{Record: Record{Kind: KindTombstone, Key: r.key()}}, time.Time{})
		}
	}
	if n := len(s.queues) + len(s.requests) + len(s.sessions) + len(s.sessionOf); n != 0 {
		t.Errorf("%d entries are left: %+v", n, s)
	}
}
