package cassandra

import (
	"context"
	"errors"
	"regexp"
	"testing"
	"time"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/cassandra/cqlfake"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
)

// The errors of a node that lists a table in system_schema, but cannot use it yet.
var (
	tableNotLoaded = &cqlfake.Error{Code: gocql.ErrCodeInvalid, Message: "table t does not exist"}
	tableNotOpen   = &cqlfake.Error{Code: gocql.ErrCodeServer, Message: "java.lang.IllegalArgumentException: Unknown CF 1"}
)

const schemaLag = 5 * time.Second

// lag makes the nodes fail for the duration of schemaLag.
func (s *fixture) lag(fault cqlfake.Fault) {
	fault.Times = -1
	time.AfterFunc(schemaLag, s.c.Inject(fault).Remove)
}

func TestConstructorsWaitForANodeToOpenTheTable(t *testing.T) {
	newFence := func(s journalFixture) error {
		_, err := NewFence(s.Context(), s.session, FenceConfig{Keyspace: "app", Table: "shop"})
		return err
	}
	newJournal := func(s journalFixture) error {
		_, err := NewJournal(s.Context(), s.session, JournalConfig{Keyspace: "app", Tables: []string{"a"}})
		return err
	}
	for name, c := range map[string]struct {
		fault     cqlfake.Fault
		construct func(journalFixture) error
	}{
		"fence, not loaded":   {cqlfake.Fault{Kind: cqlfake.KindPrepare, Table: "shop", Err: tableNotLoaded}, newFence},
		"fence, not open":     {cqlfake.Fault{Kind: cqlfake.KindPrepare, Table: "shop", Err: tableNotOpen}, newFence},
		"dry run, not loaded": {cqlfake.Fault{Table: JournalTable, Err: tableNotLoaded}, newJournal},
	} {
		t.Run(name, func(t *testing.T) {
			withJournal(t, func(s journalFixture) {
				s.lag(c.fault)
				began := time.Now()
				if err := c.construct(s); err != nil || time.Since(began) < schemaLag {
					s.Errorf("%v after %v; want success after %v", err, time.Since(began), schemaLag)
				}
			})
		})
	}
}

func TestTheWaitForANewTableEnds(t *testing.T) {
	withFixture(t, nil, func(s *fixture) {
		s.c.Inject(cqlfake.Fault{Kind: cqlfake.KindPrepare, Table: "shop", Times: -1, Err: tableNotLoaded})
		cfg := FenceConfig{Keyspace: "app", Table: "shop"}
		if _, err := NewFence(s.timeout(time.Second), s.session, cfg); !errors.Is(err, context.DeadlineExceeded) {
			s.Errorf("with a deadline: %v", err)
		}
		began := time.Now()
		_, err := NewFence(s.Context(), s.session, cfg)
		if !errors.Is(err, ownership.ErrInvalid) || time.Since(began) > 31*time.Second {
			s.Errorf("without a deadline: %v after %v", err, time.Since(began))
		}
	})
}

func TestTakeOverLeavesANodeWithoutTheFenceColumns(t *testing.T) {
	undefined := &cqlfake.Error{Code: gocql.ErrCodeInvalid, Message: "Undefined column name fence in table app.shelf"}
	for node := range 3 {
		withFixture(t, nil, func(s *fixture) {
			s.c.Inject(cqlfake.Fault{Node: s.c.Nodes()[node], Table: "shelf", Times: -1, Err: undefined})
			if _, err := s.f.TakeOverAs(s.Context(), fence.Stamp{Resource: "r", Token: 2}, "a"); err != nil {
				s.Errorf("node %d is behind: %v", node, err)
			}
		})
	}
}

// The nodes agree on the old schema version while the coordinator is still creating a table.
func TestOpenWaitsForTablesThatAnotherProcessCreates(t *testing.T) {
	probe := cqlfake.Fault{Kind: cqlfake.KindPrepare, Statement: regexp.MustCompile(`/\* table `), Err: tableNotOpen}
	withJournal(t, func(s journalFixture) {
		c := openClient(s.T, s.c.ClusterConfig(), testConfig())
		execute(s.T, s.session, "TRUNCATE app."+MetaTable)
		s.lag(probe)
		began := time.Now()
		openClient(s.T, s.c.ClusterConfig(), testConfig())
		if waited := time.Since(began); waited < schemaLag {
			s.Errorf("Open returned after %v, want %v", waited, schemaLag)
		}
		s.lag(probe)
		began = time.Now()
		if _, err := c.Journal(s.Context(), "a"); err != nil || time.Since(began) < schemaLag {
			s.Errorf("Journal returned %v after %v; want success after %v", err, time.Since(began), schemaLag)
		}
	})
}
