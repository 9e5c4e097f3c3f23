package cassandra

import (
	"context"
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/tenure-go/tenure/cassandra/cqlfake"
	"github.com/tenure-go/tenure/internal/testing/shardtest"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/shard"
)

func (s *fixture) succeed(err error) {
	s.Helper()
	if err != nil {
		s.Fatal(err)
	}
}

func withSchema(t *testing.T, test func(*fixture)) {
	withFixture(t, nil, func(s *fixture) {
		s.succeed(CreateSchema(s.Context(), s.session, testConfig()))
		test(s)
	})
}

// dropShardTables leaves a keyspace without the tables for shard sets.
func (s *fixture) dropShardTables() {
	for _, cql := range []string{"DROP TABLE app.tenure_shards", "DROP TABLE app.tenure_hints", "DELETE FROM app.tenure_meta WHERE id = 'shards' IF EXISTS"} {
		execute(s.T, s.session, cql)
	}
}

func TestShardConformance(t *testing.T) {
	shardtest.Run(t, func(t *testing.T, test func(*testing.T, shardtest.Open)) {
		withSchema(t, func(s *fixture) {
			test(s.T, func(owner string, hooks ownership.Hooks) shard.Backend {
				backend, err := Shards(s.Context(), s.session, Config{Keyspace: "app", Owner: owner, Hooks: hooks})
				s.succeed(err)
				return backend
			})
		})
	})
}

func TestOlderKeyspaceGainsShardSets(t *testing.T) {
	withSchema(t, func(s *fixture) {
		s.dropShardTables()
		ctx, cfg := s.Context(), testConfig()
		own, err := New(ctx, s.session, cfg)
		s.succeed(err)
		defer own.Close(context.Background())
		held, err := own.TryAcquireMany(ctx, []string{"a", "set", "set/0", "set/bucket-0"})
		s.succeed(err)
		s.succeed(held[0].Release(ctx))
		if _, err := Shards(ctx, s.session, cfg); !strings.Contains(fmt.Sprint(err), "run CreateSchema") {
			s.Fatalf("Shards without its tables: %v", err)
		}

		s.succeed(CreateSchema(ctx, s.session, cfg))
		backend, err := Shards(ctx, s.session, cfg)
		s.succeed(err)
		ledger := shardtest.NewLedger(s)
		m, err := shard.Join(ctx, backend, shard.Config{Name: "set", Size: 4}, ledger.Work)
		s.succeed(err)
		defer m.Close(context.Background())
		time.Sleep(3 * time.Minute) // both sides audit their rows
		for _, t := range held[1:] {
			s.succeed(t.Ensure(0))
		}
		if ledger.Counts()["worker"] != 4 || ledger.Grants() != 4 {
			s.Errorf("running %v after %d grants, want 4 after 4", ledger.Counts(), ledger.Grants())
		}
	})
}

// A service that calls CreateSchema at every start, without the CREATE permission, still starts on an older keyspace.
func TestShardTablesNeedNoPermissionUntilUsed(t *testing.T) {
	withSchema(t, func(s *fixture) {
		s.dropShardTables()
		s.c.Inject(cqlfake.Fault{Statement: regexp.MustCompile("CREATE TABLE"), Times: -1, Err: &cqlfake.Error{Code: cqlfake.CodeUnauthorized}})
		s.succeed(CreateSchema(s.Context(), s.session, testConfig()))
		if _, err := Shards(s.Context(), s.session, testConfig()); err == nil {
			s.Error("the tables were created")
		}
		s.c.Heal()
		s.succeed(CreateSchema(s.Context(), s.session, testConfig()))
	})
}
