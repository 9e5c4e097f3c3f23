package cassandra

import (
	"context"
	"runtime"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/cassandra/cqlfake"
	"github.com/tenure-go/tenure/internal/drivers/cqlname"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
	"github.com/tenure-go/tenure/ownership/memory"
)

// hangUp writes 1 to both tables under a lock. The request's context ends a second after inject, which runs before the write.
func (s journalFixture) hangUp(own ownership.Ownership, inject func()) (got writeResult) {
	s.Helper()
	var began time.Time
	_, err := ownership.WithLock(s.Context(), own, "r", 0, func(ctx context.Context, t *ownership.Tenure) error {
		w, err := s.j.TakeOver(ctx, t, "r")
		if err != nil {
			return err
		}
		inject()
		began = time.Now()
		request, cancel := context.WithTimeout(ctx, time.Second)
		defer cancel()
		got.Verdict, got.err = w.Write(request, setIn("a", 1), setIn("b", 1))
		return nil
	})
	testutil.Must(s, err)
	if took := time.Since(began); took > 1100*time.Millisecond {
		s.Errorf("the handler has kept its lock for %v", took)
	}
	return got
}

func (s journalFixture) inMemory() ownership.Ownership {
	own, err := memory.New("o")
	testutil.Must(s, err)
	s.Cleanup(func() { _ = own.Close(context.Background()) })
	return own
}

func (s journalFixture) status(name string) JournalStatus {
	s.Helper()
	status, err := (&JournalAdmin{s.open(s.session, "a")}).Status(s.Context(), name)
	testutil.Must(s, err)
	return status
}

func (s journalFixture) open(session *gocql.Session, tables ...string) *Journal {
	s.Helper()
	j, err := NewJournal(s.Context(), session, JournalConfig{Keyspace: "app", Tables: tables})
	testutil.Must(s, err)
	return j
}

func (s journalFixture) wantNoCompletion() {
	s.Helper()
	synctest.Wait()
	stacks := make([]byte, 8<<20)
	var bubble string
	for i, stack := range strings.Split(string(stacks[:runtime.Stack(stacks, true)]), "\n\n") {
		header, _, _ := strings.Cut(stack, "\n")
		_, own, _ := strings.Cut(header, "synctest bubble")
		if i == 0 {
			bubble = own
		}
		if own == bubble && strings.Contains(stack, "(*JournalWriter)") {
			s.Errorf("a goroutine is left:\n%s", stack)
		}
	}
}

func TestInterruptedWriteIsFinishedAfterItsTenure(t *testing.T) {
	commit := func(f cqlfake.Fault) func(journalFixture) {
		return func(s journalFixture) {
			f.Table, f.If = cqlname.JournalTable, cqlfake.Request.Conditional
			s.c.Inject(f)
			s.failApply(cqlfake.Fault{Answer: cqlfake.NoAnswer, Times: 3})
		}
	}
	for name, c := range map[string]struct {
		inject  func(journalFixture)
		verdict fence.Verdict
		err     error
		want    int64
	}{
		"during the apply":     {func(s journalFixture) { s.failApply(cqlfake.Fault{Answer: cqlfake.NoAnswer, Times: 6}) }, fence.Accepted, ErrNotVisible, 1},
		"unanswered commit":    {commit(cqlfake.Fault{Answer: cqlfake.NoAnswer, Apply: true, Times: 3}), fence.Unknown, ownership.ErrUnknown, 1},
		"commit that is late":  {commit(cqlfake.Fault{Delay: 1500 * time.Millisecond, Times: 2}), fence.Unknown, ownership.ErrUnknown, 1},
		"commit that is later": {commit(cqlfake.Fault{Delay: 30 * time.Second, Times: 2}), fence.Unknown, ownership.ErrUnknown, 0},
	} {
		t.Run(name, func(t *testing.T) {
			withJournal(t, func(s journalFixture) {
				s.want(s.hangUp(s.inMemory(), func() { c.inject(s) }), c.verdict, c.err)
				time.Sleep(3 * time.Minute)
				s.wantValues(c.want, c.want)
				if status := s.status("r"); status.Pending || (status.Entry > 0) != (c.want > 0) {
					s.Errorf("%+v", status)
				}
				s.wantNoCompletion()
			})
		})
	}
}

func TestCompletionGivesUpABlockedEntry(t *testing.T) {
	for _, refusal := range []*cqlfake.Error{
		{Code: gocql.ErrCodeUnauthorized, Message: "no MODIFY permission"},
		{Code: gocql.ErrCodeInvalid, Message: "unconfigured table b"},
		{Code: gocql.ErrCodeServer, Message: "java.lang.AssertionError"},
	} {
		withJournal(t, func(s journalFixture) {
			s.hangUp(s.inMemory(), func() { s.failApply(cqlfake.Fault{Times: -1, Err: refusal}) })
			time.Sleep(2 * time.Minute)
			if s.wantNoCompletion(); s.status("r").Blocked == "" {
				s.Errorf("%v does not block the journal", refusal)
			}
		})
	}
}

func TestCloseFinishesInterruptedWrites(t *testing.T) {
	type service struct {
		session *gocql.Session
		own     ownership.Ownership
		close   func(context.Context) error
	}
	for name, start := range map[string]func(journalFixture) service{
		"Open": func(s journalFixture) service {
			db := openClient(s.T, s.c.ClusterConfig(), testConfig())
			return service{db.Session(), db, db.Close}
		},
		"foreign tenure": func(s journalFixture) service {
			db := openClient(s.T, s.c.ClusterConfig(), testConfig())
			return service{db.Session(), s.inMemory(), db.Close}
		},
		"New": func(s journalFixture) service {
			db := session(s.T, s.c, testConfig())
			testutil.Must(s, CreateSchema(s.Context(), db, testConfig()))
			own, err := New(s.Context(), db, testConfig())
			testutil.Must(s, err)
			return service{db, own, func(ctx context.Context) error { defer db.Close(); return own.Close(ctx) }}
		},
	} {
		for outage, c := range map[string]struct {
			failures int
			within   time.Duration
			warnings int
		}{"none": {0, 100 * time.Millisecond, 0}, "brief": {3, 10 * time.Second, 0}, "lasting": {-1, 15 * time.Second, 1}} {
			t.Run(name+"/"+outage, func(t *testing.T) {
				withJournal(t, func(s journalFixture) {
					service := start(s)
					var warnings warningTexts
					var err error
					s.j, err = NewJournal(s.Context(), service.session, JournalConfig{Keyspace: "app", Tables: []string{"a", "b"}, Hooks: ownership.Hooks{&warnings}})
					testutil.Must(s, err)
					s.hangUp(service.own, func() {
						if c.failures != 0 {
							s.failApply(cqlfake.Fault{Answer: cqlfake.NoAnswer, Times: c.failures})
						}
					})
					began := time.Now()
					testutil.Must(s, service.close(s.Context()))
					if took := time.Since(began); took > c.within {
						s.Errorf("Close took %v", took)
					}
					s.wantNoCompletion()
					if got := warnings.containing("closing before"); len(got) != c.warnings {
						s.Errorf("warnings: %q", got)
					}
					if c.failures >= 0 {
						s.wantValues(1, 1)
					}
				})
			})
		}
	}
}
