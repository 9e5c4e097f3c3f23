//go:build linux

package locks_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/integration/faultproxy"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/ownership"
)

// shortTTL outlasts the time that threeBrokers need to replace a frozen broker.
const shortTTL = 6 * time.Second

// group is a Kafka group of one test, with its claims topic.
type group struct {
	t       *testing.T
	cluster *cluster.Cluster
	seeds   kgo.Opt
	client  *kgo.Client
	admin   *kadm.Client
	cfg     kafka.Config
	judge   *judge
}

func newGroup(t *testing.T, c *cluster.Cluster, change ...func(*kafka.Config)) *group {
	t.Helper()
	g := &group{t: t, cluster: c, seeds: kgo.SeedBrokers(c.Addresses()...), judge: newJudge(t)}
	g.cfg = kafka.Config{Group: newName("locks"), Timing: ownership.Timing{TTL: shortTTL}}
	g.cfg.ClaimsTopic = g.cfg.Group + "-claims"
	for _, f := range change {
		f(&g.cfg)
	}
	g.client = g.newClient(kgo.MetadataMinAge(100*time.Millisecond), kgo.RequestTimeoutOverhead(2*time.Second))
	g.admin = kadm.NewClient(g.client)
	testutil.Must(t, kafka.CreateClaimsTopic(bounded(t), g.cfg, g.seeds))
	return g
}

// parallelGroup is for a test that leaves the brokers alone.
func parallelGroup(t *testing.T) *group {
	t.Helper()
	c := threeBrokers.ForTest(t)
	t.Parallel()
	return newGroup(t, c)
}

// faultableBrokers is for a test that faults brokers. It must not run in parallel.
func faultableBrokers(t *testing.T) *cluster.Cluster {
	t.Helper()
	c := threeBrokers.ForTest(t)
	c.StartedOnly(t, "faults servers")
	t.Cleanup(func() { testutil.Must(t, c.Heal(context.Background())) })
	return c
}

func (g *group) newClient(opts ...kgo.Opt) *kgo.Client {
	g.t.Helper()
	client, err := kgo.NewClient(append(opts, g.seeds)...)
	testutil.Must(g.t, err)
	g.t.Cleanup(client.Close)
	return client
}

// createOutput waits until every broker knows the new topic, because a Writer refuses a topic that a broker reports as missing.
func (g *group) createOutput(topic string) {
	g.t.Helper()
	_, err := g.admin.CreateTopic(bounded(g.t), 1, 3, nil, topic)
	testutil.Must(g.t, err)
	for _, broker := range g.client.SeedBrokers() {
		testutil.Until(g.t, patience, "every broker knows "+topic, func() bool {
			req := &kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: &topic}}}
			resp, err := req.RequestWith(bounded(g.t), broker)
			return err == nil && resp.Topics[0].ErrorCode == 0
		})
	}
}

// newProxy returns a proxy before each broker.
func newProxy(brokers []string) (*faultproxy.Network, error) {
	var addresses []string
	for _, address := range brokers {
		if !strings.Contains(address, ":") {
			address = net.JoinHostPort(address, "9092")
		}
		addresses = append(addresses, address)
	}
	return faultproxy.New(faultproxy.NewKafka(), addresses...)
}

// dropRequests is the rule that cuts a process off.
var dropRequests = faultproxy.Rule{Ops: "*", Fate: faultproxy.Withhold, Times: -1}

// start starts a process, which is closed with the test.
func (g *group) start(owner string, change ...func(*kafka.Config)) *process {
	g.t.Helper()
	p, err := g.tryStart(owner, change...)
	testutil.Must(g.t, err)
	return p
}

func (g *group) tryStart(owner string, change ...func(*kafka.Config)) (*process, error) {
	proxy, err := newProxy(g.cluster.Addresses())
	if err != nil {
		return nil, err
	}
	g.t.Cleanup(proxy.Close)
	p := &process{t: g.t, name: owner, proxy: proxy}
	cfg := g.cfg
	cfg.Owner = owner
	cfg.Hooks = ownership.Hooks{g.judge, &p.events}
	for _, f := range change {
		f(&cfg)
	}
	p.Ownership, err = kafka.New(bounded(g.t), cfg, g.seeds, kgo.Dialer(proxy.DialContext))
	if err != nil {
		return nil, err
	}
	g.t.Cleanup(p.stop)
	return p, nil
}

// claimsPartition returns the leader and the replicas of the claims log.
func (g *group) claimsPartition() (partition kadm.PartitionDetail) {
	g.t.Helper()
	testutil.Await(g.t, patience, func() error {
		topics, err := g.admin.ListTopics(bounded(g.t), g.cfg.ClaimsTopic)
		var found bool
		partition, found = topics[g.cfg.ClaimsTopic].Partitions[0]
		if !found {
			return errors.Join(errors.New("the claims log is not listed"), err)
		}
		return nil
	})
	return partition
}

// end returns the high watermark of a topic with one partition.
func (g *group) end(topic string) (offset int64) {
	g.t.Helper()
	testutil.Await(g.t, patience, func() error {
		ends, err := g.admin.ListEndOffsets(bounded(g.t), topic)
		end, found := ends.Lookup(topic, 0)
		if !found {
			return errors.Join(fmt.Errorf("%s has no end offset", topic), err)
		}
		offset = end.Offset
		return end.Err
	})
	return offset
}

// read returns the committed records of a topic with one partition.
func (g *group) read(topic string) (records []*kgo.Record) {
	g.t.Helper()
	end := g.end(topic)
	reader, err := kgo.NewClient(g.seeds, kgo.ConsumeTopics(topic), kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.KeepControlRecords())
	testutil.Must(g.t, err)
	defer reader.Close()
	ctx := bounded(g.t)
	for next := int64(0); next < end; {
		for _, r := range reader.PollFetches(ctx).Records() {
			next = r.Offset + 1
			records = append(records, r)
		}
		testutil.Must(g.t, ctx.Err())
	}
	return slices.DeleteFunc(records, func(r *kgo.Record) bool { return r.Attrs.IsControl() })
}

func isRequest(r *kgo.Record) bool { return strings.HasPrefix(string(r.Key), "request/") }

// lastRequest returns the newest request record of the claims log that is no tombstone.
func (g *group) lastRequest() *kgo.Record {
	g.t.Helper()
	for _, r := range slices.Backward(g.read(g.cfg.ClaimsTopic)) {
		if isRequest(r) && r.Value != nil {
			return r
		}
	}
	g.t.Fatal("the claims log has no request")
	return nil
}

// appendCopy appends a record again, as a producer's retry could.
func (g *group) appendCopy(r *kgo.Record) {
	g.t.Helper()
	again := &kgo.Record{Topic: r.Topic, Key: r.Key, Value: r.Value, Headers: r.Headers, Timestamp: r.Timestamp}
	testutil.Must(g.t, g.client.ProduceSync(bounded(g.t), again).FirstErr())
}
