package claimlog

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/testing/testutil"
)

// readRecords returns a Log that has read the records, apart from those at the removed offsets. A record's time is its offset in seconds.
func readRecords(t *testing.T, records []Record, removed ...int) *Log {
	l := &Log{state: newLogState(queueTopic), queues: newQueueState(), changed: make(chan struct{})}
	for offset, r := range records {
		if slices.Contains(removed, offset) {
			continue
		}
		key, value := r.encode()
		_, err := l.apply(&kgo.Record{Key: key, Value: value, Offset: int64(offset), Timestamp: time.Unix(int64(offset), 0)})
		testutil.Must(t, err)
	}
	return l
}

func TestQueuedHolderCountsFromItsTurn(t *testing.T) {
	request := func(id, resource string) Record {
		return Record{Kind: KindRequest, Attempt: strings.Repeat(id, 32), Resource: resource, Owner: "o", Session: queueSession}
	}
	records := []Record{
		{Kind: kindBase, topic: queueTopic, Base: 1000, nonce: newNonce()},
		{Kind: KindQueueReady, topic: queueTopic},
		2: request("a", "leader"),
		3: request("b", "leader"),
		4: {Kind: KindTombstone, Key: RequestKey(strings.Repeat("a", 32))},
		5: {Kind: kindMark, nonce: newNonce()},
		6: request("c", "order"),
		7: {Kind: kindMark, nonce: newNonce()},
		8: {Kind: KindTombstone, Key: RequestKey(strings.Repeat("a", 32))}, // A repeated one hides nothing.
	}
	for _, c := range []struct {
		removed       []int
		leader, order time.Time
	}{
		{nil, time.Unix(4, 0), time.Unix(6, 0)},
		{[]int{2}, time.Time{}, time.Unix(6, 0)},
		{[]int{2, 4, 5}, time.Time{}, time.Unix(6, 0)},
	} {
		l := readRecords(t, records, c.removed...)
		for resource, want := range map[string]time.Time{"leader": c.leader, "order": c.order} {
			h := l.Holder(resource, resource).Holder
			if got := l.HeldSince(resource, h); h.Vacant() || !got.Equal(want) {
				t.Errorf("without the offsets %v, %v since %v, want %v", c.removed, h, got, want)
			}
		}
	}
}
