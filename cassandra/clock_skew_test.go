package cassandra_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/cassandra/cqlfake"
	"github.com/tenure-go/tenure/internal/drivers/cqlname"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
)

// through connects by way of one node alone, whose clock then is the one that
// decides about expiry.
func through(node *cqlfake.Node) func(*gocql.ClusterConfig) {
	return func(c *gocql.ClusterConfig) {
		c.HostFilter = gocql.WhiteListHostFilter(node.Address()[:len(node.Address())-len(":9042")])
	}
}

// Each server judges the expiry of a session by its own clock. While the clocks differ by at most Timing.Skew, no two
// tenures are Held at once. Beyond that bound two can be Held, and the fence refuses the former owner's writes.
func TestClocksThatDisagree(t *testing.T) {
	testutil.SkipIfShort(t)
	const bound = time.Second
	for _, c := range []struct {
		ahead time.Duration // of the rival's node before the owner's
		safe  bool
	}{
		{-time.Hour, true}, {-bound, true}, {0, true}, {bound / 2, true}, {bound, true},
		{netTTL / 2, false}, // less leaves the rival too little time to be sure of it
		{netTTL + bound, false}, {time.Hour, false},
	} {
		// cut: the owner is cut off, so that its session expires; otherwise it goes
		// on renewing.
		for _, cut := range []bool{true, false} {
			t.Run(fmt.Sprintf("%v ahead, cut=%v", c.ahead, cut), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					n := newNetwork(t)
					n.table()
					a, b := n.c.Node(0), n.c.Node(1)
					b.Advance(c.ahead)
					cfg := n.cfg
					cfg.Timing.Skew = bound
					own := n.newOwnership(n.connect(through(a)), cfg)
					old, err := own.Acquire(n.within(time.Minute), "a")
					if err != nil {
						t.Fatal(err)
					}
					w, err := n.fence.TakeOver(t.Context(), old, "ada")
					if err != nil {
						t.Fatal(err)
					}
					if cut {
						for _, table := range []string{cqlname.SessionTable, cqlname.OwnershipTable} {
							n.c.Inject(cqlfake.Fault{Node: a, Table: table, Times: -1, Answer: cqlfake.NoAnswer})
						}
					}

					cfg.Owner = "rival"
					rival := n.newOwnership(n.connect(through(b)), cfg)
					ctx, cancel := context.WithTimeout(context.Background(), 4*netTTL)
					defer cancel()
					won, err := rival.Acquire(ctx, "a")
					both := old.State() == ownership.Held
					// Far ahead no session is alive, far behind none ever ends.
					expired, eternal := c.ahead > netTTL, c.ahead < -4*netTTL
					if got := err == nil; got != (cut && !eternal || expired) {
						t.Fatalf("the rival got %v, %v", won, err)
					}
					if err != nil {
						if !errors.Is(err, context.DeadlineExceeded) || both == cut {
							t.Errorf("%v, and the owner is %v, %v", err, old.State(), old.Err())
						}
						return
					}
					if won.Token() <= old.Token() {
						t.Errorf("token %d was granted after %d", won.Token(), old.Token())
					}
					if both != !c.safe {
						t.Errorf("both are held: %v", both)
					}
					if !both {
						return
					}
					// The new owner installs its token, and what the old one still believes is
					// of no use to it.
					v, err := n.fence.TakeOver(t.Context(), won, "ada")
					if err != nil {
						t.Fatal(err)
					}
					const insert = "INSERT INTO app.ledger (account, entry, amount) VALUES ('ada', ?, 1)"
					if verdict, err := w.Write(t.Context(), cassandra.CQL(insert, 1)); verdict != fence.Stale || n.landed(1) {
						t.Errorf("the write of an owner that has been overrun: %v, %v", verdict, err)
					}
					if verdict, err := v.Write(t.Context(), cassandra.CQL(insert, 2)); verdict != fence.Accepted || !n.landed(2) {
						t.Errorf("the write of the owner: %v, %v", verdict, err)
					}
					// One round of renewals later it knows.
					n.c.Heal()
					time.Sleep(netTTL)
					if !old.State().Terminal() || won.State() == ownership.Suspect {
						t.Errorf("the old one is %v, the new one %v", old.State(), won.State())
					}
				})
			})
		}
	}
}
