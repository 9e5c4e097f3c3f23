package cassandra_test

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/ownership"
)

// startService does what a replica does at each start, and makes one fenced write.
func startService(ctx context.Context, nodes *gocql.ClusterConfig, cfg cassandra.Config, ddl ...string) error {
	db, err := cassandra.Open(ctx, nodes, cfg)
	if err != nil {
		return err
	}
	defer db.Close(ctx)
	if err := db.ChangeSchema(ctx, ddl...); err != nil {
		return err
	}
	journal, err := db.Journal(ctx, "starts")
	if err != nil {
		return err
	}
	return ownership.Run(ctx, db, "leader", func(ctx context.Context, t *ownership.Tenure) error {
		w, err := journal.TakeOver(ctx, t, "leader")
		if err != nil {
			return err
		}
		_, err = w.Write(ctx, cassandra.CQL(`INSERT INTO starts (owner) VALUES (?)`, cfg.Owner))
		return err
	})
}

func createStarts(cfg cassandra.Config) string {
	return "CREATE TABLE IF NOT EXISTS " + cfg.Keyspace + ".starts (owner text PRIMARY KEY)"
}

func TestReplicasOpenAtOnce(t *testing.T) {
	cluster.FullOnly(t)
	cfg := blank(t)
	nodes := plain(server().ForTest(t))
	const replicas = 6
	var all sync.WaitGroup
	for i := range replicas {
		all.Go(func() {
			cfg := cfg
			cfg.Owner = fmt.Sprint("replica-", i)
			if err := startService(t.Context(), nodes, cfg, createStarts(cfg)); err != nil {
				t.Error(err)
			}
		})
	}
	all.Wait()
	var rows int
	err := connect(t, cfg).Query("SELECT COUNT(*) FROM " + cfg.Keyspace + ".starts").Scan(&rows)
	if err != nil || rows != replicas {
		t.Errorf("%d rows, %v; want %d", rows, err, replicas)
	}
}

// A node that is down cannot agree on the schema. That must stop neither the first start of a service nor a later one.
func TestOpenWhileANodeIsDown(t *testing.T) {
	cluster.FullOnly(t)
	for name, fault := range map[string]func(*cluster.Node) error{"killed": (*cluster.Node).Kill, "frozen": (*cluster.Node).Freeze} {
		t.Run(name, func(t *testing.T) {
			servers := server().ForTest(t)
			if !servers.CanFault() || len(servers.Nodes()) < 3 {
				t.Skip("not applicable: this test faults one of three nodes")
			}
			cfg := blank(t)
			if err := fault(servers.Node(2)); err != nil {
				t.Fatal(err)
			}
			nodes := gocql.NewCluster(servers.Addresses()[:2]...)
			for _, owner := range []string{"first", "second"} {
				cfg.Owner = owner
				began := time.Now()
				if err := startService(t.Context(), nodes, cfg, createStarts(cfg)); err != nil {
					t.Fatal(err)
				}
				t.Logf("the %s start took %v", owner, time.Since(began).Round(100*time.Millisecond))
			}
			if err := servers.Heal(t.Context()); err != nil {
				t.Fatal(err)
			}
			var rows int
			err := connect(t, cfg).Query("SELECT COUNT(*) FROM " + cfg.Keyspace + ".starts").Consistency(gocql.All).Scan(&rows)
			if err != nil || rows != 2 {
				t.Errorf("all nodes together have %d rows, %v; want 2", rows, err)
			}
		})
	}
}

func TestOpenNeedsOnlyAnOwnersGrants(t *testing.T) {
	servers := cluster.Cassandra{Version: server().Version, Paxos: server().Paxos, Nodes: 1, Auth: true}.ForTest(t)
	cfg := cassandra.Config{Keyspace: fresh("granted"), Owner: "tester", AllowSingleReplica: true}
	if err := startService(t.Context(), plain(servers), cfg, createStarts(cfg)); err != nil {
		t.Fatal(err)
	}
	admin, err := cassandra.Connect(t.Context(), plain(servers), cfg)
	if err != nil {
		t.Fatal(err)
	}
	defer admin.Close()
	execute := func(format string, args ...any) {
		if err := admin.Query(fmt.Sprintf(format, args...)).Exec(); err != nil {
			t.Fatal(err)
		}
	}
	role := fresh("owner")
	execute("CREATE ROLE %s WITH PASSWORD = 'secret' AND LOGIN = true", role)
	for _, table := range []string{cassandra.MetaTable, cassandra.SessionTable, cassandra.OwnershipTable, cassandra.JournalTable} {
		execute("GRANT SELECT ON %s.%s TO %s", cfg.Keyspace, table, role)
	}
	for _, table := range []string{cassandra.SessionTable, cassandra.OwnershipTable, cassandra.JournalTable, "starts"} {
		execute("GRANT MODIFY ON %s.%s TO %s", cfg.Keyspace, table, role)
	}
	restricted := plain(servers)
	restricted.Authenticator = gocql.PasswordAuthenticator{Username: role, Password: "secret"}
	if err := startService(t.Context(), restricted, cfg); err != nil {
		t.Error(err)
	}
	execute("DROP TABLE %s.%s", cfg.Keyspace, cassandra.JobTable) // The keyspace of an earlier release lacks it.
	if err := startService(t.Context(), restricted, cfg); err != nil {
		t.Error(err)
	}
}
