package cassandra_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
	"github.com/tenure-go/tenure/ownership/lease"
	"github.com/tenure-go/tenure/ownership/lease/storetest/faults"
)

// Servers' clocks decide when a session has expired, and each has its own. The
// nodes of this cluster disagree: node 1 is ahead by half the bound, node 2 by eight
// times as much as the bound. An owner is cut off, and a rival waits, by way of
// one of them. Within the bound no two tenures are Held at one instant; beyond it
// they are, and the fence refuses the one that was overrun.
func TestClocksThatDisagree(t *testing.T) {
	cluster.FullOnly(t)
	const bound = time.Second
	cfg := server()
	cfg.ClockAhead = [3]time.Duration{0, bound / 2, 8 * bound}
	if cfg.Nodes == 1 {
		t.Skip("not applicable: it takes three nodes")
	}
	c := cfg.ForTest(t)
	conf := cassandra.Config{
		Keyspace: fresh("clocks"), Owner: "owner", Replication: map[string]int{dataCenter: 3}, PollEvery: 100 * time.Millisecond,
		Timing: ownership.Timing{TTL: 12 * time.Second, Granularity: time.Second, Skew: bound},
	}
	through := func(node int) *gocql.Session {
		cluster := plain(c)
		cluster.Hosts = []string{c.Addresses()[node]}
		cluster.HostFilter = gocql.WhiteListHostFilter(c.Addresses()[node])
		s, err := cassandra.Connect(t.Context(), cluster, conf)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(s.Close)
		return s
	}
	db := []*gocql.Session{through(0), through(1), through(2)}
	if err := cassandra.CreateSchema(t.Context(), db[0], conf); err != nil {
		t.Fatal(err)
	}
	for _, cql := range []string{
		fmt.Sprintf("CREATE TABLE %s.ledger (account text, entry int, amount int, PRIMARY KEY (account, entry))", conf.Keyspace),
		cassandra.AddColumns(conf.Keyspace, "ledger"),
	} {
		if err := db[0].Query(cql).Exec(); err != nil {
			t.Fatal(err)
		}
	}
	ledger, err := cassandra.NewFence(t.Context(), db[0], cassandra.FenceConfig{Keyspace: conf.Keyspace, Table: "ledger"})
	if err != nil {
		t.Fatal(err)
	}
	// Check sees it.
	if r, err := cassandra.Check(t.Context(), connectAll(t, c, conf), conf); err != nil || len(r.Findings) == 0 {
		t.Errorf("Check finds nothing wrong with the clocks: %v, %v", r, err)
	} else {
		t.Log(r)
	}

	var mu sync.Mutex
	overlaps := map[int]int{}
	var wg sync.WaitGroup
	const rounds = 10
	for i := range 2 * rounds {
		node := 1 + i%2
		wg.Go(func() {
			resource := fmt.Sprintf("r%d", i)
			own := func(node int, name string) (*lease.Ownership, *faults.Store) {
				store, err := cassandra.NewStore(db[node], conf)
				if err != nil {
					t.Error(err)
					return nil, nil
				}
				view := faults.Wrap(name, store)
				o, err := lease.New(lease.Config{Store: view, Owner: name, Timing: conf.Timing, PollEvery: conf.PollEvery})
				if err != nil {
					t.Error(err)
					return nil, nil
				}
				return o, view
			}
			owner, view := own(0, "owner")
			rival, _ := own(node, "rival")
			if owner == nil || rival == nil {
				return
			}
			var tenures []*ownership.Tenure
			defer func() {
				view.Heal()
				ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
				defer cancel()
				for _, t := range tenures {
					_ = t.Release(ctx) // what is left ends with its session
				}
				_, _ = owner.Close(ctx), rival.Close(ctx)
			}()
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			old, err := owner.Acquire(ctx, resource)
			if err != nil {
				t.Error(err)
				return
			}
			tenures = append(tenures, old)
			w, err := ledger.TakeOver(ctx, old, resource)
			if err != nil {
				t.Error(err)
				return
			}
			view.Cut()
			won, err := rival.Acquire(ctx, resource)
			both := old.State() == ownership.Held
			if won != nil {
				tenures = append(tenures, won)
			}
			if err != nil || won.Token() <= old.Token() {
				t.Errorf("node %d: the rival got %v, %v after token %d", node, won, err, old.Token())
				return
			}
			if !both {
				return
			}
			mu.Lock()
			overlaps[node]++
			mu.Unlock()
			next, err := ledger.TakeOver(ctx, won, resource)
			if err != nil {
				t.Error(err)
				return
			}
			insert := fmt.Sprintf("INSERT INTO %s.ledger (account, entry, amount) VALUES (?, ?, 1)", conf.Keyspace)
			if v, err := w.Write(ctx, cassandra.CQL(insert, resource, 1)); v != fence.Stale && !errors.Is(err, ownership.ErrNotHeld) {
				t.Errorf("the write of an owner that has been overrun: %v, %v", v, err)
			}
			// And without a tenure that could notice by itself.
			late, err := ledger.TakeOverAs(ctx, fence.StampOf(old), resource)
			if !errors.Is(err, fence.ErrStale) {
				t.Errorf("a late takeover: %v, %v", late, err)
			}
			if v, err := next.Write(ctx, cassandra.CQL(insert, resource, 2)); v != fence.Accepted {
				t.Errorf("the write of the owner: %v, %v", v, err)
			}
		})
	}
	wg.Wait()
	testutil.Figure(t, "clocks: bound %v; a rival whose node is %v ahead: %d of %d times two Held at once; %v ahead: %d of %d",
		bound, cfg.ClockAhead[1], overlaps[1], rounds, cfg.ClockAhead[2], overlaps[2], rounds)
	if overlaps[1] > 0 || overlaps[2] == 0 {
		t.Errorf("within the bound %d, beyond it %d overlaps", overlaps[1], overlaps[2])
	}
	t.Run("revocation", func(t *testing.T) { testRevokeThroughNodeAhead(t, conf, db[0], db[2]) })
}

// The operator's node shows a session as expired, while the owner's node would still renew it.
func testRevokeThroughNodeAhead(t *testing.T, conf cassandra.Config, ownerDB, operatorDB *gocql.Session) {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	operator, err := cassandra.New(ctx, operatorDB, conf)
	testutil.Must(t, err)
	defer operator.Close(ctx)
	store, err := cassandra.NewStore(ownerDB, conf)
	testutil.Must(t, err)
	view := faults.Wrap("owner", store)
	owner, err := lease.New(lease.Config{Store: view, Owner: "owner", Timing: conf.Timing})
	testutil.Must(t, err)
	defer owner.Close(ctx)
	tenure, err := owner.Acquire(ctx, "revoked")
	testutil.Must(t, err)
	defer tenure.Release(ctx)

	view.Cut()
	testutil.Until(t, conf.Timing.TTL, "the operator sees no holder", func() bool {
		h, err := operator.Holder(ctx, "revoked")
		return err == nil && h.Vacant()
	})
	testutil.Must(t, operator.Revoke(ctx, "revoked"))
	view.Heal()
	testutil.Until(t, 2*conf.Timing.TTL, "the revoked tenure is lost", func() bool { return tenure.State() == ownership.Lost })
}

// connectAll opens a session with every node.
func connectAll(t testing.TB, c *cluster.Cluster, cfg cassandra.Config) *gocql.Session {
	t.Helper()
	s, err := cassandra.Connect(t.Context(), plain(c), cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.Close)
	return s
}
