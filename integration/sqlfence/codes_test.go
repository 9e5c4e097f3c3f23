//go:build linux

package sqlfence_test

import (
	"context"
	"database/sql"
	"fmt"
	"sync/atomic"
	"testing"

	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
	"github.com/tenure-go/tenure/ownership/fence/fencetest"
	"github.com/tenure-go/tenure/sqlfence"
)

// unknownCounter counts the commits that are reported as unknown.
type unknownCounter struct{ atomic.Int32 }

func (c *unknownCounter) OnUnknown(e ownership.UnknownEvent) {
	if e.Resolved == ownership.Unknown {
		c.Add(1)
	}
}

// A deferred trigger fails the first commit of each write with the code.
func TestErrorAtCommit(t *testing.T) {
	t.Parallel()
	base := newDatabase(t, sqlfence.PostgreSQL)
	base.run("CREATE TABLE failures (code text)",
		"CREATE FUNCTION fail() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RAISE USING ERRCODE = NEW.code; END'",
		"CREATE CONSTRAINT TRIGGER fail AFTER INSERT ON failures INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION fail()")
	for _, driver := range []string{"pgx", "postgres"} {
		d := base.with(t, func(l *location) { l.Driver = driver })
		for _, c := range []struct {
			code     string
			want     fence.Verdict
			unknowns int32
		}{
			{"40001", fence.Accepted, 0}, {"40P01", fence.Accepted, 0}, {"55P03", fence.Accepted, 0},
			{"23503", fence.NotApplied, 0}, {"22012", fence.NotApplied, 0}, {"P0001", fence.NotApplied, 0}, {"40002", fence.NotApplied, 0},
			{"40003", fence.Accepted, 1}, {"08007", fence.Accepted, 1}, {"57014", fence.Accepted, 1}, {"XX000", fence.NotApplied, 1},
		} {
			t.Run(driver+"/"+c.code, func(t *testing.T) {
				var unknowns unknownCounter
				cfg := withOperations
				cfg.Hooks = ownership.Hooks{&unknowns}
				w := d.takeOver(cfg, newName(), 1)
				unknowns.Store(0)
				steps := []string{fmt.Sprintf("INSERT INTO failures VALUES ('%s')", c.code)}
				expect(t, c.want, "")(w.Write(t.Context(), func(ctx context.Context, tx *sql.Tx) error {
					defer func() { steps = nil }()
					return d.script(steps...)(ctx, tx)
				}))
				if n := unknowns.Load(); n != c.unknowns {
					t.Errorf("%d commits were reported as unknown, want %d", n, c.unknowns)
				}
			})
		}
	}
}

// MySQL's commit waits for a backup's global read lock, which would stall the other tests, so this one runs alone.
func TestLockTimeoutAtCommit(t *testing.T) {
	cluster.FullOnly(t)
	d := newDatabase(t, sqlfence.MySQL)
	backup, err := d.db.Conn(t.Context())
	testutil.Must(t, err)
	defer backup.Close()
	unlock := func(ownership.TroubleEvent) { _, _ = backup.ExecContext(context.Background(), "UNLOCK TABLES") }
	defer unlock(ownership.TroubleEvent{})
	var unknowns unknownCounter
	cfg := withOperations
	cfg.Hooks = ownership.Hooks{&unknowns, troubleHook(unlock)}
	pool, route := d.throughProxy(t)
	w := pool.takeOver(cfg, "a", 1)
	held := route.strike(1, 1, fencetest.HoldRequest)
	go func() {
		defer held.Release()
		<-held.Hit
		if _, err := backup.ExecContext(t.Context(), "FLUSH TABLES WITH READ LOCK"); err != nil {
			t.Error(err)
		}
	}()
	calls := 0
	expect(t, fence.Accepted, "")(w.Write(t.Context(), func(ctx context.Context, tx *sql.Tx) error {
		calls++
		return d.script("SET lock_wait_timeout = 1", writeBefore)(ctx, tx)
	}))
	if calls != 2 || unknowns.Load() != 0 {
		t.Errorf("%d calls and %d unknown commits, want 2 and 0", calls, unknowns.Load())
	}
	d.wantNumber(total, 1)
}

// Closing the connection would lose this database.
func TestSQLiteErrorsKeepAnInMemoryDatabase(t *testing.T) {
	t.Parallel()
	db, err := sql.Open("sqlite", ":memory:?_pragma=foreign_keys(1)")
	testutil.Must(t, err)
	defer db.Close()
	db.SetMaxOpenConns(1)
	d := &database{TB: t, location: location{Dialect: sqlfence.SQLite}, db: db}
	testutil.Must(t, sqlfence.CreateSchema(t.Context(), db, d.Dialect))
	d.run("CREATE TABLE nodes (id int PRIMARY KEY, parent int REFERENCES nodes DEFERRABLE INITIALLY DEFERRED)")
	w := d.takeOver(withOperations, "a", 1)
	expect(t, fence.NotApplied, "FOREIGN KEY")(w.Do(t.Context(), "op", d.exec("INSERT INTO nodes VALUES (1, 2)")))
	expect(t, fence.Accepted, "")(w.Do(t.Context(), "op", d.exec("INSERT INTO nodes VALUES (1, 1)")))

	// A conflict with the function's own open Rows would recur in every attempt.
	expect(t, fence.NotApplied, "table is locked")(w.Write(briefly(t), func(ctx context.Context, tx *sql.Tx) error {
		rows, err := tx.QueryContext(ctx, "SELECT * FROM nodes")
		testutil.Must(t, err)
		defer rows.Close()
		rows.Next()
		return d.exec("DROP TABLE nodes")(ctx, tx)
	}))
	d.wantNumber("SELECT count(*) FROM nodes", 1)
}
