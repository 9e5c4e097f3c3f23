package kafka

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tenure-go/tenure/ownership"
)

func openTestLog(t *testing.T, known ownership.Token, opts []kgo.Opt) *claimsLog {
	t.Helper()
	l, err := openLog(testContext(t), validConfig().withDefaults(), known, nil, opts...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(l.close)
	return l
}

// claimOne claims one slot and returns its token.
func claimOne(t *testing.T, l *claimsLog, slot string) ownership.Token {
	t.Helper()
	granted, err := l.claim(testContext(t), ownership.NewOwner("web-1"), "m", 1, time.Second, []string{slot})
	if err != nil || len(granted) != 1 {
		t.Fatalf("%v, %v", granted, err)
	}
	return granted[0].token
}

// claimsTopic starts brokers with the topic created.
func claimsTopic(t *testing.T) (*kfake.Cluster, []kgo.Opt) {
	t.Helper()
	c, opts := fakeBrokers(t, 3)
	if err := CreateClaimsTopic(testContext(t), validConfig(), opts...); err != nil {
		t.Fatal(err)
	}
	return c, opts
}

func TestClaimsAreReadBack(t *testing.T) {
	c, opts := claimsTopic(t)
	l := openTestLog(t, 0, opts)
	var slots []string
	for i := range 100 {
		slots = append(slots, fmt.Sprint("payments/", i))
	}
	granted, err := l.claim(testContext(t), ownership.NewOwner("web-1"), "m", 1, 10*time.Second, slots)
	if err != nil || len(granted) != 100 {
		t.Fatalf("%d granted, %v", len(granted), err)
	}
	last := granted[99].token
	for i := range 5 {
		if err := c.MoveTopicPartition("payments-claims", 0, int32(i%3)); err != nil {
			t.Fatal(err)
		}
		token := claimOne(t, l, "payments/7")
		if token <= last {
			t.Fatalf("token %d after %d", token, last)
		}
		last = token
	}
	// Another reader, after compaction, comes to the same.
	c.Compact()
	other := openTestLog(t, 0, opts)
	err = other.sync(testContext(t))
	h := other.tells("payments/7", "payments/7")
	if err != nil || h.Fence != last || !h.Vacant() {
		t.Errorf("%+v, %v; want fence %d, vacant: nobody has proven anything", h, err, last)
	}
	if token := claimOne(t, other, "payments/7"); token <= last {
		t.Errorf("token %d after %d", token, last)
	}
}

// Processes that open an empty log at once: each writes a base, and the highest
// before a claim counts for all.
func TestManyOpenAtOnce(t *testing.T) {
	_, opts := claimsTopic(t)
	var all sync.WaitGroup
	var mu sync.Mutex
	seen := map[ownership.Token]bool{}
	for range 6 {
		all.Go(func() {
			l, err := openLog(testContext(t), validConfig().withDefaults(), 0, nil, opts...)
			if err != nil {
				t.Error(err)
				return
			}
			defer l.close()
			var last ownership.Token
			for range 5 {
				granted, err := l.claim(testContext(t), ownership.NewOwner("o"), "m", 1, 5*time.Second, []string{"a"})
				if err != nil {
					t.Error(err)
					return
				}
				mu.Lock()
				if token := granted[0].token; token <= last || seen[token] {
					t.Errorf("token %d after %d, or for the second time", token, last)
				} else {
					seen[token], last = true, token
				}
				mu.Unlock()
			}
		})
	}
	all.Wait()
}

// A second opening finds the base there and writes none; a higher token that is
// remembered, or a floor, is written as a raise.
func TestBaseAndRaise(t *testing.T) {
	_, opts := claimsTopic(t)
	first := openTestLog(t, 0, opts)
	token := claimOne(t, first, "a")
	second := openTestLog(t, token, opts)
	if second.f.last.offset != 2 {
		t.Errorf("the log ends at offset %d, want 2: a group, a base and a claim", second.f.last.offset)
	}
	openTestLog(t, 4e15, opts)
	if got := claimOne(t, first, "a"); got <= 4e15 {
		t.Errorf("token %d is not above the raise", got)
	}
	cfg := validConfig()
	cfg.TokenFloor = MaxTokenFloor
	l, err := openLog(testContext(t), cfg.withDefaults(), 0, nil, opts...)
	if err != nil {
		t.Fatal(err)
	}
	defer l.close()
	if got := claimOne(t, l, "a"); got <= MaxTokenFloor {
		t.Errorf("token %d is not above the floor", got)
	}
}

// Two groups cannot share a log: the second is told which one has it, also if both open it at
// once. A log that names no group, as older ones do, is good as it is.
func TestLogOfAnotherGroup(t *testing.T) {
	_, opts := claimsTopic(t)
	_, id, err := describe(testContext(t), admin(t, opts), "payments-claims")
	if err != nil {
		t.Fatal(err)
	}
	cl, err := kgo.NewClient(opts...)
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	key, value := record{kind: kindBase, topic: id, base: 5, nonce: newNonce()}.encode()
	if err := cl.ProduceSync(testContext(t), &kgo.Record{Topic: "payments-claims", Key: key, Value: value}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	open := func(group string) error {
		cfg := validConfig().withDefaults() // the topic's name is set now
		cfg.Group = group
		l, err := openLog(testContext(t), cfg, 0, nil, opts...)
		if err == nil {
			if l.f.base != 5 {
				t.Errorf("the base was 5, and is %d", l.f.base)
			}
			l.close()
		}
		return err
	}
	var all sync.WaitGroup
	errs := make([]error, 6)
	for i := range errs {
		all.Go(func() { errs[i] = open(fmt.Sprint("group-", i%2)) })
	}
	all.Wait()
	for range 2 {
		errs = append(errs, open("group-0"), open("group-1"))
	}
	has := 0
	if errs[0] != nil {
		has = 1
	}
	for i, err := range errs {
		if i%2 == has && err != nil || i%2 != has && (!errors.Is(err, ownership.ErrInvalid) || !strings.Contains(err.Error(), fmt.Sprintf("the claims of group %q", fmt.Sprint("group-", has)))) {
			t.Errorf("group-%d: %v", i%2, err)
		}
	}
}

// An append whose answer says nothing is followed by another attempt.
func TestUnknownAppend(t *testing.T) {
	c, opts := claimsTopic(t)
	l := openTestLog(t, 0, opts)
	h := c.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Produce}, Err: kerr.NotEnoughReplicasAfterAppend, Count: 1})
	if claimOne(t, l, "a"); h.Hits() != 1 {
		t.Errorf("%d faults met", h.Hits())
	}
	c.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Produce}, Err: kerr.NotLeaderForPartition, Count: -1})
	ctx, cancel := context.WithTimeout(t.Context(), 300*time.Millisecond)
	defer cancel()
	if _, err := l.claim(ctx, ownership.NewOwner("o"), "m", 1, 100*time.Millisecond, []string{"a"}); !errors.Is(err, ownership.ErrUnknown) {
		t.Errorf("%v, want ErrUnknown", err)
	}
	if len(l.waiting) != 0 {
		t.Errorf("%d attempts are still waited for", len(l.waiting))
	}
}

// The topic is deleted and created anew: the log is over; another, with the token
// that is remembered, goes on above it.
func TestRecreatedTopic(t *testing.T) {
	synctest.Test(t, testRecreatedTopic)
}

func testRecreatedTopic(t *testing.T) {
	w := newWorld(t, 1)
	opts := w.opts(w.net.DialContext)
	if err := CreateClaimsTopic(testContext(t), validConfig(), opts...); err != nil {
		t.Fatal(err)
	}
	l := openTestLog(t, 4e15, opts)
	token := claimOne(t, l, "a")
	began := time.Now()
	if _, err := admin(t, opts).DeleteTopics(testContext(t), "payments-claims"); err != nil {
		t.Fatal(err)
	}
	if err := CreateClaimsTopic(testContext(t), validConfig(), opts...); err != nil {
		t.Fatal(err)
	}
	select {
	case <-l.done:
	case <-testContext(t).Done():
		t.Fatal("the reader goes on")
	}
	t.Logf("noticed after %v", time.Since(began))
	if _, err := l.claim(testContext(t), ownership.NewOwner("o"), "m", 1, time.Second, []string{"a"}); !errors.Is(err, errDoubt) {
		t.Errorf("%v, want errDoubt", err)
	}
	if again := claimOne(t, openTestLog(t, l.known, opts), "a"); again <= token {
		t.Errorf("token %d after %d", again, token)
	}
}

// A record of a newer format ends the reading.
func TestNewerFormatEndsTheLog(t *testing.T) {
	_, opts := claimsTopic(t)
	l := openTestLog(t, 0, opts)
	if err := l.cl.ProduceSync(testContext(t), &kgo.Record{Topic: l.topic, Key: []byte("base/x"), Value: []byte(`{"v":2}`)}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	<-l.done
	if !errors.Is(l.err, errNewerFormat) || !errors.Is(l.err, errDoubt) {
		t.Error(l.err)
	}
	if _, err := openLog(testContext(t), validConfig().withDefaults(), 0, nil, opts...); !errors.Is(err, errNewerFormat) {
		t.Error(err)
	}
}

// The last offsets hold nothing to read, as after the removal of tombstones that
// somebody wrote by hand: a mark behind them is read instead. kfake removes none at
// the end of a log, so its answer is made up.
func TestEndOfTheLogIsEmpty(t *testing.T) {
	c, opts := claimsTopic(t)
	l := openTestLog(t, 0, opts)
	claimOne(t, l, "a")
	c.ControlKey(int16(kmsg.ListOffsets), func(kreq kmsg.Request) (kmsg.Response, error, bool) {
		req := kreq.(*kmsg.ListOffsetsRequest)
		resp := req.ResponseKind().(*kmsg.ListOffsetsResponse)
		topic := kmsg.NewListOffsetsResponseTopic()
		topic.Topic = req.Topics[0].Topic
		p := kmsg.NewListOffsetsResponseTopicPartition()
		p.Offset = 4 // it is 3: after a group, a base and a claim
		topic.Partitions = append(topic.Partitions, p)
		resp.Topics = append(resp.Topics, topic)
		return resp, nil, true
	})
	if err := l.sync(testContext(t)); err != nil {
		t.Fatal(err)
	}
	if l.f.last.offset != 3 || l.f.foreign+l.f.damaged > 0 {
		t.Errorf("%+v, want a mark at offset 3", l.f)
	}
}
