package cassandra

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/cassandra/cqlfake"
	"github.com/tenure-go/tenure/cassandra/internal/journalentry"
	"github.com/tenure-go/tenure/internal/drivers/cqlname"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
	"github.com/tenure-go/tenure/ownership/memory"
)

// journalFixture has a journal over tables a and b.
type journalFixture struct {
	*fixture
	j *Journal
}

func withJournal(t *testing.T, test func(journalFixture)) {
	withFixture(t, nil, func(s *fixture) {
		s.c.Heal()
		execute(s.T, s.session, CreateJournalTable("app"))
		execute(s.T, s.session, "CREATE TABLE app.a (k text PRIMARY KEY, v int, l list<int>, at timestamp)")
		execute(s.T, s.session, "CREATE TABLE app.b (k text PRIMARY KEY, v int)")
		j, err := NewJournal(s.Context(), s.session, JournalConfig{Keyspace: "app", Tables: []string{"a", "app.b"}, Retention: time.Hour})
		if err != nil {
			s.Fatal(err)
		}
		test(journalFixture{s, j})
	})
}

func (s journalFixture) tryOwn(token ownership.Token) (*JournalWriter, error) {
	return s.j.TakeOverAs(s.timeout(time.Minute), fence.Stamp{Resource: "r", Owner: "o", Token: token}, "r")
}

func (s journalFixture) own(token ownership.Token) *JournalWriter {
	s.Helper()
	w, err := s.tryOwn(token)
	if err != nil {
		s.Fatal(err)
	}
	return w
}

// want allows an error with Accepted, unlike the fence's.
func (s journalFixture) want(got writeResult, v fence.Verdict, is error) {
	s.Helper()
	if got.Verdict != v || !errors.Is(got.err, is) || errors.Is(got.err, ownership.ErrUnknown) != (v == fence.Unknown) {
		s.Errorf("%v, %v; want %v, %v", got.Verdict, got.err, v, is)
	}
}

// send waits a second at most.
func (s journalFixture) send(w *JournalWriter, stmts ...Statement) writeResult {
	v, err := w.Write(s.timeout(time.Second), stmts...)
	return writeResult{v, err}
}

func setIn(table string, v int) Statement {
	return CQL("UPDATE "+table+" SET v = ? WHERE k = ?", v, "k")
}

func (s journalFixture) setBoth(w *JournalWriter, v int) writeResult {
	return s.send(w, setIn("a", v), setIn("b", v))
}

func (s journalFixture) read(column, table string) (v int64) {
	s.Helper()
	if err := s.session.Query("SELECT " + column + " FROM app." + table + " WHERE k = 'k'").Scan(&v); err != nil && !errors.Is(err, gocql.ErrNotFound) {
		s.Fatal(err)
	}
	return v
}

func (s journalFixture) wantValues(a, b int64) {
	s.Helper()
	if gotA, gotB := s.read("v", "a"), s.read("v", "b"); gotA != a || gotB != b {
		s.Errorf("the tables have %d and %d, want %d and %d", gotA, gotB, a, b)
	}
}

// failApply hits the plain writes to table b.
func (s journalFixture) failApply(f cqlfake.Fault) *cqlfake.Injection {
	f.Table = "b"
	f.If = func(r cqlfake.Request) bool {
		isDryRun := r.Statements[len(r.Statements)-1].Table == cqlname.JournalTable
		return strings.HasPrefix(r.Statements[0].Text, "UPDATE") && !isDryRun
	}
	return s.c.Inject(f)
}

// block commits v, and has it refused on table b until the result is removed.
func (s journalFixture) block(w *JournalWriter, v int) *cqlfake.Injection {
	s.Helper()
	denied := s.failApply(cqlfake.Fault{Times: -1, Err: &cqlfake.Error{Code: gocql.ErrCodeUnauthorized, Message: "no MODIFY permission"}})
	s.want(s.setBoth(w, v), fence.Accepted, ErrNotVisible)
	time.Sleep(time.Second) // the background attempt has failed too
	return denied
}

func TestRepeatedDiscardSparesALaterEntry(t *testing.T) {
	withJournal(t, func(s journalFixture) {
		denied := s.block(s.own(1), 1)
		_, err := s.tryOwn(2)
		blocked, ok := errors.AsType[*BlockedError](err)
		if !ok {
			s.Fatal(err)
		}
		testutil.Must(s, s.j.discard(s.Context(), "r", blocked.Entry))
		denied.Remove()

		denied = s.block(s.own(3), 2)
		testutil.Must(s, s.j.discard(s.Context(), "r", blocked.Entry))
		denied.Remove()
		s.own(4)
		s.wantValues(2, 2)
	})
}

func TestJournalKeepsStatementOrder(t *testing.T) {
	withJournal(t, func(s journalFixture) {
		w := s.own(1)
		s.want(s.send(w, setIn("a", 9), CQL("DELETE FROM a WHERE k = ?", "k"), setIn("a", 2), setIn("b", 9), setIn("b", 3)), fence.Accepted, nil)
		s.wantValues(2, 3)
		s.want(s.setBoth(w, 1), fence.Accepted, nil) // within the same microsecond
		s.wantValues(1, 1)
	})
}

func TestJournalLimitsTheWholeClusteringKey(t *testing.T) {
	withJournal(t, func(s journalFixture) {
		execute(s.T, s.session, "CREATE TABLE app.wide (k int, c text, d text, v text, PRIMARY KEY (k, c, d))")
		var err error
		s.j, err = NewJournal(s.Context(), s.session, JournalConfig{Keyspace: "app", Tables: []string{"wide"}})
		if err != nil {
			s.Fatal(err)
		}
		w := s.own(1)
		const insert = "INSERT INTO wide (k, c, d, v) VALUES (0, ?, ?, ?)"
		half := strings.Repeat("x", 1<<15)
		for _, stmt := range []Statement{
			CQL(insert, half, half, ""),
			CQL("UPDATE wide SET v = '' WHERE k = 0 AND c = ? AND d = '"+half+"'", half),
			CQL("DELETE FROM wide WHERE k = 0 AND c = ? AND d = ?", half, half),
		} {
			got := s.send(w, stmt)
			s.want(got, fence.NotApplied, ErrStatement)
			wantFaults(s.T, got.err, "clustering key is 65536")
		}
		s.want(s.send(w, CQL(insert, half, half[1:], half)), fence.Accepted, nil)
		s.want(s.send(w, CQL("DELETE FROM wide WHERE k = 0 AND c = 'c' AND d IN (?, ?)", half, half+"y")), fence.Accepted, nil)
	})
}

func TestJournalRefusesStaleOwner(t *testing.T) {
	withJournal(t, func(s journalFixture) {
		old := s.own(1)
		s.want(s.setBoth(s.own(2), 2), fence.Accepted, nil)
		time.Sleep(time.Second)
		s.want(s.setBoth(old, 9), fence.Stale, fence.ErrStale)
		s.wantValues(2, 2)
	})
}

func TestJournalReplays(t *testing.T) {
	withJournal(t, func(s journalFixture) {
		s.block(s.own(1), 5).Remove()
		s.wantValues(5, 0)
		written := s.read("writetime(v)", "a")
		s.own(2)
		s.wantValues(5, 5)
		if a, b := s.read("writetime(v)", "a"), s.read("writetime(v)", "b"); a != written || b != written+1 {
			s.Errorf("replayed at %d and %d, but committed at %d", a, b, written)
		}
		writes := s.failApply(cqlfake.Fault{Delay: time.Millisecond})
		if s.own(3); writes.Hits() > 0 {
			s.Error("an applied entry was replayed")
		}
	})
}

func TestJournalLateApplyChangesNothing(t *testing.T) {
	withJournal(t, func(s journalFixture) {
		old := s.own(1)
		s.failApply(cqlfake.Fault{Delay: time.Minute})
		late := s.setBoth(old, 5)
		s.want(late, fence.Accepted, ErrNotVisible)
		s.want(s.send(s.own(2), CQL("DELETE FROM b WHERE k = 'k'")), fence.Accepted, nil)
		v, err := old.Settle(s.timeout(time.Minute), late.err)
		s.want(writeResult{v, err}, fence.Accepted, nil)
		time.Sleep(2 * time.Minute)
		s.wantValues(5, 0)
	})
}

// The tombstones of later owners may have been purged by the time an owner resumes.
func TestJournalDoesNotApplyAfterLongPause(t *testing.T) {
	withJournal(t, func(s journalFixture) {
		old, paused := s.own(1), s.j
		for range maxJournalRequests { // the owner stalls between the commit and its first write
			paused.inFlight <- struct{}{}
		}
		s.want(s.setBoth(old, 5), fence.Accepted, ErrNotVisible)
		var err error
		if s.j, err = NewJournal(s.Context(), s.session, paused.cfg); err != nil {
			s.Fatal(err)
		}
		s.own(2)
		execute(s.T, s.session, "TRUNCATE app.b") // a deletion that has left no tombstone
		time.Sleep(2 * applyWindow)
		<-paused.inFlight
		time.Sleep(time.Minute)
		s.wantValues(5, 0)
	})
}

func TestJournalCompletesCancelledWrites(t *testing.T) {
	withJournal(t, func(s journalFixture) {
		own, err := memory.New("o")
		if err != nil {
			s.Fatal(err)
		}
		defer own.Close(s.Context())
		tenure, _ := own.Acquire(s.Context(), "r")
		defer tenure.Release(s.Context())
		w, err := s.j.TakeOver(s.Context(), tenure, "r")
		if err != nil {
			s.Fatal(err)
		}
		s.c.Inject(cqlfake.Fault{If: cqlfake.Request.Conditional, Answer: cqlfake.NoAnswer, Apply: true})
		s.want(s.setBoth(w, 1), fence.Unknown, ownership.ErrUnknown)
		time.Sleep(time.Second)
		s.wantValues(1, 1)

		s.failApply(cqlfake.Fault{Answer: cqlfake.NoAnswer, Times: 2})
		s.want(s.setBoth(w, 2), fence.Accepted, ErrNotVisible)
		var v int
		if err := w.Query(s.timeout(time.Minute), "SELECT v FROM app.b WHERE k = 'k'").Scan(&v); err != nil || v != 2 {
			s.Errorf("Query read %d, %v; want 2", v, err)
		}
	})
}

func TestJournalBlocks(t *testing.T) {
	withJournal(t, func(s journalFixture) {
		w := s.own(1)
		denied := s.block(w, 5)
		got := s.send(w, setIn("a", 6))
		if _, ok := errors.AsType[*BlockedError](got.err); !ok || got.Verdict != fence.NotApplied || errors.Is(got.err, ErrStatement) {
			s.Fatal(got.Verdict, got.err)
		}
		denied.Remove()
		s.want(s.send(w, setIn("a", 7)), fence.Accepted, nil)
		s.wantValues(7, 5)

		s.block(w, 8)
		_, err := s.tryOwn(2)
		blocked, ok := errors.AsType[*BlockedError](err)
		if !ok || !strings.Contains(blocked.Statement, ".b ") {
			s.Fatal(err)
		}
		if err := s.j.discard(s.Context(), "r", blocked.Entry+1); !errors.Is(err, ownership.ErrInvalid) {
			s.Errorf("discarding a future entry: %v", err)
		}
		if err := s.j.discard(s.Context(), blocked.Journal, blocked.Entry); err != nil {
			s.Fatal(err)
		}
		s.own(2)
		s.wantValues(8, 5)
	})
}

func TestJournalReplaysOnlyConfiguredWrites(t *testing.T) {
	withJournal(t, func(s journalFixture) {
		entries := [][]byte{nil, []byte("\x02")}
		for _, text := range []string{"TRUNCATE app.a", "INSERT INTO app.shelf (id, k, v) VALUES ('a', 1, 'x')", "UPDATE app.a SET v = ? WHERE k = 'k'"} {
			entries = append(entries, journalentry.Entry{Timestamp: 1, Mutations: []journalentry.Mutation{{Text: text}}}.Encode())
		}
		for _, entry := range entries {
			if err := s.session.Query(s.j.texts.setEntry, 1, entry, "r").Exec(); err != nil {
				s.Fatal(err)
			}
			_, err := s.tryOwn(1)
			if _, ok := errors.AsType[*BlockedError](err); !ok || errors.Is(err, ErrStatement) {
				s.Errorf("%q: %v", entry, err)
			}
		}
	})
}

// Timestamps stay near the server's clock, and keep rising when that clock goes back.
func TestJournalTimestamps(t *testing.T) {
	withJournal(t, func(s journalFixture) {
		for i, behind := range []time.Duration{-365 * 24 * time.Hour, time.Minute, 0} { // the process, relative to the server
			w := s.own(ownership.Token(i + 1))
			w.serverTime = w.serverTime.Add(behind)
			s.want(s.setBoth(w, 9-i), fence.Accepted, nil)
			s.wantValues(int64(9-i), int64(9-i))
			if off := time.UnixMicro(s.read("writetime(v)", "a")).Sub(w.serverTime); behind != 0 && off.Abs() > 2*maxClockLead {
				s.Errorf("a clock %v behind wrote %v from the server's time", behind, off)
			}
		}
	})
}

func TestJournalRefusesBeforeCommit(t *testing.T) {
	withJournal(t, func(s journalFixture) {
		w := s.own(1)
		execute(s.T, s.session, "ALTER TABLE app.b ADD added list<int>")
		for want, stmt := range map[string]Statement{
			"IF condition":  CQL("INSERT INTO b (k) VALUES ('k') IF NOT EXISTS"),
			"TIMESTAMP":     CQL("DELETE FROM b USING TIMESTAMP 1 WHERE k = 'k'"),
			"now()":         CQL("UPDATE a SET at = toTimestamp(now()) WHERE k = 'k'"),
			"'now'":         CQL("INSERT INTO a (k, AT) VALUES ('k', 'now')"),
			"list l":        CQL("UPDATE a SET l = ? WHERE k = 'k'", []int{1}),
			"frozen list":   CQL("DELETE l[0] FROM a WHERE k = 'k'"),
			"list added":    CQL("UPDATE b SET added = added + [1] WHERE k = 'k'"),
			"must exist":    CQL("UPDATE b SET typo = 1 WHERE k = 'k'"),
			"empty":         CQL("DELETE FROM b WHERE k = ?", ""),
			"null":          CQL("DELETE FROM b WHERE k = ?", nil),
			"TTL":           CQL("INSERT INTO b (k) VALUES ('k') USING TTL ?", -1),
			"MaxWriteBytes": CQL("DELETE FROM b WHERE k = ?", strings.Repeat("x", 2<<20)),
			"each marker":   CQL("DELETE FROM b WHERE k = ?"),
		} {
			got := s.send(w, setIn("a", 1), stmt)
			if s.want(got, fence.NotApplied, ErrStatement); !strings.Contains(fmt.Sprint(got.err), want) {
				s.Errorf("%v does not say %q", got.err, want)
			}
		}
		s.want(s.send(w), fence.NotApplied, ErrStatement)
		s.want(s.send(w, put(1, "x")), fence.NotApplied, ownership.ErrInvalid)
		s.wantValues(0, 0)
	})
}

func TestJournalIsolatesInvalidCalls(t *testing.T) {
	withJournal(t, func(s journalFixture) {
		w := s.own(1)
		s.slow(10 * time.Millisecond)
		var results []<-chan writeResult
		keys := []string{"1", "2", "", "3", "k"}
		for _, k := range keys {
			results = append(results, s.start(func() writeResult { return s.send(w, CQL("UPDATE a SET v = 1 WHERE k = ?", k)) }))
		}
		for i, r := range results {
			if got := <-r; (got.err != nil) != (keys[i] == "") {
				s.Errorf("key %q: %v", keys[i], got.err)
			}
		}
		s.wantValues(1, 0)
	})
}

func TestJournalSetup(t *testing.T) {
	withJournal(t, func(s journalFixture) {
		execute(s.T, s.session, "CREATE TABLE app.hits (k int PRIMARY KEY, n counter)")
		execute(s.T, s.session, "ALTER TABLE app.b WITH gc_grace_seconds = 0")
		report, checkErr := s.j.Check(s.Context())
		_, invalid := NewJournal(s.Context(), s.session, JournalConfig{Keyspace: "app", Tables: []string{"hits", "nope", cqlname.JournalTable}, MaxWriteBytes: -1})
		execute(s.T, s.session, "DROP TABLE app."+cqlname.JournalTable)
		_, missing := NewJournal(s.Context(), s.session, JournalConfig{Keyspace: "app"})
		_, empty := NewJournal(s.Context(), nil, JournalConfig{})
		got := fmt.Sprint(report, checkErr, invalid, missing, empty)
		for _, want := range []string{"gc_grace_seconds is 0", "counter", "app.nope", "element of Tables", "MaxWriteBytes", "CreateJournalTable", "Tables is empty", "session"} {
			if !strings.Contains(got, want) {
				s.Errorf("%q is missing from:\n%s", want, got)
			}
		}
	})
}

func TestJournalMerge(t *testing.T) {
	withJournal(t, func(s journalFixture) {
		w := s.own(1)
		small, large, invalid := []Statement{setIn("a", 1)}, []Statement{CQL("DELETE FROM a WHERE k = ?", strings.Repeat("x", 50_000))}, []Statement{CQL("nonsense")}
		for want, writes := range map[int][][]Statement{
			2000: slices.Repeat([][]Statement{small}, 3000), 20: slices.Repeat([][]Statement{large}, 30), 1: {small, invalid}, 0: {invalid, small},
		} {
			if stmts, n, err := w.merge(s.Context(), writes...); n != want || len(stmts) != n || errors.Is(err, ErrStatement) != (n == 0) {
				s.Errorf("merged %d writes, want %d: %v", n, want, err)
			}
		}
	})
}

func TestJournalAdmin(t *testing.T) {
	withJournal(t, func(s journalFixture) {
		admin, err := NewJournalAdmin(s.Context(), s.session, JournalConfig{Keyspace: "app"})
		if err != nil {
			s.Fatal(err)
		}
		w := s.own(7)
		if names, err := admin.Names(s.Context()); err != nil || !slices.Equal(names, []string{"r"}) {
			s.Error(names, err)
		}
		s.block(w, 1).Remove()
		status, err := admin.Status(s.Context(), "r")
		if err != nil || status.Token != 7 || !status.Pending || !strings.Contains(status.Blocked, "MODIFY") || time.Since(status.Committed).Abs() > time.Minute {
			s.Errorf("%+v, %v", status, err)
		}
		if err := admin.Discard(s.Context(), "r", status.Entry); err != nil {
			s.Error(err)
		}
		s.failApply(cqlfake.Fault{Answer: cqlfake.NoAnswer, Times: -1})
		s.want(s.setBoth(w, 2), fence.Accepted, ErrNotVisible)
		status, _ = admin.Status(s.Context(), "r")
		if err := admin.Discard(s.Context(), "r", status.Entry); !status.Pending || !errors.Is(err, ownership.ErrInvalid) {
			s.Errorf("discarding %+v: %v", status, err)
		}
	})
}

func TestJournalSeparatesTextFromValues(t *testing.T) {
	withJournal(t, func(s journalFixture) {
		w := s.own(1)
		for inText, stmts := range map[bool][]Statement{
			true:  {CQL("DELETE typo FROM a WHERE k = 'k'"), CQL("UPDATE a SET l = [1] WHERE k = 'k'"), CQL(`INSERT INTO a JSON '{"k": "k", "typo": 1}'`)},
			false: {CQL("UPDATE a SET v = 'x' WHERE k = 'k'"), CQL("UPDATE a SET at = 'now' WHERE k = 'k'"), CQL("INSERT INTO a JSON '{'")},
		} {
			for _, stmt := range stmts {
				if err := s.send(w, stmt).err; !errors.Is(err, ErrStatement) || errors.Is(err, ErrStatementText) != inText {
					s.Errorf("%s: %v, want ErrStatementText: %v", stmt.text, err, inText)
				}
			}
		}
		if got := fmt.Sprint(s.send(w, CQL("DELETE FROM b WHERE k = ?", "")).err); !strings.Contains(got, "app.b") || strings.Contains(got, cqlname.JournalTable) {
			s.Error(got)
		}
		if got := fmt.Sprint(s.send(w).err); !strings.Contains(got, "skip the call") {
			s.Error(got)
		}
	})
}
