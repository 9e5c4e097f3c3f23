//go:build linux

package sqlfence_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
	"github.com/tenure-go/tenure/ownership/fence/fencetest"
	"github.com/tenure-go/tenure/sqlfence"
)

// pair is a primary with a synchronous replica.
type pair struct {
	*database
	replica *database
	terms   *strings.Replacer // from MariaDB's keywords to the server's
}

func newPair(t *testing.T, dialect sqlfence.Dialect) *pair {
	p := &pair{database: newDatabaseOn(t, dialect, cluster.SQL.WithReplica), terms: strings.NewReplacer()}
	hosts := p.server.Addresses()
	p.replica = p.with(t, func(l *location) { l.Address = strings.Replace(l.Address, hosts[0], hosts[1], 1) })
	if dialect == sqlfence.PostgreSQL {
		p.run("CREATE USER service", "CREATE USER hasty", "ALTER USER hasty SET synchronous_commit = local",
			"GRANT ALL ON ALL TABLES IN SCHEMA public TO service, hasty")
		p.setStandbys(`FIRST 1 (other, "WalReceiver")`)
	} else {
		if p.number("SELECT VERSION() LIKE '%MariaDB%'") == 0 {
			p.terms = strings.NewReplacer("CHANGE master", "CHANGE REPLICATION SOURCE", "master", "source", "slave", "replica", ", master_use_gtid = no", "")
		}
		admin := p.replica.with(t, func(l *location) { l.Name = "" })
		admin.run(p.terms.Replace("SET GLOBAL rpl_semi_sync_slave_enabled = 1"),
			p.terms.Replace("CHANGE master TO master_host = '"+hosts[0]+"', master_user = 'root', master_use_gtid = no"))
		p.run(p.terms.Replace("SET GLOBAL rpl_semi_sync_master_timeout = 600000, GLOBAL rpl_semi_sync_master_enabled = 1"))
		admin.run(p.terms.Replace("START slave"))
	}
	testutil.Await(t, patience, func() error { return p.replica.db.QueryRow(total).Scan(new(int)) })
	return p
}

func (p *pair) setStandbys(names string) {
	p.run("ALTER SYSTEM SET synchronous_standby_names = '"+names+"'", "SELECT pg_reload_conf()")
	testutil.Until(p.TB, patience, "the standby", func() bool {
		return p.number("SELECT count(*) FROM pg_stat_replication WHERE sync_state <> 'async' AND current_setting('synchronous_standby_names') = '"+names+"'") == 1
	})
}

// cancelWaits cancels every commit that waits for the replica, as a watchdog for slow statements would. It gives lib/pq's
// sessions that much time first.
func (p *pair) cancelWaits(after time.Duration) (stop func()) {
	ctx, cancel := context.WithCancel(p.Context())
	var running sync.WaitGroup
	running.Go(func() {
		for ; ctx.Err() == nil; time.Sleep(50 * time.Millisecond) {
			if p.Dialect == sqlfence.PostgreSQL {
				_, _ = p.db.Exec("SELECT pg_cancel_backend(pid) FROM pg_stat_activity WHERE wait_event = 'SyncRep' "+
					"AND (application_name <> 'postgres' OR now() - query_start > $1)", after)
				continue
			}
			var ids string
			_ = p.db.QueryRow("SELECT group_concat(id SEPARATOR ' ') FROM information_schema.processlist WHERE state LIKE 'Waiting for semi-sync%'").Scan(&ids)
			for id := range strings.FieldsSeq(ids) {
				_, _ = p.db.Exec("KILL QUERY " + id)
			}
		}
	})
	return func() {
		cancel()
		running.Wait()
	}
}

// briefly bounds a call that must not succeed. It leaves time for a commit to time out and be read back.
func briefly(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), 3500*time.Millisecond)
	t.Cleanup(cancel)
	return ctx
}

var impatient = sqlfence.Config{Timeout: 2 * time.Second, Retention: time.Hour}

// client is one owner whose second write meets the replica's outage.
type client struct {
	*database
	name    string
	old, w  *sqlfence.Writer
	unknown error
}

// clients have written once, with each driver and role.
func (p *pair) clients(t *testing.T) (clients []*client) {
	pools := []*database{p.database}
	if p.Dialect == sqlfence.PostgreSQL {
		pools = append(pools, p.with(t, func(l *location) { l.Driver = "postgres" }), p.with(t, func(l *location) { l.User = "service" }),
			p.with(t, func(l *location) { l.User = "hasty" }), p.with(t, func(l *location) { l.Driver, l.User = "postgres", "service" }))
	}
	for _, d := range pools {
		c := &client{database: d, name: newName()}
		c.old = d.takeOver(impatient, c.name, 1)
		c.w = d.takeOver(impatient, c.name, 2)
		expect(t, fence.Accepted, "")(c.w.WriteCheckpoint(t.Context(), "1", c.insert))
		clients = append(clients, c)
	}
	return clients
}

func (c *client) insert(ctx context.Context, tx *sql.Tx) error {
	return c.exec("INSERT INTO effects (place) VALUES (?)", c.name)(ctx, tx)
}

func (c *client) writeUnknown(t *testing.T) {
	verdict, err := c.w.Do(briefly(t), "op", c.insert)
	expect(t, fence.Unknown, "")(verdict, err)
	c.unknown = err
}

func each(clients []*client, f func(*client)) {
	var running sync.WaitGroup
	for _, c := range clients {
		running.Go(func() { f(c) })
	}
	running.Wait()
}

// These cases start their own servers and use short timeouts, so they do not run beside the other tests.
func TestReplication(t *testing.T) {
	t.Run("Failover", testFailover)
	t.Run("CancelledWait", testCancelledWait)
	t.Run("FrozenStandby", testFrozenStandby)
	t.Run("SemiSyncFallback", testSemiSyncFallback)
	t.Run("WaitingSessions", testWaitingSessions)
}

func testFailover(t *testing.T) {
	t.Parallel()
	p := newPair(t, sqlfence.PostgreSQL)
	route := newProxy(t, p.Address)
	p.database = p.with(t, func(l *location) { l.Address = route.Addr().String() })
	clients := p.clients(t)
	p.disconnect()
	each(clients, func(c *client) {
		c.writeUnknown(t)
		expect(t, fence.NotApplied, "previous write")(c.w.WriteCheckpoint(briefly(t), "3", c.insert))
	})

	testutil.Must(t, p.server.Node(0).Kill())
	testutil.Await(t, patience, func() error { return p.server.Node(1).Restart(t.Context()) })
	testutil.Await(t, patience, func() error { return p.replica.db.QueryRow("SELECT pg_promote()").Scan(new(bool)) })
	route.server.Store(&p.replica.Address)
	p.replica.wantNumber("SELECT count(*) FROM effects", int64(len(clients)))
	each(clients, func(c *client) {
		expect(t, fence.NotApplied, "")(c.w.Settle(t.Context(), c.unknown))
		expect(t, fence.Accepted, "")(c.w.Do(t.Context(), "op", c.insert))
	})
}

// Every COMMIT reports success here, though the replica receives nothing.
func testCancelledWait(t *testing.T) {
	t.Parallel()
	for _, dialect := range servers {
		t.Run(string(dialect), func(t *testing.T) {
			t.Parallel()
			p := newPair(t, dialect)
			clients := p.clients(t)
			route := newProxy(t, p.Address)
			unlucky := p.with(t, func(l *location) { l.Address = route.Addr().String() }).takeOver(impatient, "unlucky", 1)
			lost := loseCommit(t, route, unlucky)
			resume := p.disconnect()
			stop := p.cancelWaits(0)
			var settling sync.WaitGroup
			settling.Go(func() { expect(t, fence.Unknown, "")(unlucky.Settle(briefly(t), lost)) })
			each(clients, func(c *client) { c.checkOutage(t) })
			settling.Wait()
			stop()
			resume()

			expect(t, fence.NotApplied, "")(unlucky.Settle(t.Context(), lost))
			for _, c := range clients {
				w := c.takeOver(impatient, c.name, 3)
				expect(t, fence.Accepted, "")(c.w.Settle(t.Context(), c.unknown))
				expect(t, fence.Duplicate, "")(w.Do(t.Context(), "op", c.insert))
			}
			testutil.Until(t, patience, "the rows", func() bool { return p.replica.number("SELECT count(*) FROM effects") == 2*int64(len(clients)) })
		})
	}
}

// checkOutage tries every way to a verdict on an unreplicated write.
func (c *client) checkOutage(t *testing.T) {
	c.writeUnknown(t)
	var running sync.WaitGroup
	running.Go(func() { expect(t, fence.NotApplied, "previous write")(c.w.Do(briefly(t), "op", c.insert)) })
	running.Go(func() {
		if verdict, err := c.old.Do(briefly(t), "op", c.insert); verdict != fence.NotApplied { // the row may still be locked
			wantStale(t, ownership.Unknown)(verdict, err)
		}
	})
	if _, err := c.fence(impatient).TakeOverAs(briefly(t), fence.Stamp{Token: 2}, c.name); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("a takeover with the same token returned %v", err)
	}
	running.Wait()
	expect(t, fence.Unknown, "")(c.w.Settle(briefly(t), c.unknown)) // finds the takeover's receipt
}

// loseCommit returns the error of a write whose commit never reached the server.
func loseCommit(t *testing.T, route *proxy, w *sqlfence.Writer) error {
	s := route.strike(1, 1, fencetest.LoseRequest)
	defer s.Release()
	ctx, cancel := context.WithCancel(t.Context())
	go func() {
		<-s.Hit
		cancel()
	}()
	verdict, err := w.Write(ctx, location{}.script())
	expect(t, fence.Unknown, "")(verdict, err)
	return err
}

func (p *pair) disconnect() (resume func()) {
	if p.Dialect == sqlfence.MySQL {
		p.replica.run(p.terms.Replace("STOP slave"))
		return func() { p.replica.run(p.terms.Replace("START slave")) }
	}
	testutil.Must(p.TB, p.server.Node(1).Kill())
	testutil.Until(p.TB, patience, "the standby's exit", func() bool { return p.number("SELECT count(*) FROM pg_stat_replication") == 0 })
	return func() {
		testutil.Await(p.TB, patience, func() error { return p.server.Heal(p.Context()) })
		testutil.Await(p.TB, patience, p.replica.db.Ping)
	}
}

// A frozen standby stays in pg_stat_replication.
func testFrozenStandby(t *testing.T) {
	t.Parallel()
	p := newPair(t, sqlfence.PostgreSQL)
	check := func(cancelAfter time.Duration, fault func() (heal func())) {
		clients := p.clients(t)
		heal := fault()
		stop := p.cancelWaits(cancelAfter)
		each(clients, func(c *client) { c.writeUnknown(t) })
		stop()
		heal()
		each(clients, func(c *client) { expect(t, fence.Accepted, "")(c.w.Settle(t.Context(), c.unknown)) })
	}
	freeze := func() func() {
		receiver := int(p.replica.number("SELECT pid FROM pg_stat_wal_receiver"))
		testutil.Must(t, syscall.Kill(receiver, syscall.SIGSTOP))
		return func() { testutil.Must(t, syscall.Kill(receiver, syscall.SIGCONT)) }
	}
	check(600*time.Millisecond, freeze)

	p.run("SELECT pg_create_physical_replication_slot('standby')")
	p.replica.run("ALTER SYSTEM SET primary_slot_name = 'standby'", "SELECT pg_reload_conf()")
	testutil.Until(t, patience, "the slot", func() bool { return p.number("SELECT count(restart_lsn) FROM pg_replication_slots") == 1 })
	check(0, freeze)

	check(0, func() func() { // one standby is not a quorum of two
		p.setStandbys("ANY 2 (*)")
		return func() { p.setStandbys("*") }
	})
}

func testSemiSyncFallback(t *testing.T) {
	t.Parallel()
	p := newPair(t, sqlfence.MySQL)
	c := p.clients(t)[0]
	resume := p.disconnect()
	const timeout = "SET GLOBAL rpl_semi_sync_master_timeout = "
	p.run(p.terms.Replace(fmt.Sprint(timeout, 100)))
	verdict, unknown := c.w.WriteCheckpoint(briefly(t), "2", c.insert)
	expect(t, fence.Unknown, "AllowUnreplicated")(verdict, unknown)
	if c.w.Checkpoint() != "1" {
		t.Errorf("the checkpoint is %q before it is replicated", c.w.Checkpoint())
	}
	expect(t, fence.Accepted, "")(p.takeOver(sqlfence.Config{AllowUnreplicated: true}, "b", 1).Write(t.Context(), c.insert))
	p.run(p.terms.Replace(fmt.Sprint(timeout, 600000)))
	resume()
	expect(t, fence.Accepted, "")(c.w.Settle(t.Context(), unknown))
	if c.w.Checkpoint() != "2" {
		t.Errorf("the checkpoint is %q after it is replicated", c.w.Checkpoint())
	}
}

// MySQL keeps a session that waits for a replica or a lock, even after its client has given up.
func testWaitingSessions(t *testing.T) {
	t.Parallel()
	p := newPair(t, sqlfence.MySQL)
	w := p.takeOver(impatient, "a", 1)
	p.takeOver(impatient, "locked", 1)
	rival, err := p.db.Begin()
	testutil.Must(t, err)
	defer rival.Rollback()
	testutil.Must(t, p.exec("UPDATE tenure_fence SET token = 2 WHERE name = 'locked'")(t.Context(), rival))
	p.disconnect()
	testutil.Until(t, patience, "the replica's exit", func() bool { return p.semiSyncStatus("clients") == 0 })

	var running sync.WaitGroup
	running.Go(func() { expect(t, fence.Unknown, "")(w.Write(briefly(t), p.script())) })
	_, _ = p.fence(sqlfence.Config{Timeout: time.Second}).TakeOverAs(briefly(t), fence.Stamp{Token: 3}, "locked")
	running.Wait()
	if n := p.semiSyncStatus("wait_sessions"); n != 1 {
		t.Errorf("%d commits are waiting, want 1", n)
	}
	start := time.Now()
	testutil.Until(t, patience, "the end of the lock waits", func() bool {
		return p.number("SELECT count(*) FROM information_schema.processlist WHERE info LIKE 'INSERT INTO tenure_fence%'") == 0
	})
	if waited := time.Since(start); waited > 30*time.Second {
		t.Errorf("abandoned sessions waited for the lock for another %v", waited)
	}
}

func (p *pair) semiSyncStatus(name string) (n int) {
	testutil.Must(p.TB, p.db.QueryRow(p.terms.Replace("SHOW GLOBAL STATUS LIKE 'rpl_semi_sync_master_"+name+"'")).Scan(new(string), &n))
	return n
}
