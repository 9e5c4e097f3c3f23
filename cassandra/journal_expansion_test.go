package cassandra

import (
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tenure-go/tenure/cassandra/cqlfake"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership/fence"
)

// integration/journal compares the sizes with those of a real server.

const setNotices = "UPDATE inbox SET notice = ? WHERE team IN ? AND member IN ?"

var longNotice = strings.Repeat("x", 12_000)

func withInbox(t *testing.T, test func(journalFixture, *JournalWriter)) {
	withJournal(t, func(s journalFixture) {
		execute(s.T, s.session, "CREATE TABLE app.inbox (team int, member int, notice text, PRIMARY KEY (team, member))")
		var err error
		s.j, err = NewJournal(s.Context(), s.session, JournalConfig{Keyspace: "app", Tables: []string{"inbox"}})
		testutil.Must(s, err)
		test(s, s.own(1))
	})
}

func numbersBelow(n int) (numbers []int) {
	for i := range n {
		numbers = append(numbers, i)
	}
	return numbers
}

func (s journalFixture) wantNotices(want int) {
	s.Helper()
	var rows int
	testutil.Must(s, s.session.Query("SELECT count(*) FROM app.inbox").Scan(&rows))
	if rows != want {
		s.Errorf("the table has %d rows, want %d", rows, want)
	}
}

func TestJournalLimitsWhatTheServerExpands(t *testing.T) {
	withInbox(t, func(s journalFixture, w *JournalWriter) {
		long := numbersBelow(2000)
		s.want(s.send(w, CQL(setNotices, longNotice, []int{1}, long)), fence.NotApplied, ErrStatement)
		s.want(s.send(w, CQL(setNotices, "", long, long)), fence.NotApplied, ErrStatement)
		s.wantNotices(0)
		v, err := w.Write(s.timeout(time.Minute), CQL(setNotices, longNotice, long, []int{1}))
		s.want(writeResult{v, err}, fence.Accepted, nil)
		s.wantNotices(2000)
	})
}

func TestLargeValueGetsTheLimitThatAppliesToIt(t *testing.T) {
	withInbox(t, func(s journalFixture, w *JournalWriter) {
		_, err := w.Write(s.Context(), CQL(setNotices, strings.Repeat("x", 17<<20), []int{1}, []int{1}))
		if !strings.Contains(fmt.Sprint(err), "JournalConfig.MaxWriteBytes") {
			s.Errorf("the error names another limit: %v", err)
		}
	})
}

func TestJournalMergesByExpandedSize(t *testing.T) {
	withInbox(t, func(s journalFixture, w *JournalWriter) {
		write := []Statement{CQL(setNotices, longNotice[:1000], []int{1}, numbersBelow(1000))}
		if _, n, err := w.merge(s.Context(), slices.Repeat([][]Statement{write}, 200)...); n != 10 || err != nil {
			s.Errorf("merged %d writes of 1.6 MB, want 10: %v", n, err)
		}
	})
}

func isInboxWrite(r cqlfake.Request) bool {
	return r.Kind == cqlfake.KindExecute && r.Statements[0].Table == "inbox" && strings.HasPrefix(r.Statements[0].Text, "UPDATE")
}

func TestJournalAppliesLongListsInParts(t *testing.T) {
	const teams = 1001
	markers := []any{longNotice}
	var literals []string
	for _, team := range numbersBelow(teams) {
		markers = append(markers, team)
		literals = append(literals, fmt.Sprint(team))
	}
	withList := func(elements []string) string {
		return "UPDATE inbox SET notice = ? WHERE team IN (" + strings.Join(elements, ",") + ") AND member = ?"
	}
	for name, stmt := range map[string]Statement{
		"bound":    CQL(setNotices, longNotice, numbersBelow(teams), []int{1}),
		"literals": CQL(withList(literals), longNotice, 1),
		"markers":  CQL(withList(slices.Repeat([]string{"?"}, teams)), append(markers, 1)...),
	} {
		t.Run(name, func(t *testing.T) {
			withInbox(t, func(s journalFixture, w *JournalWriter) {
				var parts atomic.Int64
				s.c.Observe(func(r cqlfake.Request) {
					if isInboxWrite(r) && !r.Answered {
						parts.Add(1)
					}
				})
				v, err := w.Write(s.timeout(time.Minute), stmt)
				s.want(writeResult{v, err}, fence.Accepted, nil)
				if parts.Load() != 4 {
					s.Errorf("12 MB were applied in %d parts, want 4", parts.Load())
				}
				s.wantNotices(teams)
			})
		})
	}
}

// The statement is first split into parts of 250 partitions, but the replicas time out on any with more than 100.
func TestJournalHalvesPartsThatTimeOut(t *testing.T) {
	const teams, bytesPerTeam = 1001, 8
	withInbox(t, func(s journalFixture, w *JournalWriter) {
		isTooSlow := func(r cqlfake.Request) bool {
			return isInboxWrite(r) && len(r.Statements[0].Values[2].Bytes) > 100*bytesPerTeam
		}
		s.c.Inject(cqlfake.Fault{Table: "inbox", Times: -1, Err: &cqlfake.Error{Code: cqlfake.CodeWriteTimeout}, If: isTooSlow})
		v, err := w.Write(s.timeout(time.Minute), CQL(setNotices, longNotice, numbersBelow(teams), []int{1}))
		s.want(writeResult{v, err}, fence.Accepted, nil)
		s.wantNotices(teams)
	})
}

// An outage looks the same, and must not turn a statement into a request for each row.
func TestJournalStopsHalvingPartsDuringAnOutage(t *testing.T) {
	testutil.SkipIfShort(t)
	const teams = 1001
	withInbox(t, func(s journalFixture, w *JournalWriter) {
		outage := s.c.Inject(cqlfake.Fault{Table: "inbox", Times: -1, Err: &cqlfake.Error{Code: cqlfake.CodeWriteTimeout}, If: isInboxWrite})
		var parts atomic.Int64
		s.c.Observe(func(r cqlfake.Request) {
			if isInboxWrite(r) && r.Answered && r.Err == nil {
				parts.Add(1)
			}
		})
		time.AfterFunc(30*time.Second, outage.Remove)
		v, err := w.Write(s.timeout(2*time.Minute), CQL(setNotices, longNotice, numbersBelow(teams), []int{1}))
		s.want(writeResult{v, err}, fence.Accepted, nil)
		if parts.Load() != 64 {
			s.Errorf("12 MB were applied in %d parts, want 64", parts.Load())
		}
		s.wantNotices(teams)
	})
}
