//go:build linux

package sqlfence_test

import (
	"context"
	"database/sql"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
	"github.com/tenure-go/tenure/sqlfence"
)

const poolSize = 12

// fillPool leaves poolSize idle connections that have run the statement.
func (d *database) fillPool(statement string) {
	d.Helper()
	d.db.SetMaxIdleConns(poolSize)
	d.db.SetConnMaxIdleTime(0)
	for range poolSize {
		conn, err := d.db.Conn(d.Context())
		testutil.Must(d.TB, err)
		defer conn.Close()
		_, err = conn.ExecContext(d.Context(), statement)
		testutil.Must(d.TB, err)
	}
}

// checkEveryCall calls spoil, which fills the pool with useless connections, before each kind of call. The pool reaches
// the server through route.
func checkEveryCall(t *testing.T, d *database, route *proxy, level sql.IsolationLevel, spoil func()) {
	var backoffs atomic.Int32
	// Too many backoffs end the call, which would otherwise retry until its timeout.
	calls, abort := context.WithCancel(t.Context())
	defer abort()
	cfg := withOperations
	cfg.Isolation = level
	cfg.Hooks = ownership.Hooks{troubleHook(func(e ownership.TroubleEvent) {
		if strings.Contains(e.Err.Error(), "no response in time") { // A slow server says nothing about the pool.
			return
		}
		if backoffs.Add(1) > poolSize/2 {
			abort()
		}
	})}
	f := d.fence(cfg)
	name := newName()
	w := d.takeOver(cfg, name, 1)
	step := func(call string, run func(context.Context)) {
		spoil()
		backoffs.Store(0)
		ctx, cancel := context.WithTimeout(calls, 2*time.Minute) // The count of backoffs checks the speed.
		defer cancel()
		run(ctx)
		if n := backoffs.Load(); n > poolSize/2 {
			t.Fatalf("%s backed off %d times for %d connections", call, n, poolSize)
		}
	}
	unknown := loseCommit(t, route, w)
	step("Settle", func(ctx context.Context) { expect(t, fence.NotApplied, "did not commit")(w.Settle(ctx, unknown)) })
	step("Do", func(ctx context.Context) {
		expect(t, fence.Accepted, "")(w.Do(ctx, "op", d.exec(writeBefore)))
		if open := d.db.Stats().OpenConnections; open >= poolSize {
			t.Errorf("the write kept %d connections", open)
		}
	})
	step("TakeOver", func(ctx context.Context) {
		if _, err := f.TakeOverAs(ctx, fence.Stamp{Token: 2}, name); err != nil {
			t.Error(err)
		}
	})
	step("ClearPartialCommit", func(ctx context.Context) {
		if err := f.ClearPartialCommit(ctx, name); err != nil {
			t.Error(err)
		}
	})
	step("CreateSchema", func(ctx context.Context) {
		if err := sqlfence.CreateSchema(ctx, d.db, d.Dialect); err != nil {
			t.Error(err)
		}
	})
}

func (l location) readOnlySession() string {
	if l.Dialect == sqlfence.MySQL {
		return "SET SESSION TRANSACTION READ ONLY"
	}
	return "SET default_transaction_read_only = on"
}

// throughProxy returns the database with a new pool behind a proxy.
func (d *database) throughProxy(t testing.TB) (*database, *proxy) {
	route := newProxy(t, d.Address)
	return d.with(t, func(l *location) { l.Address = route.Addr().String() }), route
}

func TestReadOnlySessionsAreDiscarded(t *testing.T) {
	t.Parallel()
	onEachServerDriver(t, func(t *testing.T, d *database) {
		d, route := d.throughProxy(t)
		checkEveryCall(t, d, route, sql.LevelDefault, func() { d.fillPool(d.readOnlySession()) })
		d.wantNumber(total, 1)
	})
}

// The address leads to the primary again, but the pooled connections still reach a standby.
func TestConnectionsToAStandbyAreDiscarded(t *testing.T) {
	cluster.FullOnly(t)
	t.Parallel()
	p := newPair(t, sqlfence.PostgreSQL)
	for _, driver := range []string{"pgx", "postgres"} {
		for _, level := range []sql.IsolationLevel{sql.LevelDefault, sql.LevelSerializable} {
			d, route := p.with(t, func(l *location) { l.Driver = driver }).throughProxy(t)
			checkEveryCall(t, d, route, level, func() {
				d.db.SetMaxIdleConns(0)
				route.server.Store(&p.replica.Address)
				d.fillPool("SELECT 1")
				route.server.Store(&p.Address)
			})
		}
	}
}

// The test's user may write despite read_only, so a trigger raises the server's errors, here inside the function.
func TestServerBecomesReadOnlyDuringAWrite(t *testing.T) {
	t.Parallel()
	d := newDatabase(t, sqlfence.MySQL)
	d.run(`CREATE TRIGGER refuse BEFORE UPDATE ON counters FOR EACH ROW
		IF @number THEN SIGNAL SQLSTATE 'HY000' SET MYSQL_ERRNO = @number, MESSAGE_TEXT = @message; END IF`)
	for _, c := range []struct {
		number  int
		message string
		want    fence.Verdict
	}{
		{1290, "running with the --read-only option", fence.Accepted},
		{1290, "running with the --super-read-only option", fence.Accepted},
		{1836, "Running in read-only mode", fence.Accepted},
		{1290, "running with the --secure-file-priv option", fence.NotApplied},
	} {
		steps := []string{fmt.Sprintf("SET @number = %d, @message = '%s'", c.number, c.message)}
		expect(t, c.want, "")(d.takeOver(withOperations, "a", 1).Write(t.Context(), func(ctx context.Context, tx *sql.Tx) error {
			_ = d.script(steps...)(ctx, tx)
			steps = nil
			return d.exec(writeBefore)(ctx, tx)
		}))
	}
	d.wantNumber(total, 3)
}

// A demoted primary lacks the operation that the new owner has applied. A second database stands in for it.
func TestStaleLookupIgnoresADemotedPrimary(t *testing.T) {
	t.Parallel()
	d := newDatabase(t, sqlfence.MySQL)
	demoted := newDatabase(t, sqlfence.MySQL)
	old := d.takeOver(withOperations, "a", 1)
	expect(t, fence.Accepted, "")(d.takeOver(withOperations, "a", 2).Do(t.Context(), "op", d.script()))

	d.db.SetConnMaxIdleTime(0)
	spoiled, err := d.db.Conn(t.Context())
	testutil.Must(t, err)
	for _, statement := range []string{"USE " + demoted.location.Name, d.readOnlySession()} {
		_, err = spoiled.ExecContext(t.Context(), statement)
		testutil.Must(t, err)
	}
	// The write gets the only other connection, and that one is closed afterwards.
	rival, err := d.with(t, func(*location) {}).db.Begin()
	testutil.Must(t, err)
	defer rival.Rollback()
	testutil.Must(t, d.exec("UPDATE tenure_fence SET token = token WHERE name = 'a'")(t.Context(), rival))
	done := make(chan struct{})
	go func() {
		defer close(done)
		wantStale(t, ownership.Applied)(old.Do(t.Context(), "op", d.script()))
	}()
	testutil.Until(t, patience, "the lock wait", func() bool { return demoted.waitingSessions(d.location.Name) == 1 })
	d.db.SetMaxIdleConns(1)
	testutil.Must(t, spoiled.Close())
	testutil.Must(t, rival.Rollback())
	<-done
}
