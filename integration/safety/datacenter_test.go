//go:build linux

package safety_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/integration/faultproxy"
	"github.com/tenure-go/tenure/internal/drivers/cqlname"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership/fence"
)

// twoSites has its majority in the west. Isolating node 0 cuts the link.
var twoSites = cluster.Cassandra{DataCenters: [3]string{"east", "west", "west"}}

func newSites(t *testing.T, cfg cassandra.Config) (*cluster.Cluster, cassandra.Config) {
	cluster.FullOnly(t)
	c := twoSites.ForTest(t)
	needPartitions(t, c)
	cfg.Keyspace, cfg.Replication, cfg.AllowSingleReplica = newName("sites"), map[string]int{"east": 1, "west": 2}, true
	createKeyspace(t, c, cfg)
	return c, cfg
}

// clientIn connects a client that prefers its own data centre. cut stops its requests to the other one.
func clientIn(t *testing.T, c *cluster.Cluster, site string, cfg cassandra.Config) (_ store, cut func() (reconnect func())) {
	addresses := withPort(c.Addresses(), "9042")
	proxy, err := faultproxy.New(faultproxy.NewCQL(), addresses...)
	testutil.Must(t, err)
	t.Cleanup(proxy.Close)
	config := gocql.NewCluster(addresses[slices.Index(twoSites.DataCenters[:], site)])
	config.Dialer, config.ReconnectInterval = proxy, time.Second
	config.PoolConfig.HostSelectionPolicy = gocql.DCAwareRoundRobinPolicy(site)
	return openStore(t, connect(t, config, cfg), cfg), func() func() {
		var faults []*faultproxy.Fault
		for i, address := range addresses {
			if twoSites.DataCenters[i] != site {
				faults = append(faults, proxy.Add(faultproxy.Rule{Server: address, Times: -1, Fate: faultproxy.Withhold}))
			}
		}
		return func() {
			for _, f := range faults {
				f.Remove()
			}
		}
	}
}

// The owner is on the side that cannot decide. Under LOCAL_SERIAL that side has a local quorum, which it must not use.
func TestDataCenterLinkCut(t *testing.T) {
	for _, tc := range []struct {
		cfg           cassandra.Config
		loser, winner string
	}{
		{cassandra.Config{Serial: gocql.Serial}, "east", "west"},
		{cassandra.Config{Serial: gocql.LocalSerial, DataCenter: "east"}, "west", "east"},
	} {
		t.Run(tc.cfg.Serial.String(), func(t *testing.T) {
			c, cfg := newSites(t, tc.cfg)
			loser, cutLoser := clientIn(t, c, tc.loser, cfg)
			winner, cutWinner := clientIn(t, c, tc.winner, cfg)
			first, _ := acquire(t, loser.db, cfg)
			old := loser.replace(t, first, 0, 1)
			standby := newContender(t, winner.db, cfg)

			reconnectNodes, err := c.Node(0).Isolate(t.Context())
			testutil.Must(t, err)
			reconnects, start := []func(){reconnectNodes, cutLoser(), cutWinner()}, time.Now()
			second, _ := standby()
			if first.Ensure(0) == nil || second.Token() <= first.Token() {
				t.Fatalf("token %d was granted while token %d is %v", second.Token(), first.Token(), first.State())
			}
			current := winner.replace(t, second, 1, 2)
			testutil.Figure(t, "the %s wrote %.0f s after the cut", tc.winner, time.Since(start).Seconds())
			old.wantVerdict(t, -1, ttl, fence.NotApplied, fence.Unknown) // long enough to try every node
			current.wantVerdict(t, 3, patience, fence.Accepted)

			for _, reconnect := range reconnects {
				reconnect()
			}
			testutil.Must(t, c.Heal(t.Context()))
			old.wantVerdict(t, -2, patience, fence.Stale)
			current.wantValue(t, 3)
		})
	}
}

// TestDataCenterLost follows the procedure in docs/operations/recovery.md.
func TestDataCenterLost(t *testing.T) {
	c, cfg := newSites(t, cassandra.Config{Serial: gocql.LocalSerial, DataCenter: "east"})
	east, _ := clientIn(t, c, "east", cfg)
	first, stop := acquire(t, east.db, cfg)
	east.replace(t, first, 0, 1)
	// A read at ALL repairs the replicas. It replaces nodetool repair, because the test servers have no JMX port.
	repair := func(db *gocql.Session) {
		for _, table := range []string{cqlname.MetaTable, cqlname.OwnershipTable, cqlname.SessionTable, cqlname.JournalTable, string(fenced), string(journaled)} {
			testutil.Await(t, patience, db.Query(`SELECT * FROM `+cfg.Keyspace+`.`+table).Consistency(gocql.All).Exec)
		}
	}
	repair(east.db)

	// The east grants a token and accepts a write that the west never receives.
	reconnect, err := c.Node(0).Isolate(t.Context())
	testutil.Must(t, err)
	stop()
	unreplicated, stop := acquire(t, east.db, cfg)
	east.replace(t, unreplicated, 1, 2)
	testutil.Must(t, c.Node(0).Kill())
	defer reconnect() // not earlier, or the kernel would deliver the dead node's buffered writes
	stop()

	cfg.DataCenter = "west"
	config := gocql.NewCluster(c.Addresses()[1:]...)
	config.MaxWaitSchemaAgreement = time.Second // the lost node never agrees
	db := connect(t, config, cfg)
	cfg.Owner = "early"
	if _, err := cassandra.New(t.Context(), db, cfg); err == nil || !strings.Contains(err.Error(), "DataCenter") {
		t.Fatalf("changing only the configuration: %v, want an error about DataCenter", err)
	}
	testutil.Must(t, db.Query(`ALTER KEYSPACE `+cfg.Keyspace+` WITH replication = {'class': 'NetworkTopologyStrategy', 'east': 0, 'west': 2}`).Exec())
	repair(db)
	testutil.Must(t, db.Query(`UPDATE `+cfg.Keyspace+`.tenure_meta SET datacenter = 'west' WHERE id = 'tenure'`).Consistency(gocql.All).Exec())
	const records = `00000000-0000-0000-0000-000000000001, 00000000-0000-0000-0000-000000000002, 00000000-0000-0000-0000-000000000003`
	testutil.Must(t, db.Query(`DELETE FROM `+cfg.Keyspace+`.tenure_session WHERE id IN (`+records+`)`).Consistency(gocql.All).Exec())

	next, _ := acquire(t, db, cfg)
	if next.Token() <= unreplicated.Token() {
		t.Errorf("token %d does not exceed the lost data centre's %d", next.Token(), unreplicated.Token())
	}
	openStore(t, db, cfg).replace(t, next, 1, 3)
}
