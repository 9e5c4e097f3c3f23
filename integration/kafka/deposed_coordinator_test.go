//go:build linux

package kafka_test

import (
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/integration/faultproxy"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
)

// During one transaction, its coordinator moves to another broker, and back when that one is cut off. The deposed broker then
// remembers the transaction as open, and confirms the partitions of the next one from memory.
func TestDeposedCoordinatorLosesNoOutput(t *testing.T) {
	cluster.FullOnly(t)
	c := cluster.Kafka{Version: "3.9.1", BrokerSession: 3 * time.Second, Settings: "transaction.partition.verification.enable=false"}.ForTest(t)
	if err := c.CanIsolate(); err != nil {
		t.Skip(err)
	}
	group := newBehind(t, *newBedOn(t, c, 1))
	group.cfg.Topics = nil                                                                      // In the queue mode, a failed connection makes the client look its coordinator up again.
	group.cfg.Timing = ownership.Timing{TTL: 5 * time.Minute, RequestTimeout: 40 * time.Second} // The held request must not time out.
	x := &writing{behind: group.start(t), out: unique("out"), verdicts: map[string]fence.Verdict{}}
	x.createTopic(t, x.out, 3, 1, nil)
	var err error
	x.fence, err = kafka.NewFence(minute(t), x.own.Ownership, kafka.FenceConfig{TransactionTimeout: 2 * time.Minute, Partitioner: kgo.ManualPartitioner()})
	testutil.Must(t, err)
	t.Cleanup(x.fence.Close)
	x.tenure, err = x.own.Acquire(minute(t), "lock")
	testutil.Must(t, err)
	defer x.tenure.Release(t.Context())
	w := x.takeOver(t)

	id := x.cfg.Group + "/lock"
	current := x.admin.FindTxnCoordinators(minute(t), id)[id].NodeID
	groups, err := x.admin.ListGroups(minute(t))
	testutil.Must(t, err)
	ofGroup := groups.Sorted()[0].Coordinator // The session has the only group.
	deposed := (current + 1) % 3
	if deposed == ofGroup {
		deposed = (current + 2) % 3
	}
	address := func(broker int32) string { return c.Node(int(broker)).Address() + ":9092" }
	healthy := x.client(t, kgo.SeedBrokers(address(current)))
	topics, err := x.admin.ListTopics(minute(t), x.out)
	testutil.Must(t, err)
	x.partition = int32(slices.IndexFunc(topics[x.out].Partitions.Sorted(), func(p kadm.PartitionDetail) bool { return p.Leader == current }))

	var first sync.WaitGroup
	held := x.net.Add(faultproxy.Rule{Ops: "Produce", Table: x.out, Reply: faultproxy.Hold})
	offsets := x.net.Add(faultproxy.Rule{Ops: "TxnOffsetCommit"})
	first.Go(func() { _, _, _ = x.write(t, w, nil) })
	_, err = offsets.Next(minute(t))
	testutil.Must(t, err)
	x.moveTransactions(t, current, deposed)
	awaitTransactionState(t, healthy.Broker(int(deposed)), id, "Ongoing")
	reconnect, err := c.Node(int(deposed)).Isolate(t.Context())
	testutil.Must(t, err)
	defer reconnect()
	awaitTransactionState(t, healthy.Broker(int(current)), id, "Ongoing")
	letGo(t, held)
	first.Wait()
	awaitTransactionState(t, healthy.Broker(int(current)), id, "CompleteCommit")

	// The client reaches only the deposed broker, until that has confirmed the partition.
	cut := faultproxy.Rule{Fate: faultproxy.Withhold, Reply: faultproxy.Cut, Times: -1}
	var misleading []*faultproxy.Fault
	for broker := range int32(3) {
		rule := cut
		rule.Server = address(broker)
		if broker != deposed {
			rule.Ops = "AddPartitionsToTxn,FindCoordinator,Metadata"
			misleading = append(misleading, x.net.Add(rule))
		} else {
			rule.Ops = "EndTxn,InitProducerID" // They would only time out.
			x.net.Add(rule)
		}
	}
	confirmed := x.net.Add(faultproxy.Rule{Ops: "AddPartitionsToTxn", Server: address(deposed)})
	var second sync.WaitGroup
	second.Go(func() { _, _, _ = x.write(t, w, nil) })
	firing, err := confirmed.Next(minute(t))
	testutil.Must(t, err)
	if seen, err := firing.Wait(minute(t)); err != nil || !seen.Response.Applied {
		t.Fatalf("the deposed coordinator has answered %+v, %v; want a confirmation", seen.Response, err)
	}
	for _, fault := range misleading {
		fault.Remove()
	}
	second.Wait()

	reconnect()
	testutil.Must(t, c.Heal(t.Context()))
	x.takeOver(t) // It waits for the markers.
	visible := x.visible(t, x.out, x.partition)
	for value, verdict := range x.verdicts {
		if visible[value] != 1 {
			t.Errorf("%s was %v, and the output has it %d times", value, verdict, visible[value])
		}
	}
}

// moveTransactions gives the transactional ids of one broker to another. The first takes them back if the second fails.
func (b *bed) moveTransactions(t *testing.T, from, to int32) {
	const log = "__transaction_state"
	described, err := b.admin.ListTopicsWithInternal(minute(t), log)
	testutil.Must(t, err)
	var order kadm.AlterPartitionAssignmentsReq
	var partitions kadm.TopicsSet
	for _, p := range described[log].Partitions {
		if p.Leader == from {
			order.Assign(log, p.Partition, []int32{to, from, 3 - from - to})
			partitions.Add(log, p.Partition)
		}
	}
	_, err = b.admin.AlterPartitionAssignments(minute(t), order)
	testutil.Must(t, err)
	_, err = b.admin.ElectLeaders(minute(t), kadm.ElectPreferredReplica, partitions)
	testutil.Must(t, err)
}
