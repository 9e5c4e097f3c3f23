//go:build linux

package sqlfence_test

import (
	"context"
	"database/sql"
	"sync"
	"testing"
	"time"

	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership/fence"
	"github.com/tenure-go/tenure/sqlfence"
)

// waitingSessions counts the sessions of the named database that wait for a lock. MySQL's lock tables are cached, so there
// it counts the running writes.
func (d *database) waitingSessions(name string) int64 {
	if d.Dialect == sqlfence.PostgreSQL {
		return d.number("SELECT count(*) FROM pg_stat_activity WHERE wait_event_type = 'Lock' AND datname = '" + name + "'")
	}
	return d.number("SELECT count(*) FROM information_schema.processlist WHERE info RLIKE '^(UPDATE|INSERT|DELETE)' AND db = '" + name + "'")
}

// The fence has half a second to end a MySQL session, so this test does not run beside others.
func TestAbandonedLockWaitEnds(t *testing.T) {
	cluster.FullOnly(t)
	onEachServerDriver(t, func(t *testing.T, d *database) {
		pool, route := d.throughProxy(t)
		pool.db.SetMaxOpenConns(1) // ending a session must not need a second connection
		f := pool.fence(withOperations)
		abandon := func(call, lock string, run func(context.Context)) {
			rival, err := d.db.Begin()
			testutil.Must(t, err)
			defer rival.Rollback()
			testutil.Must(t, d.exec(lock)(t.Context(), rival))
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			var running sync.WaitGroup
			running.Go(func() { run(ctx) })
			testutil.Until(t, patience, "the lock wait", func() bool { return d.waitingSessions(d.location.Name) > 0 })
			cancel()
			running.Wait()
			start := time.Now()
			testutil.Until(t, patience, "the end of the lock wait", func() bool {
				return d.waitingSessions(d.location.Name) == 0 || time.Since(start) > 10*time.Second
			})
			if n := d.waitingSessions(d.location.Name); n != 0 {
				t.Errorf("%s left %d sessions waiting", call, n)
			}
		}
		const lockFence = "UPDATE tenure_fence SET token = token"
		w := pool.takeOver(withOperations, "a", 1)
		abandon("TakeOver", lockFence, func(ctx context.Context) { _, _ = f.TakeOverAs(ctx, fence.Stamp{Token: 2}, "a") })
		abandon("the token check", lockFence, func(ctx context.Context) { expect(t, fence.NotApplied, "canceled")(w.Write(ctx, d.script())) })
		abandon("the function", writeBefore, func(ctx context.Context) { _, _ = w.Write(ctx, d.exec(writeBefore)) })
		abandon("the function's own context", writeBefore, func(inner context.Context) {
			ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
			defer cancel()
			_, _ = w.Write(ctx, func(_ context.Context, tx *sql.Tx) error { return d.exec(writeBefore)(inner, tx) })
		})
		if d.Dialect == sqlfence.PostgreSQL {
			d.run("CREATE TABLE deferred (id int UNIQUE INITIALLY DEFERRED)")
			const insert = "INSERT INTO deferred VALUES (1)"
			abandon("the commit", insert, func(ctx context.Context) { _, _ = w.Write(ctx, d.exec(insert)) })
		}
		w = pool.takeOver(withOperations, "a", 2)
		unknown := loseCommit(t, route, w)
		abandon("Settle", lockFence, func(ctx context.Context) { expect(t, fence.Unknown, "")(w.Settle(ctx, unknown)) })
		d.run("INSERT INTO tenure_operation VALUES ('a', 'partial-v1', 9999999999)")
		abandon("ClearPartialCommit", "DELETE FROM tenure_operation", func(ctx context.Context) { _ = f.ClearPartialCommit(ctx, "a") })
		d.wantNumber(total, 0)
	})
}
