//go:build linux

package sqlfence_test

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
	"github.com/tenure-go/tenure/sqlfence"
)

const (
	increment = "UPDATE counters SET n = n + 1 WHERE id = ?"
	total     = "SELECT sum(n) FROM counters"
)

// expect returns a function that checks a write's verdict and error text.
func expect(t *testing.T, want fence.Verdict, text string) func(fence.Verdict, error) {
	return func(got fence.Verdict, err error) {
		t.Helper()
		if got != want || !strings.Contains(fmt.Sprint(err), text) {
			t.Errorf("got %v, %v; want %v, %s", got, err, want, text)
		}
	}
}

func TestNamesAreComparedExactly(t *testing.T) {
	onEach(t, all, func(t *testing.T, d *database) {
		names := []string{"a", "A", "a ", "á", "a\x00", "'; --?", strings.Repeat("x", sqlfence.MaxOperation)}
		for i, name := range names {
			w := d.takeOver(sqlfence.Config{Retention: time.Hour}, name, ownership.Token(100-i))
			for _, op := range names {
				expect(t, fence.Accepted, "")(w.Do(t.Context(), op, d.exec(increment, 0)))
			}
		}
	})
}

func TestOperationIDsExpire(t *testing.T) {
	onEach(t, all, func(t *testing.T, d *database) {
		w, start := d.takeOver(sqlfence.Config{Retention: time.Second}, "a", 1), time.Now()
		testutil.Await(t, patience, func() error {
			if v, err := w.Do(t.Context(), "op", d.exec(increment, 0)); d.number(total) < 2 {
				return fmt.Errorf("%v, %v", v, err)
			}
			return nil
		})
		if time.Since(start) < time.Second {
			t.Errorf("the id was forgotten after %v", time.Since(start))
		}
	})
}

func TestFailingFunctionChangesNothing(t *testing.T) {
	onEach(t, all, func(t *testing.T, d *database) {
		d.db.SetMaxOpenConns(1) // a leaked connection would block, and changed settings would show
		d.db.SetConnMaxIdleTime(0)
		w := d.takeOver(sqlfence.Config{}, "a", 1)
		failures := map[string]sqlfence.Func{
			"EOF":     func(context.Context, *sql.Tx) error { return io.EOF },
			"boom":    func(context.Context, *sql.Tx) error { panic("boom") },
			"nowhere": d.exec("DELETE FROM nowhere"),
			"rolled":  func(_ context.Context, tx *sql.Tx) error { return tx.Rollback() },
		}
		if d.Dialect == sqlfence.MySQL { // as after an ignored deadlock error
			failures["return every"] = func(ctx context.Context, tx *sql.Tx) error {
				return cmp.Or(d.exec("ROLLBACK AND CHAIN")(ctx, tx), d.exec(increment, 1)(ctx, tx))
			}
		}
		for text, fail := range failures {
			calls := 0
			expect(t, fence.NotApplied, text)(w.WriteCheckpoint(t.Context(), "bad", func(ctx context.Context, tx *sql.Tx) error {
				calls++
				return cmp.Or(d.exec(increment, 0)(ctx, tx), fail(ctx, tx))
			}))
			if calls != 1 || d.number(total) != 0 || w.Checkpoint() != "" {
				t.Errorf("%s: %d calls, total %d, checkpoint %q", text, calls, d.number(total), w.Checkpoint())
			}
		}
		expect(t, fence.Accepted, "")(w.WriteCheckpoint(t.Context(), "good", d.exec(increment, 0)))
		expect(t, fence.Accepted, "")(w.Write(t.Context(), d.exec(increment, 0)))
		if got := d.takeOver(sqlfence.Config{}, "a", 2).Checkpoint(); got != "good" {
			t.Errorf("the next owner reads checkpoint %q", got)
		}
		if d.Dialect == sqlfence.MySQL && d.number("SELECT @@autocommit AND @@wait_timeout = @@GLOBAL.wait_timeout") != 1 {
			t.Error("the pooled connection keeps the fence's settings")
		}
	})
}

func TestDeadlockIsRetried(t *testing.T) {
	onEach(t, servers, func(t *testing.T, d *database) {
		var locked, writers sync.WaitGroup
		var calls atomic.Int32
		locked.Add(2)
		for i := range 2 {
			w, done := d.takeOver(sqlfence.Config{Isolation: sql.LevelSerializable}, fmt.Sprint(i), 1), sync.OnceFunc(locked.Done)
			writers.Go(func() {
				expect(t, fence.Accepted, "")(w.Write(t.Context(), func(ctx context.Context, tx *sql.Tx) error {
					calls.Add(1)
					err := d.exec(increment, i)(ctx, tx)
					done()
					locked.Wait()
					return cmp.Or(err, d.exec(increment, 1-i)(ctx, tx))
				}))
			})
		}
		if writers.Wait(); d.number(total) != 4 || calls.Load() < 3 {
			t.Errorf("total %d after %d calls, want 4 after a retry", d.number(total), calls.Load())
		}
	})
}

func TestTakeoverEndsALongStatement(t *testing.T) {
	d := newDatabase(t, sqlfence.PostgreSQL)
	old, inside := d.takeOver(sqlfence.Config{}, "a", 1), make(chan struct{}, 3)
	var writing sync.WaitGroup
	writing.Go(func() {
		expect(t, fence.Stale, "")(old.Write(t.Context(), func(ctx context.Context, tx *sql.Tx) error {
			inside <- struct{}{}
			defer func() { <-inside }()
			return d.exec("SELECT pg_sleep(120)")(ctx, tx)
		}))
	})
	<-inside
	d.takeOver(sqlfence.Config{}, "a", 2)
	close(inside)
	writing.Wait()
}

func TestBadSchemaAndNames(t *testing.T) {
	onEach(t, all, func(t *testing.T, d *database) {
		refused := func(err error, text string) {
			t.Helper()
			if !errors.Is(err, ownership.ErrInvalid) || !strings.Contains(err.Error(), text) || len(err.Error()) > 1000 {
				t.Errorf("got %.1100v, want %s", err, text)
			}
		}
		for _, name := range []string{"", strings.Repeat("x", 1<<20)} {
			_, err := d.fence(sqlfence.Config{}).TakeOverAs(t.Context(), fence.Stamp{Token: 1}, name)
			refused(err, "must be 1 to 512 bytes")
		}
		for _, step := range [][2]string{
			{"UPDATE tenure_schema SET format = 2", "upgrade Tenure"},
			{"DROP TABLE tenure_fence", "table tenure_fence is missing"},
			{"CREATE TABLE tenure_fence (token integer)", "column tenure_fence.token is int"},
		} {
			d.run(step[0])
			_, err := sqlfence.New(t.Context(), d.db, sqlfence.Config{Dialect: d.Dialect})
			refused(err, step[1])
		}

		d.run("DROP TABLE tenure_fence", "DROP TABLE tenure_operation", "DROP TABLE tenure_schema")
		results := make(chan error, 4)
		for range 4 {
			go func() { results <- sqlfence.CreateSchema(t.Context(), d.db, d.Dialect) }()
		}
		testutil.Must(t, errors.Join(<-results, <-results, <-results, <-results))
	})
}

// The service has only the grants of docs/guides/sql.md.
func TestCreateSchemaNeedsNoPrivilegeForExistingTables(t *testing.T) {
	t.Parallel()
	d := newDatabase(t, sqlfence.PostgreSQL)
	user := newName()
	d.run("CREATE USER "+user,
		"REVOKE CREATE ON SCHEMA public FROM PUBLIC",
		"GRANT SELECT, INSERT, UPDATE, DELETE ON tenure_fence, tenure_operation TO "+user,
		"GRANT SELECT ON tenure_schema TO "+user)
	service := d.with(t, func(l *location) { l.User = user })
	testutil.Must(t, sqlfence.CreateSchema(t.Context(), service.db, d.Dialect))

	d.run("REVOKE SELECT ON tenure_schema FROM " + user)
	err := sqlfence.CreateSchema(t.Context(), service.db, d.Dialect)
	if err == nil || !strings.Contains(err.Error(), "reading tenure_schema") || strings.Contains(err.Error(), "changing the schema") {
		t.Errorf("with a correct schema that it cannot read, CreateSchema returned %v, want only the read's error", err)
	}

	d.run("DROP TABLE tenure_operation")
	err = sqlfence.CreateSchema(t.Context(), service.db, d.Dialect)
	for _, want := range []string{"table tenure_operation", "needs an administrator", "permission denied"} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("with a missing table, CreateSchema returned %v, want an error with %q", err, want)
		}
	}
}

// The deferred trigger needs the function's role and search path, with which the fence's tables are out of reach.
func TestFunctionMayChangeRoleAndSearchPath(t *testing.T) {
	t.Parallel()
	d := newDatabase(t, sqlfence.PostgreSQL)
	role := newName()
	d.run("CREATE ROLE "+role, "CREATE SCHEMA tenant AUTHORIZATION "+role+" CREATE TABLE orders (id int) CREATE TABLE audit (who text)",
		"CREATE FUNCTION log_order() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN INSERT INTO audit VALUES (current_user); RETURN NULL; END'",
		"CREATE CONSTRAINT TRIGGER log_order AFTER INSERT ON tenant.orders INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION log_order()")
	w := d.takeOver(withOperations, "a", 1)
	expect(t, fence.Accepted, "")(w.Do(t.Context(), "op", d.script("SET LOCAL ROLE "+role, "SET LOCAL search_path = tenant", "INSERT INTO orders VALUES (1)")))
	d.wantNumber("SELECT count(*) FROM tenant.audit WHERE who = '"+role+"'", 1)
}

// The deferred trigger sees the setting with which the transaction commits.
func TestCommitIsSynchronous(t *testing.T) {
	t.Parallel()
	d := newDatabase(t, sqlfence.PostgreSQL)
	d.run(`CREATE FUNCTION log_level() RETURNS trigger LANGUAGE plpgsql
		AS $$BEGIN INSERT INTO effects (effect) VALUES (current_setting('synchronous_commit')); RETURN NULL; END$$`,
		"CREATE CONSTRAINT TRIGGER log_level AFTER UPDATE ON counters INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION log_level()")
	for _, c := range []struct {
		set, want string
		allow     bool
	}{{"off", "on", false}, {"local", "on", false}, {"remote_apply", "remote_apply", false}, {"off", "off", true}} {
		w := d.takeOver(sqlfence.Config{AllowUnreplicated: c.allow}, "a", 1)
		expect(t, fence.Accepted, "")(w.Write(t.Context(), d.script("DELETE FROM effects", "SET LOCAL synchronous_commit = "+c.set, writeBefore)))
		d.wantNumber("SELECT count(*) FROM effects WHERE effect = '"+c.want+"'", 1)
	}
}

// A setting whose source is the session ignores a reload of the server's configuration. The test runs alone, because a
// transaction that times out under load loses the session.
func TestSessionKeepsItsReadOnlyDefault(t *testing.T) {
	d := newDatabase(t, sqlfence.PostgreSQL)
	write := func(d *database, source string, setup ...string) {
		d.db.SetMaxOpenConns(1)
		d.db.SetConnMaxIdleTime(0)
		d.run(setup...)
		expect(t, fence.Accepted, "")(d.takeOver(sqlfence.Config{}, "a", 1).Write(t.Context(), d.script()))
		d.wantNumber("SELECT count(*) FROM pg_settings WHERE name = 'default_transaction_read_only' AND setting = 'off' AND source = '"+source+"'", 1)
	}
	write(d, "default")
	d.run("ALTER DATABASE " + d.location.Name + " SET default_transaction_read_only = on")
	write(d.with(t, func(*location) {}), "session", "SET default_transaction_read_only = off")
}

// The counts are in addition to BEGIN and COMMIT. The test runs alone, because a write after a pause also pings the server.
func TestRoundTrips(t *testing.T) {
	onEach(t, servers, func(t *testing.T, d *database) {
		p := newProxy(t, d.Address)
		w := d.with(t, func(l *location) { l.Address = p.Addr().String() }).takeOver(sqlfence.Config{}, "a", 1)
		var counts []int32
		for range 10 { // some writes also connect, or check the replication settings
			p.roundTrips.Store(0)
			expect(t, fence.Accepted, "")(w.WriteCheckpoint(t.Context(), "1", d.script()))
			counts = append(counts, p.roundTrips.Load()-2)
		}
		if want := map[sqlfence.Dialect]int32{sqlfence.PostgreSQL: 2, sqlfence.MySQL: 6}[d.Dialect]; slices.Min(counts) != want {
			t.Errorf("the fence adds %v round trips, want %d", counts, want)
		}
	})
}

// BenchmarkWrite runs fenced and unfenced transactions in turn, and reports the fenced rate as a ratio.
func BenchmarkWrite(b *testing.B) {
	for _, dialect := range all {
		d := newDatabase(b, dialect)
		d.run("CREATE TABLE entries (id bigint PRIMARY KEY, value varchar(100))")
		w, id, value := d.takeOver(sqlfence.Config{}, "a", 1), 0, strings.Repeat("v", 100)
		for _, size := range []struct{ statements, rows int }{{100, 1}, {1, 100}, {1, 1}} {
			statement := d.bind("INSERT INTO entries VALUES (?, ?)" + strings.Repeat(", (?, ?)", size.rows-1))
			insert := func(ctx context.Context, tx *sql.Tx) (err error) {
				for i := 0; i < size.statements && err == nil; i++ {
					var args []any
					for range size.rows {
						id++
						args = append(args, id, value)
					}
					_, err = tx.ExecContext(ctx, statement, args...)
				}
				return err
			}
			b.Run(fmt.Sprintf("%s/statements=%d/rows=%d", dialect, size.statements, size.rows), func(b *testing.B) {
				plain := func() {
					tx, err := d.db.BeginTx(b.Context(), nil)
					testutil.Must(b, err)
					testutil.Must(b, errors.Join(insert(b.Context(), tx), tx.Commit()))
				}
				fenced := func() {
					_, err := w.Write(b.Context(), insert)
					testutil.Must(b, err)
				}
				var took [2]time.Duration
				for b.Loop() {
					for _, side := range []int{0, 1, 1, 0} { // so that neither side always follows the other
						start := time.Now()
						[]func(){plain, fenced}[side]()
						took[side] += time.Since(start)
					}
				}
				b.ReportMetric(took[0].Seconds()/took[1].Seconds(), "ratio")
			})
		}
	}
}
