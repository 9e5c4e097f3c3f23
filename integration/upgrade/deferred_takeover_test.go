//go:build linux

package upgrade_test

import (
	"regexp"
	"syscall"
	"testing"
	"time"

	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/integration/faultproxy"
	"github.com/tenure-go/tenure/internal/testutil"
)

// A current Worker does not take over an id that has had no transaction. Only the group then stops the id's former owner.

func TestLateFirstTransaction(t *testing.T) {
	testutil.EverySecondShare(t, testutil.Odd)
	t.Parallel()
	c := newCopiers(t, queueRelease, kafkaBrokers(t))
	testLateFirstTransaction(c, c.current)
}

func TestLateFirstTransactionOfReleases(t *testing.T) {
	testutil.FullOnly(t)
	t.Parallel()
	unverified := cluster.Kafka{Version: "3.9.1", Brokers: 1, Settings: "transaction.partition.verification.enable=false"}
	for name, brokers := range map[string][]string{"newest": kafkaBrokers(t), "unverified": unverified.ForTest(t).Addresses()} {
		for _, release := range releasesSince(t, firstRelease) {
			t.Run(name+"/"+release, func(t *testing.T) {
				t.Parallel()
				c := newCopiers(t, release, brokers)
				testLateFirstTransaction(c, c.released)
			})
		}
	}
}

// testLateFirstTransaction delivers the requests that open the owner's first transactions when its successor has started.
func testLateFirstTransaction(c *copiers, binary string) {
	network := c.newNetwork()
	hold := func(ops string) *faultproxy.Fault {
		ids := regexp.MustCompile("^" + c.name + "/")
		return network.Add(faultproxy.Rule{Ops: ops, Statement: ids, Fate: faultproxy.Late, Reply: faultproxy.Hold, Times: -1})
	}
	opening := hold("Produce,AddPartitionsToTxn")
	offsets := hold("TxnOffsetCommit")
	owner := c.join(binary, network)
	testutil.Until(c, 2*patience, "the owner begins a transaction", func() bool { return len(opening.Firings()) > 0 })
	testutil.Must(c, owner.cmd.Process.Signal(syscall.SIGSTOP))

	// Without records, the successor uses no id, and so takes none over.
	others := c.newNetwork()
	fetches := others.Add(faultproxy.Rule{Ops: "Fetch", Table: c.name + "-in", Reply: faultproxy.Hold, Times: -1})
	successor := c.join(c.current, others)
	testutil.Until(c, 2*patience, "the successor holds all partitions, and has begun to fetch", func() bool {
		return len(c.reported("held", time.Time{}, successor)) == copiedPartitions && len(fetches.Firings()) > 0
	})

	if c.release(opening) == 0 {
		c.Error("the brokers refused to open a transaction, although nobody had taken its id over")
	}
	if applied := c.release(offsets); applied > 0 {
		c.Errorf("the group accepted %d late offsets", applied)
	}
	fetches.Remove()
	for _, fetch := range fetches.Firings() {
		fetch.Release()
	}
	c.awaitCommits(successor)
	testutil.Must(c, owner.cmd.Process.Signal(syscall.SIGCONT))
	c.awaitCommits(owner, successor)
	if binary == c.released { // After an eviction, a release leaves its transaction to the timeout or the next takeover.
		successor.signal(syscall.SIGTERM)
		c.awaitCommits(owner)
	}
	c.audit()
}
