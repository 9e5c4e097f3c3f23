package cassandra

import (
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/cassandra/cqlfake"
	"github.com/tenure-go/tenure/cassandra/internal/journalentry"
	"github.com/tenure-go/tenure/internal/adapter/ctxutil"
	"github.com/tenure-go/tenure/internal/base/clock"
	"github.com/tenure-go/tenure/internal/drivers/cqlname"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
)

// withScans starts without a journal that scans.
func withScans(t *testing.T, test func(journalFixture)) {
	withJournal(t, func(s journalFixture) {
		s.j.log.policy.Background.Close(ctxutil.Cancelled)
		test(s)
	})
}

func (s journalFixture) process() *gocql.Session { return session(s.T, s.c, testConfig()) }

// crash commits v for both tables, in a process that ends before it has applied any of it.
func (s journalFixture) crash(name string, v int) {
	s.Helper()
	db := s.process()
	j := s.open(db, "a", "b")
	w, err := j.TakeOverAs(s.Context(), fence.Stamp{Resource: "r", Owner: "o", Token: 1}, name)
	testutil.Must(s, err)
	for range maxJournalRequests {
		j.inFlight <- struct{}{}
	}
	s.want(s.setBoth(w, v), fence.Accepted, ErrNotVisible)
	j.log.policy.Background.Close(ctxutil.Cancelled)
	db.Close()
}

// countRequests counts the executions of the statements that contain a text.
func (s journalFixture) countRequests(text string) *atomic.Int64 {
	var n atomic.Int64
	s.c.Observe(func(r cqlfake.Request) {
		if r.Kind&cqlfake.Statements != 0 && !r.Answered && strings.Contains(r.Statements[0].Text, text) {
			n.Add(1)
		}
	})
	return &n
}

const scanText = "PER PARTITION LIMIT"

func readsEntry(r cqlfake.Request) bool {
	return strings.HasPrefix(r.Statements[0].Text, "SELECT item, entry_id, checkpoint, entry")
}

func TestScanFinishesTheEntryOfACrashedOwner(t *testing.T) {
	withScans(t, func(s journalFixture) {
		s.crash("r", 5)
		names := strings.Split("abcdefgh", "")
		for _, name := range names { // Their marks are higher than the id of the entry.
			w, err := s.j.TakeOverAs(s.Context(), fence.Stamp{Resource: "r", Owner: "o", Token: 1}, name)
			testutil.Must(s, err)
			s.want(s.send(w, CQL("DELETE FROM a WHERE k = 'other'")), fence.Accepted, nil)
		}
		db := s.process()
		s.open(db, "a")
		s.open(db, "a", "b")
		var serialReads atomic.Int64
		s.c.Observe(func(r cqlfake.Request) {
			if r.Kind == cqlfake.KindExecute && !r.Answered && readsEntry(r) && r.Consistency == gocql.Consistency(gocql.Serial) {
				serialReads.Add(1)
			}
		})
		time.Sleep(maxScanPause + time.Minute)
		s.wantValues(5, 5)
		if status := s.status("r"); status.Pending || status.Token != 1 || s.read("writetime(v)", "b") != status.Entry || serialReads.Load() != 1 {
			s.Errorf("%+v after %d serial reads", status, serialReads.Load())
		}

		s.crash("s", 6) // This is soon after a scan, which is the worst time.
		time.Sleep(time.Hour)
		s.wantValues(6, 6)
		listed, err := (&JournalAdmin{s.j}).Names(s.Context())
		if err != nil || !slices.Equal(listed, append(names, "r", "s")) {
			s.Errorf("the journals are %q, %v", listed, err)
		}
	})
}

func TestScanLeavesOtherEntries(t *testing.T) {
	denial := &cqlfake.Error{Code: gocql.ErrCodeUnauthorized, Message: "no MODIFY permission"}
	replaceBytes := func(s journalFixture, bytes []byte) {
		testutil.Must(s, s.session.Query(s.j.texts.stageEntry, time.Now().UnixMicro(), bytes, "r").Exec())
	}
	for name, c := range map[string]struct {
		tables  []string
		prepare func(journalFixture)
		a       int64
	}{
		"other service": {tables: []string{"shelf"}},
		"one table":     {tables: []string{"a"}},
		"denied":        {prepare: func(s journalFixture) { s.c.Inject(cqlfake.Fault{Table: "b", Times: -1, Err: denial}) }},
		"dropped":       {prepare: func(s journalFixture) { execute(s.T, s.session, "ALTER TABLE app.b DROP v") }},
		"later format":  {prepare: func(s journalFixture) { replaceBytes(s, []byte{2}) }},
		"staged": {prepare: func(s journalFixture) {
			uncommitted := []journalentry.Mutation{{Text: "UPDATE app.a SET v = 9 WHERE k = 'k'"}}
			replaceBytes(s, journalentry.Entry{Timestamp: time.Now().UnixMicro(), Mutations: uncommitted}.Encode())
		}},
		"refused after the dry run": {a: 5, prepare: func(s journalFixture) { s.failApply(cqlfake.Fault{Times: -1, Err: denial}) }},
	} {
		t.Run(name, func(t *testing.T) {
			withScans(t, func(s journalFixture) {
				s.crash("r", 5)
				if c.prepare != nil {
					c.prepare(s)
				} else {
					s.open(s.process(), c.tables...)
				}
				if c.tables == nil {
					s.open(s.process(), "a", "b")
				}
				scans := s.countRequests(scanText)
				time.Sleep(maxScanPause + time.Minute)
				if status := s.status("r"); !status.Pending || status.Blocked != "" || s.read("v", "a") != c.a || scans.Load() != 1 {
					s.Errorf("%+v with the value %d after %d scans", status, s.read("v", "a"), scans.Load())
				}
			})
		})
	}
}

// The tombstones of later owners may have been purged by the time a scan resumes.
func TestScanDoesNotApplyAfterLongPause(t *testing.T) {
	withScans(t, func(s journalFixture) {
		s.crash("r", 5)
		var machine clock.Manual
		paused := s.open(s.session, "a", "b")
		paused.log.clock = machine.Clock()
		s.c.Inject(cqlfake.Fault{Kind: cqlfake.KindExecute, If: readsEntry, AnswerDelay: time.Second})
		finished := s.start(func() writeResult {
			finishOrphan(s.Context(), []*Journal{paused}, "r")
			return writeResult{}
		})
		s.own(2)
		execute(s.T, s.session, "TRUNCATE app.b") // a deletion that has left no tombstone
		machine.Suspend(2 * applyWindow)
		<-finished
		s.wantValues(5, 0)
	})
}

func TestReplicasAndJournalsShareScans(t *testing.T) {
	testutil.SkipIfShort(t)
	withScans(t, func(s journalFixture) {
		s.want(s.setBoth(s.own(1), 1), fence.Accepted, nil)
		for range 4 {
			db := s.process()
			for _, tables := range [][]string{{"a"}, {"b"}, {"a", "b"}, {"b", "a"}} {
				s.open(db, tables...)
			}
		}
		scans := s.countRequests(scanText)
		time.Sleep(minScanPause + scanValidity - time.Second)
		if scans.Load() != 1 {
			s.Errorf("%d scans, want 1", scans.Load())
		}
	})
}

func TestScanOfADeniedProcessDoesNotCount(t *testing.T) {
	withScans(t, func(s journalFixture) {
		s.crash("r", 5)
		denied := s.c.Inject(cqlfake.Fault{Table: "b", Times: -1, Err: &cqlfake.Error{Code: gocql.ErrCodeUnauthorized, Message: "no MODIFY permission"}})
		s.open(s.process(), "a", "b")
		time.Sleep(maxScanPause + time.Minute)
		denied.Remove()
		s.open(s.process(), "a", "b")
		time.Sleep(maxScanPause + time.Minute)
		s.wantValues(5, 5)
	})
}

func TestShortLivedAndClosedProcessesDoNotScan(t *testing.T) {
	withScans(t, func(s journalFixture) {
		s.crash("r", 5)
		db, client := s.process(), openClient(s.T, s.c.ClusterConfig(), testConfig())
		s.open(db, "a", "b")
		s.open(client.Session(), "a", "b")
		requests := s.countRequests(cqlname.JournalTable)
		time.Sleep(minScanPause - time.Second)
		db.Close()
		testutil.Must(s, client.Close(s.Context()))
		time.Sleep(maxScanPause)
		if requests.Load() > 0 {
			s.Errorf("%d requests", requests.Load())
		}
	})
}

func TestFailedScanIsReportedAndRepeated(t *testing.T) {
	withScans(t, func(s journalFixture) {
		s.crash("r", 5)
		var warnings warningTexts
		_, err := NewJournal(s.Context(), s.process(), JournalConfig{Keyspace: "app", Tables: []string{"a", "b"}, Hooks: ownership.Hooks{&warnings}})
		testutil.Must(s, err)
		outage := s.c.Inject(cqlfake.Fault{Statement: regexp.MustCompile(scanText), Times: -1, Answer: cqlfake.NoAnswer})
		time.Sleep(maxScanPause + time.Minute)
		outage.Remove()
		time.Sleep(maxScanPause + time.Minute)
		if s.wantValues(5, 5); len(warnings.containing("for unfinished writes")) != 1 {
			s.Errorf("warnings: %q", warnings.containing(""))
		}
	})
}
