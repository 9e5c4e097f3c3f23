package cassandra

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/cassandra/cqlfake"
	"github.com/tenure-go/tenure/internal/drivers/cqlname"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/lease"
)

// levelsOfQuestions returns the consistency levels at which Holder and TryAcquire read the tables about another process's lock.
// It runs the DDL statements before it starts the process that asks.
func levelsOfQuestions(t *testing.T, statements ...string) map[gocql.Consistency]bool {
	fake := cqlfake.Start(t, cqlfake.Options{Nodes: 3})
	owner := openClient(t, fake.ClusterConfig(), testConfig())
	testutil.Must(t, owner.ChangeSchema(t.Context(), statements...))
	_, err := owner.Acquire(t.Context(), "lock")
	testutil.Must(t, err)
	asker := openClient(t, fake.ClusterConfig(), testConfig())

	var mu sync.Mutex
	levels := map[gocql.Consistency]bool{}
	fake.Observe(func(r cqlfake.Request) {
		mu.Lock()
		defer mu.Unlock()
		if r.Kind == cqlfake.KindExecute && r.Statements[0].Keyspace == "app" {
			levels[r.Consistency] = true
		}
	})
	_, err = asker.Holder(t.Context(), "lock")
	testutil.Must(t, err)
	if _, err := asker.TryAcquire(t.Context(), "lock"); !errors.Is(err, ownership.ErrHeld) {
		t.Errorf("TryAcquire returned %v", err)
	}
	mu.Lock()
	defer mu.Unlock()
	return maps.Clone(levels)
}

func TestQuestionsReadAtQuorum(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		if levels := levelsOfQuestions(t); len(levels) != 1 || !levels[gocql.Quorum] {
			t.Errorf("the levels are %v, want only QUORUM", levels)
		}
	})
}

func TestQuestionsNeedReadRepairToReadAtQuorum(t *testing.T) {
	for _, table := range []string{cqlname.SessionTable, cqlname.OwnershipTable} {
		testutil.Bubble(t, func(t *testing.T) {
			levels := levelsOfQuestions(t, "ALTER TABLE app."+table+" WITH read_repair = 'NONE'")
			if !levels[gocql.Consistency(gocql.Serial)] {
				t.Errorf("without read repair on %s, the levels are %v", table, levels)
			}
		})
	}
}

// holderReader is an Observer, or an ownership on the store of NewStore.
type holderReader interface {
	Holder(context.Context, string) (ownership.Holder, error)
	Close(context.Context) error
}

func customOwnership(t *testing.T, db *gocql.Session) holderReader {
	store, err := NewStore(db, testConfig())
	testutil.Must(t, err)
	own, err := lease.New(testConfig().withDefaults().leaseConfig(store))
	testutil.Must(t, err)
	return own
}

func observerOf(t *testing.T, db *gocql.Session) holderReader {
	o, err := NewObserver(t.Context(), db, testConfig())
	testutil.Must(t, err)
	return o
}

func countSerialReads(fake *cqlfake.Cluster) *cqlfake.Injection {
	serial := []gocql.Consistency{gocql.Consistency(gocql.Serial), gocql.Consistency(gocql.LocalSerial)}
	return fake.Inject(cqlfake.Fault{Times: -1, If: func(r cqlfake.Request) bool { return slices.Contains(serial, r.Consistency) }})
}

// serialReadsOfHolder counts the serial reads with which a reader learns the holder of a lock.
func (s *fixture) serialReadsOfHolder(reader holderReader) int {
	defer reader.Close(s.Context())
	tenure, err := openClient(s.T, s.c.ClusterConfig(), testConfig()).Acquire(s.Context(), "lock")
	testutil.Must(s, err)
	reads := countSerialReads(s.c)
	if holder, err := reader.Holder(s.Context(), "lock"); err != nil || holder.Token != tenure.Token() {
		s.Errorf("the holder is %+v, %v", holder, err)
	}
	return reads.Hits()
}

func TestOtherReadersCheckReadRepair(t *testing.T) {
	for name, open := range map[string]func(*testing.T, *gocql.Session) holderReader{"NewStore": customOwnership, "Observer": observerOf} {
		for _, table := range []string{cqlname.SessionTable, cqlname.OwnershipTable, cqlname.HintTable} {
			withSchema(t, func(s *fixture) {
				execute(s.T, s.session, "ALTER TABLE app."+table+" WITH read_repair = 'NONE'")
				if reads := s.serialReadsOfHolder(open(s.T, s.session)); (reads == 0) != (table == cqlname.HintTable) {
					s.Errorf("%s sends %d serial reads without read repair on %s", name, reads, table)
				}
			})
		}
	}
}

func TestStoreDoesNotAssumeReadRepair(t *testing.T) {
	withSchema(t, func(s *fixture) {
		silence := s.c.Inject(cqlfake.Fault{Table: "system_schema.tables", Times: -1, Answer: cqlfake.NoAnswer})
		began := time.Now()
		own := customOwnership(s.T, s.session)
		if took := time.Since(began); took > testConfig().withDefaults().Timing.RequestTimeout {
			s.Errorf("NewStore took %v", took)
		}
		silence.Remove()
		if s.serialReadsOfHolder(own) == 0 {
			s.Error("the store trusts tables that it could not inspect")
		}
	})
}

func TestObserverReadsSeriallyOnlyInTheDataCenter(t *testing.T) {
	onTwoDataCenters(t, func(t *testing.T, fake *cqlfake.Cluster, cfg Config) {
		db := session(t, fake, cfg)
		own, err := New(t.Context(), db, cfg)
		testutil.Must(t, err)
		defer own.Close(t.Context())
		_, err = own.Acquire(t.Context(), "lock")
		testutil.Must(t, err)
		db.Close()
		time.Sleep(time.Minute)
		for db, wantReads := range map[*gocql.Session]int{session(t, fake, cfg): 2, createSession(t, fake.ClusterConfig()): 0} {
			o, err := NewObserver(t.Context(), db, cfg)
			testutil.Must(t, err)
			reads := countSerialReads(fake)
			holder, err := o.Holder(t.Context(), "lock")
			if listed := countItems(t, o.List(t.Context(), "")); err != nil || !holder.Vacant() || listed > 0 || reads.Hits() != wantReads {
				t.Errorf("%+v, %v and %d listed after %d serial reads, want %d", holder, err, listed, reads.Hits(), wantReads)
			}
			reads.Remove()
			testutil.Must(t, o.Close(t.Context()))
		}
	})
}
