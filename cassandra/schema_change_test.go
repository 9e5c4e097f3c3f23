package cassandra

import (
	"context"
	"errors"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/cassandra/cqlfake"
	"github.com/tenure-go/tenure/cassandra/internal/binder"
	"github.com/tenure-go/tenure/cassandra/internal/cqlclient"
	"github.com/tenure-go/tenure/internal/drivers/cqlname"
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
		"dry run, not loaded": {cqlfake.Fault{Table: cqlname.JournalTable, Err: tableNotLoaded}, newJournal},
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
		execute(s.T, s.session, "TRUNCATE app."+cqlname.MetaTable)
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

// disagreement makes every wait for schema agreement fail.
var disagreement = cqlfake.Fault{
	Statement: regexp.MustCompile(`^SELECT schema_version, tokens`),
	Times:     -1,
	Err:       &cqlfake.Error{Code: cqlfake.CodeOverloaded},
}

const unreadableVersions = "the nodes' schema versions cannot be read: the node is overloaded"

func (s *fixture) wantRetryLater(what string, err error, cause string) {
	s.Helper()
	if err == nil || !strings.Contains(err.Error(), cause) || errors.Is(err, ownership.ErrUnknown) {
		s.Errorf("%s: %v; want an error with %q", what, err, cause)
	}
}

// A new table may still be replaced by one that another node is creating.
func TestNewTablesAreNotUsedBeforeTheNodesAgree(t *testing.T) {
	withJournal(t, func(s journalFixture) {
		ctx := s.Context()
		cluster := s.c.ClusterConfig()
		cluster.Keyspace = "app"
		c := openClient(s.T, cluster, testConfig())
		execute(s.T, s.session, "DELETE FROM app.tenure_meta WHERE id = 'shards' IF EXISTS")
		s.c.Inject(disagreement)
		_, err := Shards(ctx, s.session, testConfig())
		s.wantRetryLater("Shards", err, unreadableVersions)

		// The fake's table ids do not contain a time.
		a := newAdmin(s.session, testConfig())
		name := binder.TableName{Keyspace: "app", Name: "a"}
		id := gocql.TimeUUID()
		s.wantRetryLater("a new table", a.awaitIrreplaceable(ctx, name, id), unreadableVersions)
		time.Sleep(time.Hour)
		s.succeed(a.awaitIrreplaceable(ctx, name, id))
		s.succeed(c.ChangeSchema(ctx, "CREATE TABLE IF NOT EXISTS a (k text PRIMARY KEY)"))
		_, err = c.Journal(ctx, "a")
		s.succeed(err)

		execute(s.T, s.session, "TRUNCATE app."+cqlname.MetaTable)
		_, err = Open(ctx, s.c.ClusterConfig(), testConfig())
		s.wantRetryLater("Open", err, unreadableVersions)
		if a.hasMeta(ctx, metaID) {
			s.Error("Open wrote the meta row")
		}
	})
}

func TestNoTableIsCreatedUnlessAllNodesAreUpAndAgree(t *testing.T) {
	for cause, fault := range map[string]cqlfake.Fault{"try again when all nodes are up": replicaDown, unreadableVersions: disagreement} {
		t.Run(cause, func(t *testing.T) {
			withSchema(t, func(s *fixture) {
				ctx := s.Context()
				c := openClient(s.T, s.c.ClusterConfig(), testConfig())
				execute(s.T, s.session, "DROP TABLE app."+cqlname.JobTable)
				s.c.Inject(fault)
				creates := s.c.Inject(cqlfake.Fault{Statement: regexp.MustCompile("^CREATE"), Times: -1})
				s.wantRetryLater("ChangeSchema", c.ChangeSchema(ctx, "CREATE TABLE IF NOT EXISTS app.other (k text PRIMARY KEY)"), cause)
				_, err := c.Journal(ctx, "shelf")
				s.wantRetryLater("Journal", err, cause)

				// The services that already use it still start.
				openClient(s.T, s.c.ClusterConfig(), testConfig())
				s.succeed(CreateSchema(ctx, s.session, testConfig()))
				if creates.Hits() > 0 {
					s.Errorf("%d tables were created", creates.Hits())
				}
			})
		})
	}
}

// A coordinator waits 2.5 s for a frozen replica of a table that it has not read yet.
func TestOpenWaitsForTheServersSpeculativeRetry(t *testing.T) {
	withSchema(t, func(s *fixture) {
		s.c.Inject(cqlfake.Fault{Table: cqlname.MetaTable, Times: -1, Delay: 2600 * time.Millisecond})
		openClient(s.T, s.c.ClusterConfig(), testConfig())
		s.c.Inject(cqlfake.Fault{Table: "system_schema.tables", Times: -1, Answer: cqlfake.NoAnswer})
		_, err := Open(s.Context(), s.c.ClusterConfig(), testConfig())
		if !errors.Is(err, cqlclient.ErrNoAnswer) || errors.Is(err, context.DeadlineExceeded) {
			s.Errorf("%v; want a timeout that differs from the caller's", err)
		}
	})
}

func TestAgreementOnATableIsEnough(t *testing.T) {
	withFixture(t, nil, func(s *fixture) {
		a := newAdmin(s.session, testConfig())
		id := s.f.table.Load().ID
		if !a.AllNodesHave(s.Context(), "app", "shelf", id) || a.AllNodesHave(s.Context(), "app", "shop", id) {
			s.Error("the nodes must have this id for shelf only")
		}
		s.c.Inject(cqlfake.Fault{Node: s.c.Node(1), Times: -1, Answer: cqlfake.NoAnswer})
		if a.AllNodesHave(s.Context(), "app", "shelf", id) {
			s.Error("a frozen node counts as having the table")
		}
	})
}

func TestTheWaitForAgreementLeavesAFrozenNode(t *testing.T) {
	for node := range 3 {
		withFixture(t, nil, func(s *fixture) {
			s.c.Inject(cqlfake.Fault{Node: s.c.Node(node), Times: -1, Answer: cqlfake.NoAnswer})
			s.succeed(newAdmin(s.session, testConfig().withDefaults()).awaitAgreement(s.timeout(3 * time.Second)))
		})
	}
}
