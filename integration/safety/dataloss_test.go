//go:build linux

package safety_test

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/internal/drivers/cqlname"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
)

// In these tests one cluster issues the tokens and loses data. A SQL fence and a journal on other servers keep theirs.

func onOneNode(t *testing.T) *service {
	cluster.FullOnly(t)
	return newService(t, cluster.Cassandra{Nodes: 1}.ForTest(t), cluster.Cassandra{}.ForTest(t))
}

func onThreeNodes(t *testing.T) *service {
	cluster.FullOnly(t)
	return newService(t, cluster.Cassandra{}.ForTest(t), cluster.Cassandra{Nodes: 1}.ForTest(t))
}

func TestRemovedTables(t *testing.T) {
	for name, start := range map[string]func(*testing.T) *service{"one node": onOneNode, "three nodes": onThreeNodes} {
		t.Run(name, func(t *testing.T) {
			s := start(t)
			s.runAll()
			for _, verb := range []string{"TRUNCATE ", "DROP TABLE "} {
				s.execute(verb + s.cfg.Keyspace + "." + cqlname.OwnershipTable)
				s.execute(verb + s.cfg.Keyspace + "." + cqlname.ShardTable)
				s.runAll()
			}
			s.execute("DROP KEYSPACE " + s.cfg.Keyspace)
			s.runAll()
		})
	}
}

func TestRestoredBackup(t *testing.T) {
	s := onOneNode(t)
	s.rollBack(s.backend.Nodes(), "data", "commitlog")
}

// Killing a process loses nothing that is in the page cache. So this test simulates a power failure: it kills a majority, and
// removes the end of their commit logs and hints. A third node has missed those writes.
func TestUnsyncedCommitLog(t *testing.T) {
	t.Run("one node", func(t *testing.T) {
		s := onOneNode(t)
		s.rollBack(s.backend.Nodes(), "commitlog", "hints")
	})
	t.Run("three nodes", func(t *testing.T) {
		s := onThreeNodes(t)
		s.rollBack(s.backend.Nodes()[:2], "commitlog", "hints")
	})
}

// rollBack takes folders of the first nodes back to a state before the latest grants.
func (s *service) rollBack(victims []*cluster.Node, folders ...string) {
	s.backend.StartedOnly(s.T, "deletes the files of servers")
	s.runAll()
	time.Sleep(11 * time.Second) // longer than commitlog_sync_period
	restore := snapshot(s.T, victims, folders...)
	for _, n := range s.backend.Nodes()[len(victims):] {
		testutil.Must(s, n.Kill())
	}
	s.runAll()
	s.runAll()
	restore()
	testutil.Must(s, s.backend.Heal(s.Context()))
	if !s.hasLostTokens() {
		s.Fatal("no token was lost")
	}
	s.runAll()
}

// snapshot returns a function that kills the nodes, and takes their folders back to this moment.
func snapshot(t *testing.T, nodes []*cluster.Node, folders ...string) (restore func()) {
	var restores []func() error
	for _, n := range nodes {
		testutil.Must(t, n.Freeze())
		restore, err := n.Snapshot(t.TempDir(), folders...)
		testutil.Must(t, errors.Join(err, n.Thaw()))
		restores = append(restores, restore)
	}
	return func() {
		for _, n := range nodes { // No node may outlive another by the time of a copy.
			testutil.Must(t, n.Kill())
		}
		for _, restore := range restores {
			testutil.Must(t, restore())
		}
	}
}

// A killed node loses the writes since its last marker in the commit log, which it writes every 100 ms. So only some kills lose a token.
func TestKillRightAfterClaims(t *testing.T) {
	const kills = 5
	s := onOneNode(t)
	s.backend.StartedOnly(t, "kills servers")
	losses := 0
	for range kills {
		db := s.open("killed")
		for range 10 {
			s.lead(db)
		}
		testutil.Must(t, s.backend.Node(0).Kill())
		_ = db.Close(within(t, time.Second)) // The server is gone.
		testutil.Must(t, s.backend.Heal(t.Context()))
		if s.hasLostTokens() {
			losses++
		}
		s.runAll()
	}
	testutil.Figure(t, "%d of %d kills lost a token", losses, kills)
}

// Both replicas are Held until the first one's audit. The fences admit only the second.
func TestTruncationBesideALeader(t *testing.T) {
	c := cluster.Cassandra{}.ForTest(t)
	s := newService(t, c, c)
	old, err := s.open("first").Acquire(within(t, patience), leaderName)
	testutil.Must(t, err)
	defer old.Release(t.Context())
	writers, err := s.takeOver(t.Context(), old)
	testutil.Must(t, err)
	s.execute("TRUNCATE " + s.cfg.Keyspace + "." + cqlname.OwnershipTable)
	s.lead(s.open("second"))
	for _, write := range writers {
		if verdict, err := write(t.Context()); verdict != fence.Stale && !errors.Is(err, ownership.ErrNotHeld) {
			t.Errorf("the first leader's write: %v, %v", verdict, err)
		}
	}
	if _, err := s.takeOver(t.Context(), old); err == nil {
		t.Error("the first leader has taken the fences over again")
	}
}

// To Tenure, a node that is behind is the same as a process that is ahead.
func TestOneClockIsAhead(t *testing.T) {
	cluster.FullOnly(t)
	for _, nodeAhead := range []time.Duration{24 * time.Hour, -24 * time.Hour} {
		t.Run(nodeAhead.String(), func(t *testing.T) {
			skewed := cluster.Cassandra{Nodes: 1, ClockAhead: [3]time.Duration{nodeAhead}}.ForTest(t)
			s := newService(t, skewed, cluster.Cassandra{Nodes: 1}.ForTest(t))
			s.lead(s.open("first"))
			earlierClock := time.Now().Add(min(nodeAhead, 0))
			if gap := earlierClock.Sub(time.UnixMicro(int64(s.last[leaderName]))); gap.Abs() > patience {
				t.Errorf("the token is %v behind the earlier clock", gap)
			}
			s.execute("DROP KEYSPACE " + s.cfg.Keyspace)
			s.lead(s.open("second"))
		})
	}
}

// hasLostTokens reports whether the leader's counter is below its last token.
func (s *service) hasLostTokens() bool {
	var stored ownership.Token
	db := connect(s.T, gocql.NewCluster(s.backend.Addresses()...), s.cfg)
	defer db.Close()
	query := db.Query("SELECT max(fence) FROM "+s.cfg.Keyspace+"."+cqlname.OwnershipTable+" WHERE bucket = ?", leaderName)
	testutil.Await(s, patience, func() error { return query.Scan(&stored) })
	return stored < s.last[leaderName]
}

// TestLinearizableAcrossMajorityKills kills the nodes that have the latest tokens while a shard set and a contended lock are busy.
// Not every kill loses a token, so the last one is a power failure. The registers are on another cluster, because they would lose
// accepted writes.
func TestLinearizableAcrossMajorityKills(t *testing.T) {
	cluster.FullOnly(t)
	nodes, registers := cluster.Cassandra{}.ForTest(t), cluster.Cassandra{Nodes: 1}.ForTest(t)
	nodes.StartedOnly(t, "kills servers")
	for _, c := range []*cluster.Cluster{nodes, registers} {
		createKeyspace(t, c, replicatedOn(c, keyspace))
	}
	f := newFleet(t, "cassandra", workerSpec{Nodes: withPort(nodes.Addresses(), "9042"), Registers: withPort(registers.Addresses(), "9042")})
	s := &schedule{t: t, start: time.Now(), clusters: []*cluster.Cluster{nodes}, fleets: []*fleet{f}}
	defer s.check()
	s.awaitBalance()
	for round := range 3 {
		missed, majority := nodes.Node(round), slices.Delete(nodes.Nodes(), round, round+1)
		s.note("kill the majority, after server", round)
		testutil.Must(t, missed.Kill())
		f.awaitTurns(now())
		if round == 2 {
			restore := snapshot(t, majority, "commitlog", "hints")
			f.awaitTurns(now())
			restore()
		} else {
			testutil.Must(t, errors.Join(majority[0].Kill(), majority[1].Kill()))
		}
		s.heal()
		s.awaitBalance()
	}
}
