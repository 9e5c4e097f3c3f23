//go:build linux

package kafka_test

import (
	"context"
	"errors"
	"maps"
	"os"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/integration/faultproxy"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/ownership/fence"
)

// Transactions end while their output partition has no leader, so Kafka 4.4 skips their markers (KAFKA-20734).
// Kafka 3 keeps the markers until the partition returns. The output must be the same.
func TestSkippedMarkers(t *testing.T) {
	testutil.FullOnly(t)
	b := needsProxies(t)
	b.cluster.StartedOnly(t, "kills a broker")
	testSkippedMarkers(t, b, !cluster.OnKafka3(), func() {})
}

// The processes start on Kafka 3.9, and keep running through a rolling upgrade.
func TestSkippedMarkersAfterAnUpgrade(t *testing.T) {
	testutil.FullOnly(t)
	older := three
	older.Version = "3.9.1"
	brokers, err := older.Start(t.Context())
	if errors.Is(err, cluster.ErrNoServer) && os.Getenv("CI") == "" {
		t.Skip(err)
	}
	testutil.Must(t, err)
	t.Cleanup(func() { testutil.Must(t, brokers.Close()) })
	if err := brokers.CanMaintain(); err != nil {
		t.Skip("not applicable: ", err)
	}
	testSkippedMarkers(t, newBedOn(t, brokers, 1), true, func() {
		for _, node := range brokers.Nodes() {
			testutil.Must(t, node.Stop(t.Context()))
			testutil.Must(t, node.Start(t.Context(), cluster.Change{Upgrade: true}))
		}
	})
}

func testSkippedMarkers(t *testing.T, b *bed, brokersSkip bool, afterStart func()) {
	const broker = 2
	var cases []*skippedMarker
	for _, protocol := range protocols {
		for _, verdict := range []fence.Verdict{fence.Accepted, fence.NotApplied} {
			for _, writesAgain := range []bool{false, true} {
				c := newSkippedMarker(t, b, broker, protocol.opts)
				c.name = protocol.name
				c.verdict = verdict
				c.writesAgain = writesAgain
				cases = append(cases, c)
			}
		}
	}
	afterStart()
	for _, c := range cases {
		c.begin(t)
	}
	testutil.Must(t, b.cluster.Node(broker).Kill())
	for _, c := range cases {
		c.end(t)
	}
	for _, c := range cases {
		if !brokersSkip {
			c.wantMarkerPending(t)
		} else {
			c.wantVerdict(t)
			c.writeElsewhere(t)
		}
		if c.writesAgain {
			c.second = c.write(t, "second")
		}
	}
	testutil.Must(t, b.cluster.Heal(minute(t)))
	for _, c := range cases {
		c.check(t)
	}
}

// skippedMarker writes to an output topic whose partition 0 has one replica, on the broker that stops.
type skippedMarker struct {
	*writing
	name        string
	verdict     fence.Verdict // Of the transaction that ends during the outage.
	writesAgain bool          // A write waits for the partition's return.

	w      *kafka.Writer
	fault  *faultproxy.Fault
	cancel context.CancelFunc

	first, second func() fence.Verdict // They wait for the writes.
}

func newSkippedMarker(t *testing.T, b *bed, broker int32, opts []kgo.Opt) *skippedMarker {
	out := unique("out")
	b.createTopicOn(t, out, broker, 0)
	c := &skippedMarker{writing: newWriting(t, newBehind(t, *b), out, 0, opts...)}
	c.w = c.takeOver(t)
	return c
}

// begin returns when the partition has the record of an open transaction.
func (c *skippedMarker) begin(t *testing.T) {
	rule := faultproxy.Rule{Ops: "Produce", Table: c.out, Reply: faultproxy.Drop, Times: -1}
	if c.verdict == fence.Accepted {
		rule = faultproxy.Rule{Ops: "EndTxn", Fate: faultproxy.Withhold, Reply: faultproxy.Cut, Times: -1}
	}
	c.fault = c.net.Add(rule)
	c.first = c.write(t, "first")
	_, err := c.fault.Next(minute(t))
	testutil.Must(t, err)
	testutil.Until(t, time.Minute, "the partition has the record", func() bool {
		ends, _ := c.admin.ListEndOffsets(minute(t), c.out)
		end, _ := ends.Lookup(c.out, 0)
		return end.Offset > 0
	})
}

func (c *skippedMarker) write(t *testing.T, value string) func() fence.Verdict {
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	c.cancel = cancel
	result := make(chan fence.Verdict, 1)
	go func() {
		verdict, _ := c.w.Write(ctx, &kgo.Record{Topic: c.out, Value: []byte(value)})
		result <- verdict
	}()
	return sync.OnceValue(func() fence.Verdict { return <-result })
}

// end lets the transaction end when every running broker knows that the partition has no leader.
func (c *skippedMarker) end(t *testing.T) {
	cl := c.client(t)
	for broker := range 2 {
		testutil.Until(t, time.Minute, "the partition has no leader", func() bool {
			req := &kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: &c.out}}}
			resp, err := req.RequestWith(minute(t), cl.Broker(broker))
			leaderless := func(p kmsg.MetadataResponseTopicPartition) bool { return p.Partition == 0 && p.Leader < 0 }
			return err == nil && slices.ContainsFunc(resp.Topics[0].Partitions, leaderless)
		})
	}
	c.fault.Remove()
	if c.verdict == fence.NotApplied {
		c.cancel()
		c.wantVerdict(t)
	}
}

// wantVerdict waits for the first write. A new coordinator of Kafka 3 can confirm a commit only after the markers.
func (c *skippedMarker) wantVerdict(t *testing.T) {
	if verdict := c.first(); verdict != c.verdict {
		t.Fatalf("%s: the write was %v, want %v", c.name, verdict, c.verdict)
	}
}

// writeElsewhere proves that the coordinator has completed the transaction.
func (c *skippedMarker) writeElsewhere(t *testing.T) {
	if _, err := c.w.Write(minute(t), &kgo.Record{Topic: c.out, Partition: 1}); err != nil {
		t.Fatalf("%s: the coordinator has not skipped the marker: %v", c.name, err)
	}
}

// wantMarkerPending proves that the coordinator has decided the transaction, and still owes the partition its marker.
func (c *skippedMarker) wantMarkerPending(t *testing.T) {
	want := "PrepareAbort"
	if c.verdict == fence.Accepted {
		want = "PrepareCommit"
	}
	testutil.Until(t, time.Minute, c.name+": the transaction is in "+want, func() bool {
		described, _ := c.admin.DescribeTransactions(minute(t))
		return slices.ContainsFunc(described.Sorted(), func(d kadm.DescribedTransaction) bool {
			return d.State == want && d.Topics.Lookup(c.out, 0)
		})
	})
}

func (c *skippedMarker) check(t *testing.T) {
	c.wantVerdict(t)
	want := map[string]int{}
	if c.verdict == fence.Accepted {
		want["first"] = 1
	}
	if c.writesAgain && c.second() == fence.Accepted {
		want["second"] = 1
	} else if c.writesAgain {
		t.Errorf("%s: the write after the outage failed", c.name)
	}
	if got := c.decided(t, c.out, 0); !maps.Equal(got, want) {
		t.Errorf("%s: the first write was %v, and the output is %v, want %v", c.name, c.verdict, got, want)
	}
}

// createTopicOn creates a topic with one partition on each of the brokers.
func (b *bed) createTopicOn(t *testing.T, name string, brokers ...int32) {
	topic := kmsg.CreateTopicsRequestTopic{Topic: name, NumPartitions: -1, ReplicationFactor: -1}
	for partition, broker := range brokers {
		assignment := kmsg.CreateTopicsRequestTopicReplicaAssignment{Partition: int32(partition), Replicas: []int32{broker}}
		topic.ReplicaAssignment = append(topic.ReplicaAssignment, assignment)
	}
	req := kmsg.NewPtrCreateTopicsRequest()
	req.Topics = append(req.Topics, topic)
	resp, err := req.RequestWith(minute(t), b.client(t))
	testutil.Must(t, err)
	testutil.Must(t, kerr.ErrorForCode(resp.Topics[0].ErrorCode))
	b.known(t, name)
}
