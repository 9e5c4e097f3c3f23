//go:build linux

package safety_test

import (
	"errors"
	"testing"
	"time"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/internal/testutil"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
)

func TestRestoredBackup(t *testing.T) {
	cluster.FullOnly(t)
	c := cluster.Cassandra{Nodes: 1}.ForTest(t)
	testDataLoss(t, c, cluster.Cassandra{}.ForTest(t), c.Nodes(), "data", "commitlog")
}

// Killing a process loses nothing that is in the page cache. So this test simulates a power failure: it kills two of three
// nodes and removes the end of their commit logs and hints. The third node missed those writes.
func TestUnsyncedCommitLog(t *testing.T) {
	cluster.FullOnly(t)
	c := cluster.Cassandra{}.ForTest(t)
	testDataLoss(t, c, cluster.Cassandra{Nodes: 1}.ForTest(t), c.Nodes()[:2], "commitlog", "hints")
}

// testDataLoss rolls back folders on the first nodes of the damaged cluster, which issues the tokens. Both clusters store
// registers.
func testDataLoss(t *testing.T, damaged, intact *cluster.Cluster, victims []*cluster.Node, folders ...string) {
	damaged.StartedOnly(t, "deletes the files of servers")
	cfg := cassandra.Config{Keyspace: newName("loss"), AllowSingleReplica: true}
	for _, c := range []*cluster.Cluster{intact, damaged} {
		cfg.Replication = map[string]int{"datacenter1": len(c.Nodes())}
		createKeyspace(t, c, cfg)
	}
	open := func(c *cluster.Cluster) store {
		return openStore(t, connect(t, gocql.NewCluster(c.Addresses()...), cfg), cfg)
	}
	lossy, durable := open(damaged), open(intact)
	var highest ownership.Token
	own := func(value int64) {
		held, stop := acquire(t, lossy.db, cfg)
		defer stop()
		lossy.replace(t, held, value-1, value)
		durable.replace(t, held, value-1, value)
		highest = held.Token()
	}

	own(1)
	time.Sleep(11 * time.Second) // longer than commitlog_sync_period
	var restores []func() error
	for _, n := range victims {
		testutil.Must(t, n.Freeze())
		restore, err := n.Snapshot(t.TempDir(), folders...)
		testutil.Must(t, errors.Join(err, n.Thaw()))
		restores = append(restores, restore)
	}
	for _, n := range damaged.Nodes()[len(victims):] {
		testutil.Must(t, n.Kill())
	}
	const last = 5
	for value := int64(2); value <= last; value++ {
		own(value)
	}
	for _, restore := range restores {
		testutil.Must(t, restore())
	}
	testutil.Must(t, damaged.Heal(t.Context()))

	lossy = open(damaged)
	repeated, stop := acquire(t, lossy.db, cfg)
	if repeated.Token() >= highest {
		t.Fatalf("token %d follows %d, so no token was lost", repeated.Token(), highest)
	}
	for _, m := range []method{fenced, journaled} {
		if _, err := durable.takeOver(within(t, patience), m, repeated); !errors.Is(err, fence.ErrStale) {
			t.Errorf("%s takeover with a repeated token: %v, want ErrStale", m, err)
		}
	}
	stop()

	cfg.TokenFloor = highest
	raised, _ := acquire(t, lossy.db, cfg)
	if raised.Token() <= highest {
		t.Errorf("token %d does not exceed TokenFloor %d", raised.Token(), highest)
	}
	durable.replace(t, raised, last, last+1)
	lossy.replace(t, raised, 1, last+1) // the later writes were lost with the tokens
	testutil.Figure(t, "token %d before the loss, %d after it, %d with TokenFloor", highest, repeated.Token(), raised.Token())
}
