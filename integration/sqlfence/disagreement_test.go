//go:build linux

package sqlfence_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/internal/base/access"
	"github.com/tenure-go/tenure/internal/records/sinkctl"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/sqlfence"
	"github.com/tenure-go/tenure/sqlfence/sqlsink"
)

// backUp copies the tables of a sink. restore replaces them in one transaction.
func (d *database) backUp() (restore func()) {
	tables := []string{"tenure_fence", "tenure_operation", "effects"}
	for _, table := range tables {
		d.run(fmt.Sprintf("CREATE TABLE backup_%s AS SELECT * FROM %[1]s", table))
	}
	try := func() error {
		tx, err := d.db.Begin()
		if err != nil {
			return err
		}
		defer tx.Rollback()
		for _, table := range tables {
			_, deleteErr := tx.Exec("DELETE FROM " + table)
			_, insertErr := tx.Exec(fmt.Sprintf("INSERT INTO %s SELECT * FROM backup_%[1]s", table))
			if err := errors.Join(deleteErr, insertErr); err != nil {
				return err
			}
		}
		return tx.Commit()
	}
	return func() { testutil.Await(d.TB, patience, try) }
}

func (p *pipeline) wantExactRows() {
	p.Helper()
	if repeats := p.awaitStored(p.sent); repeats != 0 {
		p.Errorf("%d records were repeated", repeats)
	}
}

// claimsLog returns what the tenure command reads and writes.
func (p *pipeline) claimsLog() sinkctl.Log { return p.claimsLogOf(p.spec.config().Kafka) }

func (p *pipeline) claimsLogOf(group kafka.Config) sinkctl.Log {
	observer, err := kafka.NewObserver(p.Context(), group, p.spec.config().Client...)
	testutil.Must(p.TB, err)
	p.Cleanup(func() { _ = observer.Close(context.Background()) })
	return access.Of(observer).SinkControl()
}

func (p *pipeline) awaitStatus(log sinkctl.Log, partition int, state sinkctl.State) (name string, status *sinkctl.Status) {
	p.Helper()
	name = fmt.Sprint(p.spec.Topic, "/", partition)
	testutil.Until(p.TB, patience, name+" is "+string(state), func() bool {
		status = sinkctl.StatusOf(log, name)
		return status != nil && status.State == state
	})
	return name, status
}

func TestSinkBlocksPartitionsThatTheBackupLacks(t *testing.T) {
	t.Parallel()
	onEach(t, all, func(t *testing.T, d *database) {
		p := newPipeline(d, 2)
		consume := func() {
			s := p.runSink(sqlsink.Config{}, insert)
			p.wantExactRows()
			s.stop()
		}
		p.send(50)
		consume()
		restore := d.backUp()
		_, err := p.admin.UpdatePartitions(t.Context(), 4, p.spec.Topic)
		testutil.Must(t, err)
		testutil.Until(t, patience, "the added partitions have records", func() bool {
			p.send(10)
			ends, _ := p.admin.ListEndOffsets(t.Context(), p.spec.Topic)
			return ends[p.spec.Topic][2].Offset > 0 && ends[p.spec.Topic][3].Offset > 0
		})
		consume()
		restore()

		s := p.runSink(sqlsink.Config{Accept: func(sqlsink.Change) bool { return true }}, insert)
		log := p.claimsLog()
		for _, added := range []int{2, 3} {
			name, status := p.awaitStatus(log, added, sinkctl.Blocked)
			seek := sinkctl.NewRequest(sinkctl.Seek, name, "operator")
			seek.From = *status.Position
			seek.Change = status.Change
			seek.TopicID = status.Position.TopicID
			seek.ToStart = true
			testutil.Must(t, sinkctl.Put(t.Context(), log, seek))
		}
		p.wantExactRows()
		p.awaitReports(s, "after a sink had committed", 1)
	})
}

func TestSinkNoticesARestoreOnQuietPartitions(t *testing.T) {
	t.Parallel()
	onEachSinkDriver(t, func(t *testing.T, d *database) {
		p := newPipeline(d, 4)
		s := p.runSink(sqlsink.Config{}, insert)
		p.send(40)
		p.wantExactRows()
		restore := d.backUp()
		p.send(40)
		p.wantExactRows()
		restore()
		p.wantExactRows() // No record arrives.
		p.awaitReports(s, "after a sink had committed", 4)
		p.send(1)
		p.wantExactRows()
		restore()
		p.send(1)
		p.wantExactRows()
	})
}

// The former primary keeps its connections, and still has the commits that the new one lacks.
func TestSinkNoticesAnAsynchronousFailover(t *testing.T) {
	cluster.FullOnly(t)
	t.Parallel()
	servers := newPair(t, sqlfence.PostgreSQL)
	servers.run("ALTER SYSTEM RESET synchronous_standby_names", "SELECT pg_reload_conf()")
	either, err := sql.Open("pgx", fmt.Sprintf("postgres://root@%s,%s/%s?sslmode=disable&target_session_attrs=read-write",
		servers.Address, servers.replica.Address, servers.location.Name))
	testutil.Must(t, err)
	t.Cleanup(func() { either.Close() })
	p := newPipeline(&database{TB: t, location: servers.location, db: either}, 4)
	s := p.runSink(sqlsink.Config{}, insert)
	p.database = servers.replica
	p.send(40)
	p.wantExactRows()

	sender := int(servers.number("SELECT pid FROM pg_stat_replication"))
	testutil.Must(t, syscall.Kill(sender, syscall.SIGSTOP))
	defer syscall.Kill(sender, syscall.SIGCONT)
	p.database = servers.database
	p.send(40)
	p.wantExactRows()
	servers.run("ALTER SYSTEM SET default_transaction_read_only = on", "SELECT pg_reload_conf()")
	servers.replica.run("SELECT pg_promote()")
	p.database = servers.replica
	p.wantExactRows()
	p.awaitReports(s, "after a sink had committed", 4)
}

func TestSinksWithTwoDatabasesReportTheirSharedGroup(t *testing.T) {
	cluster.FullOnly(t)
	t.Parallel()
	production := newPipeline(newDatabase(t, sqlfence.PostgreSQL), 5)
	staging := *production
	staging.database = newDatabase(t, sqlfence.PostgreSQL)
	sinks := []*runningSink{production.runSink(sqlsink.Config{}, insert), staging.runSink(sqlsink.Config{}, insert)}
	testutil.Until(t, patience, "both have partitions", func() bool {
		groups, _ := production.admin.DescribeGroups(t.Context(), production.spec.Topic)
		group := groups[production.spec.Topic]
		return group.State == "Stable" && len(group.Members) == 2 && len(group.AssignedPartitions()[production.spec.Topic]) == 5
	})
	log := production.claimsLog() // The sinks have created its topic by now.
	production.send(100)
	for _, s := range sinks {
		production.awaitReports(s, "keeps recurring", 1)
	}
	testutil.Until(t, patience, "the status shows it", func() bool {
		for partition := range 5 {
			if sinkctl.DisagreementOf(log, fmt.Sprint(production.spec.Topic, "/", partition)).IsRecurring() {
				return true
			}
		}
		return false
	})
	const rows = "SELECT count(*) FROM effects"
	if stored := production.number(rows) + staging.number(rows); stored != 100 {
		t.Errorf("the two databases have %d rows, want 100, because a warning blocks nothing", stored)
	}
}

func TestSinkBlocksBesideAnotherGroupUntilAnOperatorDecides(t *testing.T) {
	t.Parallel()
	onEachSinkDriver(t, func(t *testing.T, d *database) {
		p := newPipeline(d, 2)
		p.send(50)
		old := p.runSink(sqlsink.Config{}, insert)
		p.wantExactRows()
		old.stop()
		if n := old.count("another group"); n != 0 {
			t.Errorf("the first sink has %d reports of another group", n)
		}

		// start takes "" for a second sink.
		start := func(suffix, former string) {
			group := p.spec.config().Kafka
			group.Group += suffix
			testutil.Must(t, kafka.CreateClaimsTopic(t.Context(), group, kgo.SeedBrokers(p.spec.Brokers...)))
			before := p.number("SELECT count(*) FROM effects")
			p.runSink(sqlsink.Config{Kafka: group}, insert)
			log := p.claimsLogOf(group)
			p.awaitStatus(log, 1, sinkctl.Blocked)
			name, status := p.awaitStatus(log, 0, sinkctl.Blocked)
			if rows := p.number("SELECT count(*) FROM effects"); rows != before {
				t.Fatalf("the blocked sink has written %d rows", rows-before)
			}
			accept := sinkctl.NewRequest(sinkctl.Accept, name, "operator")
			accept.From = *status.Position
			accept.Change = status.Change
			accept.TopicID = status.Position.TopicID
			accept.Former = former
			testutil.Must(t, sinkctl.Put(t.Context(), log, accept))
		}
		p.send(50)
		start("-renamed", p.spec.Topic)
		p.wantExactRows()
		start("-second", "")
		p.awaitNumber("SELECT count(*) FROM effects", 200)
	})
}

// lib/pq ignores the context while the server does not answer.
func TestSinkStopsDuringAnAuditOfAFrozenServer(t *testing.T) {
	cluster.FullOnly(t)
	t.Parallel()
	d := newDatabase(t, sqlfence.PostgreSQL).with(t, func(l *location) { l.Driver = "postgres" })
	d.db.SetConnMaxIdleTime(0)
	d.db.SetMaxOpenConns(1)
	p := newPipeline(d, 1)
	const drain = 3 * time.Second
	s := p.runSink(sqlsink.Config{Kafka: kafka.Config{Timing: ownership.Timing{TTL: 10 * time.Second, Drain: drain}}}, insert)
	p.send(1)
	p.wantExactRows()
	backend := int(d.number("SELECT pg_backend_pid()"))
	testutil.Must(t, syscall.Kill(backend, syscall.SIGSTOP))
	defer syscall.Kill(backend, syscall.SIGCONT)
	testutil.Until(t, patience, "an audit waits for the server", func() bool { return d.db.Stats().InUse > 0 })
	stopped := make(chan struct{})
	go func() {
		defer close(stopped)
		s.stop()
	}()
	select {
	case <-stopped:
	case <-time.After(5 * drain):
		t.Error("Run has not returned")
	}
}
