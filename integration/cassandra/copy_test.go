package cassandra_test

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/internal/drivers/cqlname"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
	"github.com/tenure-go/tenure/ownership/shard"
)

var copiedTables = []string{
	cqlname.MetaTable, cqlname.SessionTable, cqlname.OwnershipTable, cqlname.ShardTable, cqlname.HintTable, cqlname.JobTable,
	cqlname.JournalTable, "ledger", "plain",
}

// createLedger creates a table with a fence, and one for the journal.
func (r *replica) createLedger(t *testing.T) {
	keyspace := r.cfg.Keyspace
	testutil.Must(t, r.ChangeSchema(t.Context(), cassandra.CreateJournalTable(keyspace),
		"CREATE TABLE "+keyspace+".plain (id text, item text, amount int, PRIMARY KEY (id, item))",
		"CREATE TABLE "+keyspace+".ledger (id text, item text, amount int, fence bigint STATIC, fence_seq bigint STATIC, fence_batch uuid STATIC, PRIMARY KEY (id, item))"))
}

// writeLedger sets one amount through the fence, and reads it back.
func (r *replica) writeLedger(t *testing.T, tenure *ownership.Tenure, amount int) {
	t.Helper()
	f, err := r.Fence(t.Context(), "ledger")
	testutil.Must(t, err)
	w, err := f.TakeOver(t.Context(), tenure, tenure.Resource())
	testutil.Must(t, err)
	r.setAmount(t, w.Write, "ledger", tenure.Resource(), amount)
}

// writeJournal sets one amount through the journal, and reads it back.
func (r *replica) writeJournal(t *testing.T, tenure *ownership.Tenure, amount int) {
	t.Helper()
	j, err := r.Journal(t.Context(), "plain")
	testutil.Must(t, err)
	w, err := j.TakeOver(t.Context(), tenure, tenure.Resource())
	testutil.Must(t, err)
	r.setAmount(t, w.Write, "plain", tenure.Resource(), amount)
}

func (r *replica) setAmount(t *testing.T, write func(context.Context, ...cassandra.Statement) (fence.Verdict, error), table, id string, amount int) {
	t.Helper()
	table = r.cfg.Keyspace + "." + table
	_, err := write(t.Context(), cassandra.CQL("UPDATE "+table+" SET amount = ? WHERE id = ? AND item = 'sum'", amount, id))
	testutil.Must(t, err)
	var got int
	if err := r.Session().Query("SELECT amount FROM "+table+" WHERE id = ? AND item = 'sum'", id).Scan(&got); err != nil || got != amount {
		t.Errorf("%s has %d for %s, want %d: %v", table, got, id, amount, err)
	}
}

// A keyspace is copied while its processes run, and the copy gets new ones.
func TestCopiedKeyspace(t *testing.T) {
	cluster.FullOnly(t)
	source := newSite(t, func(*cassandra.Config) {})
	rows := map[string][]string{}
	if !t.Run("export", func(t *testing.T) { exportBusyKeyspace(t, source, rows) }) {
		return
	}
	copiedAt := ownership.Token(time.Now().UnixMicro())
	target := newSite(t, func(*cassandra.Config) {})
	target.replica(t, "setup").createLedger(t)
	for table, rows := range rows {
		target.load(t, table, rows)
	}
	// The source had more replicas in another data centre.
	target.exec(t, "UPDATE "+target.table(cqlname.SessionTable)+` SET owner = '{"format":1,"replicas":{"production":5}}' WHERE id IN `+
		"(00000000-0000-0000-0000-000000000001, 00000000-0000-0000-0000-000000000002, 00000000-0000-0000-0000-000000000003)")

	report, err := cassandra.Check(t.Context(), target.session, target.cfg)
	if err = errors.Join(err, report.Err()); err != nil || !strings.Contains(report.String(), "sessions without a TTL") {
		t.Errorf("Check: %v\n%v", err, report)
	}

	began := time.Now()
	staging := target.replica(t, "staging")
	if waiters, err := staging.Waiters(t.Context(), "held"); len(waiters) > 0 || err != nil {
		t.Errorf("waiters of the source: %v, %v", waiters, err)
	}
	var shards, job work
	var failedJobRan atomic.Bool
	member := staging.join(t, "set", 4, &shards)
	staging.schedule(t, "running", job.run)
	staging.schedule(t, "failed", func(context.Context, *ownership.Tenure) error {
		failedJobRan.Store(true)
		return nil
	})

	held := staging.acquire(t, "held")
	waited := time.Since(began)
	if waited < target.cfg.Timing.TTL || held.Token() < copiedAt {
		t.Errorf("token %d after %v, want a new one after the TTL", held.Token(), waited)
	}
	shards.await(t, 4)
	job.await(t, 1)
	testutil.Until(t, sitePatience, "the failed job runs", failedJobRan.Load)
	testutil.Figure(t, "with a TTL of %v, a copy's lock had an owner after %v, and its shards and jobs after %v", target.cfg.Timing.TTL, waited, time.Since(began))
	if members := member.Members(); len(members) != 1 {
		t.Errorf("members: %v", members)
	}
	if !strings.Contains(staging.log(), "cannot expire") {
		t.Errorf("the log is silent:\n%s", staging.log())
	}

	released := staging.acquire(t, "released")
	if released.Token() < copiedAt {
		t.Errorf("the released lock has token %d, want a new one", released.Token())
	}
	for _, tenure := range []*ownership.Tenure{held, released} {
		staging.writeLedger(t, tenure, 2)
		staging.writeJournal(t, tenure, 2)
	}
	router, err := shard.NewRouter(t.Context(), staging.shards(t), "set")
	testutil.Must(t, err)
	testutil.Must(t, router.Close(t.Context()))
}

// exportBusyKeyspace exports a held lock with a waiter, a released lock, a shard set, a running and a failed job, fences and journals.
func exportBusyKeyspace(t *testing.T, source site, rows map[string][]string) {
	production := source.replica(t, "production")
	production.createLedger(t)
	var shards, job work
	production.join(t, "set", 4, &shards)
	production.schedule(t, "running", job.run)
	production.schedule(t, "failed", func(context.Context, *ownership.Tenure) error { return errors.New(`no file "a"`) })

	for range 3 {
		released := production.acquire(t, "released")
		production.writeLedger(t, released, 1)
		production.writeJournal(t, released, 1)
		testutil.Must(t, released.Release(t.Context()))
	}
	held := production.acquire(t, "held")
	production.writeLedger(t, held, 1)
	production.writeJournal(t, held, 1)

	standby := source.replica(t, "standby")
	go standby.Acquire(t.Context(), "held") // Close waits for it.
	testutil.Until(t, sitePatience, "the standby waits", func() bool {
		waiters, _ := production.Waiters(t.Context(), "held")
		return len(waiters) == 1
	})
	shards.await(t, 4)
	job.await(t, 1)
	testutil.Until(t, sitePatience, "a job has failed", func() bool { return strings.Contains(production.log(), "no file") })
	testutil.Until(t, sitePatience, "the failure is stored", func() bool {
		return strings.Contains(strings.Join(source.export(t, cqlname.JobTable), ""), "no file")
	})
	for _, table := range copiedTables {
		rows[table] = source.export(t, table)
	}
}
