package claimlog

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka/internal/kclient"
	"github.com/tenure-go/tenure/ownership"
)

func openTestLog(t *testing.T, known ownership.Token, opts []kgo.Opt) *Log {
	t.Helper()
	l, err := Open(testContext(t), testConfig(known, opts))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(l.Close)
	return l
}

// claimOne claims one slot and returns its token.
func claimOne(t *testing.T, l *Log, slot string) ownership.Token {
	t.Helper()
	granted, err := l.Claim(testContext(t), ownership.NewOwner("web-1"), "m", 1, []string{slot})
	if err != nil || len(granted) != 1 {
		t.Fatalf("%v, %v", granted, err)
	}
	return granted[0].Token
}

// claimsTopic starts brokers that have the claims topic, on a virtual network.
func claimsTopic(t *testing.T) (*kfake.Cluster, []kgo.Opt) {
	t.Helper()
	var network kfake.VirtualNetwork
	c, err := kfake.NewCluster(kfake.Ports(9001, 9002, 9003), kfake.ListenFn(network.Listen))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	opts := []kgo.Opt{kgo.SeedBrokers(c.ListenAddrs()...), kgo.Dialer(network.DialContext), kgo.DisableClientMetrics()}
	createTestTopic(t, opts)
	return c, opts
}

func createTestTopic(t *testing.T, opts []kgo.Opt) {
	t.Helper()
	compact := map[string]*string{"cleanup.policy": kadm.StringPtr("compact")}
	if _, err := admin(t, opts).CreateTopic(testContext(t), 1, 3, compact, "payments-claims"); err != nil {
		t.Fatal(err)
	}
}

func testConfig(floor ownership.Token, opts []kgo.Opt) Config {
	return Config{
		Topic: "payments-claims", Group: "payments", Timing: ownership.Timing{}.WithDefaults(), Client: opts, Floor: floor,
		CheckTopic: func(ctx context.Context, admin *kadm.Client) (string, error) {
			_, id, err := kclient.DescribeTopic(ctx, admin, "payments-claims")
			return id, err
		},
	}
}

func TestClaimsAreReadBack(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		c, opts := claimsTopic(t)
		l := openTestLog(t, 0, opts)
		var slots []string
		for i := range 100 {
			slots = append(slots, fmt.Sprint("payments/", i))
		}
		granted, err := l.Claim(testContext(t), ownership.NewOwner("web-1"), "m", 1, slots)
		if err != nil || len(granted) != 100 {
			t.Fatalf("%d granted, %v", len(granted), err)
		}
		last := granted[99].Token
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
		err = other.Sync(testContext(t))
		h := other.Holder("payments/7", "payments/7")
		if err != nil || h.Fence != last || !h.Vacant() {
			t.Errorf("%+v, %v; want fence %d, vacant: nobody has proven anything", h, err, last)
		}
		if token := claimOne(t, other, "payments/7"); token <= last {
			t.Errorf("token %d after %d", token, last)
		}
	})
}

// Processes that open an empty log at once: each writes a base, and the highest
// before a claim counts for all.
func TestManyOpenAtOnce(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		_, opts := claimsTopic(t)
		var all sync.WaitGroup
		var mu sync.Mutex
		seen := map[ownership.Token]bool{}
		for range 6 {
			all.Go(func() {
				l, err := Open(testContext(t), testConfig(0, opts))
				if err != nil {
					t.Error(err)
					return
				}
				defer l.Close()
				var last ownership.Token
				for range 5 {
					granted, err := l.Claim(testContext(t), ownership.NewOwner("o"), "m", 1, []string{"a"})
					if err != nil {
						t.Error(err)
						return
					}
					mu.Lock()
					if token := granted[0].Token; token <= last || seen[token] {
						t.Errorf("token %d after %d, or for the second time", token, last)
					} else {
						seen[token], last = true, token
					}
					mu.Unlock()
				}
			})
		}
		all.Wait()
	})
}

// A second opening finds the base there and writes none; a higher token that is
// remembered, or a floor, is written as a raise.
func TestBaseAndRaise(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		_, opts := claimsTopic(t)
		first := openTestLog(t, 0, opts)
		token := claimOne(t, first, "a")
		second := openTestLog(t, token, opts)
		if second.state.last.offset != 2 {
			t.Errorf("the log ends at offset %d, want 2: a group, a base and a claim", second.state.last.offset)
		}
		openTestLog(t, 4e15, opts)
		if got := claimOne(t, first, "a"); got <= 4e15 {
			t.Errorf("token %d is not above the raise", got)
		}
		l := openTestLog(t, MaxBase, opts)
		if got := claimOne(t, l, "a"); got <= MaxBase {
			t.Errorf("token %d is not above the floor", got)
		}
	})
}

// Two groups cannot share a log: the second is told which one has it, also if both open it at
// once. A log that names no group, as older ones do, is good as it is.
func TestLogOfAnotherGroup(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		_, opts := claimsTopic(t)
		_, id, err := kclient.DescribeTopic(testContext(t), admin(t, opts), "payments-claims")
		if err != nil {
			t.Fatal(err)
		}
		cl, err := kgo.NewClient(opts...)
		if err != nil {
			t.Fatal(err)
		}
		defer cl.Close()
		key, value := Record{Kind: kindBase, topic: id, Base: 5, nonce: newNonce()}.encode()
		if err := cl.ProduceSync(testContext(t), &kgo.Record{Topic: "payments-claims", Key: key, Value: value}).FirstErr(); err != nil {
			t.Fatal(err)
		}
		open := func(group string) error {
			cfg := testConfig(0, opts)
			cfg.Group = group
			l, err := Open(testContext(t), cfg)
			if err == nil {
				if l.state.base != 5 {
					t.Errorf("the base was 5, and is %d", l.state.base)
				}
				l.Close()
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
	})
}

// An append whose answer says nothing is followed by another attempt.
func TestUnknownAppend(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		c, opts := claimsTopic(t)
		l := openTestLog(t, 0, opts)
		h := c.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Produce}, Err: kerr.NotEnoughReplicasAfterAppend, Count: 1})
		if claimOne(t, l, "a"); h.Hits() != 1 {
			t.Errorf("%d faults met", h.Hits())
		}
		c.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Produce}, Err: kerr.NotLeaderForPartition, Count: -1})
		ctx, cancel := context.WithTimeout(t.Context(), 300*time.Millisecond)
		defer cancel()
		if _, err := l.Claim(ctx, ownership.NewOwner("o"), "m", 1, []string{"a"}); !errors.Is(err, ownership.ErrUnknown) {
			t.Errorf("%v, want ErrUnknown", err)
		}
		if len(l.waiting) != 0 {
			t.Errorf("%d attempts are still waited for", len(l.waiting))
		}
	})
}

// The topic is deleted and created anew: the log is over; another, with the token
// that is remembered, goes on above it.
func TestRecreatedTopic(t *testing.T) {
	synctest.Test(t, testRecreatedTopic)
}

func testRecreatedTopic(t *testing.T) {
	_, opts := claimsTopic(t)
	l := openTestLog(t, 4e15, opts)
	token := claimOne(t, l, "a")
	began := time.Now()
	if _, err := admin(t, opts).DeleteTopics(testContext(t), "payments-claims"); err != nil {
		t.Fatal(err)
	}
	createTestTopic(t, opts)
	select {
	case <-l.Done:
	case <-testContext(t).Done():
		t.Fatal("the reader goes on")
	}
	t.Logf("noticed after %v", time.Since(began))
	if _, err := l.Claim(testContext(t), ownership.NewOwner("o"), "m", 1, []string{"a"}); !errors.Is(err, ErrLogInvalid) {
		t.Errorf("%v, want errDoubt", err)
	}
	if again := claimOne(t, openTestLog(t, l.highest, opts), "a"); again <= token {
		t.Errorf("token %d after %d", again, token)
	}
}

// A record of a newer format ends the reading.
func TestNewerFormatEndsTheLog(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		_, opts := claimsTopic(t)
		l := openTestLog(t, 0, opts)
		if err := l.cl.ProduceSync(testContext(t), &kgo.Record{Topic: l.topic, Key: []byte("base/x"), Value: []byte(`{"v":2}`)}).FirstErr(); err != nil {
			t.Fatal(err)
		}
		<-l.Done
		if !errors.Is(l.err, ErrNewerFormat) || !errors.Is(l.err, ErrLogInvalid) {
			t.Error(l.err)
		}
		if _, err := Open(testContext(t), testConfig(0, opts)); !errors.Is(err, ErrNewerFormat) {
			t.Error(err)
		}
	})
}

// The last offsets hold nothing to read, as after the removal of tombstones that
// somebody wrote by hand: a mark behind them is read instead. kfake removes none at
// the end of a log, so its answer is made up.
func TestEndOfTheLogIsEmpty(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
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
		if err := l.Sync(testContext(t)); err != nil {
			t.Fatal(err)
		}
		if l.state.last.offset != 3 || l.lastValid != 3 {
			t.Errorf("%+v, want a mark at offset 3", l.state)
		}
	})
}

func testContext(t *testing.T) context.Context {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	t.Cleanup(cancel)
	return ctx
}

func admin(t *testing.T, opts []kgo.Opt) *kadm.Client {
	t.Helper()
	cl, err := kgo.NewClient(opts...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(cl.Close)
	return kadm.NewClient(cl)
}
