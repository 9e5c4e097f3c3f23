//go:build linux

package locks_test

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka"
)

// An unclean election removes the holder's request and the waiter's. The holder's tenure ends before the waiter's
// begins, and tokens continue above those that were lost.
func TestLostTail(t *testing.T) {
	cluster.FullOnly(t)
	g := newGroup(t, faultableBrokers(t), func(cfg *kafka.Config) {
		cfg.Replicas = 2
		cfg.AllowSingleReplica = true
		cfg.Timing.TTL = 15 * time.Second // sessions outlive the election, so only the log ends the tenure
	})
	holder := g.start("holder")
	waiter := g.start("waiter")
	lockInTurn("lock", holder, waiter)

	partition := g.claimsPartition()
	leader := partition.Leader
	follower := slices.DeleteFunc(partition.Replicas, func(id int32) bool { return id == leader })[0]
	testutil.Must(t, g.cluster.Node(int(follower)).Freeze())
	testutil.Await(t, patience, func() error {
		if isr := g.claimsPartition().ISR; len(isr) != 1 {
			return fmt.Errorf("the replicas %v are in sync", isr)
		}
		return nil
	})
	for range 5 {
		lockInTurn("lock", holder, waiter)
	}
	held := holder.acquire("lock")
	releaseOnLoss(t, held)
	request := g.lastRequest()
	next := waiter.enqueue("lock")

	testutil.Must(t, g.cluster.Node(int(leader)).Kill())
	testutil.Must(t, g.cluster.Node(int(follower)).Thaw())
	g.electUnclean(follower)
	elected := time.Now()
	second := next.granted()
	testutil.Figure(t, "the waiter got the lock %v after the election: %v", time.Since(elected).Round(100*time.Millisecond), held.Err())
	if !held.State().Terminal() {
		t.Errorf("the tenure whose request was lost is %s", held.State())
	}
	for _, r := range g.read(g.cfg.ClaimsTopic) {
		if r.Offset == request.Offset && slices.Equal(r.Key, request.Key) && r.Value != nil {
			t.Error("the holder's request was not lost")
		}
	}

	testutil.Must(t, g.cluster.Heal(t.Context()))
	waiter.release(second)
	lockInTurn("lock", holder, g.start("newcomer"), waiter)
}

// electUnclean makes a replica that is not in sync the leader of the claims log.
func (g *group) electUnclean(replica int32) {
	g.t.Helper()
	var claims kadm.TopicsSet
	claims.Add(g.cfg.ClaimsTopic, 0)
	testutil.Await(g.t, patience, func() error {
		_, err := g.admin.ElectLeaders(bounded(g.t), kadm.ElectLiveReplica, claims)
		if leader := g.claimsPartition().Leader; leader != replica {
			return errors.Join(fmt.Errorf("the leader is %d, want %d", leader, replica), err)
		}
		return nil
	})
}

// The claims topic is deleted and created again under a holder and a waiter.
func TestRecreatedTopic(t *testing.T) {
	cluster.FullOnly(t)
	g := parallelGroup(t)
	holder := g.start("holder")
	waiter := g.start("waiter")
	for range 5 {
		lockInTurn("lock", holder, waiter)
	}
	held := holder.acquire("lock")
	releaseOnLoss(t, held)
	next := waiter.enqueue("lock")

	_, err := g.admin.DeleteTopic(bounded(t), g.cfg.ClaimsTopic)
	testutil.Must(t, err)
	testutil.Await(t, patience, func() error { return kafka.CreateClaimsTopic(bounded(t), g.cfg, g.seeds) })
	waiter.release(next.granted())
	lockInTurn("lock", holder, g.start("newcomer"))
}
