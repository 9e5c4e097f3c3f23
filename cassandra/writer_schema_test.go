package cassandra

import (
	"errors"
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/cassandra/cqlfake"
	"github.com/tenure-go/tenure/internal/drivers/cqldriver"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership/fence"
)

func (s journalFixture) recreateB(valueType string) {
	execute(s.T, s.session, "DROP TABLE app.b")
	execute(s.T, s.session, "CREATE TABLE app.b (k text PRIMARY KEY, v "+valueType+")")
}

func setText(v string) Statement { return CQL("UPDATE b SET v = ? WHERE k = 'k'", v) }

// The text "1234" has four bytes, so the server would store them as the int 825373492.
func TestJournalFollowsRecreatedTable(t *testing.T) {
	isDryRun := func(r cqlfake.Request) bool { return r.Kind == cqlfake.KindBatch && !r.Conditional() }
	for step, delayed := range map[string]func(cqlfake.Request) bool{
		"before the write":   nil,
		"during the dry run": isDryRun,
		"during the commit":  cqlfake.Request.Conditional,
	} {
		for _, newType := range []string{"int", "bigint"} {
			t.Run(step+"/"+newType, func(t *testing.T) {
				withJournal(t, func(s journalFixture) {
					s.recreateB("text")
					w := s.own(1)
					s.want(s.send(w, setText("1")), fence.Accepted, nil)
					if delayed == nil {
						s.recreateB(newType)
					} else {
						s.c.Inject(cqlfake.Fault{If: delayed, Delay: 500 * time.Millisecond})
						time.AfterFunc(200*time.Millisecond, func() { s.recreateB(newType) })
					}
					s.want(s.send(w, setText("1234")), fence.Accepted, nil)
					s.wantValues(0, 1234)
				})
			})
		}
	}
}

func TestValueIsNotBlamedUnderOldSchema(t *testing.T) {
	withJournal(t, func(s journalFixture) {
		w := s.own(1)
		s.want(s.send(w, setText("5000000000")), fence.NotApplied, ErrStatement)
		s.recreateB("bigint")
		s.want(s.send(w, setText("5000000000")), fence.Accepted, nil)
		s.wantValues(0, 5_000_000_000)
	})
}

func TestTableRecreatedDuringTakeOver(t *testing.T) {
	withFixture(t, nil, func(s *fixture) {
		s.want(s.write(s.Context(), put(1, "x")), fence.Accepted, nil)
		s.c.Inject(cqlfake.Fault{If: cqlfake.Request.Conditional, Delay: time.Second})
		time.AfterFunc(500*time.Millisecond, func() {
			execute(s.T, s.session, "DROP TABLE app.shelf")
			execute(s.T, s.session, strings.Replace(shelfTable, "v text", "v int", 1))
			execute(s.T, s.session, AddColumns("app", "shelf"))
		})
		s.w = s.takeOver(2)
		s.want(s.write(s.Context(), put(1, "1234")), fence.Accepted, nil)
		if got := s.rows()[1]; got != "1234" {
			s.Errorf("stored %s", got)
		}
	})
}

func TestOrdinaryFencedWriteIsOneRequest(t *testing.T) {
	withFixture(t, nil, func(s *fixture) {
		s.want(s.write(s.Context(), put(1, "x")), fence.Accepted, nil)
		time.Sleep(time.Minute)
		s.c.Heal()
		requests := s.c.Inject(cqlfake.Fault{Kind: cqlfake.Statements | cqlfake.KindPrepare, Times: -1, Statement: regexp.MustCompile("shelf|SELECT schema_version")})
		s.want(s.write(s.Context(), put(2, "x")), fence.Accepted, nil)
		if requests.Hits() != 1 {
			s.Errorf("%d requests", requests.Hits())
		}
	})
}

// A node that is cut off from its peers still reports its schema version. That must not count as a recovery.
func TestJournalLeavesIsolatedCoordinator(t *testing.T) {
	for node := range 3 {
		withJournal(t, func(s journalFixture) {
			w := s.own(1)
			s.c.Inject(cqlfake.Fault{Times: -1, Err: serialUnavailable, If: func(r cqlfake.Request) bool {
				return r.Node == s.c.Nodes()[node] && r.Conditional()
			}})
			s.want(s.setBoth(w, 1), fence.Accepted, nil)
		})
	}
}

// A real node in that state would acknowledge the write and discard it.
func TestJournalWaitsForNodesToOpenNewTable(t *testing.T) {
	for name, c := range map[string]struct {
		fault cqlfake.Fault
		wait  time.Duration
	}{
		"opening": {cqlfake.Fault{Err: tableNotOpen}, 30 * time.Second},
		"frozen":  {cqlfake.Fault{Answer: cqlfake.NoAnswer}, 2 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			withJournal(t, func(s journalFixture) {
				w := s.own(1)
				s.want(s.setBoth(w, 1), fence.Accepted, nil)
				s.recreateB("int")
				c.fault.Node = s.c.Nodes()[2]
				c.fault.Kind = cqlfake.KindPrepare
				c.fault.Statement = regexp.MustCompile(`/\* table `)
				c.fault.Times = -1
				s.c.Inject(c.fault)
				began := time.Now()
				for time.Since(began) < time.Minute {
					if v, _ := w.Write(s.timeout(5*time.Second), setIn("b", 2)); v == fence.Accepted {
						break
					}
				}
				if waited := time.Since(began); waited < c.wait || waited > c.wait+2*time.Second {
					s.Errorf("the write was accepted after %v, want %v", waited, c.wait)
				}
				s.wantValues(1, 2)
			})
		})
	}
}

func TestWriteWithManyTexts(t *testing.T) {
	testutil.SkipIfShort(t)
	withJournal(t, func(s journalFixture) {
		var fenced, journaled []Statement
		for i := range 1200 {
			fenced = append(fenced, CQL(fmt.Sprint("INSERT INTO shelf (id, k, v) VALUES (?, ?, 'x') USING TTL ", 5000+i), "a", i))
			journaled = append(journaled, CQL(fmt.Sprint("INSERT INTO a (k, v) VALUES (?, ?) USING TTL ", 5000+i), "k", i))
		}
		s.c.Inject(cqlfake.Fault{Kind: cqlfake.KindPrepare, Times: -1, Delay: 3 * time.Millisecond})
		s.want(s.write(s.timeout(time.Minute), fenced...), fence.Accepted, nil)
		if _, err := s.own(1).Write(s.timeout(time.Minute), journaled...); err != nil {
			s.Error(err)
		}
		s.wantValues(1199, 0)
	})
}

type foreignText string

func (foreignText) MarshalCQL(interface{ Zero() any }) ([]byte, error) { return nil, nil }

func TestForeignValuesAreRefusedEverywhere(t *testing.T) {
	withJournal(t, func(s journalFixture) {
		value := foreignText("a")
		_, takeOver := s.f.TakeOverAs(s.Context(), fence.Stamp{Token: 2}, value)
		for use, err := range map[string]error{
			"key":     takeOver,
			"fence":   s.write(s.Context(), CQL("INSERT INTO shelf (id, k, v) VALUES ('a', 1, ?)", value)).err,
			"journal": s.send(s.own(1), CQL("INSERT INTO a (k) VALUES (?)", value)).err,
			"query":   s.w.Query(s.Context(), "SELECT v FROM shelf WHERE id = ?", value).Exec(),
		} {
			if !errors.Is(err, ErrStatementText) || !strings.Contains(err.Error(), "foreignText") {
				s.Errorf("%s: %v", use, err)
			}
		}
	})
}

func TestSetKeysAreEqualInAnyOrder(t *testing.T) {
	f := fenceWithKey(gocql.CollectionType{NativeType: cqldriver.Native(gocql.TypeSet), Elem: cqldriver.Native(gocql.TypeInt)})
	a, _ := f.partitionKey([]int{1, 2})
	b, err := f.partitionKey([]int{2, 1, 2})
	if err != nil || string(a) != string(b) {
		t.Errorf("%x and %x, %v", a, b, err)
	}
}

func TestCheckSamplesTimestampsWithoutMaxWriteTime(t *testing.T) {
	withJournal(t, func(s journalFixture) {
		execute(s.T, s.session, fmt.Sprint("INSERT INTO app.a (k, v) VALUES ('k', 1) USING TIMESTAMP ", time.Now().Add(5*time.Minute).UnixMicro()))
		report, err := s.j.Check(s.Context())
		if got := fmt.Sprint(report.Err()); err != nil || !strings.Contains(got, "table app.a: a value of column v") || strings.Contains(got, "app.b") {
			s.Error(report, err)
		}
	})
}
