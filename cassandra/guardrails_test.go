package cassandra

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/cassandra/cqlfake"
	"github.com/tenure-go/tenure/internal/drivers/cqlname"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/shard"
)

func TestCheckWarnsOfTheMinimumTimestamp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		testutil.Linger(t)
		c := cqlfake.Start(t, cqlfake.Options{Nodes: 3, Settings: map[string]string{minTimestampGuardrail: "1d"}})
		db := session(t, c, testConfig())
		testutil.Must(t, CreateSchema(t.Context(), db, testConfig()))
		report, err := Check(t.Context(), db, testConfig())
		testutil.Must(t, err)
		if !strings.Contains(fmt.Sprint(report.Findings), "minimum_timestamp_fail_threshold is 1d") {
			t.Errorf("Check finds %v", report.Findings)
		}
	})
}

func TestEntryThatIsTooOldIsNotToBeDiscarded(t *testing.T) {
	withJournal(t, func(s journalFixture) {
		w := s.own(1)
		s.failApply(cqlfake.Fault{Times: -1, Err: &cqlfake.Error{Code: gocql.ErrCodeInvalid, Message: "Guardrail minimum_timestamp violated: The modification to table b has a timestamp 1"}})
		s.setBoth(w, 1)
		_, err := s.tryOwn(2)
		if text := fmt.Sprint(err); !strings.Contains(text, "raise or unset") || strings.Contains(text, "Discard") {
			s.Error(err)
		}
	})
}

func TestTombstonesOfHintsAreNamed(t *testing.T) {
	withFixture(t, nil, func(s *fixture) {
		testutil.Must(s, CreateSchema(s.Context(), s.session, testConfig()))
		backend, err := Shards(s.Context(), s.session, testConfig())
		testutil.Must(s, err)
		s.c.Inject(cqlfake.Fault{Table: cqlname.HintTable, Times: -1, Err: &cqlfake.Error{Code: cqlfake.CodeReadFailure, Message: "Operation failed: READ_TOO_MANY_TOMBSTONES"}})
		_, err = shard.Join(s.timeout(time.Minute), backend, shard.Config{Name: "set", Size: 1}, func(context.Context, int, *ownership.Tenure) error { return nil })
		if !strings.Contains(fmt.Sprint(err), "tenure_hints has too many tombstones") {
			s.Error(err)
		}
	})
}
