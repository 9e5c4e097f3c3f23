package cassandra

import (
	"errors"
	"io"
	"log"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gocql/gocql"
	"github.com/scylladb/gocqlx/v2"

	"github.com/tenure-go/tenure/cassandra/cqlfake"
	"github.com/tenure-go/tenure/cassandra/internal/cqlclient"
	"github.com/tenure-go/tenure/internal/drivers/cqldriver"
	"github.com/tenure-go/tenure/internal/drivers/cqlname"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
	"github.com/tenure-go/tenure/ownership/lease"
)

// These tests imitate ScyllaDB's fork of gocql, and gocqlx v3.

// repeatingDriver overrides the retry policy of every request.
type repeatingDriver struct{ *cqlclient.Policy }

func (d repeatingDriver) Pick(q gocql.ExecutableQuery) gocql.NextHost {
	switch q := q.(type) {
	case *gocql.Query:
		q.RetryPolicy(cqldriver.Retries(1))
	case *gocql.Batch:
		q.RetryPolicy(cqldriver.Retries(1))
	}
	return d.Policy.Pick(q)
}

func createSession(t *testing.T, cluster *gocql.ClusterConfig) *gocql.Session {
	cluster.Logger = log.New(io.Discard, "", 0)
	db, err := cluster.CreateSession()
	testutil.Must(t, err)
	t.Cleanup(db.Close)
	return db
}

func (s *fixture) repeatingSession() *gocql.Session {
	cluster := s.c.ClusterConfig()
	testutil.Must(s, Configure(cluster, testConfig()))
	cluster.PoolConfig.HostSelectionPolicy = repeatingDriver{cluster.PoolConfig.HostSelectionPolicy.(*cqlclient.Policy)}
	return createSession(s.T, cluster)
}

// repeats are the faults that make a driver send a conditional statement again after it was applied.
var repeats = map[string][]cqlfake.Fault{
	"condition is false": {{Answer: cqlfake.Timeout, Apply: true}},
	"unavailable":        {{Answer: cqlfake.Timeout, Apply: true}, {Answer: cqlfake.Unavailable, Nth: 2}},
	"invalid":            {{Answer: cqlfake.Timeout, Apply: true}, {Err: &cqlfake.Error{Code: cqlfake.CodeInvalid}, Nth: 2}},
	// gocql does not count this attempt, so it is like one that a proxy makes.
	"uncounted": {{Err: &cqlfake.Error{Code: cqlfake.CodeUnprepared}, Apply: true}},
}

func (s *fixture) during(table string, faults []cqlfake.Fault, call func()) {
	s.Helper()
	s.c.Heal()
	var last *cqlfake.Injection
	for _, f := range faults {
		f.Table = table
		f.If = cqlfake.Request.Conditional
		last = s.c.Inject(f)
	}
	call()
	if last.Hits() != 1 {
		s.Errorf("no statement on %s was repeated", table)
	}
}

func TestRepeatedWriteHasATrueVerdict(t *testing.T) {
	for name, faults := range repeats {
		t.Run(name, func(t *testing.T) {
			withJournal(t, func(s journalFixture) {
				db := s.repeatingSession()
				var err error
				s.f, err = NewFence(s.Context(), db, FenceConfig{Keyspace: "app", Table: "shelf"})
				testutil.Must(s, err)
				s.during("shelf", faults, func() { s.w = s.takeOver(2) })
				s.during("shelf", faults, func() { s.want(s.write(s.Context(), put(1, "x")), fence.Accepted, nil) })
				s.want(s.write(s.Context(), put(2, "y")), fence.Accepted, nil)

				s.j, err = NewJournal(s.Context(), db, JournalConfig{Keyspace: "app", Tables: []string{"b"}})
				testutil.Must(s, err)
				w := s.own(1)
				s.during(cqlname.JournalTable, faults, func() {
					verdict, err := w.Write(s.Context(), CQL("UPDATE app.b SET v = ? WHERE k = ?", 1, "k"))
					s.want(writeResult{verdict, err}, fence.Accepted, nil)
				})
			})
		})
	}
}

func TestRepeatedWriteIsNotStaleAfterATakeover(t *testing.T) {
	withFixture(t, nil, func(s *fixture) {
		f, err := NewFence(s.Context(), s.repeatingSession(), FenceConfig{Keyspace: "app", Table: "shelf"})
		testutil.Must(s, err)
		s.w, err = f.TakeOverAs(s.Context(), fence.Stamp{Resource: "r", Token: 2}, "a")
		testutil.Must(s, err)
		s.fail(cqlfake.Fault{Answer: cqlfake.Timeout, Apply: true, AnswerDelay: time.Second})
		stored := s.start(func() writeResult { return s.write(s.Context(), put(1, "x")) })
		time.Sleep(100 * time.Millisecond)
		_, err = s.takeOver(3).Write(s.Context(), put(2, "y"))
		testutil.Must(s, err)
		s.want(<-stored, fence.Unknown, ownership.ErrUnknown)
	})
}

func TestRepeatedLeaseRequestIsUnknown(t *testing.T) {
	withSchema(t, func(s *fixture) {
		store, err := NewStore(s.repeatingSession(), testConfig())
		testutil.Must(s, err)
		s.during(cqlname.SessionTable, repeats["unavailable"], func() {
			opened := store.Open(s.Context(), lease.Session{ID: lease.NewID(), Owner: "p", TTL: time.Minute})
			if opened.Outcome != ownership.Unknown {
				s.Errorf("the outcome of a stored session is %v", opened.Outcome)
			}
		})
	})
}

func TestRepeatedLeaseRequestsKeepTheTenure(t *testing.T) {
	for name, faults := range repeats {
		t.Run(name, func(t *testing.T) {
			withSchema(t, func(s *fixture) {
				own, err := New(s.Context(), s.repeatingSession(), testConfig())
				testutil.Must(s, err)
				defer own.Close(s.Context())
				var held *ownership.Tenure
				for _, table := range []string{cqlname.SessionTable, cqlname.OwnershipTable} {
					s.during(table, faults, func() {
						held, err = own.TryAcquire(s.Context(), table)
						testutil.Must(s, err)
					})
				}
				s.during(cqlname.SessionTable, faults, func() { time.Sleep(time.Minute) })
				testutil.Must(s, held.Ensure(0))
				s.during(cqlname.OwnershipTable, faults, func() { testutil.Must(s, held.Release(s.Context())) })
			})
		})
	}
}

type forkLogger struct{ gocql.StdLogger }

func forkTraits() cqldriver.Traits {
	defaults := gocql.NewCluster()
	defaults.ConnectTimeout = time.Minute
	defaults.WriteTimeout = 11 * time.Second
	defaults.Logger = forkLogger{}
	return cqldriver.Traits{Defaults: defaults, Heartbeat: 30 * time.Second, NeedsHostLookup: true, ConvictsEarly: true}
}

func TestOnlyDefaultsOfTheForkAreReplaced(t *testing.T) {
	cluster := forkTraits().Defaults
	testutil.Must(t, configure(cluster, testConfig(), forkTraits()))
	if cluster.ConnectTimeout != 11*time.Second || cluster.WriteTimeout != 11*time.Second || cluster.Logger == (forkLogger{}) {
		t.Errorf("the defaults became %v, %v and a %T", cluster.ConnectTimeout, cluster.WriteTimeout, cluster.Logger)
	}
	cluster = &gocql.ClusterConfig{ConnectTimeout: time.Hour, WriteTimeout: time.Hour, Logger: log.Default()}
	testutil.Must(t, configure(cluster, testConfig(), forkTraits()))
	if cluster.ConnectTimeout != time.Hour || cluster.WriteTimeout != time.Hour || cluster.Logger != log.Default() {
		t.Errorf("the user's settings became %v, %v and a %T", cluster.ConnectTimeout, cluster.WriteTimeout, cluster.Logger)
	}
}

func TestUnsupportedDriverIsNotConfigured(t *testing.T) {
	driver := forkTraits()
	driver.Unsupported = errors.New("a private field has changed")
	cluster := gocql.NewCluster()
	if err := configure(cluster, testConfig(), driver); !errors.Is(err, driver.Unsupported) || cluster.HostDialer != nil {
		t.Errorf("got %v, and the dialer is a %T", err, cluster.HostDialer)
	}
}

func TestForcedHostLookupKeepsQueriesInTheirDataCenter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		testutil.Linger(t)
		fake := cqlfake.Start(t, cqlfake.Options{Nodes: 2, DataCenters: []string{"west", "east"}})
		cluster := fake.ClusterConfig()
		cluster.Hosts = []string{fake.Node(1).Address()}
		cluster.DisableInitialHostLookup = true
		testutil.Must(t, configure(cluster, testConfig(), forkTraits()))
		db := createSession(t, cluster)
		wantQueriesIn := func(want string) {
			t.Helper()
			for range 4 {
				var got string
				if err := db.Query("SELECT data_center FROM system.local").Scan(&got); got != want {
					t.Errorf("a query went to %q, want %s: %v", got, want, err)
				}
			}
		}
		wantQueriesIn("east")
		fake.Node(1).Stop()
		time.Sleep(time.Minute)
		wantQueriesIn("west")
	})
}

// The fork dials a node at its own address from the start, and gocql after it has lost a connection.
func TestOnlyNodeIsCheckedThroughAProxy(t *testing.T) {
	behindProxy(t, cqlfake.Options{Nodes: 1}, func(t *testing.T, network *proxiedNetwork) {
		db := openClient(t, network.clusterConfig(), developmentConfig())
		network.outage(time.Second)
		time.Sleep(time.Minute)
		report, err := Check(t.Context(), db.Session(), developmentConfig())
		if err != nil || strings.Contains(report.String(), "not checked: clock") {
			t.Errorf("got %v, %v", report, err)
		}
	})
}

func TestForcedHostLookupNeedsNoTranslationOfNodes(t *testing.T) {
	behindProxy(t, cqlfake.Options{Nodes: 3}, func(t *testing.T, network *proxiedNetwork) {
		cluster := network.clusterConfig()
		cluster.DisableInitialHostLookup = true
		cluster.AddressTranslator = gocql.IdentityTranslator()
		testutil.Must(t, configure(cluster, testConfig(), forkTraits()))
		db := createSession(t, cluster)
		network.outage(time.Second)
		time.Sleep(time.Minute)
		execute(t, db, "SELECT key FROM system.local")
	})
}

func TestHostWithWorkingConnectionsIsNotConvicted(t *testing.T) {
	withFixture(t, nil, func(s *fixture) {
		cluster := s.c.ClusterConfig()
		testutil.Must(s, configure(cluster, testConfig(), forkTraits()))
		createSession(s.T, cluster)
		host := cluster.PoolConfig.HostSelectionPolicy.Pick(nil)().Info()
		refusal := errors.New("Provided username app and/or password are incorrect")
		if cluster.ConvictionPolicy.AddFailure(refusal, host) {
			s.Error("a host that responds is convicted")
		}
		s.c.Inject(cqlfake.Fault{Answer: cqlfake.NoAnswer})
		if !cluster.ConvictionPolicy.AddFailure(refusal, host) {
			s.Error("a silent host is not convicted")
		}
	})
}

func TestUnreadableMetadataIsRetriedRarely(t *testing.T) {
	withFixture(t, nil, func(s *fixture) {
		reads := s.c.Inject(cqlfake.Fault{Statement: regexp.MustCompile("SELECT durable_writes, replication"), Times: -1, Answer: cqlfake.Overloaded})
		policy := newAdmin(session(s.T, s.c, testConfig()), testConfig()).Policy()
		readsAfter := func(seconds int) int {
			for range seconds {
				policy.Coordinator(cqlclient.Route{Keyspace: "app", Key: []byte("k")})
				time.Sleep(time.Second)
			}
			return reads.Hits()
		}
		first := readsAfter(10)
		if soon, later := readsAfter(40), readsAfter(40); first == 0 || soon != first || later == first {
			s.Errorf("the driver made %d, %d and %d reads; want a retry only after a minute", first, soon, later)
		}
	})
}

// queryV3 has the shape of the Queryx of gocqlx v3.
type queryV3 struct {
	err error
	*gocql.Query
}

func (q *queryV3) Err() error { return q.err }

func TestBoundQueryTakesAnyVersionOfGocqlx(t *testing.T) {
	withFixture(t, nil, func(s *fixture) {
		insert := func() *gocql.Query {
			return s.session.Query("INSERT INTO app.shelf (id, k, v) VALUES (?, ?, ?)", "a", 1, "x")
		}
		type traced struct{ *queryV3 }
		for _, refused := range []Queryx{
			nil, (*queryV3)(nil), (*gocqlx.Queryx)(nil), new(queryV3), traced{},
			&queryV3{Query: insert(), err: errors.New("bind error")},
			traced{&queryV3{Query: insert().WithTimestamp(1)}},
		} {
			s.want(s.write(s.Context(), BoundQuery(refused)), fence.NotApplied, ErrStatementText)
		}
		s.want(s.write(s.Context(), BoundQuery(&queryV3{Query: insert()})), fence.Accepted, nil)
		if got := s.rows(); got[1] != "x" {
			s.Errorf("the partition holds %v", got)
		}
	})
}
