//go:build linux

package upgrade_test

import (
	"regexp"
	"syscall"
	"testing"
	"time"

	"github.com/tenure-go/tenure/integration/child"
	"github.com/tenure-go/tenure/integration/faultproxy"
	"github.com/tenure-go/tenure/internal/testing/testutil"
)

// A current Worker does not take over an id that has had no transaction. Only the group then stops the id's former owner.

func TestLateFirstTransaction(t *testing.T) {
	testutil.FullOnly(t)
	t.Parallel()
	untilDeferred(t, func(t *testing.T) bool {
		return testLateFirstTransaction(newCopiers(t, child.PreviousRelease(t), kafkaBrokers(t)))
	})
}

// untilDeferred repeats a test, because a successor whose requests time out takes every id over.
func untilDeferred(t *testing.T, test func(*testing.T) (deferred bool)) {
	deferred := false
	for attempt := 0; attempt < 4 && !deferred; attempt++ {
		t.Run("attempt", func(t *testing.T) { deferred = test(t) })
	}
	if !deferred {
		t.Error("no late request has opened a transaction")
	}
}

// testLateFirstTransaction delivers the requests that open the owner's first transactions when its successor has started.
func testLateFirstTransaction(c *copiers) (deferred bool) {
	network := c.newNetwork()
	hold := func(ops string) *faultproxy.Fault {
		ids := regexp.MustCompile("^" + c.name + "/")
		return network.Add(faultproxy.Rule{Ops: ops, Statement: ids, Fate: faultproxy.Late, Reply: faultproxy.Hold, Times: -1})
	}
	opening := hold("Produce,AddPartitionsToTxn")
	offsets := hold("TxnOffsetCommit")
	owner := c.join(c.current, network)
	testutil.Until(c, 2*patience, "the owner begins a transaction", func() bool { return len(opening.Firings()) > 0 })
	owner.Signal(syscall.SIGSTOP)

	// Without records, the successor uses no id, and so takes none over.
	others := c.newNetwork()
	fetches := others.Add(faultproxy.Rule{Ops: "Fetch", Table: c.name + "-in", Reply: faultproxy.Hold, Times: -1})
	successor := c.join(c.current, others)
	testutil.Until(c, 2*patience, "the successor holds all partitions, and has begun to fetch", func() bool {
		return len(c.reported("held", time.Time{}, successor)) == copiedPartitions && len(fetches.Firings()) > 0
	})

	deferred = c.release(opening) > 0
	if applied := c.release(offsets); applied > 0 {
		c.Errorf("the group accepted %d late offsets", applied)
	}
	fetches.Remove()
	for _, fetch := range fetches.Firings() {
		fetch.Release()
	}
	c.awaitCommits(successor)
	owner.Signal(syscall.SIGCONT)
	c.awaitCommits(owner, successor)
	c.audit()
	return deferred
}
