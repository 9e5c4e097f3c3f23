package cassandra_test

import (
	"errors"
	"fmt"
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

// auditSlack covers the requests of an audit on a busy machine.
const auditSlack = 3 * time.Second

// awaitRefused fails unless the tenure is lost within limit, and returns how long that took.
func awaitRefused(t *testing.T, tenure *ownership.Tenure, limit time.Duration) time.Duration {
	t.Helper()
	began := time.Now()
	testutil.Until(t, sitePatience, "the tenure has ended", func() bool { return tenure.State().Terminal() })
	took := time.Since(began)
	if took > limit || !errors.Is(tenure.Err(), ownership.ErrRefused) {
		t.Errorf("the tenure ended after %v with %v, want ErrRefused within %v", took, tenure.Err(), limit)
	}
	return took
}

// After the truncation, only the audit or a fence tells the first owner of the second.
func TestTruncatedLock(t *testing.T) {
	testutil.FullOnly(t)
	const auditEvery = 7 * time.Second
	s := newSite(t, func(c *cassandra.Config) {
		c.AuditEvery = auditEvery
		c.Timing.TTL = time.Minute
	})
	first, second := s.replica(t, "first"), s.replica(t, "second")
	old := first.acquire(t, "lock")
	s.exec(t, "TRUNCATE "+s.table(cqlname.OwnershipTable))
	next := second.acquire(t, "lock")
	overlap := awaitRefused(t, old, auditEvery+auditSlack)
	testutil.Figure(t, "with AuditEvery = %v, a truncated lock had two owners for %v", auditEvery, overlap)

	testutil.Must(t, old.Release(t.Context()))
	holder, err := first.Holder(t.Context(), "lock")
	if err != nil || holder.Owner != second.Owner() || next.Token() <= old.Token() || next.State() != ownership.Held {
		t.Errorf("the holder is %+v (%v), and its tenure is %v with token %d", holder, err, next.State(), next.Token())
	}
}

func TestJournalKeepsOneWriterOfATruncatedLock(t *testing.T) {
	cluster.FullOnly(t)
	s := newSite(t, func(c *cassandra.Config) { c.Timing.TTL = time.Minute })
	first, second := s.replica(t, "first"), s.replica(t, "second")
	first.createLedger(t)
	journal, err := first.Journal(t.Context(), "plain")
	testutil.Must(t, err)
	old, err := journal.TakeOver(t.Context(), first.acquire(t, "lock"), "lock")
	testutil.Must(t, err)
	s.exec(t, "TRUNCATE "+s.table(cqlname.OwnershipTable))
	second.writeJournal(t, second.acquire(t, "lock"), 2)
	verdict, err := old.Write(t.Context(), cassandra.CQL("UPDATE "+s.table("plain")+" SET amount = 1 WHERE id = 'lock' AND item = 'sum'"))
	if verdict != fence.Stale {
		t.Errorf("the first owner's write: %v, %v", verdict, err)
	}
}

// Processes with other settings use other rows, so no audit of a row would show the second owner.
func TestSettingsReplacedAfterATruncation(t *testing.T) {
	cluster.FullOnly(t)
	const auditEvery = time.Second
	s := newSite(t, func(c *cassandra.Config) { c.AuditEvery = auditEvery })
	first := s.replica(t, "first")

	t.Run("size of a set", func(t *testing.T) {
		var old, next work
		first.join(t, "set", 40, &old)
		old.await(t, 40)
		s.exec(t, "UPDATE "+s.table(cqlname.ShardTable)+" SET owner = 'shard set, format 1, size 4' WHERE bucket = 'set' AND resource = 'set' IF EXISTS")
		s.replica(t, "second").join(t, "set", 4, &next)
		old.await(t, 0)
		next.await(t, 4)
	})
	t.Run("buckets", func(t *testing.T) {
		old := first.acquire(t, "lock")
		s.exec(t, "TRUNCATE "+s.table(cqlname.MetaTable))
		other := s
		other.cfg.Buckets = 4
		other.replica(t, "second").acquire(t, "lock")
		awaitRefused(t, old, auditEvery+auditSlack)
		_, err := first.TryAcquire(t.Context(), "another lock")
		contains(t, err, "tenure_meta has changed", "Buckets")
	})
}

// Two replicas share a lock, a shard set and a job while one table after the other is damaged.
func TestAccidents(t *testing.T) {
	truncate := func(t *testing.T, s site, table string, _ []string) { s.exec(t, "TRUNCATE "+s.table(table)) }
	t.Run("truncate", func(t *testing.T) {
		testutil.Soak(t)
		surviveAccidents(t, truncate)
	})
	t.Run("drop", func(t *testing.T) {
		testutil.Soak(t)
		surviveAccidents(t, func(t *testing.T, s site, table string, _ []string) {
			s.exec(t, "DROP TABLE "+s.table(table))
			testutil.Must(t, cassandra.CreateSchema(t.Context(), s.session, s.cfg))
		})
	})
	t.Run("restore", func(t *testing.T) {
		testutil.Soak(t)
		surviveAccidents(t, func(t *testing.T, s site, table string, backup []string) {
			truncate(t, s, table, nil)
			s.load(t, table, backup)
		})
	})
}

func surviveAccidents(t *testing.T, accident func(t *testing.T, s site, table string, backup []string)) {
	const auditEvery = 2 * time.Second
	s := newSite(t, func(c *cassandra.Config) { c.AuditEvery = auditEvery })
	for _, table := range []string{
		cqlname.OwnershipTable, cqlname.ShardTable, cqlname.SessionTable, cqlname.JobTable, cqlname.MetaTable, cqlname.HintTable,
	} {
		t.Run(table, func(t *testing.T) {
			f := &fleet{name: fresh("fleet")}
			f.add(t, s.replica(t, "first"))
			f.work.await(t, fleetResources)
			backup := s.export(t, table)
			second := s.replica(t, "second")
			f.add(t, second)
			f.handOver(t, second)

			accident(t, s, table, backup)
			bound := auditEvery + auditSlack
			overlap := f.work.lastOverlap(bound + s.cfg.Timing.TTL)
			testutil.Figure(t, "the last overlap ended %v after the accident", overlap)
			if overlap > bound {
				t.Errorf("a resource had two owners %v after the accident, want at most %v", overlap, bound)
			}
			f.work.await(t, fleetResources)
			testutil.Must(t, cassandra.CreateSchema(t.Context(), s.session, s.cfg)) // No process starts without the meta row.
			router, err := shard.NewRouter(t.Context(), second.shards(t), f.name)
			testutil.Must(t, err)
			testutil.Must(t, router.Close(t.Context()))
		})
	}
}

// fleet is replicas that each ask for a lock, four shards and a job.
type fleet struct {
	name string
	work work
}

const fleetResources = 6

func (f *fleet) add(t *testing.T, r *replica) {
	r.join(t, f.name, 4, &f.work)
	r.schedule(t, f.name+"-job", f.work.run)
	supervise(t, func() error { return ownership.Run(t.Context(), r.Client, f.name+"-lock", f.work.run) })
}

// handOver waits until a replica has the lock and half of the shards.
func (f *fleet) handOver(t *testing.T, to *replica) {
	testutil.Must(t, to.Revoke(t.Context(), f.name+"-lock"))
	testutil.Await(t, sitePatience, func() error {
		n := 0
		for _, tenure := range f.work.running() {
			if tenure.Owner().Name == to.cfg.Owner {
				n++
			}
		}
		if n != 3 {
			return fmt.Errorf("%s has %d resources", to.cfg.Owner, n)
		}
		return nil
	})
}

// lastOverlap watches for a while, and returns when a resource last ran twice.
func (w *work) lastOverlap(watch time.Duration) (last time.Duration) {
	for began := time.Now(); time.Since(began) < watch; time.Sleep(10 * time.Millisecond) {
		seen := map[string]bool{}
		for _, tenure := range w.running() {
			if seen[tenure.Resource()] {
				last = time.Since(began)
			}
			seen[tenure.Resource()] = true
		}
	}
	return last
}
