//go:build linux

package schedule_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/internal/drivers/cqlname"
	"github.com/tenure-go/tenure/internal/scheduling/jobstore"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/schedule"
)

// A keyspace without the table for jobs gets it while its owners run. Then the table is dropped and created
// again under running jobs.
func TestJobTable(t *testing.T) {
	t.Parallel()
	b := onCassandra(t)
	b.Keyspace = unique("jobs")
	db := b.session(t)
	createSchema := func() {
		testutil.Must(t, cassandra.CreateSchema(bounded(t), db, b.cassandraConfig()))
	}
	admin := b.schemaSession(t)
	dropTable := func() {
		testutil.Must(t, admin.Query("DROP TABLE IF EXISTS "+b.Keyspace+"."+cqlname.JobTable).WithContext(bounded(t)).Exec())
	}
	createSchema()
	dropTable()
	replicas := []*replica{b.replica(t), b.replica(t)}
	held, err := replicas[0].own.Acquire(bounded(t), "lock")
	testutil.Must(t, err)
	defer held.Release(t.Context())

	const name = "job"
	ticks := schedule.Every(time.Second)
	l := newLedger(t)
	start := time.Now()
	err = schedule.Run(bounded(t), replicas[0].own, l.job(name, ticks))
	took := time.Since(start)
	testutil.Figure(t, "without the table, Run returns after %v: %v", took.Round(100*time.Millisecond), err)
	if !isMissingTable(err) || took > 30*time.Second {
		t.Fatal("want a quick ErrInvalid that names the table and CreateSchema")
	}

	createSchema()
	for _, r := range replicas {
		r.run(l, ticks, name)
	}
	l.awaitTicks(2, name)
	ran := l.ticks(name)
	earlier := make([]int, len(replicas))
	for i, r := range replicas {
		r.awaitSeen(name, ran[len(ran)-1])
		earlier[i] = len(r.reported())
	}

	dropTable()
	for i, r := range replicas {
		testutil.Await(t, patience, func() error {
			if reported := r.reported()[earlier[i]:]; !slices.ContainsFunc(reported, isMissingTable) {
				return fmt.Errorf("a replica reports %v, want the missing table", reported)
			}
			return nil
		})
	}
	time.Sleep(3 * time.Second) // A new job would give up in this time.
	createSchema()
	l.awaitTicks(2, name)
	l.wantNoRepeat(name)
	for _, r := range replicas {
		r.wantNotMissed(ran)
	}
	testutil.Await(t, patience, func() error { return held.Ensure(0) })
}

func isMissingTable(err error) bool {
	return errors.Is(err, ownership.ErrInvalid) && strings.Contains(err.Error(), cqlname.JobTable) && strings.Contains(err.Error(), "run CreateSchema")
}

// Each node coordinates the records of some of the jobs. The test freezes a shared node, so it is not parallel.
func TestFrozenNode(t *testing.T) {
	cluster.FullOnly(t)
	servers := cluster.Cassandra{}.ForTest(t)
	if !servers.CanFault() {
		t.Skip("not applicable: servers from the environment cannot be frozen")
	}
	b := onCassandra(t)
	names := uniqueNames(12)
	l := newLedger(t)
	for range 2 {
		b.replica(t).run(l, schedule.Every(2*time.Second), names...)
	}
	l.awaitTicks(1, names...)

	testutil.Must(t, servers.Node(0).Freeze())
	defer func() { testutil.Must(t, servers.Heal(bounded(t))) }()
	frozen := time.Now()
	l.awaitTicks(1, names...)
	testutil.Figure(t, "every job has run a new tick %v after the freeze", time.Since(frozen).Round(100*time.Millisecond))
	l.awaitTicks(5, names...)
	l.wantNoRepeat(names...)
}

// A process whose clock is a year ahead neither creates a job nor starts a tick.
func TestClockAhead(t *testing.T) {
	t.Parallel()
	r := onCassandra(t).replica(t)
	name := unique("job")
	ticks := schedule.Every(time.Second)
	yearAhead := func() time.Time { return time.Now().AddDate(1, 0, 0) }
	ahead := r.client(name, ticks, yearAhead)
	awaitErrClock := func(step func() error) {
		t.Helper()
		testutil.Await(t, patience, func() error { // A request can time out first.
			err := step()
			if err == nil {
				t.Fatal("the wrong clock was not refused")
			}
			if errors.Is(err, schedule.ErrClock) {
				return nil
			}
			return err
		})
	}
	awaitErrClock(func() error { return ahead.Register(t.Context()) })
	r.wantEntry(name, jobstore.Entry{})

	r.create(time.Now(), ticks, name)
	created, err := r.store.LoadJob(bounded(t), name)
	testutil.Must(t, err)
	held, err := r.own.Acquire(bounded(t), name)
	testutil.Must(t, err)
	awaitErrClock(func() error {
		run, started, err := ahead.Begin(t.Context(), held, ahead.Plan)
		if started {
			t.Errorf("the process started tick %v", run.Tick)
		}
		return err
	})
	testutil.Must(t, held.Release(bounded(t)))
	r.wantEntry(name, created)

	l := newLedger(t)
	r.run(l, ticks, name)
	l.awaitTicks(1, name)
}
