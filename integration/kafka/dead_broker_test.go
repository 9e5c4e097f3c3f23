//go:build linux

package kafka_test

import (
	"context"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/ownership"
)

// Patience with slow brokers must not delay the failover from a dead one.
func TestWorkerLeavesADeadBroker(t *testing.T) {
	cluster.FullOnly(t)
	t.Run("frozen", func(t *testing.T) { testDeadBroker(t, (*cluster.Node).Freeze) })
	t.Run("killed", func(t *testing.T) { testDeadBroker(t, (*cluster.Node).Kill) })
}

func testDeadBroker(t *testing.T, stop func(*cluster.Node) error) {
	brokers := three.ForTest(t)
	brokers.StartedOnly(t, "stops a broker")
	b := newBedOn(t, brokers, 1)
	coordinatorOf := func(group string) int32 {
		coordinator := b.admin.FindGroupCoordinators(minute(t), group)[group]
		testutil.Must(t, coordinator.Err)
		return coordinator.NodeID
	}
	group, otherGroup := unique("busy"), ""
	victim := coordinatorOf(group)
	testutil.Until(t, time.Minute, "a group has another coordinator", func() bool {
		otherGroup = unique("busy")
		return coordinatorOf(otherGroup) != victim
	})
	workers := map[string]*commitTimes{
		"the group's coordinator": startBusyWorker(t, brokers, group),
		"another broker":          startBusyWorker(t, brokers, otherGroup),
	}
	for _, w := range workers {
		w.awaitCommitsAfter(t, time.Now())
	}

	testutil.Must(t, stop(brokers.Node(int(victim))))
	stopped := time.Now()
	for role, w := range workers {
		pause := w.awaitCommitsAfter(t, stopped.Add(time.Second)).Sub(stopped)
		testutil.Figure(t, "%s has stopped: all partitions have committed after %.1f s", role, pause.Seconds())
		if limit := 2 * (ownership.Timing{}).WithDefaults().TTL; pause > limit {
			t.Errorf("the pause is %v, want at most %v", pause, limit)
		}
	}
	testutil.Must(t, brokers.Heal(t.Context()))
}

const busyPartitions = 12

// commitTimes has the ends of the accepted commits of each partition.
type commitTimes struct {
	mu          sync.Mutex
	byPartition [busyPartitions][]time.Time
}

func (c *commitTimes) add(partition int32) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.byPartition[partition] = append(c.byPartition[partition], time.Now())
}

// awaitCommitsAfter returns the first time at which every partition had ended a commit after since.
func (c *commitTimes) awaitCommitsAfter(t *testing.T, since time.Time) (latest time.Time) {
	testutil.Until(t, 2*time.Minute, "every partition commits", func() bool {
		c.mu.Lock()
		defer c.mu.Unlock()
		for _, commits := range c.byPartition {
			first := slices.IndexFunc(commits, since.Before)
			if first < 0 {
				return false
			}
			if commits[first].After(latest) {
				latest = commits[first]
			}
		}
		return true
	})
	return latest
}

// startBusyWorker starts a Worker with defaults that copies a backlog slowly.
func startBusyWorker(t *testing.T, brokers *cluster.Cluster, group string) *commitTimes {
	b := newBedOn(t, brokers, 1)
	input, output := unique("in"), unique("out")
	b.createTopic(t, input, busyPartitions, 3, nil)
	b.createTopic(t, output, busyPartitions, 3, nil)
	b.cfg = kafka.Config{Group: group, Topics: []string{input}, Owner: "worker", Hooks: ownership.Hooks{}}
	b.createClaims(t)
	var backlog []*kgo.Record
	for i := range int32(1000 * busyPartitions) {
		backlog = append(backlog, &kgo.Record{Topic: input, Partition: i % busyPartitions, Key: []byte{byte(i)}})
	}
	testutil.Must(t, b.client(t, kgo.RecordPartitioner(kgo.ManualPartitioner())).ProduceSync(minute(t), backlog...).FirstErr())

	times := new(commitTimes)
	work := func(ctx context.Context, p *kafka.Partition) error {
		for pace := time.Tick(200 * time.Millisecond); ; <-pace {
			batch, err := p.Next(ctx)
			if err != nil {
				return err
			}
			if _, err := p.CommitWith(ctx, batch[0], &kgo.Record{Topic: output, Key: batch[0].Key}); err != nil {
				return err
			}
			times.add(batch[0].Partition)
		}
	}
	w, err := kafka.NewWorker(minute(t), kafka.WorkerConfig{Config: b.cfg, Transactions: &kafka.FenceConfig{}, MaxBatch: 1, Work: work}, b.opts...)
	testutil.Must(t, err)
	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
		defer cancel()
		testutil.Must(t, w.Close(ctx))
	})
	return times
}
