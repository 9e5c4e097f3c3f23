package cassandra_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/internal/testing/testutil"
)

// The full size has the server's default threshold.
var (
	tombstoneThreshold = testutil.Sized(1500, 100_000)
	deadRows           = 2 * tombstoneThreshold
	maxPageSize        = testutil.Sized(100, 1000)
)

// aged is a service on a node that limits tombstones and pages. Its tests add the rows that months of use leave behind.
type aged struct {
	*testing.T
	servers *cluster.Cluster
	admin   *gocql.Session
	db      *cassandra.Client
	cfg     cassandra.Config
	ctx     context.Context
}

// Context has a deadline, because a blocked takeover retries for as long as its context lasts.
func (s aged) Context() context.Context { return s.ctx }

func TestAgedCluster(t *testing.T) {
	testutil.FullOnly(t)
	settings := fmt.Sprintf("tombstone_failure_threshold: %d\npage_size_fail_threshold: %d", tombstoneThreshold, maxPageSize)
	settings += "\nroles_validity: 2s\npermissions_validity: 2s" // Without these caches, every row of a batch costs reads of system_auth.
	servers, err := cluster.Cassandra{Nodes: 1, Auth: true, Settings: settings}.Start(t.Context())
	if errors.Is(err, cluster.ErrNoServer) {
		t.Skip(err)
	}
	testutil.Must(t, err)
	t.Cleanup(func() { _ = servers.Close() })
	s := aged{T: t, ctx: t.Context(), servers: servers, cfg: cassandra.Config{Keyspace: "app", Owner: "service", AllowSingleReplica: true}}
	s.admin, err = plain(servers).CreateSession()
	testutil.Must(t, err)
	t.Cleanup(s.admin.Close)
	s.exec("CREATE ROLE service WITH LOGIN = true AND PASSWORD = 'service'") // Guardrails spare superusers.
	s.exec("GRANT ALL ON ALL KEYSPACES TO service")
	s.exec("GRANT SELECT ON system_views.settings TO service")
	s.db = s.open(s.cfg)

	s.run("page size", aged.testPageSizeIsNamed)
	s.run("fence", aged.testFence)
	s.run("key types", aged.testKeyTypes)
	s.run("operation columns change", aged.testOperationColumnsChange)
	s.run("journal", aged.testJournal)
	s.run("journal pages", aged.testJournalPages)
	s.run("sessions", aged.testSessions)
	s.run("grants", aged.testGrants)
	s.run("hints", aged.testHints)
	s.run("jobs", aged.testJobs)
	s.run("command", aged.testCommand)
}

func (s aged) run(name string, test func(aged)) {
	s.Run(name, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), testutil.Sized(5*time.Minute, 10*time.Minute))
		defer cancel()
		s.T = t
		s.ctx = ctx
		test(s)
	})
}

func (s aged) open(cfg cassandra.Config) *cassandra.Client {
	s.Helper()
	nodes := plain(s.servers)
	nodes.Authenticator = gocql.PasswordAuthenticator{Username: "service", Password: "service"}
	nodes.PageSize = maxPageSize
	db, err := cassandra.Open(s.Context(), nodes, cfg)
	testutil.Must(s, err)
	s.Cleanup(func() { _ = db.Close(context.Background()) })
	return db
}

func (s aged) testPageSizeIsNamed() {
	nodes := plain(s.servers)
	nodes.Authenticator = gocql.PasswordAuthenticator{Username: "service", Password: "service"}
	_, err := cassandra.Connect(s.Context(), nodes, s.cfg)
	contains(s, err, "lower ClusterConfig.PageSize")
}

func (s aged) exec(cql string, args ...any) {
	s.Helper()
	if err := s.admin.Query(cql, args...).Exec(); err != nil {
		s.Fatalf("%s: %v", cql, err)
	}
}

// repeat executes an idempotent statement with the values for 0 to n-1.
func (s aged) repeat(n int, cql string, values func(i int) []any) {
	s.Helper()
	const writers, batchSize = 4, 100
	var errs [writers]error
	var writing sync.WaitGroup
	for w := range writers {
		writing.Go(func() {
			for first := w * batchSize; first < n && errs[w] == nil; first += writers * batchSize {
				batch := s.admin.NewBatch(gocql.UnloggedBatch)
				for i := first; i < min(n, first+batchSize); i++ {
					batch.Query(cql, values(i)...)
				}
				errs[w] = testutil.Poll(time.Minute, func() error { return s.admin.ExecuteBatch(batch) })
			}
		})
	}
	writing.Wait()
	testutil.Must(s, errors.Join(errs[:]...))
}

// awaitExpiry waits until the rows that were written with a TTL of 1 s have expired.
func (s aged) awaitExpiry() {
	s.Helper()
	s.exec("UPDATE app.tenure_hints USING TTL 1 SET value = '' WHERE scope = 'expiry' AND name = ''")
	testutil.Until(s, time.Minute, "the rows expire", func() bool {
		return errors.Is(s.admin.Query("SELECT value FROM app.tenure_hints WHERE scope = 'expiry'").Scan(new(string)), gocql.ErrNotFound)
	})
}

// wantTombstoneFailure shows that a table is old enough for the test.
func (s aged) wantTombstoneFailure(cql string) {
	s.Helper()
	testutil.Await(s, time.Minute, func() error {
		err := s.admin.Query(cql).Exec()
		if _, failed := errors.AsType[*gocql.RequestErrReadFailure](err); !failed {
			return fmt.Errorf("%s: %v; want too many tombstones", cql, err)
		}
		return nil
	})
}

func numbered(prefix string) func(int) []any {
	return func(i int) []any { return []any{fmt.Sprint(prefix, i)} }
}
