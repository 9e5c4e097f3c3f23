//go:build linux

package safety_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"io"
	"log"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/gocql/gocql"
	_ "github.com/jackc/pgx/v5/stdlib"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/integration/child"
	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
	jobs "github.com/tenure-go/tenure/ownership/schedule"
	"github.com/tenure-go/tenure/ownership/shard"
	"github.com/tenure-go/tenure/sqlfence"
)

// service has a leader, a shard, a job and a command under tenure run. Each must get a higher token than before, and write through
// a SQL fence and a journal at its first attempt.
type service struct {
	*testing.T
	backend *cluster.Cluster
	cfg     cassandra.Config
	sql     *sqlfence.Fence
	store   store
	last    map[string]ownership.Token // by resource
}

const leaderName = "leader"

func replicatedOn(c *cluster.Cluster, keyspace string) cassandra.Config {
	return cassandra.Config{Keyspace: keyspace, Replication: map[string]int{"datacenter1": len(c.Nodes())}, AllowSingleReplica: true}
}

func newService(t *testing.T, backend, journals *cluster.Cluster) *service {
	s := &service{T: t, backend: backend, cfg: replicatedOn(backend, newName("loss")), last: map[string]ownership.Token{}}
	s.cfg.Timing.TTL = ttl

	data := replicatedOn(journals, newName("data"))
	createKeyspace(t, journals, data)
	s.store = openStore(t, connect(t, gocql.NewCluster(journals.Addresses()...), data), data)

	db, err := sql.Open("pgx", "postgres://root@"+cluster.PostgreSQL.ForTest(t).Addresses()[0]+"/postgres")
	testutil.Must(t, err)
	t.Cleanup(func() { _ = db.Close() })
	testutil.Await(t, patience, db.Ping)
	testutil.Must(t, sqlfence.CreateSchema(t.Context(), db, sqlfence.PostgreSQL))
	s.sql, err = sqlfence.New(t.Context(), db, sqlfence.Config{Dialect: sqlfence.PostgreSQL})
	testutil.Must(t, err)
	return s
}

func (s *service) open(owner string) *cassandra.Client {
	s.Helper()
	nodes := gocql.NewCluster(s.backend.Addresses()...)
	nodes.Logger = log.New(io.Discard, "", 0)
	db, err := cassandra.Open(within(s.T, patience), nodes, s.withOwner(owner))
	testutil.Must(s, err)
	s.Cleanup(func() { _ = db.Close(context.Background()) })
	return db
}

func (s *service) execute(cql string) {
	s.Helper()
	db := connect(s.T, gocql.NewCluster(s.backend.Addresses()...), s.cfg)
	defer db.Close()
	testutil.Must(s, db.Query(cql).Exec())
}

type fencedWrite func(context.Context) (fence.Verdict, error)

func (s *service) takeOver(ctx context.Context, t *ownership.Tenure) ([]fencedWrite, error) {
	return s.takeOverAs(ctx, fence.StampOf(t))
}

func (s *service) takeOverAs(ctx context.Context, stamp fence.Stamp) ([]fencedWrite, error) {
	inSQL, sqlErr := s.sql.TakeOverAs(ctx, stamp, s.cfg.Keyspace+"/"+stamp.Resource)
	inJournal, journalErr := s.store.journal.TakeOverAs(ctx, stamp, stamp.Resource)
	r := register{table: s.store.keyspace + "." + string(journaled), name: stamp.Resource, writer: inJournal}
	return []fencedWrite{
		func(ctx context.Context) (fence.Verdict, error) {
			return inSQL.Write(ctx, func(context.Context, *sql.Tx) error { return nil })
		},
		func(ctx context.Context) (fence.Verdict, error) { return r.write(ctx, int64(stamp.Token)) },
	}, errors.Join(sqlErr, journalErr)
}

// work checks a new tenure's token, and writes through both fences.
func (s *service) work(stamp fence.Stamp) {
	if last := s.last[stamp.Resource]; stamp.Token <= last || stamp.Token >= 1<<53 {
		s.Errorf("%s: token %d follows %d", stamp.Resource, stamp.Token, last)
	}
	s.last[stamp.Resource] = stamp.Token
	ctx := within(s.T, patience)
	writers, err := s.takeOverAs(ctx, stamp)
	if err != nil {
		s.Errorf("%s: %v", stamp.Resource, err)
		return
	}
	for _, write := range writers {
		if _, err := write(ctx); err != nil {
			s.Errorf("%s: %v", stamp.Resource, err)
		}
	}
}

func (s *service) lead(db *cassandra.Client) {
	s.Helper()
	testutil.Must(s, ownership.Run(within(s.T, patience), db, leaderName, func(_ context.Context, t *ownership.Tenure) error {
		s.work(fence.StampOf(t))
		return nil
	}))
}

// runAll starts a new process, which remembers no token, and gives each kind of work one tenure.
func (s *service) runAll() {
	s.Helper()
	db := s.open(newName("owner"))
	s.lead(db)
	shards, err := cassandra.Shards(s.Context(), db.Session(), s.withOwner("member"))
	testutil.Must(s, err)
	s.once("shard", func(ctx context.Context, work func(*ownership.Tenure)) error {
		return shard.Run(ctx, shards, shard.Config{Name: "set", Size: 1}, func(ctx context.Context, _ int, t *ownership.Tenure) error {
			work(t)
			<-ctx.Done()
			return nil
		})
	})
	s.once("job", func(ctx context.Context, work func(*ownership.Tenure)) error {
		run := func(_ context.Context, t *ownership.Tenure, _ time.Time) error {
			work(t)
			return nil
		}
		return jobs.Run(ctx, db, jobs.Job{Name: "job", Schedule: jobs.Every(time.Second), Run: run})
	})
	testutil.Must(s, db.Close(s.Context()))
	s.runCommand()
}

func (s *service) withOwner(owner string) cassandra.Config {
	cfg := s.cfg
	cfg.Owner = owner
	return cfg
}

// once ends run after its first tenure has done the work.
func (s *service) once(kind string, run func(ctx context.Context, work func(*ownership.Tenure)) error) {
	s.Helper()
	ctx, stop := context.WithTimeout(s.Context(), patience)
	defer stop()
	worked := false
	err := run(ctx, func(t *ownership.Tenure) {
		s.work(fence.StampOf(t))
		worked = true
		stop()
	})
	if !worked {
		s.Fatalf("the %s has not run: %v", kind, err)
	}
}

func (s *service) runCommand() {
	s.Helper()
	const name = "command"
	cmd := exec.CommandContext(within(s.T, patience), child.WorkTree.Tenure(s.T), "run", name,
		"--cassandra", strings.Join(s.backend.Addresses(), ","), "--keyspace", s.cfg.Keyspace, "--allow-single-replica",
		"--ttl", fmt.Sprint(ttl), "--", "sh", "-c", "echo $TENURE_TOKEN")
	cmd.Env = []string{"PATH=" + os.Getenv("PATH")}
	cmd.Stderr = s.Output()
	out, err := cmd.Output()
	testutil.Must(s, err)
	token, err := strconv.ParseInt(strings.TrimSpace(string(out)), 10, 64)
	testutil.Must(s, err)
	s.work(fence.Stamp{Resource: name, Token: ownership.Token(token)})
}
