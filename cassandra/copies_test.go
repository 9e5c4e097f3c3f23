package cassandra

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/tenure-go/tenure/internal/drivers/cqlname"
	"github.com/tenure-go/tenure/internal/testing/shardtest"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/lease"
	"github.com/tenure-go/tenure/ownership/shard"
)

// These tests edit rows as a copy, a restore or a truncation does. The suite on real servers does that to whole tables.

func (s *fixture) owner(cfg Config) *lease.Ownership {
	s.Helper()
	cfg.Hooks = ownership.Hooks{}
	own, err := New(s.Context(), s.session, cfg)
	s.succeed(err)
	s.Cleanup(func() { _ = own.Close(s.timeout(0)) })
	return own
}

// grantLock makes a session the holder of "lock".
func (s *fixture) grantLock(session lease.ID) {
	s.Helper()
	execute(s.T, s.session, fmt.Sprintf("INSERT INTO app.tenure_ownership (bucket, resource, fence, held, session, attempt, owner) VALUES ('lock', 'lock', 1, 1, %s, %s, 'source')",
		session, lease.NewID()))
}

func (s *fixture) insertSession(id lease.ID, using string) {
	s.Helper()
	execute(s.T, s.session, fmt.Sprintf("INSERT INTO app.tenure_session (id, owner, seq, ttl) VALUES (%s, 'source', 7, 15) %s", id, using))
}

func TestWaiterEndsASessionThatLosesItsTTL(t *testing.T) {
	withSchema(t, func(s *fixture) {
		id := lease.NewID()
		s.insertSession(id, "USING TTL 15")
		s.grantLock(id)
		time.AfterFunc(5*time.Second, func() { s.insertSession(id, "") })
		began := time.Now()
		_, err := s.owner(testConfig()).Acquire(s.timeout(time.Minute), "lock")
		if took := time.Since(began); err != nil || took < 20*time.Second || took > 26*time.Second {
			s.Errorf("%v after %v; want the lock a TTL after the import", err, took)
		}
	})
}

func TestCheckReportsSessionsWithoutATTL(t *testing.T) {
	withSchema(t, func(s *fixture) {
		for _, using := range []string{"USING TTL 15", ""} {
			s.insertSession(lease.NewID(), using)
			report, err := Check(s.Context(), s.session, testConfig())
			s.succeed(errors.Join(err, report.Err()))
			if strings.Contains(report.String(), "1 session without a TTL") != (using == "") {
				s.Errorf("after an insert with %q:\n%v", using, report)
			}
		}
	})
}

func TestCopiedCertificateAgesAcrossShortLivedProcesses(t *testing.T) {
	withSchema(t, func(s *fixture) {
		id := lease.NewID()
		execute(s.T, s.session, fmt.Sprintf("INSERT INTO app.tenure_session (id, seq, dead, ttl) VALUES (%s, -1, true, 16)", id))
		s.grantLock(id)
		for _, want := range []error{ownership.ErrHeld, ownership.ErrHeld, nil} {
			if err := s.tryLock(s.owner(testConfig())); !errors.Is(err, want) {
				s.Errorf("got %v, want %v", err, want)
			}
			time.Sleep(10 * time.Second)
		}
	})
}

func TestHintWithoutATTLHasExpired(t *testing.T) {
	withSchema(t, func(s *fixture) {
		execute(s.T, s.session, "INSERT INTO app.tenure_hints (scope, name, value) VALUES ('s', 'copied', 'v')")
		execute(s.T, s.session, "INSERT INTO app.tenure_hints (scope, name, value) VALUES ('s', 'live', '') USING TTL 5")
		hints, err := newAdmin(s.session, testConfig().withDefaults()).store().Hints(s.Context(), "s")
		if _, found := hints["live"]; err != nil || len(hints) != 1 || !found {
			s.Errorf("%v, %v", hints, err)
		}
	})
}

// COPY cannot import a partition that has only its counter.
func TestReleasedNameKeepsARow(t *testing.T) {
	withSchema(t, func(s *fixture) {
		s.succeed(s.tryLock(s.owner(testConfig())))
		var resource string
		s.succeed(s.session.Query("SELECT resource FROM app.tenure_ownership WHERE bucket = 'lock'").Scan(&resource))
		if resource != "lock" {
			s.Error("the partition has no row")
		}
	})
}

func TestCopiedReplicationRecordIsReplaced(t *testing.T) {
	withSchema(t, func(s *fixture) {
		s.succeed(s.tryLock(s.owner(testConfig())))
		s.setRecord(1, `{"format":1,"replicas":{"":7}}`)
		if err := s.tryLock(s.owner(testConfig())); err == nil {
			s.Error("the keyspace's own record was ignored")
		}
		execute(s.T, s.session, fmt.Sprintf("UPDATE app.tenure_session SET revoked = %s WHERE id = 00000000-0000-0000-0000-000000000001", lease.NewID()))
		s.succeed(s.tryLock(s.owner(testConfig())))
		if got := s.record(1); got != recordOfThree {
			s.Errorf("the record is %s", got)
		}
	})
}

func TestRecordWithoutAnIDGetsTheTablesID(t *testing.T) {
	withSchema(t, func(s *fixture) {
		s.setRecord(1, recordOfThree)
		s.succeed(s.tryLock(s.owner(testConfig())))
		time.Sleep(lease.DefaultAuditEvery + time.Second)
		var id string
		s.succeed(s.session.Query("SELECT revoked FROM app.tenure_session WHERE id = 00000000-0000-0000-0000-000000000001").Scan(&id))
		if id == "" {
			s.Error("the record has no id")
		}
	})
}

func TestOtherSettingsEndTheSession(t *testing.T) {
	withSchema(t, func(s *fixture) {
		own := s.owner(testConfig())
		held, err := own.TryAcquire(s.Context(), "held")
		s.succeed(err)
		ledger := s.joinSet("worker", 4)
		execute(s.T, s.session, "TRUNCATE app."+cqlname.MetaTable)
		time.Sleep(2 * lease.DefaultAuditEvery)
		s.succeed(held.Ensure(0))

		other := testConfig()
		other.Buckets = 4
		s.succeed(CreateSchema(s.Context(), s.session, other))
		time.Sleep(lease.DefaultAuditEvery + time.Second)
		if err := s.tryLock(own); !errors.Is(held.Err(), ownership.ErrRefused) || !errors.Is(err, ownership.ErrInvalid) {
			s.Errorf("the tenure has ended with %v, and a claim with %v", held.Err(), err)
		}
		if n := ledger.Counts()["worker"]; n > 0 {
			s.Errorf("%d shards run", n)
		}

		execute(s.T, s.session, "UPDATE app.tenure_meta SET buckets = 0 WHERE id = 'tenure' IF EXISTS")
		s.succeed(s.tryLock(own))
	})
}

// joinSet returns once the members have had time to balance.
func (s *fixture) joinSet(owner string, size int) *shardtest.Ledger {
	s.Helper()
	backend, err := Shards(s.Context(), s.session, Config{Keyspace: "app", Owner: owner, Hooks: ownership.Hooks{}})
	s.succeed(err)
	ledger := shardtest.NewLedger(s)
	m, err := shard.Join(s.Context(), backend, shard.Config{Name: "set", Size: size}, ledger.Work)
	s.succeed(err)
	s.Cleanup(func() { _ = m.Close(context.Background()) })
	time.Sleep(10 * time.Second)
	return ledger
}

func TestTruncatedSetIsDefinedAgain(t *testing.T) {
	withSchema(t, func(s *fixture) {
		ledger := s.joinSet("worker", 4)
		execute(s.T, s.session, "TRUNCATE app."+cqlname.ShardTable)
		time.Sleep(lease.DefaultAuditEvery + time.Second)
		backend, err := Shards(s.Context(), s.session, Config{Keyspace: "app"})
		s.succeed(err)
		router, err := shard.NewRouter(s.Context(), backend, "set")
		s.succeed(err)
		s.succeed(router.Close(s.Context()))
		time.Sleep(lease.DefaultAuditEvery)
		if n := ledger.Counts()["worker"]; n != 4 || ledger.Grants() != 8 {
			s.Errorf("%d shards run after %d grants", n, ledger.Grants())
		}
	})
}

func TestMemberOfARedefinedSetStops(t *testing.T) {
	withSchema(t, func(s *fixture) {
		old := s.joinSet("old", 40)
		execute(s.T, s.session, "TRUNCATE app."+cqlname.ShardTable)
		next := s.joinSet("next", 4)
		time.Sleep(lease.DefaultAuditEvery)
		if old.Counts()["old"] != 0 || next.Counts()["next"] != 4 {
			s.Errorf("the members run %v and %v", old.Counts(), next.Counts())
		}
	})
}

func TestRevivedGrantOfALiveMemberIsReleased(t *testing.T) {
	withSchema(t, func(s *fixture) {
		first := s.joinSet("first", 4)
		var backup []string
		rows := s.session.Query("SELECT bucket, resource, held, session, attempt, owner FROM app.tenure_shards").Iter()
		var bucket, resource, session, attempt, owner string
		for token := int64(0); rows.Scan(&bucket, &resource, &token, &session, &attempt, &owner); {
			backup = append(backup, fmt.Sprintf("INSERT INTO app.tenure_shards (bucket, resource, held, session, attempt, owner) VALUES ('%s', '%s', %d, %s, %s, '%s')",
				bucket, resource, token, session, attempt, owner))
		}
		s.succeed(rows.Close())
		second := s.joinSet("second", 4)
		for _, insert := range backup {
			execute(s.T, s.session, insert)
		}
		time.Sleep(2*lease.DefaultAuditEvery + 10*time.Second)
		if first.Counts()["first"] != 2 || second.Counts()["second"] != 2 || second.Grants() != 4 {
			s.Errorf("the members run %v and %v", first.Counts(), second.Counts())
		}
	})
}
