//go:build linux

package upgrade_test

import (
	"regexp"
	"syscall"
	"testing"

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

// testLateFirstTransaction delivers the requests that open the owner's first transactions when its successor works.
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

	// The successor must not happen to choose the owner's id for its own transactions.
	others := c.newNetwork()
	requests := opening.Firings()
	id := regexp.MustCompile("^" + requests[0].Request.Statements[0].Text + "$")
	block := others.Add(faultproxy.Rule{Ops: "InitProducerID", Statement: id, Fate: faultproxy.Withhold, Reply: faultproxy.Cut, Times: -1})
	successor := c.join(c.current, others)
	c.awaitCommits(successor)

	if c.release(opening) == 0 {
		c.Error("the brokers refused to open a transaction, although nobody had taken its id over")
	}
	if applied := c.release(offsets); applied > 0 {
		c.Errorf("the group accepted %d late offsets", applied)
	}
	block.Remove()
	testutil.Must(c, owner.cmd.Process.Signal(syscall.SIGCONT))
	c.awaitCommits(owner, successor)
	c.audit()
}
