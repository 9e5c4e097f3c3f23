package schema

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
	"github.com/tenure-go/tenure/ownership/schedule"
	"github.com/tenure-go/tenure/ownership/shard"
)

// schemaStep is how long a slow node pauses before each step of a schema change.
const schemaStep = 200 * time.Millisecond

// onSlowNodes runs a test on nodes that list a new table long before they can use it.
func onSlowNodes(t *testing.T, test func(*testing.T, *cluster.Cluster)) {
	t.Run("one node", func(t *testing.T) {
		test(t, cluster.Cassandra{Nodes: 1, SchemaDelay: [3]time.Duration{schemaStep}}.ForTest(t))
	})
	t.Run("three nodes", func(t *testing.T) {
		cluster.FullOnly(t)
		delays := [3]time.Duration{schemaStep, 2 * schemaStep, 4 * schemaStep}
		test(t, cluster.Cassandra{SchemaDelay: delays}.ForTest(t))
	})
}

// maxStarts limits the concurrent calls of startDuring, whose change takes long on a busy machine.
const maxStarts = 32

// startDuring calls start at even intervals while change runs, and once afterwards. It returns the number of calls.
func startDuring(t *testing.T, interval time.Duration, change func() error, start func(n int) error) (calls int) {
	changed := make(chan error, 1)
	go func() { changed <- change() }()
	var started sync.WaitGroup
	defer started.Wait()
	running := make(chan struct{}, maxStarts)
	for done := false; !done; calls++ {
		select {
		case err := <-changed:
			if err != nil {
				t.Error(err)
			}
			done = true
		case <-time.After(interval):
		}
		running <- struct{}{}
		n := calls
		started.Go(func() {
			defer func() { <-running }()
			if err := start(n); err != nil {
				t.Errorf("start %d: %v", n, err)
			}
		})
	}
	return calls
}

func countRows(t *testing.T, db *gocql.Session, table string) int {
	var rows int
	if err := db.Query("SELECT COUNT(*) FROM " + table).Scan(&rows); err != nil {
		t.Fatal(err)
	}
	return rows
}

// A constructor may report that a table is missing. Once it has found the table, it and the first write must succeed.
func TestConstructorsWhileATableIsCreated(t *testing.T) {
	onSlowNodes(t, func(t *testing.T, nodes *cluster.Cluster) {
		f := &fixture{T: t, cluster: nodes, keyspace: fmt.Sprint("new_", time.Now().UnixMicro())}
		f.db = f.connect("", "")
		f.exec(fmt.Sprintf("CREATE KEYSPACE %s WITH replication = {'class': 'SimpleStrategy', 'replication_factor': %d}", f.keyspace, len(nodes.Addresses())))
		f.exec("CREATE TABLE ks.old (p int, c int, PRIMARY KEY (p, c))", "CREATE TABLE ks.altered (p int, c int, PRIMARY KEY (p, c))")
		stamp := fence.Stamp{Resource: "r", Token: 1}
		fenced := func(ctx context.Context, table string, n int) (writer, error) {
			fenced, err := cassandra.NewFence(ctx, f.db, cassandra.FenceConfig{Keyspace: f.keyspace, Table: table, RequestTimeout: requestTimeout})
			if err != nil {
				return nil, err
			}
			return fenced.TakeOverAs(ctx, stamp, n)
		}
		journaled := func(ctx context.Context, table string, n int) (writer, error) {
			journal, err := cassandra.NewJournal(ctx, f.db, cassandra.JournalConfig{Keyspace: f.keyspace, Tables: []string{table}, RequestTimeout: requestTimeout})
			if err != nil {
				return nil, err
			}
			return journal.TakeOverAs(ctx, stamp, fmt.Sprint(table, n))
		}
		for _, c := range []struct {
			name, change, table string
			takeOver            func(ctx context.Context, table string, n int) (writer, error)
		}{
			{"fenced table", table("p int, c int"), "t", fenced},
			{"fence columns", cassandra.AddColumns(f.keyspace, "altered"), "altered", fenced},
			{"journal's table", cassandra.CreateJournalTable(f.keyspace), "old", journaled},
			{"journaled table", "CREATE TABLE ks.plain (p int, c int, PRIMARY KEY (p, c))", "plain", journaled},
		} {
			t.Run(c.name, func(t *testing.T) {
				ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
				defer cancel()
				var early atomic.Int64
				change := func() error { return f.db.Query(f.qualify(c.change)).Exec() }
				starts := startDuring(t, schemaStep/4, change, func(n int) error {
					w, err := c.takeOver(ctx, c.table, n)
					if _, missing := errors.AsType[*ownership.InvalidError](err); missing {
						early.Add(1)
						return nil
					}
					if err != nil {
						return err
					}
					_, err = w.Write(ctx, cassandra.CQL("INSERT INTO "+c.table+" (p, c) VALUES (?, 0)", n))
					return err
				})
				if rows := countRows(t, f.db, f.keyspace+"."+c.table); rows == 0 || rows != starts-int(early.Load()) {
					t.Errorf("%d rows after %d starts, of which %d found no table", rows, starts, early.Load())
				}
			})
		}
	})
}

// Replicas start at every stage of the first one's schema changes, and each uses every table at once.
func TestReplicasStartWhileTablesAreCreated(t *testing.T) {
	cluster.FullOnly(t)
	onSlowNodes(t, func(t *testing.T, nodes *cluster.Cluster) {
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
		defer cancel()
		f := &fixture{T: t, cluster: nodes, keyspace: fmt.Sprint("replicas_", time.Now().UnixMicro())}
		start := func(n int) error {
			cfg := cassandra.Config{Keyspace: f.keyspace, Owner: fmt.Sprint("replica", n+1), AllowSingleReplica: true}
			return startReplica(ctx, gocql.NewCluster(nodes.Addresses()...), cfg)
		}
		interval := schemaStep
		if len(nodes.Addresses()) > 1 {
			interval = 5 * schemaStep // The changes take longer.
		}
		starts := startDuring(t, interval, func() error { return start(-1) }, start)
		if rows := countRows(t, f.connect("", ""), f.keyspace+".starts"); rows != starts+1 {
			t.Errorf("%d rows, want %d", rows, starts+1)
		}
	})
}

// startReplica runs a shard, a job and a journal's write, under names of its own.
func startReplica(ctx context.Context, nodes *gocql.ClusterConfig, cfg cassandra.Config) error {
	db, err := cassandra.Open(ctx, nodes, cfg)
	if err != nil {
		return err
	}
	defer db.Close(ctx)
	errs := make([]error, 3)
	var uses sync.WaitGroup
	uses.Go(func() { errs[0] = runShard(ctx, db, cfg) })
	uses.Go(func() { errs[1] = runJob(ctx, db, cfg.Owner) })
	uses.Go(func() { errs[2] = recordStart(ctx, db, cfg) })
	uses.Wait()
	return errors.Join(errs...)
}

// untilCalled runs a blocking function such as shard.Run, and cancels it once its work has run. It fails if the function returns earlier.
func untilCalled(ctx context.Context, loop func(ctx context.Context, called func()) error) error {
	errCalled := errors.New("called")
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	err := loop(ctx, func() { cancel(errCalled) })
	if context.Cause(ctx) == errCalled {
		return nil
	}
	return fmt.Errorf("the work never ran: %w", err)
}

func runShard(ctx context.Context, db *cassandra.Client, cfg cassandra.Config) error {
	backend, err := cassandra.Shards(ctx, db.Session(), cfg)
	if err != nil {
		return err
	}
	return untilCalled(ctx, func(ctx context.Context, called func()) error {
		return shard.Run(ctx, backend, shard.Config{Name: cfg.Owner, Size: 1}, func(ctx context.Context, _ int, _ *ownership.Tenure) error {
			called()
			<-ctx.Done()
			return nil
		})
	})
}

func runJob(ctx context.Context, db *cassandra.Client, name string) error {
	return untilCalled(ctx, func(ctx context.Context, called func()) error {
		return schedule.Run(ctx, db, schedule.Job{
			Name:     "job-" + name,
			Schedule: schedule.Every(time.Second),
			Run: func(context.Context, *ownership.Tenure, time.Time) error {
				called()
				return nil
			},
		})
	})
}

func recordStart(ctx context.Context, db *cassandra.Client, cfg cassandra.Config) error {
	if err := db.ChangeSchema(ctx, "CREATE TABLE IF NOT EXISTS "+cfg.Keyspace+".starts (owner text PRIMARY KEY)"); err != nil {
		return err
	}
	journal, err := db.Journal(ctx, "starts")
	if err != nil {
		return err
	}
	return ownership.Run(ctx, db, cfg.Owner, func(ctx context.Context, t *ownership.Tenure) error {
		w, err := journal.TakeOver(ctx, t, cfg.Owner)
		if err != nil {
			return err
		}
		_, err = w.Write(ctx, cassandra.CQL("INSERT INTO starts (owner) VALUES (?)", cfg.Owner))
		return err
	})
}
