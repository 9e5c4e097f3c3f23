package faultproxy_test

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tenure-go/tenure/integration/faultproxy"
	"github.com/tenure-go/tenure/internal/testing/testutil"
)

// kafkaBed is kfake behind proxies, a client that goes through them and one that does
// not. kfake answers as brokers do, which is all that the proxy sees.
type kafkaBed struct {
	net            *faultproxy.Network
	topic          [16]byte // its id
	client, direct *kgo.Client
}

func newKafkaBed(t testing.TB) *kafkaBed {
	t.Helper()
	c, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "t"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	b := &kafkaBed{}
	if b.net, err = faultproxy.New(faultproxy.NewKafka(), c.ListenAddrs()...); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(b.net.Close)
	opts := []kgo.Opt{
		kgo.SeedBrokers(c.ListenAddrs()...), kgo.RequestRetries(0), kgo.RequestTimeoutOverhead(500 * time.Millisecond),
		kgo.DisableClientMetrics(), kgo.RecordPartitioner(kgo.ManualPartitioner()),
	}
	for _, cl := range []**kgo.Client{&b.client, &b.direct} {
		o := opts
		if cl == &b.client {
			o = append(o[:len(o):len(o)], kgo.Dialer(b.net.DialContext))
		}
		if *cl, err = kgo.NewClient(o...); err != nil {
			t.Fatal(err)
		}
		t.Cleanup((*cl).Close)
	}
	topics, err := kadm.NewClient(b.client).ListTopics(wait(t), "t") // through the proxy, which learns the id
	if err != nil {
		t.Fatal(err)
	}
	b.topic = topics["t"].ID
	return b
}

// commit commits an offset without a group, which is one plain write.
func (b *kafkaBed) commit(ctx context.Context, group string, offset int64) error {
	req := kmsg.NewPtrOffsetCommitRequest()
	req.Group, req.Generation = group, -1
	topic := kmsg.NewOffsetCommitRequestTopic()
	topic.Topic, topic.TopicID = "t", b.topic
	p := kmsg.NewOffsetCommitRequestTopicPartition()
	p.Offset = offset
	topic.Partitions = append(topic.Partitions, p)
	req.Topics = append(req.Topics, topic)
	resp, err := req.RequestWith(ctx, b.client)
	if err == nil && resp.Topics[0].Partitions[0].ErrorCode != 0 {
		err = fmt.Errorf("error code %d", resp.Topics[0].Partitions[0].ErrorCode)
	}
	return err
}

// connected waits until there is a connection again after one was cut.
func (b *kafkaBed) connected(t testing.TB) {
	t.Helper()
	testutil.Await(t, 20*time.Second, func() error { return b.commit(wait(t), "warm", 1) })
}

// committed reads past the proxies.
func (b *kafkaBed) committed(t testing.TB, group string) int64 {
	t.Helper()
	offsets, err := kadm.NewClient(b.direct).FetchOffsets(wait(t), group)
	if err != nil {
		return -1 // no such group yet
	}
	o, ok := offsets.Lookup("t", 0)
	if !ok {
		return -1
	}
	return o.At
}

// Every fate with every reply: what the client is told, what was committed, and what
// the proxy says that it saw.
func TestKafkaFates(t *testing.T) {
	b := newKafkaBed(t)
	const late = true
	for _, c := range []struct {
		fate         faultproxy.Fate
		reply        faultproxy.Reply
		ok           bool // the client is told in time
		stored, sent bool // in the end
		told         bool // Seen.Delivered
		held         bool // until Release
	}{
		{faultproxy.Forward, faultproxy.Deliver, true, true, true, true, false},
		{faultproxy.Forward, faultproxy.Drop, false, true, true, false, false},
		{faultproxy.Forward, faultproxy.Hold, false, true, true, false, late}, // it is let go when the client has left
		{faultproxy.Forward, faultproxy.Cut, false, true, true, false, false},
		{faultproxy.Forward, faultproxy.Tear, false, true, true, false, false},
		{faultproxy.Withhold, faultproxy.Drop, false, false, false, false, false},
		{faultproxy.Withhold, faultproxy.Cut, false, false, false, false, false},
		{faultproxy.Withhold, faultproxy.Fail, false, false, false, false, false},
		{faultproxy.Late, faultproxy.Drop, false, true, true, false, late},
		{faultproxy.Late, faultproxy.Cut, false, true, true, false, late},
		{faultproxy.Torn, faultproxy.Drop, false, false, false, false, false},
	} {
		t.Run(fmt.Sprintf("%d %d", c.fate, c.reply), func(t *testing.T) {
			group := fmt.Sprintf("g-%d-%d", c.fate, c.reply)
			b.connected(t)
			fault := b.net.Add(faultproxy.Rule{Ops: "OffsetCommit", Table: "t", Statement: regexp.MustCompile("^" + group + "$"), Fate: c.fate, Reply: c.reply})
			defer fault.Remove()
			ctx, cancel := context.WithTimeout(wait(t), 2*time.Second)
			defer cancel()
			if err := b.commit(ctx, group, 7); (err == nil) != c.ok {
				t.Errorf("the client got %v", err)
			}
			f, err := fault.Next(wait(t))
			if err != nil {
				t.Fatal(err)
			}
			<-f.Known()
			if c.held {
				if c.fate == faultproxy.Late && b.committed(t, group) >= 0 {
					t.Error("it was not held")
				}
				f.Release()
			}
			seen, err := f.Wait(wait(t))
			if err != nil {
				t.Fatal(err)
			}
			if seen.Err != nil || seen.Sent != c.sent || !c.held && seen.Delivered != c.told {
				t.Errorf("seen %+v", seen)
			}
			if confirmed := seen.Response != nil && seen.Response.Applied; confirmed != c.stored {
				t.Errorf("the broker's answer is %+v; want applied %v", seen.Response, c.stored)
			}
			if stored := b.committed(t, group) == 7; stored != c.stored {
				t.Errorf("stored %v, want %v", stored, c.stored)
			}
		})
	}
}

// Which requests a rule hits, and what an error code looks like.
func TestKafkaRules(t *testing.T) {
	b := newKafkaBed(t)
	produced := b.net.Add(faultproxy.Rule{Ops: "Produce", Table: "t", Times: -1})
	elsewhere := b.net.Add(faultproxy.Rule{Ops: "Produce", Table: "other", Times: -1})
	second := b.net.Add(faultproxy.Rule{Ops: "OffsetCommit", Nth: 2})
	for i := range 3 {
		if err := b.client.ProduceSync(wait(t), &kgo.Record{Topic: "t", Value: []byte("v")}).FirstErr(); err != nil {
			t.Fatal(err)
		}
		if err := b.commit(wait(t), "g", int64(i)); err != nil {
			t.Fatal(err)
		}
	}
	if n := len(produced.Firings()); n != 3 {
		t.Errorf("%d of 3 produces were hit", n)
	}
	for _, f := range produced.Firings() {
		seen, err := f.Wait(wait(t))
		if err != nil || !seen.Delivered || seen.Response == nil || !seen.Response.Applied {
			t.Errorf("%+v, %v", seen, err)
		}
	}
	if n := len(elsewhere.Firings()); n != 0 {
		t.Errorf("%d firings for another topic", n)
	}
	if f := second.Firings(); len(f) != 1 || f[0].Request.Statements[0].Text != "g" || f[0].Request.Statements[0].Table != "t" {
		t.Errorf("the second commit: %+v", f)
	}
	refused := b.net.Add(faultproxy.Rule{Ops: "Heartbeat"})
	req := kmsg.NewPtrHeartbeatRequest()
	req.Group, req.MemberID, req.Generation = "g", "nobody", 3
	if _, err := req.RequestWith(wait(t), b.client); err != nil {
		t.Fatal(err)
	}
	if seen := refused.Firings()[0].Seen(); seen.Response == nil || seen.Response.Applied || seen.Response.Code != 25 {
		t.Errorf("a member that nobody knows: %+v", seen.Response)
	}
}

// An answer that is held holds up those behind it, in order.
func TestKafkaOrder(t *testing.T) {
	b := newKafkaBed(t)
	if err := b.commit(wait(t), "g", 0); err != nil {
		t.Fatal(err)
	}
	hold := b.net.Add(faultproxy.Rule{Ops: "OffsetCommit", Reply: faultproxy.Hold})
	pass := b.net.Add(faultproxy.Rule{Ops: "OffsetCommit", Nth: 2})
	answers := make(chan error, 2)
	go func() { answers <- b.commit(wait(t), "g", 1) }()
	first, err := hold.Next(wait(t))
	if err != nil {
		t.Fatal(err)
	}
	go func() { answers <- b.commit(wait(t), "g", 2) }()
	behind, err := pass.Next(wait(t))
	if err != nil {
		t.Fatal(err)
	}
	if _, err := behind.Wait(wait(t)); err != nil {
		t.Fatal(err)
	}
	if behind.Seen().Delivered {
		t.Error("an answer has overtaken the one that is held")
	}
	first.Release()
	if err := errors.Join(<-answers, <-answers); err != nil {
		t.Error(err)
	}
}
