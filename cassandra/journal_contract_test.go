package cassandra

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tenure-go/tenure/cassandra/cqlfake"
	"github.com/tenure-go/tenure/internal/testing/guardtest"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
	"github.com/tenure-go/tenure/ownership/fence/fencetest"
)

// The suite's fault cases do not know ErrNotVisible, so TestJournalFaultAtEveryRequest replaces them.
func TestJournalContract(t *testing.T) {
	fencetest.Run(t, fencetest.Harness{VirtualTime: true, Declines: []fencetest.Capability{fencetest.Faults}, New: newJournalPlace})
}

func TestRivalsInAJournal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) { guardtest.Rivals(t, newJournalPlace(t), ErrRival) })
}

func newJournalPlace(tb testing.TB) *fencetest.Place {
	t := tb.(*testing.T)
	testutil.Linger(t)
	c := cqlfake.Start(t, cqlfake.Options{})
	s := session(t, c, testConfig())
	execute(t, s, "CREATE KEYSPACE app WITH replication = {'class': 'SimpleStrategy', 'replication_factor': 1}")
	execute(t, s, "CREATE TABLE app.effect (id uuid PRIMARY KEY, name text)")
	execute(t, s, CreateJournalTable("app"))
	c.Inject(cqlfake.Fault{Times: -1, AnswerDelay: time.Millisecond})
	j, err := NewJournal(t.Context(), s, JournalConfig{Keyspace: "app", Tables: []string{"effect"}, Retention: time.Hour})
	if err != nil {
		t.Fatal(err)
	}
	adapt := func(w *JournalWriter, err error) (fencetest.Writer, error) {
		if err != nil {
			return nil, err
		}
		return effectWriter{w}, nil
	}
	return &fencetest.Place{
		TakeOver: func(ctx context.Context, s fence.Stamp) (fencetest.Writer, error) {
			return adapt(j.TakeOverAs(ctx, s, "r"))
		},
		Hold: func(ctx context.Context, t *ownership.Tenure) (fencetest.Writer, error) {
			return adapt(j.TakeOver(ctx, t, "r"))
		},
	}
}

// effectWriter inserts a new row in each call, so that a missed duplicate shows.
type effectWriter struct{ *JournalWriter }

func (w effectWriter) Write(ctx context.Context, op, effect string) (fence.Verdict, error) {
	insert := CQL("INSERT INTO effect (id, name) VALUES (?, ?)", randomID(), effect)
	if op == "" {
		return w.JournalWriter.Write(ctx, insert)
	}
	return w.Do(ctx, Operation{ID: op, Statements: []Statement{insert}})
}

func (w effectWriter) Read(ctx context.Context) (map[string]int, error) {
	counts := map[string]int{}
	rows := w.Query(ctx, "SELECT name FROM app.effect").Iter()
	for name := ""; rows.Scan(&name); {
		counts[name]++
	}
	return counts, rows.Close()
}

// Whichever requests of a write are lost or late, the next owner sees all of the write or nothing, as its verdict says.
func TestJournalFaultAtEveryRequest(t *testing.T) {
	const requests = 5 // the read of the schema version, the dry run, the commit, the batch for both tables and the mark
	withJournal(t, func(s journalFixture) {
		token, seen := ownership.Token(0), map[string]bool{}
		for _, f := range []cqlfake.Fault{{Answer: cqlfake.NoAnswer}, {Answer: cqlfake.NoAnswer, Apply: true}, {Delay: 20 * time.Second}, {Answer: cqlfake.Unavailable}} {
			for f.Nth = 1; f.Nth <= requests; f.Nth++ {
				for _, f.Times = range []int{1, -1} {
					token += 2
					old := s.own(token)
					fault := s.c.Inject(f)
					v, err := old.Do(s.timeout(time.Second), Operation{ID: token.String(), Statements: []Statement{setIn("a", 1), setIn("b", 1)}})
					seen[fmt.Sprint(v, err == nil)] = true
					time.Sleep(100 * time.Millisecond)
					fault.Remove()
					next := s.own(token + 1)
					visible := s.read("v", "a")
					s.wantValues(visible, visible)
					s.want(s.setBoth(next, 0), fence.Accepted, nil)
					if v == fence.Unknown {
						v, err = old.Settle(s.timeout(time.Minute), err)
					}
					if v == fence.Unknown || (v == fence.Accepted) != (visible == 1) || fault.Hits() == 0 {
						s.Errorf("%+v: %v, %v; the next owner read %d", f, v, err, visible)
					}
					time.Sleep(time.Minute)
					s.wantValues(0, 0)
				}
			}
		}
		if len(seen) != 4 {
			s.Errorf("outcomes %v; want visible, not yet visible, unknown and not applied", seen)
		}
	})
}
