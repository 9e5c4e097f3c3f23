package cassandra_test

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/shard"
)

// restricted is a node with guardrails, and a service whose role they apply to.
type restricted struct {
	*testing.T
	admin *gocql.Session
	db    *cassandra.Client
	cfg   cassandra.Config
}

func openRestricted(t *testing.T, settings string) *restricted {
	servers, err := cluster.Cassandra{Nodes: 1, Auth: true, Settings: settings}.Start(t.Context())
	if errors.Is(err, cluster.ErrNoServer) {
		t.Skip(err)
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = servers.Close() })
	s := &restricted{T: t, cfg: cassandra.Config{Keyspace: "app", Owner: "service", AllowSingleReplica: true}}
	if s.admin, err = plain(servers).CreateSession(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.admin.Close)
	s.operate("CREATE ROLE service WITH LOGIN = true AND PASSWORD = 'service'", "GRANT CREATE ON ALL KEYSPACES TO service", "GRANT SELECT ON system_views.settings TO service")
	nodes := plain(servers)
	nodes.Authenticator = gocql.PasswordAuthenticator{Username: "service", Password: "service"}
	if s.db, err = cassandra.Open(t.Context(), nodes, s.cfg); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = s.db.Close(context.Background()) })
	return s
}

func (s *restricted) operate(statements ...string) {
	s.Helper()
	for _, cql := range statements {
		if err := s.admin.Query(cql).Exec(); err != nil {
			s.Fatalf("%s: %v", cql, err)
		}
	}
}

const createLedger = "CREATE TABLE app.ledger (shard text, n int, PRIMARY KEY (shard, n))"

func TestRestrictedCluster(t *testing.T) {
	testutil.FullOnly(t)
	s := openRestricted(t, "user_timestamps_enabled: false\ntable_properties_ignored: [gc_grace_seconds, caching]\ntable_properties_disallowed: [compaction]")
	s.operate(createLedger, cassandra.AddColumns("app", "ledger"))
	t.Run("journals are refused at the start", func(t *testing.T) {
		_, err := s.db.Journal(t.Context(), "ledger")
		contains(t, err, "user_timestamps_enabled is false", "use a Fence", "Guardrail")
		report, err := cassandra.Check(t.Context(), s.db.Session(), s.cfg)
		contains(t, errors.Join(err, errors.New(report.String())), "user_timestamps_enabled is false", "table app.tenure_hints: gc_grace_seconds is 864000")
	})
	t.Run("shard sets work", func(t *testing.T) { s.in(t).testShardSet() })
	t.Run("the leader outlasts repairs", func(t *testing.T) { s.in(t).testLeaderOutlastsRepairs() })
}

func (s restricted) in(t *testing.T) *restricted {
	s.T = t
	return &s
}

func (s *restricted) testShardSet() {
	backend, err := cassandra.Shards(s.Context(), s.db.Session(), s.cfg)
	if err != nil {
		s.Fatal(err)
	}
	var running atomic.Int32
	member, err := shard.Join(s.Context(), backend, shard.Config{Name: "set", Size: 4}, func(ctx context.Context, _ int, _ *ownership.Tenure) error {
		running.Add(1)
		<-ctx.Done()
		return nil
	})
	if err != nil {
		s.Fatal(err)
	}
	defer member.Close(s.Context())
	testutil.Until(s, time.Minute, "all shards run", func() bool { return running.Load() >= 4 })
}

// testLeaderOutlastsRepairs runs the guide's loop, while an operator breaks and repairs its table.
func (s *restricted) testLeaderOutlastsRepairs() {
	ledger, err := s.db.Fence(s.Context(), "ledger")
	if err != nil {
		s.Fatal(err)
	}
	var writes, failures atomic.Int64
	lead := func(ctx context.Context, t *ownership.Tenure) error {
		w, err := ledger.TakeOver(ctx, t, "a")
		for err == nil {
			if _, err = w.Write(ctx, cassandra.CQL("INSERT INTO ledger (shard, n) VALUES ('a', 1)")); err == nil {
				writes.Add(1)
				time.Sleep(20 * time.Millisecond)
			}
		}
		failures.Add(1)
		return err
	}
	ctx, cancel := context.WithCancel(s.Context())
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		if err := ownership.Run(ctx, s.db, "leader", lead); ctx.Err() == nil {
			s.Errorf("Run returned: %v", err)
		}
	}()
	defer func() {
		cancel()
		<-ended
	}()
	awaitMore := func(what string, counter *atomic.Int64) {
		before := counter.Load()
		testutil.Until(s, time.Minute, what, func() bool { return counter.Load() > before || s.Failed() })
	}
	awaitMore("the leader writes", &writes)
	s.operate("GRANT MODIFY ON app.tenure_session TO service", "GRANT MODIFY ON app.tenure_ownership TO service")
	for _, step := range []struct{ damage, repair string }{
		{"REVOKE MODIFY ON KEYSPACE app FROM service", "GRANT MODIFY ON KEYSPACE app TO service"},
		{"DROP TABLE app.ledger", createLedger},
	} {
		s.operate(step.damage)
		awaitMore("the work fails after "+step.damage, &failures)
		s.operate(step.repair)
	}
	awaitMore("the work fails without the fence's columns", &failures)
	s.operate(cassandra.AddColumns("app", "ledger"))
	awaitMore("the leader writes after the repairs", &writes)
	s.operate("TRUNCATE app.ledger")
	awaitMore("the leader writes after TRUNCATE", &writes)
	awaitMore("the leader keeps writing", &writes)
}
