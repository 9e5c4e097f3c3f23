//go:build linux

package locks_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/internal/testing/testutil"
)

// joinWithKIP848 starts a consumer that joins a group with the KIP-848 protocol. On Kafka 3 it falls back to the classic one.
func (g *group) joinWithKIP848(name string) *kgo.Client {
	return g.newClient(kgo.ConsumerGroup(name), kgo.ConsumeTopics(g.cfg.ClaimsTopic), kgo.ServerSideBalancer(), kgo.DisableAutoCommit())
}

func (g *group) awaitKIP848Member(name string) {
	g.t.Helper()
	testutil.Await(g.t, patience, func() error {
		if count, err := g.countConsumers(name); count == 0 {
			return fmt.Errorf("the consumer has not joined %s: %v", name, err)
		}
		return nil
	})
}

func (g *group) countConsumers(name string) (int, error) {
	if cluster.OnKafka3() {
		groups, err := g.admin.DescribeGroups(bounded(g.t), name)
		return len(groups[name].Members), err
	}
	groups, err := g.admin.DescribeConsumerGroups(bounded(g.t), name)
	return len(groups[name].Members), err
}

// Once the claims log is marked, the members of the group named Group have no effect on locks.
func TestKIP848ConsumerInGroup(t *testing.T) {
	cluster.FullOnly(t)
	g := parallelGroup(t)
	holder := g.start("holder")
	waiter := g.start("waiter")
	held := holder.acquire("lock")
	next := waiter.enqueue("lock")

	g.joinWithKIP848(g.cfg.Group)
	g.awaitKIP848Member(g.cfg.Group)
	next.wantWaiting(shortTTL + 2*time.Second)
	testutil.Must(t, held.Ensure(0))
	holder.release(held)
	waiter.release(next.granted())
	lockInTurn("lock", g.start("newcomer"), holder)
}

// The coordinator refuses a KIP-848 consumer in the group of a live session, so the holder keeps its lock.
func TestKIP848ConsumerInLiveSession(t *testing.T) {
	cluster.FullOnly(t)
	g := parallelGroup(t)
	holder := g.start("holder")
	waiter := g.start("waiter")
	held := holder.acquire("lock")
	next := waiter.enqueue("lock")

	stranger := g.joinWithKIP848(holder.events.sessionGroup())
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	refusal := stranger.PollFetches(ctx).Err()
	if refusal == nil || ctx.Err() != nil {
		t.Fatalf("the consumer was not refused: %v", refusal)
	}
	t.Log("the consumer was refused:", refusal)
	next.wantWaiting(shortTTL + 2*time.Second)
	testutil.Must(t, held.Ensure(0))
	holder.release(held)
	next.granted()
}

// A KIP-848 consumer takes over the group of a dead holder's session as soon as it is empty. The lock moves on, at the
// latest when that consumer has left.
func TestKIP848ConsumerInDeadSession(t *testing.T) {
	cluster.FullOnly(t)
	g := parallelGroup(t)
	holder := g.start("holder")
	held := holder.acquire("lock")
	releaseOnLoss(t, held)
	session := holder.events.sessionGroup()
	cut := holder.proxy.Add(dropRequests)
	testutil.Await(t, patience, func() error {
		groups, err := g.admin.DescribeGroups(bounded(t), session)
		if err != nil || len(groups[session].Members) > 0 {
			return fmt.Errorf("the session has not expired: %v", err)
		}
		return nil
	})
	stranger := g.joinWithKIP848(session)
	g.awaitKIP848Member(session)

	waiter := g.start("waiter")
	next := waiter.ask("lock")
	time.Sleep(shortTTL / 2) // the waiter examines the session
	stranger.Close()
	second := next.granted()
	cut.Remove()
	again := holder.enqueue("lock")
	waiter.release(second)
	again.granted()
}
