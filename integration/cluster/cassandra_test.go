package cluster

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/internal/testing/testutil"
)

// start starts a cluster of the test's own, ended with the test, and skips or fails as ForTest does.
func start(t *testing.T, cfg Cassandra) *Cluster {
	t.Helper()
	cfg.Log = t.Output()
	c, err := cfg.Start(t.Context())
	if errors.Is(err, ErrNoServer) && !underCI() {
		t.Skip(err)
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := c.Close(); err != nil {
			t.Error(err)
		}
		nothingLeft(t, c)
	})
	return c
}

// on runs do on a session through one node, again until it gives no error, for a minute.
func on(t *testing.T, c *Cluster, i int, do func(context.Context, *gocql.Session) error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	a := access{user: c.user, password: c.password}
	for {
		err := a.with(ctx, c.Node(i).Address(), do)
		if err == nil {
			return
		}
		if cause := sleep(ctx, 2*pause); cause != nil {
			t.Fatal(err)
		}
	}
}

func run(t *testing.T, c *Cluster, i int, statement string) {
	t.Helper()
	on(t, c, i, func(ctx context.Context, s *gocql.Session) error { return s.Query(statement).WithContext(ctx).Exec() })
}

// value reads the one value of a SELECT, linearizably.
func value(t *testing.T, c *Cluster, i int, statement string) (v string) {
	t.Helper()
	on(t, c, i, func(ctx context.Context, s *gocql.Session) error {
		return s.Query(statement).WithContext(ctx).Consistency(gocql.Consistency(gocql.Serial)).Scan(&v)
	})
	return v
}

// setting reads one setting of the running server.
func setting(t *testing.T, c *Cluster, name string) (v string) {
	t.Helper()
	on(t, c, 0, func(ctx context.Context, s *gocql.Session) error {
		return s.Query(`SELECT value FROM system_views.settings WHERE name = ?`, name).WithContext(ctx).Scan(&v)
	})
	return v
}

func TestCassandraSurvivesFaults(t *testing.T) {
	FullOnly(t)
	c := start(t, Cassandra{CASTimeout: 1500 * time.Millisecond})
	c.StartedOnly(t, "freezes and kills servers")
	for i, n := range c.Nodes() {
		if strings.Contains(n.Log(10000), "removing from gossip") {
			t.Errorf("node %d forgot another while it joined, and will never ask it for a change of the schema", i)
		}
	}
	if v := setting(t, c, "paxos_variant"); v != commonCassandra.Paxos {
		t.Errorf("paxos_variant is %q, want %s", v, commonCassandra.Paxos)
	}
	if v := setting(t, c, "cas_contention_timeout"); v != "1500ms" {
		t.Errorf("cas_contention_timeout is %q, want 1500ms", v)
	}
	run(t, c, 0, `CREATE KEYSPACE faults WITH replication = {'class': 'SimpleStrategy', 'replication_factor': 3}`)
	run(t, c, 0, `CREATE TABLE faults.t (k text PRIMARY KEY, v text)`)
	run(t, c, 0, `INSERT INTO faults.t (k, v) VALUES ('k', 'before') IF NOT EXISTS`)

	testutil.Must(t, c.Node(0).Freeze())
	testutil.Must(t, c.Node(0).Freeze()) // again: nothing happens
	wantStates(t, c, Frozen, Running, Running)
	if v := value(t, c, 1, `SELECT v FROM faults.t WHERE k = 'k'`); v != "before" {
		t.Errorf("one node frozen: read %q", v)
	}
	testutil.Must(t, c.Node(2).Kill())
	testutil.Must(t, c.Node(2).Kill()) // again: nothing happens
	wantStates(t, c, Frozen, Running, Dead)
	if err := c.Node(2).Freeze(); err == nil {
		t.Error("a dead node was frozen")
	}
	healed(t, c)
	for i := range c.Nodes() {
		if v := value(t, c, i, `SELECT v FROM faults.t WHERE k = 'k'`); v != "before" {
			t.Errorf("healed: node %d reads %q", i, v)
		}
	}
	run(t, c, 2, `UPDATE faults.t SET v = 'wrong' WHERE k = 'k' IF v = 'other'`)
	if v := value(t, c, 1, `SELECT v FROM faults.t WHERE k = 'k'`); v != "before" {
		t.Errorf("after an LWT with a wrong condition: read %q", v)
	}
	run(t, c, 2, `UPDATE faults.t SET v = 'after' WHERE k = 'k' IF v = 'before'`)

	// No node left, the first one frozen when it is restarted; each can come up with no other there.
	testutil.Must(t, c.Node(1).Kill())
	testutil.Must(t, c.Node(2).Kill())
	testutil.Must(t, c.Node(0).Freeze())
	began, pid := time.Now(), c.Node(0).PID()
	testutil.Must(t, c.Node(0).Restart(t.Context()))
	t.Logf("restart of one node: %.1fs", time.Since(began).Seconds())
	wantStates(t, c, Running, Dead, Dead)
	if c.Node(0).PID() == pid {
		t.Error("the restarted node is the old process")
	}
	testutil.Must(t, c.Node(0).Kill())
	testutil.Must(t, c.Node(1).Restart(t.Context()))
	healed(t, c)
	for i := range c.Nodes() {
		if v := value(t, c, i, `SELECT v FROM faults.t WHERE k = 'k'`); v != "after" {
			t.Errorf("healed from all dead: node %d reads %q", i, v)
		}
	}
	if !strings.Contains(c.Node(0).Log(2000), "Starting listening for CQL clients") {
		t.Error("the log of node 0 does not tell of its start")
	}
}

func TestCassandra41(t *testing.T) {
	FullOnly(t)
	c := start(t, Cassandra{Version: "4.1.10", Nodes: 1, Paxos: "v1", CommitLogSync: "batch"})
	if c.CanFault() {
		if v := setting(t, c, "paxos_variant"); v != "v1" {
			t.Errorf("paxos_variant is %q, want v1", v)
		}
		if v := setting(t, c, "commitlog_sync"); v != "batch" {
			t.Errorf("commitlog_sync is %q, want batch", v)
		}
	}
	var version string
	on(t, c, 0, func(ctx context.Context, s *gocql.Session) error {
		return s.Query(`SELECT release_version FROM system.local`).WithContext(ctx).Scan(&version)
	})
	if c.CanFault() && version != "4.1.10" {
		t.Errorf("the server is %s", version)
	}
}

func TestCassandraLogin(t *testing.T) {
	FullOnly(t)
	for name, cfg := range map[string]Cassandra{
		"5.0.9":  {Version: "5.0.9", Nodes: 1, Auth: true},
		"4.1.10": {Version: "4.1.10", Nodes: 1, Auth: true},
	} {
		t.Run(name, func(t *testing.T) {
			c := start(t, cfg)
			c.StartedOnly(t, "creates a role")
			user, password := c.Credentials()
			run(t, c, 0, `CREATE KEYSPACE logins WITH replication = {'class': 'SimpleStrategy', 'replication_factor': 1}`)
			run(t, c, 0, `CREATE TABLE logins.t (k text PRIMARY KEY)`)
			read := func(ctx context.Context, s *gocql.Session) error {
				return s.Query(`SELECT k FROM logins.t`).WithContext(ctx).Iter().Close()
			}
			if err := (access{user: user, password: password}).with(t.Context(), c.Node(0).Address(), read); err != nil {
				t.Errorf("with the right password: %v", err)
			}
			if err := (access{user: user, password: password + "?"}).with(t.Context(), c.Node(0).Address(), read); err == nil {
				t.Error("logged in with a wrong password")
			} else if !strings.Contains(err.Error(), "incorrect") {
				t.Errorf("with a wrong password: %v", err)
			}
			if err := (access{}).with(t.Context(), c.Node(0).Address(), read); err == nil {
				t.Error("logged in without a password")
			}

			// No cache stands between a GRANT and its effect.
			run(t, c, 0, `CREATE ROLE reader WITH PASSWORD = 'reader' AND LOGIN = true`)
			reader := access{user: "reader", password: "reader"}
			if err := reader.with(t.Context(), c.Node(0).Address(), read); err == nil || !strings.Contains(err.Error(), "no SELECT permission") {
				t.Errorf("read without the permission: %v", err)
			}
			run(t, c, 0, `GRANT SELECT ON logins.t TO reader`)
			if err := reader.with(t.Context(), c.Node(0).Address(), read); err != nil {
				t.Errorf("read with the permission: %v", err)
			}
			run(t, c, 0, `REVOKE SELECT ON logins.t FROM reader`)
			if err := reader.with(t.Context(), c.Node(0).Address(), read); err == nil {
				t.Error("read after the permission was revoked")
			}
		})
	}
}

// Cassandra itself keeps a login on one node: without that node nobody could log in.
func TestCassandraLoginWithItsNodeDead(t *testing.T) {
	FullOnly(t)
	c := start(t, Cassandra{Version: "4.1.10", Auth: true})
	c.StartedOnly(t, "kills servers")
	if want := ", Cassandra 4.1.10, 3 nodes on "; !strings.Contains(c.Chosen(), want) {
		t.Errorf("chosen: %s, want ...%s...", c.Chosen(), want)
	}
	var token int64
	on(t, c, 0, func(ctx context.Context, s *gocql.Session) error {
		return s.Query(`SELECT token(role) FROM system_auth.roles WHERE role = 'cassandra'`).WithContext(ctx).Scan(&token)
	})
	// The first replica is the node with the least token that is not below it; the ring closes at node 0.
	owner := slices.IndexFunc(tokens, func(text string) bool {
		first, err := strconv.ParseInt(text, 10, 64)
		testutil.Must(t, err)
		return first >= token
	})
	owner = max(owner, 0)
	testutil.Must(t, c.Node(owner).Kill())
	run(t, c, (owner+1)%3, `SELECT role FROM system_auth.roles`)
	run(t, c, (owner+2)%3, `SELECT role FROM system_auth.roles`)
}

// Both tests below get the same cluster, whole again although the first one leaves it broken.
func TestCassandraSharedFirst(t *testing.T) {
	c := Cassandra{Nodes: 1}.ForTest(t)
	run(t, c, 0, `CREATE KEYSPACE `+RunName("shared")+` WITH replication = {'class': 'SimpleStrategy', 'replication_factor': 1}`)
	if c.CanFault() {
		testutil.Must(t, c.Node(0).Kill())
	}
}

func TestCassandraSharedSecond(t *testing.T) {
	c := Cassandra{Nodes: 1}.ForTest(t)
	run(t, c, 0, `DROP KEYSPACE IF EXISTS `+RunName("shared"))
	wantStates(t, c, Running)
}

func healed(t *testing.T, c *Cluster) {
	t.Helper()
	began := time.Now()
	testutil.Must(t, c.Heal(t.Context()))
	t.Logf("healed in %.1fs", time.Since(began).Seconds())
	wantStates(t, c, Running, Running, Running)
}

func wantStates(t *testing.T, c *Cluster, want ...State) {
	t.Helper()
	for i, n := range c.Nodes() {
		if got := n.State(); i < len(want) && got != want[i] {
			t.Errorf("%s is %s, want %s", n.name, got, want[i])
		}
	}
}
