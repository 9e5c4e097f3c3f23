package recipes

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/fstest"
	"time"

	"github.com/gocql/gocql"
	"github.com/golang-migrate/migrate/v4"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
)

// keyspace is a new keyspace on the servers in TENURE_TEST_CASSANDRA.
type keyspace struct {
	t     *testing.T
	name  string
	hosts []string
}

func newKeyspace(t *testing.T) keyspace {
	hosts := os.Getenv("TENURE_TEST_CASSANDRA")
	if hosts == "" {
		t.Skip("left out: TENURE_TEST_CASSANDRA names no server; integration/recipes runs this test with one")
	}
	return keyspace{t, fmt.Sprint("recipes", time.Now().UnixMicro()), strings.Split(hosts, ",")}
}

func (k keyspace) open(observer gocql.QueryObserver) (*cassandra.Client, error) {
	cluster := gocql.NewCluster(k.hosts...)
	cluster.Keyspace = k.name
	cluster.Timeout = time.Minute
	cluster.QueryObserver = observer
	client, err := cassandra.Open(k.t.Context(), cluster, cassandra.Config{Keyspace: k.name, Owner: "replica", AllowSingleReplica: true})
	if err == nil {
		k.t.Cleanup(func() { client.Close(context.Background()) })
	}
	return client, err
}

const createRuns = "CREATE TABLE runs (version int, id timeuuid, PRIMARY KEY (version, id));"

// migrations numbers the texts from 1, and makes each add a row to the table runs.
func migrations(texts ...string) fstest.MapFS {
	files := fstest.MapFS{}
	for i, text := range texts {
		text += fmt.Sprintf("INSERT INTO runs (version, id) VALUES (%d, now());", i+1)
		files[fmt.Sprintf("%d_step.up.cql", i+1)] = &fstest.MapFile{Data: []byte(text)}
	}
	return files
}

// wantRuns checks how often each migration up to last has run.
func wantRuns(t *testing.T, session *gocql.Session, last, least int) {
	t.Helper()
	for version := 1; version <= last; version++ {
		var n int
		testutil.Must(t, session.Query("SELECT count(*) FROM runs WHERE version = ?", version).Scan(&n))
		if n < least || n > 1 {
			t.Errorf("migration %d ran %d times", version, n)
		}
	}
}

func isDirty(err error) bool {
	_, dirty := errors.AsType[migrate.ErrDirty](err)
	return dirty
}

func TestFiveReplicasApplyEachMigrationOnce(t *testing.T) {
	k := newKeyspace(t)
	texts := []string{createRuns, "ALTER TABLE runs ADD note text;", "UPDATE runs SET note = 'x' WHERE version = 0 AND id = now();"}
	var replicas sync.WaitGroup
	for range 5 {
		replicas.Go(func() {
			client, err := k.open(nil)
			if err == nil {
				err = Migrate(t.Context(), client, k.name, migrations(texts...))
			}
			if err == nil { // The schema is ready when Migrate returns.
				err = client.Session().Query("SELECT note FROM runs").Exec()
			}
			if err != nil {
				t.Error(err)
			}
		})
	}
	replicas.Wait()
	client, err := k.open(nil)
	testutil.Must(t, err)
	wantRuns(t, client.Session(), 3, 1)
	var rows, version int
	testutil.Must(t, client.Session().Query("SELECT count(*), max(version) FROM schema_migrations WHERE dirty = false ALLOW FILTERING").Scan(&rows, &version))
	if rows != 1 || version != 3 {
		t.Errorf("%d clean rows up to version %d; the migrate command needs one row with version 3", rows, version)
	}

	broken := migrations(append(texts, "ALTER TABLE missing ADD note text;")...)
	if err := Migrate(t.Context(), client, k.name, broken); err == nil || !strings.Contains(err.Error(), "missing") {
		t.Errorf("a migration that fails: %v", err)
	}
	if err := Migrate(t.Context(), client, k.name, broken); !isDirty(err) {
		t.Errorf("after a migration that failed: %v", err)
	}
}

// pauser calls during after a given number of steps. A step is a statement of the migrations or a check of the tenure.
type pauser struct {
	left   atomic.Int64
	during func()
}

func (p *pauser) step() {
	if p.left.Add(-1) == 0 {
		p.during()
	}
}

func (p *pauser) ObserveQuery(_ context.Context, q gocql.ObservedQuery) {
	if strings.Contains(q.Statement, "schema_migrations") || strings.Contains(q.Statement, "INTO runs") {
		p.step()
	}
}

// The successor finds what a crash after that step would leave. The first replica then resumes, as after a freeze.
func TestNoMigrationRunsTwiceWhereverAReplicaStops(t *testing.T) {
	k := newKeyspace(t)
	pause := new(pauser)
	first, err := k.open(pause)
	testutil.Must(t, err)
	successor, err := k.open(nil)
	testutil.Must(t, err)
	db := successor.Session()
	testutil.Must(t, Migrate(t.Context(), successor, k.name, migrations(createRuns)))

	files := migrations("", "")
	outcomes := map[string]int{}
	for steps, paused := int64(1), true; paused; steps++ {
		testutil.Must(t, db.Query("DELETE FROM schema_migrations WHERE version IN (1, 2)").Exec())
		testutil.Must(t, db.Query("DELETE FROM runs WHERE version IN (1, 2)").Exec())
		paused = false
		pause.during = func() {
			paused = true
			switch err := Migrate(t.Context(), successor, k.name, files); {
			case err == nil:
				outcomes["migrated"]++
				wantRuns(t, db, 2, 1)
			case isDirty(err):
				outcomes["dirty"]++
			default:
				t.Errorf("the successor after step %d: %v", steps, err)
			}
		}
		pause.left.Store(steps)
		ensure := func(time.Duration) (err error) {
			if paused {
				err = ownership.ErrExpired
			}
			pause.step()
			return err
		}
		err := migrateUp(t.Context(), ensure, first.Session(), k.name, files)
		if err != nil && !errors.Is(err, ownership.ErrExpired) {
			t.Errorf("the first replica after step %d: %v", steps, err)
		}
		wantRuns(t, db, 2, 0)
	}
	if outcomes["migrated"] == 0 || outcomes["dirty"] == 0 {
		t.Errorf("the successor's outcomes: %v", outcomes)
	}
}

func TestShutdownLeavesTheVersionClean(t *testing.T) {
	k := newKeyspace(t)
	ctx, shutDown := context.WithCancel(t.Context())
	defer shutDown()
	client, err := k.open(onStatement{"CREATE TABLE runs", shutDown})
	testutil.Must(t, err)
	files := migrations(createRuns, "")
	if err := Migrate(ctx, client, k.name, files); !errors.Is(err, context.Canceled) {
		t.Errorf("after a shutdown during the first migration: %v", err)
	}
	wantRuns(t, client.Session(), 1, 1)
	testutil.Must(t, Migrate(t.Context(), client, k.name, files))
	wantRuns(t, client.Session(), 2, 1)
}

type onStatement struct {
	prefix string
	call   func()
}

func (o onStatement) ObserveQuery(_ context.Context, q gocql.ObservedQuery) {
	if strings.HasPrefix(q.Statement, o.prefix) {
		o.call()
	}
}
