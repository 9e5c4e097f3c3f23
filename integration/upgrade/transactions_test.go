//go:build linux

package upgrade_test

import (
	"context"
	"math/rand/v2"
	"regexp"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/tenure-go/tenure/integration/child"
	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/integration/faultproxy"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
)

// These tests mix Workers of the previous release with current ones.

func TestFreezeInSharedTransaction(t *testing.T) {
	t.Parallel()
	testFreezes(t, kafkaBrokers(t))
}

func TestSharedTransactionsUnderFaults(t *testing.T) {
	testutil.FullOnly(t)
	t.Parallel()
	testFaults(newCopiers(t, child.PreviousRelease(t), kafkaBrokers(t)))
}

func TestSharedTransactionsOnOldestKafka(t *testing.T) {
	testutil.FullOnly(t)
	t.Parallel()
	brokers := cluster.Kafka{Version: "2.8.2", Brokers: 1}.ForTest(t).Addresses()
	testFreezes(t, brokers)
	t.Run("faults", func(t *testing.T) {
		t.Parallel()
		testFaults(newCopiers(t, child.PreviousRelease(t), brokers))
	})
}

var (
	lateOffsets   = faultproxy.Rule{Ops: "TxnOffsetCommit", Fate: faultproxy.Late, Reply: faultproxy.Hold, Times: -1}
	unseenOffsets = faultproxy.Rule{Ops: "TxnOffsetCommit", Reply: faultproxy.Hold, Times: -1}
	lateEnd       = faultproxy.Rule{Ops: "EndTxn", Fate: faultproxy.Late, Reply: faultproxy.Hold, Times: -1}
	unseenEnd     = faultproxy.Rule{Ops: "EndTxn", Reply: faultproxy.Hold, Times: -1}
)

func testFreezes(t *testing.T, brokers []string) {
	points := map[string]faultproxy.Rule{"before-offsets": lateOffsets, "after-offsets": unseenOffsets, "before-end": lateEnd, "after-end": unseenEnd}
	for name, rule := range points {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			testFreeze(newCopiers(t, child.PreviousRelease(t), brokers), rule)
		})
	}
	t.Run("commit-after-move", func(t *testing.T) {
		t.Parallel()
		testCommitAfterMove(newCopiers(t, child.PreviousRelease(t), brokers))
	})
}

// freezeAt stops the owner at a request of a transaction, and returns the requests that the rule holds.
func (c *copiers) freezeAt(owner *process, network *faultproxy.Network, rule faultproxy.Rule) *faultproxy.Fault {
	c.awaitCommits(owner)
	ctx, cancel := context.WithTimeout(c.Context(), patience)
	defer cancel()
	held := network.Add(rule)
	_, err := held.Next(ctx)
	testutil.Must(c, err)
	owner.Signal(syscall.SIGSTOP)
	return held
}

// release ends a fault, and returns how many of its requests the brokers have applied.
func (c *copiers) release(held *faultproxy.Fault) (applied int) {
	ctx, cancel := context.WithTimeout(c.Context(), patience)
	defer cancel()
	held.Remove()
	for _, request := range held.Firings() {
		request.Release()
	}
	for _, request := range held.Firings() {
		seen, err := request.Wait(ctx)
		testutil.Must(c, err)
		if seen.Response != nil && seen.Response.Applied {
			applied++
		}
	}
	return applied
}

// testFreeze resumes the owner when members of both versions have taken its partitions.
func testFreeze(c *copiers, rule faultproxy.Rule) {
	network := c.newNetwork()
	owner := c.join(c.current, network)
	held := c.freezeAt(owner, network, rule)
	healthy := c.newNetwork()
	released := c.join(c.released, healthy)
	current := c.join(c.current, healthy)
	c.awaitCommits(released, current)
	if applied := c.release(held); applied > 0 && rule.Fate == faultproxy.Late {
		c.Errorf("the brokers applied %d late requests", applied)
	}
	owner.Signal(syscall.SIGCONT)
	c.awaitCommits(owner, released, current)
	c.audit()
}

// testCommitAfterMove delays the takeover of the carrier, so that the frozen owner's transaction commits after its other
// partitions have new owners.
func testCommitAfterMove(c *copiers) {
	network := c.newNetwork()
	owner := c.join(c.current, network)
	held := c.freezeAt(owner, network, lateEnd)
	for deadline := time.Now().Add(patience); len(c.unstable()) < 4; held = c.freezeAt(owner, network, lateEnd) {
		if time.Now().After(deadline) {
			c.Fatal("the partitions do not share transactions")
		}
		c.release(held)
		owner.Signal(syscall.SIGCONT)
	}
	slow := c.newNetwork()
	var blocks []*faultproxy.Fault
	for _, end := range held.Firings() {
		carrier := regexp.MustCompile("^" + end.Request.Statements[0].Text + "$")
		blocks = append(blocks, slow.Add(faultproxy.Rule{Ops: "InitProducerID", Statement: carrier, Fate: faultproxy.Withhold, Reply: faultproxy.Cut, Times: -1}))
	}
	released := c.join(c.released, slow)
	current := c.join(c.current, slow)
	testutil.Until(c, 2*patience, "each partition but the carriers has a new owner, and works unless its offset is unstable", func() bool {
		moved := c.reported("held", time.Time{}, released, current)
		working := c.reported("committed", time.Time{}, released, current)
		return min(len(moved), len(working)+len(c.unstable())) >= copiedPartitions-len(blocks)
	})
	if c.release(held) == 0 {
		c.Error("the late commit was refused, although nobody had taken its transactional id over")
	}
	for _, block := range blocks {
		block.Remove()
	}
	owner.Signal(syscall.SIGCONT)
	c.awaitCommits(owner, released, current)
	c.audit()
}

// testFaults kills, restarts and freezes members, while some of their transactions' responses are lost.
func testFaults(c *copiers) {
	seed := testutil.Seed(c, 1)
	losses := rand.New(rand.NewPCG(seed, 1))
	network := c.newNetwork()
	lost := network.Add(faultproxy.Rule{
		Ops: "Produce,TxnOffsetCommit,EndTxn,InitProducerID", Statement: regexp.MustCompile("^" + c.name + "/"), Reply: faultproxy.Cut, Times: -1,
		If: func(faultproxy.Request) bool { return losses.IntN(20) == 0 },
	})
	members := []*process{c.join(c.current, network), c.join(c.current, network), c.join(c.released, network)}
	signals := []syscall.Signal{syscall.SIGSTOP, syscall.SIGTERM, syscall.SIGKILL}
	random := rand.New(rand.NewPCG(seed, 2))
	faults := testutil.Sized(3, 24)
	for fault := range faults {
		c.awaitCommits(members...)
		time.Sleep(time.Duration(random.IntN(200)) * time.Millisecond) // Faults hit any step of a transaction.
		i := random.IntN(len(members))
		signal := signals[fault%len(signals)]
		members[i].Signal(signal)
		c.awaitCommits(slices.Concat(members[:i], members[i+1:])...)
		if signal == syscall.SIGSTOP {
			members[i].Signal(syscall.SIGCONT)
		} else {
			members[i] = c.join(members[i].binary, network)
		}
	}
	c.audit()
	testutil.Figure(c, "%d faults of members, and %d lost responses", faults, len(lost.Firings()))
}

// A member is killed with an open transaction. Its successor must end that transaction, whose timeout exceeds the test's.
func TestWorkerFailover(t *testing.T) {
	testutil.FullOnly(t)
	t.Parallel()
	var released, current []time.Duration
	for range testutil.Sized(1, 7) {
		t.Run("released", func(t *testing.T) {
			c := newCopiers(t, child.PreviousRelease(t), kafkaBrokers(t))
			released = append(released, c.failover(c.released))
		})
		t.Run("current", func(t *testing.T) {
			c := newCopiers(t, child.PreviousRelease(t), kafkaBrokers(t))
			current = append(current, c.failover(c.current))
		})
	}
	slices.Sort(released)
	slices.Sort(current)
	testutil.Figure(t, "all partitions committed again after %v, and with %s after %v", current, child.PreviousRelease(t), released)
}

func (c *copiers) failover(binary string) time.Duration {
	c.ttl = ownership.Timing{}.WithDefaults().TTL
	network := c.newNetwork()
	victim := c.join(binary, network)
	survivor := c.join(binary, c.newNetwork())
	c.awaitCommits(victim, survivor)
	held := network.Add(lateEnd)
	testutil.Until(c, patience, "the victim has an open transaction", func() bool { return len(held.Firings()) > 0 })
	victim.Kill()
	killed := time.Now()
	c.awaitCommits(survivor)
	defer c.audit()
	return time.Since(killed).Round(10 * time.Millisecond)
}
