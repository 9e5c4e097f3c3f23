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
	"github.com/tenure-go/tenure/internal/drivers/cqlname"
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

// A node that is down cannot agree on the schema. That must stop the first use of new tables, but no other start.
func TestOpenWhileANodeIsDown(t *testing.T) {
	cluster.FullOnly(t)
	servers := server().ForTest(t)
	if !servers.CanFault() || len(servers.Nodes()) < 3 {
		t.Skip("not applicable: this test kills one of three nodes")
	}
	existing := blank(t)
	missing := blank(t)
	nodes := gocql.NewCluster(servers.Addresses()[:2]...)
	start := func(cfg cassandra.Config) error {
		began := time.Now()
		err := startService(t.Context(), nodes, cfg, createStarts(cfg))
		t.Logf("after %v: %v", time.Since(began).Round(time.Second), err)
		return err
	}
	if err := errors.Join(start(existing), servers.Node(2).Kill(), start(existing)); err != nil {
		t.Fatal(err)
	}
	contains(t, start(missing), "the statement was applied", "try again when all nodes are up")
	contains(t, start(existing), "less than an hour old", "try again when all nodes are up") // The node has now missed a change.
	db, err := cassandra.Open(t.Context(), nodes, existing)
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close(t.Context())
	nodes.MaxWaitSchemaAgreement = time.Second // gocql now gives up on each statement, and reports success.
	for range 2 {
		contains(t, start(missing), "try again when all nodes are up")
	}
	nodes.MaxWaitSchemaAgreement = time.Minute
	if err := errors.Join(servers.Heal(t.Context()), start(missing), start(existing)); err != nil {
		t.Error(err)
	}
}

func onlyNodes(addresses []string) *gocql.ClusterConfig {
	nodes := gocql.NewCluster(addresses...)
	nodes.HostFilter = gocql.WhiteListHostFilter(addresses...)
	return nodes
}

func openSession(t *testing.T, nodes *gocql.ClusterConfig) *gocql.Session {
	session, err := new(*nodes).CreateSession()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(session.Close)
	return session
}

// A frozen node executes a CREATE TABLE when it resumes. If another node has created that table meanwhile, its rows are lost.
func TestNoStartIsLostToAFrozenNode(t *testing.T) {
	cluster.FullOnly(t)
	servers := server().ForTest(t)
	if !servers.CanFault() || len(servers.Nodes()) < 3 {
		t.Skip("not applicable: this test freezes one of three nodes")
	}
	cfg := blank(t)
	nodes := plain(servers)
	if err := startService(t.Context(), nodes, cfg, createStarts(cfg)); err != nil {
		t.Fatal(err)
	}
	frozen := openSession(t, onlyNodes(servers.Addresses()[2:]))
	execute := func(session *gocql.Session, statements ...string) {
		for _, cql := range statements {
			if err := session.Query(cql).Exec(); err != nil {
				t.Fatal(err)
			}
		}
	}
	fixedID, err := gocql.RandomUUID()
	if err != nil {
		t.Fatal(err)
	}
	execute(frozen, "DROP TABLE "+cfg.Keyspace+".starts", "DROP TABLE "+cfg.Keyspace+"."+cqlname.JournalTable)
	execute(frozen, cassandra.CreateJournalTable(cfg.Keyspace)+" WITH ID = "+fixedID.String())
	others := onlyNodes(servers.Addresses()[:2])
	others.MaxWaitSchemaAgreement = time.Second
	db, err := cassandra.Connect(t.Context(), others, cfg)
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	if err := servers.Node(2).Freeze(); err != nil {
		t.Fatal(err)
	}
	_ = frozen.Query(createStarts(cfg)).Exec() // The statement times out, and waits in the node's socket.
	contains(t, startService(t.Context(), others, cfg, createStarts(cfg)), "the statement was not sent", "try again when all nodes are up")

	// This is the state after another process passed the check just before the node froze.
	execute(db, createStarts(cfg), "CREATE TABLE "+cfg.Keyspace+".ledger (p int, c int, PRIMARY KEY (p, c))", cassandra.AddColumns(cfg.Keyspace, "ledger"))
	const refusal = "another node could still replace it"
	contains(t, startService(t.Context(), others, cfg, createStarts(cfg)), refusal)
	// A worker that creates no table is refused too. This journal's own table has a fixed id, so only the new table is in question.
	_, err = cassandra.NewJournal(t.Context(), db, cassandra.JournalConfig{Keyspace: cfg.Keyspace, Tables: []string{"starts"}})
	contains(t, err, ".starts is less than an hour old", refusal)
	_, err = cassandra.NewFence(t.Context(), db, cfg.FenceConfig("ledger"))
	contains(t, err, ".ledger is less than an hour old", refusal)

	if err := errors.Join(servers.Heal(t.Context()), startService(t.Context(), nodes, cfg, createStarts(cfg))); err != nil {
		t.Fatal(err)
	}
	var rows int
	err = db.Query("SELECT COUNT(*) FROM " + cfg.Keyspace + ".starts").Consistency(gocql.All).Scan(&rows)
	if err != nil || rows != 1 {
		t.Errorf("%d rows, %v; want 1", rows, err)
	}
}

func TestOpenNeedsOnlyAnOwnersGrants(t *testing.T) {
	servers := cluster.Cassandra{Nodes: 1, Auth: true}.ForTest(t)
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
	for _, table := range []string{cqlname.MetaTable, cqlname.SessionTable, cqlname.OwnershipTable, cqlname.JournalTable} {
		execute("GRANT SELECT ON %s.%s TO %s", cfg.Keyspace, table, role)
	}
	for _, table := range []string{cqlname.SessionTable, cqlname.OwnershipTable, cqlname.JournalTable, "starts"} {
		execute("GRANT MODIFY ON %s.%s TO %s", cfg.Keyspace, table, role)
	}
	restricted := plain(servers)
	restricted.Authenticator = gocql.PasswordAuthenticator{Username: role, Password: "secret"}
	if err := startService(t.Context(), restricted, cfg); err != nil {
		t.Error(err)
	}
	execute("DROP TABLE %s.%s", cfg.Keyspace, cqlname.JobTable) // An existing keyspace can lack it.
	if err := startService(t.Context(), restricted, cfg); err != nil {
		t.Error(err)
	}
}
