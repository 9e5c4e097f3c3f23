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
	"github.com/tenure-go/tenure/internal/jobstore"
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

// These texts are format 1 of the record.
const (
	recordOfOne   = `{"format":1,"replicas":{"":1}}`
	recordOfTwo   = `{"format":1,"replicas":{"":2}}`
	recordOfThree = `{"format":1,"replicas":{"":3}}`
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
		s.setRecord(1, recordOfTwo)
		down := s.c.Inject(replicaDown)
		s.succeed(s.tryLock(openClient(s.T, s.c.ClusterConfig(), testConfig())))
		time.Sleep(5 * time.Minute)
		before := s.record(1)
		down.Remove()
		time.Sleep(2 * time.Minute)
		if after := s.record(1); before != recordOfTwo || after != recordOfThree {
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
