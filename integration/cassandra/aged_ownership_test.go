package cassandra_test

import (
	"context"
	"fmt"
	"iter"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/integration/child"
	"github.com/tenure-go/tenure/internal/scheduling/jobstore"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/schedule"
	"github.com/tenure-go/tenure/ownership/shard"
)

func (s aged) observer(cfg cassandra.Config) *cassandra.Observer {
	s.Helper()
	o, err := cassandra.NewObserver(s.Context(), s.db.Session(), cfg)
	testutil.Must(s, err)
	s.Cleanup(func() { _ = o.Close(context.Background()) })
	return o
}

func collect[T any](s aged, what string, sequence iter.Seq2[T, error]) (all []T) {
	s.Helper()
	began := time.Now()
	for v, err := range sequence {
		testutil.Must(s, err)
		all = append(all, v)
	}
	s.Logf("listed the %s in %v", what, time.Since(began))
	return all
}

// testSessions has the sessions of processes that crashed or closed among the live ones.
func (s aged) testSessions() {
	const (
		live   = 100 // so few that one page spans too many expired ones
		insert = "INSERT INTO app.tenure_session (id, owner, seq, ttl) VALUES (?, ?, 1, 15) USING TTL ?"
		record = "FROM app.tenure_session WHERE id = 00000000-0000-0000-0000-000000000001"
	)
	s.repeat(live, insert, func(i int) []any { return []any{gocql.TimeUUID(), fmt.Sprint("live-", i), 3600} })
	s.repeat(deadRows, insert, func(int) []any { return []any{gocql.TimeUUID(), "crashed", 1} })
	s.repeat(deadRows, "DELETE FROM app.tenure_session WHERE id = ?", func(int) []any { return []any{gocql.TimeUUID()} })
	s.awaitExpiry()
	s.wantTombstoneFailure("SELECT * FROM app.tenure_session")

	listed := map[string]int{}
	for _, m := range collect(s, "members", s.observer(s.cfg).Members(s.Context())) {
		listed[m.Owner.Name]++
	}
	for i := range live {
		if n := listed[fmt.Sprint("live-", i)]; n != 1 {
			s.Fatalf("member %d is listed %d times", i, n)
		}
	}
	if listed["crashed"] > 0 {
		s.Error("an expired session is listed")
	}

	s.exec("DELETE " + record) // A process repairs the tables before it records their replication.
	s.open(s.cfg)
	if err := s.admin.Query("SELECT owner " + record).Scan(new(string)); err != nil {
		s.Errorf("reading the recorded replication: %v", err)
	}
}

// testGrants has released locks in a partition each, and in one shared partition.
func (s aged) testGrants() {
	s.repeat(deadRows, "UPDATE app.tenure_ownership SET fence = 5 WHERE bucket = ?", numbered("lock-"))
	s.repeat(deadRows, "DELETE FROM app.tenure_ownership WHERE bucket = ? AND resource = ?", func(i int) []any { return slices.Repeat(numbered("lock-")(i), 2) })
	s.testReleasedLock(s.db, s.cfg)

	shared := s.cfg
	shared.Keyspace = "shared"
	shared.Buckets = 1
	db := s.open(shared)
	s.repeat(deadRows, "INSERT INTO shared.tenure_ownership (bucket, resource, fence, held, session, attempt, owner) VALUES ('bucket-0-of-1', ?, 5, 0, ?, ?, '')",
		func(i int) []any { return append(numbered("lock-")(i), gocql.UUID{}, gocql.UUID{}) })
	s.testReleasedLock(db, shared)
}

func (s aged) testReleasedLock(db *cassandra.Client, cfg cassandra.Config) {
	tenure, err := db.Acquire(s.Context(), "lock-7")
	testutil.Must(s, err)
	o := s.observer(cfg)
	if h, err := o.Holder(s.Context(), "lock-7"); err != nil || h.Token != tenure.Token() || h.Token <= 5 {
		s.Errorf("Holder: %+v, %v", h, err)
	}
	if held := collect(s, "holders", o.List(s.Context(), "lock-")); len(held) != 1 || held[0].Resource != "lock-7" {
		s.Errorf("List: %+v", held)
	}
	testutil.Must(s, tenure.Release(s.Context()))
}

// testHints has the expired hints of many resources, and those of many processes in one queue and one shard set.
func (s aged) testHints() {
	s.repeat(deadRows, "UPDATE app.tenure_hints USING TTL 1 SET value = 'x' WHERE scope = ? AND name = '0'", numbered("queue/lock-"))
	for _, scope := range []string{"queue/busy", "members/set"} {
		s.repeat(deadRows, "UPDATE app.tenure_hints USING TTL 1 SET value = 'x' WHERE scope = '"+scope+"' AND name = ?", numbered("process-"))
	}
	s.awaitExpiry()
	s.run("queue", aged.testQueue)
	s.run("shard set", aged.testShardSet)
}

// background runs f until the test ends.
func (s aged) background(f func(context.Context) error) {
	var running sync.WaitGroup
	running.Go(func() {
		if err := f(s.Context()); err != nil && s.Context().Err() == nil {
			s.Error(err)
		}
	})
	s.Cleanup(running.Wait)
}

func (s aged) testQueue() {
	tenure, err := s.db.Acquire(s.Context(), "busy")
	testutil.Must(s, err)
	rival := s.open(s.cfg)
	var acquired atomic.Bool
	s.background(func(ctx context.Context) error {
		next, err := rival.Acquire(ctx, "busy")
		if err != nil {
			return err
		}
		defer acquired.Store(true)
		return next.Release(ctx)
	})
	o := s.observer(s.cfg)
	testutil.Until(s, time.Minute, "the rival is listed as a waiter", func() bool {
		waiters, _ := o.Waiters(s.Context(), "busy")
		return len(waiters) == 1
	})
	testutil.Must(s, tenure.Release(s.Context()))
	testutil.Until(s, time.Minute, "the rival has had the lock", acquired.Load)
}

func (s aged) testShardSet() {
	backend, err := cassandra.Shards(s.Context(), s.db.Session(), s.cfg)
	testutil.Must(s, err)
	var running [2]atomic.Int32
	for i := range running {
		member, err := shard.Join(s.Context(), backend, shard.Config{Name: "set", Size: 4}, func(ctx context.Context, _ int, _ *ownership.Tenure) error {
			running[i].Add(1)
			defer running[i].Add(-1)
			<-ctx.Done()
			return nil
		})
		testutil.Must(s, err)
		defer member.Close(s.Context())
	}
	testutil.Until(s, time.Minute, "the shards are balanced", func() bool { return running[0].Load() == 2 && running[1].Load() == 2 })
	if names, err := shard.Sets(s.Context(), backend); !slices.Equal(names, []string{"set"}) {
		s.Errorf("Sets: %v, %v", names, err)
	}
}

// testJobs has the rows of jobs that an operator has deleted. Tenure itself deletes none.
func (s aged) testJobs() {
	s.repeat(deadRows, "DELETE FROM app.tenure_jobs WHERE name = ?", numbered("job-"))
	var runs atomic.Int32
	job := schedule.Job{Name: "job-7", Schedule: schedule.Every(time.Second), Run: func(context.Context, *ownership.Tenure, time.Time) error {
		runs.Add(1)
		return nil
	}}
	s.background(func(ctx context.Context) error { return schedule.Run(ctx, s.db, job) })
	testutil.Until(s, time.Minute, "the job runs", func() bool { return runs.Load() > 0 })
	testutil.Must(s, schedule.Pause(s.Context(), s.db, job.Name))
	if entries, err := jobstore.EntriesOf(s.Context(), s.observer(s.cfg)); len(entries) != 1 {
		s.Errorf("JobEntries: %v, %v", entries, err)
	}
}

// testCommand runs the tenure command on the tables that the other tests have aged.
func (s aged) testCommand() {
	testutil.FullOnly(s)
	binary := child.WorkTree.Tenure(s)
	tenure, err := s.db.Acquire(s.Context(), "lock-8")
	testutil.Must(s, err)
	defer tenure.Release(s.Context())
	for _, c := range []struct{ args, want string }{
		{"list", "lock-8"},
		{"holder lock-8", "service"},
		{"members", "live-99"},
		{"status shards set", "unowned"},
		{"status journal", "old"},
		{"status jobs", "job-7"},
		{"job resume job-7", ""},
		{"job forget job-7", ""},
		{"run lock-9 -- echo locked", "locked"},
		{"revoke lock-8 --force --yes", ""},
		{"schema apply", "ready"},
		{"doctor", ""},
	} {
		cmd := exec.CommandContext(s.Context(), binary, strings.Fields(c.args)...)
		cmd.Env = append(cmd.Environ(), "TENURE_CASSANDRA="+s.servers.Addresses()[0], "TENURE_KEYSPACE=app", "TENURE_ALLOW_SINGLE_REPLICA=true", "TENURE_TIMEOUT=5m",
			"TENURE_CASSANDRA_USER=service", "TENURE_CASSANDRA_PASSWORD=service")
		began := time.Now()
		out, err := cmd.CombinedOutput()
		s.Logf("tenure %s took %v", c.args, time.Since(began))
		if err != nil || !strings.Contains(string(out), c.want) {
			s.Errorf("tenure %s: %v; want %q in:\n%.2000s", c.args, err, c.want, out)
		}
	}
}
