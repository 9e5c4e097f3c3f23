package cassandra

import (
	"context"
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/cassandra/cqlfake"
	"github.com/tenure-go/tenure/internal/scheduling/jobstore"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/lease"
)

// The fake has no replicas, so these tests show only when Tenure repairs. The suite on real servers shows that a repair is enough.

// replicaDown fails every read at ALL.
var replicaDown = cqlfake.Fault{
	If:    func(r cqlfake.Request) bool { return r.Consistency == gocql.All },
	Times: -1,
	Err:   &cqlfake.Error{Code: cqlfake.CodeUnavailable, Consistency: gocql.All},
}

// setRecord edits the record instead of the keyspace, whose three replicas then count as a change.
func (s *fixture) setRecord(id int, text string) {
	s.Helper()
	execute(s.T, s.session, fmt.Sprintf("UPDATE app.tenure_session SET owner = '%s' WHERE id = 00000000-0000-0000-0000-00000000000%d", text, id))
}

func (s *fixture) record(id int) (text string) {
	_ = s.session.Query(fmt.Sprintf("SELECT owner FROM app.tenure_session WHERE id = 00000000-0000-0000-0000-00000000000%d", id)).Scan(&text)
	return text
}

func simple(replicas int) string {
	return fmt.Sprintf("'class': 'SimpleStrategy', 'replication_factor': %d", replicas)
}

func (s *fixture) replicate(replication string) {
	s.Helper()
	execute(s.T, s.session, "ALTER KEYSPACE app WITH replication = {"+replication+"}")
}

// These texts are format 1 of the record.
const (
	recordOfOne   = `{"format":1,"replicas":{"":1}}`
	recordOfThree = `{"format":1,"replicas":{"":3}}`
	recordOfFour  = `{"format":1,"replicas":{"":4}}`
	recordOfFive  = `{"format":1,"replicas":{"":5}}`
)

func (s *fixture) tryLock(own ownership.Ownership) error {
	tenure, err := own.TryAcquire(s.Context(), "lock")
	if err == nil {
		err = tenure.Release(s.Context())
	}
	return err
}

func TestNothingIsWrittenBeforeARequiredRepair(t *testing.T) {
	withSchema(t, func(s *fixture) {
		ctx := s.Context()
		for id := 1; id <= 3; id++ {
			s.setRecord(id, recordOfOne)
		}
		down := s.c.Inject(replicaDown)
		var reported warnings
		cfg := testConfig()
		cfg.Hooks = ownership.Hooks{&reported}
		c := openClient(s.T, s.c.ClusterConfig(), cfg)
		store := newAdmin(s.session, cfg.withDefaults()).store()
		_, saveErr := store.SaveJob(ctx, "job", jobstore.Entry{Revision: 1, Value: "x"})
		report, _ := Check(ctx, s.session, cfg)
		for what, text := range map[string]string{
			"a claim":             fmt.Sprint(s.tryLock(c)),
			"a death certificate": fmt.Sprint(store.Kill(ctx, lease.NewID(), nil, 0).Err),
			"a job's record":      fmt.Sprint(saveErr),
			"Open":                reported.String(),
			"Check":               report.String(),
		} {
			if !strings.Contains(text, "has changed from 1 to 3") {
				s.Errorf("%s: got %q, want the change", what, text)
			}
		}
		down.Remove()
		s.succeed(s.tryLock(c))
		if got := s.record(1); got != recordOfThree {
			s.Errorf("the record is %q", got)
		}
	})
}

func TestSmallChangeIsRecordedOnlyAfterABackgroundRepair(t *testing.T) {
	withSchema(t, func(s *fixture) {
		s.setRecord(1, recordOfThree)
		s.replicate(simple(4))
		down := s.c.Inject(replicaDown)
		s.succeed(s.tryLock(openClient(s.T, s.c.ClusterConfig(), testConfig())))
		time.Sleep(5 * time.Minute)
		before := s.record(1)
		down.Remove()
		time.Sleep(2 * time.Minute)
		if after := s.record(1); before != recordOfThree || after != recordOfFour {
			s.Errorf("the record was %q during the outage, and %q after it", before, after)
		}
	})
}

func TestKeyspaceWithoutARecordNeedsOnlyAQuorum(t *testing.T) {
	withSchema(t, func(s *fixture) {
		var reported warnings
		cfg := testConfig()
		cfg.Hooks = ownership.Hooks{&reported}
		down := s.c.Inject(replicaDown)
		s.succeed(s.tryLock(openClient(s.T, s.c.ClusterConfig(), cfg)))
		down.Remove()
		time.Sleep(2 * time.Minute)
		if got := s.record(1); got != recordOfThree || reported.String() != "" {
			s.Errorf("the record is %q, and the warnings are %q", got, &reported)
		}
	})
}

func TestRecordOfALaterFormatIsKept(t *testing.T) {
	withSchema(t, func(s *fixture) {
		const later = `{"format":2,"replicas":"other"}`
		s.setRecord(1, later)
		s.succeed(s.tryLock(openClient(s.T, s.c.ClusterConfig(), testConfig())))
		time.Sleep(2 * time.Minute)
		if got := s.record(1); got != later {
			s.Errorf("the record is %q", got)
		}
	})
}

func TestRepairContinuesWhereAShortCallLeftIt(t *testing.T) {
	withSchema(t, func(s *fixture) {
		for i := range 1000 {
			execute(s.T, s.session, fmt.Sprintf("UPDATE app.tenure_ownership SET fence = 1 WHERE bucket = '%d'", i))
		}
		s.setRecord(1, recordOfOne)
		pages := s.c.Inject(cqlfake.Fault{Statement: regexp.MustCompile(`^SELECT \* FROM "app".tenure_ownership`), Times: -1, Delay: time.Second})
		store := newAdmin(s.session, testConfig().withDefaults()).store()
		for calls := 1; ; calls++ {
			ctx, cancel := context.WithTimeout(s.Context(), 1500*time.Millisecond)
			err := store.Prepare(ctx)
			cancel()
			if err == nil {
				break
			}
			if calls == 10 {
				s.Fatal(err)
			}
		}
		if pages.Hits() < 5 {
			s.Errorf("%d pages were read, which is not the whole table", pages.Hits())
		}
	})
}

const removedQuorum = "only on removed replicas"

func (s *fixture) wantLockError(own ownership.Ownership, text string) {
	s.Helper()
	if err := s.tryLock(own); !strings.Contains(fmt.Sprint(err), text) {
		s.Errorf("the claim returned %v, want %q", err, text)
	}
}

func TestClaimsStopOnlyIfAQuorumWasRemoved(t *testing.T) {
	const byDataCenter = "'class': 'NetworkTopologyStrategy', 'datacenter1': 3"
	for _, c := range []struct {
		before, current string
		stops           bool
	}{
		{`"":5`, simple(2), true},
		{`"":5`, simple(3), false},
		{`"":4`, simple(2), false},
		{`"east":3`, byDataCenter, true},
		{`"datacenter1":3,"east":3`, byDataCenter, false},
		{`"datacenter1":3,"east":2,"west":2`, byDataCenter, true},
		{`"":3`, byDataCenter, false},
		{`"east":3`, simple(3), true},
	} {
		withSchema(t, func(s *fixture) {
			record := `{"format":1,"replicas":{` + c.before + `}}`
			s.setRecord(1, record)
			s.replicate(c.current)
			var reported warnings
			cfg := testConfig()
			cfg.Hooks = ownership.Hooks{&reported}
			report, _ := Check(s.Context(), s.session, cfg)
			err := s.tryLock(openClient(s.T, s.c.ClusterConfig(), cfg))
			time.Sleep(2 * time.Minute)
			for what, stopped := range map[string]bool{
				"the claim":   strings.Contains(fmt.Sprint(err), removedQuorum),
				"Check":       strings.Contains(fmt.Sprint(report.Err()), removedQuorum),
				"the warning": !strings.Contains(reported.String(), "has repaired"),
				"the record":  s.record(1) == record,
			} {
				if stopped != c.stops {
					s.Errorf("from %s to %s: %s is wrong; the claim returned %v", c.before, c.current, what, err)
				}
			}
		})
	}
}

func TestRestoredReplicationIsRepairedBeforeAClaim(t *testing.T) {
	withSchema(t, func(s *fixture) {
		c := openClient(s.T, s.c.ClusterConfig(), testConfig())
		s.replicate(simple(1))
		s.wantLockError(c, removedQuorum)
		s.replicate(simple(3))
		down := s.c.Inject(replicaDown)
		s.wantLockError(c, "has returned to 3")
		down.Remove()
		s.succeed(s.tryLock(c))
	})
}

func TestIdleProcessNoticesAChangeThatWasUndone(t *testing.T) {
	withSchema(t, func(s *fixture) {
		s.replicate(simple(2))
		c := openClient(s.T, s.c.ClusterConfig(), testConfig())
		time.Sleep(10 * time.Second)
		s.setRecord(1, recordOfFive)
		s.wantLockError(c, removedQuorum)
	})
}

func TestChangeDuringARepairIsNotRecorded(t *testing.T) {
	withSchema(t, func(s *fixture) {
		s.setRecord(1, recordOfFive)
		s.c.Inject(cqlfake.Fault{Statement: regexp.MustCompile(`^SELECT \* FROM "app".tenure_ownership`), Delay: time.Second})
		time.AfterFunc(time.Second/2, func() { s.replicate(simple(2)) })
		s.wantLockError(openClient(s.T, s.c.ClusterConfig(), testConfig()), removedQuorum)
	})
}

func TestClaimsWaitUntilARepairIsRecorded(t *testing.T) {
	withSchema(t, func(s *fixture) {
		s.setRecord(1, recordOfOne)
		lost := s.c.Inject(cqlfake.Fault{Statement: regexp.MustCompile(`TTL 0 SET owner`), Times: -1, Err: &cqlfake.Error{Code: cqlfake.CodeOverloaded}})
		c := openClient(s.T, s.c.ClusterConfig(), testConfig())
		s.wantLockError(c, "recording the replication")
		lost.Remove()
		s.succeed(s.tryLock(c))
	})
}

func TestCheckFindsARemovedQuorumOfEveryTable(t *testing.T) {
	for id := 1; id <= 3; id++ {
		withSchema(t, func(s *fixture) {
			s.setRecord(id, recordOfFive)
			s.replicate(simple(2))
			if report, err := Check(s.Context(), s.session, testConfig()); !strings.Contains(fmt.Sprint(report.Err()), removedQuorum) {
				s.Errorf("record %d: %v, %v", id, report, err)
			}
		})
	}
}

func TestShortLivedProcessesRecordEachStep(t *testing.T) {
	withSchema(t, func(s *fixture) {
		for replicas := 3; replicas >= 1; replicas-- {
			s.replicate(simple(replicas))
			cfg := testConfig()
			cfg.AllowSingleReplica = true
			c := openClient(s.T, s.c.ClusterConfig(), cfg)
			s.succeed(s.tryLock(c))
			s.succeed(c.Close(s.Context()))
		}
	})
}
