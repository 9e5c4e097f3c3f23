//go:build linux

package sqlfence_test

import (
	"cmp"
	"context"
	"database/sql"
	"database/sql/driver"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"modernc.org/sqlite"

	"github.com/tenure-go/tenure/integration/child"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
	"github.com/tenure-go/tenure/sqlfence"
	"github.com/tenure-go/tenure/sqlfence/sqlsink"
)

const (
	writeBefore = "UPDATE counters SET n = n + 1 WHERE id = 0"
	writeAfter  = "UPDATE counters SET n = n + 10 WHERE id = 1"
	partly      = "partly committed"
)

var withOperations = sqlfence.Config{Retention: time.Hour, Timeout: 30 * time.Second}

// wrappedSQLite hides the driver's commit hook, as a tracing wrapper does.
type wrappedSQLite struct{}

func init() { sql.Register("wrapped", wrappedSQLite{}) }

func (wrappedSQLite) Open(name string) (driver.Conn, error) {
	conn, err := new(sqlite.Driver).Open(name)
	return struct{ driver.Conn }{conn}, err
}

func onEachDriver(t *testing.T, test func(*testing.T, *database)) {
	for name, dialect := range map[string]sqlfence.Dialect{
		"pgx": sqlfence.PostgreSQL, "postgres": sqlfence.PostgreSQL, "mysql": sqlfence.MySQL, "sqlite": sqlfence.SQLite, "wrapped": sqlfence.SQLite,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, newDatabase(t, dialect).with(t, func(l *location) { l.Driver = name }))
		})
	}
}

// script runs the steps and ignores their errors.
func (l location) script(steps ...string) sqlfence.Func {
	return func(ctx context.Context, tx *sql.Tx) error {
		for _, step := range steps {
			switch step {
			case "tx.Commit":
				_ = tx.Commit()
			case "tx.Rollback":
				_ = tx.Rollback()
			default:
				_ = l.exec(step)(ctx, tx)
			}
		}
		return nil
	}
}

func (d *database) wantNumber(query string, want int64) {
	d.Helper()
	if got := d.number(query); got != want {
		d.Errorf("%s: got %d, want %d", query, got, want)
	}
}

// ending is a way to end the transaction between writeBefore and writeAfter.
type ending struct {
	steps   []string
	verdict fence.Verdict
	stored  int64
}

func (l location) endings() []ending {
	unknown := func(stored int64, steps ...string) ending { return ending{steps, fence.Unknown, stored} }
	notApplied := func(steps ...string) ending { return ending{steps, fence.NotApplied, 0} }
	const conflict = "INSERT OR ROLLBACK INTO counters VALUES (0, 0)"
	if l.Driver == "sqlite" {
		return []ending{notApplied("tx.Commit"), notApplied("tx.Rollback"), notApplied("COMMIT"), notApplied("END", "BEGIN"),
			notApplied("ROLLBACK"), notApplied(conflict), notApplied(conflict, "BEGIN", writeAfter, "tx.Commit")}
	}
	common := []ending{unknown(1, "tx.Commit"), notApplied("tx.Rollback"), unknown(1, "COMMIT", "BEGIN"), unknown(1, "COMMIT", "tx.Rollback")}
	switch l.Dialect {
	case sqlfence.SQLite:
		return append(common, unknown(11, "COMMIT"), unknown(10, conflict))
	case sqlfence.PostgreSQL:
		return append(common, unknown(1, "COMMIT"), unknown(1, "COMMIT AND CHAIN"), unknown(10, "ROLLBACK"),
			unknown(10, "ROLLBACK", writeAfter, "BEGIN"), notApplied("SELECT 1/0"))
	}
	return append(common, unknown(1, "COMMIT"), unknown(1, "COMMIT AND CHAIN"), unknown(1, "BEGIN"), unknown(0, "ROLLBACK"),
		notApplied("ROLLBACK AND CHAIN"), unknown(10, "ROLLBACK AND CHAIN", writeAfter, "COMMIT"),
		unknown(1, "CREATE TABLE IF NOT EXISTS effects (n int)"), unknown(1, "TRUNCATE counters"), unknown(1, "DROP TABLE nowhere"),
		unknown(1, "LOCK TABLES counters WRITE"), unknown(1, "LOCK TABLES counters READ"))
}

func TestTransactionEndsInsideFunction(t *testing.T) {
	onEachDriver(t, func(t *testing.T, d *database) {
		d.db.SetMaxOpenConns(1) // settings or locks that stay in the session would show
		f := d.fence(withOperations)
		for i, e := range d.endings() {
			for j, exit := range []string{"success", "SQL error", "conflict", "panic"} {
				t.Run(fmt.Sprint(e.steps, exit), func(t *testing.T) {
					inner := *d
					inner.TB = t
					e.check(t, &inner, f, exit, (i+j)%2 == 0)
				})
			}
		}
	})
}

func TestSettingAfterAnEarlyCommitStaysOutOfThePool(t *testing.T) {
	t.Parallel()
	d := newDatabase(t, sqlfence.MySQL)
	d.db.SetMaxOpenConns(1)
	d.db.SetConnMaxIdleTime(0)
	w := d.takeOver(withOperations, "a", 1)
	expect(t, fence.Unknown, partly)(w.Write(t.Context(), d.script(writeBefore, "COMMIT", "SET @leaked = 1")))
	d.wantNumber("SELECT COALESCE(@leaked, 0)", 0)
}

func (e ending) check(t *testing.T, d *database, f *sqlfence.Fence, exit string, useOperation bool) {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	name := newName()
	base := d.number(total)
	w, err := f.TakeOverAs(ctx, fence.Stamp{Token: 1}, name)
	testutil.Must(t, err)
	write := (*sqlfence.Writer).WriteCheckpoint
	if useOperation {
		write = (*sqlfence.Writer).Do
	}
	calls := 0
	verdict, failure := write(w, ctx, "100", func(ctx context.Context, tx *sql.Tx) error {
		calls++
		_ = errors.Join(d.script(writeBefore)(ctx, tx), d.script(e.steps...)(ctx, tx), d.script(writeAfter)(ctx, tx))
		switch {
		case exit == "SQL error" || calls > 1:
			return d.exec("SELECT * FROM nowhere")(ctx, tx)
		case exit == "conflict":
			return errors.New("database is locked")
		case exit == "panic":
			panic("boom")
		}
		return nil
	})
	expect(t, e.verdict, "")(verdict, failure)
	d.wantNumber(total, base+e.stored)
	if e.verdict == fence.Unknown {
		if calls != 1 || !errors.Is(failure, sqlfence.ErrPartialCommit) || !errors.Is(failure, ownership.ErrUnknown) {
			t.Errorf("%d calls, error %v", calls, failure)
		}
		// The reservation of the operation id must be gone. Check before the next write, whose sweep would also delete it.
		d.wantNumber("SELECT count(*) FROM tenure_operation WHERE expires = 0 AND "+d.isNamed(name), 0)
		expect(t, fence.Unknown, partly)(w.Settle(ctx, failure))
		expect(t, fence.NotApplied, partly)(write(w, ctx, "100", d.exec(writeBefore)))
		expect(t, fence.Accepted, "")(w.Write(ctx, d.script())) // a repair
		testutil.Must(t, f.ClearPartialCommit(ctx, name))
	}
	d.wantNumber("SELECT length(checkpoint) FROM tenure_fence WHERE "+d.isNamed(name), 0)
	expect(t, fence.Accepted, "")(write(w, ctx, "100", d.exec(writeBefore)))
	d.wantNumber(total, base+e.stored+1)
}

func (l location) isNamed(name string) string {
	if l.Dialect == sqlfence.SQLite {
		return "name = CAST('" + name + "' AS blob)"
	}
	return "name = '" + name + "'"
}

func (l location) earlyCommit() string {
	if l.Dialect == sqlfence.MySQL {
		return "TRUNCATE effects"
	}
	return "COMMIT"
}

func TestTakeoverAfterEarlyCommit(t *testing.T) {
	t.Parallel()
	onEach(t, servers, func(t *testing.T, d *database) {
		old := d.takeOver(withOperations, "a", 1)
		expect(t, fence.Unknown, partly)(old.Do(t.Context(), "op", func(ctx context.Context, tx *sql.Tx) error {
			_ = d.script(d.earlyCommit(), "SELECT * FROM counters")(ctx, tx)
			expect(t, fence.Accepted, "")(d.takeOver(withOperations, "a", 2).Write(ctx, d.exec(writeBefore)))
			return d.script(writeAfter, "TRUNCATE counters", "tx.Commit")(ctx, tx)
		}))
		d.wantNumber(total, 1)
		wantStale(t, ownership.Unknown)(old.Do(t.Context(), "op", d.exec(writeAfter)))
	})
}

// A trigger makes the lookup of the operation take longer than each of its first three attempts.
func TestStaleLookupWaitsForASlowDatabase(t *testing.T) {
	t.Parallel()
	d := newDatabase(t, sqlfence.MySQL)
	patient := d.takeOver(sqlfence.Config{Retention: time.Hour, Timeout: patience}, "a", 1)
	byDefault := d.takeOver(sqlfence.Config{Retention: time.Hour}, "b", 1)
	for _, name := range []string{"a", "b"} {
		expect(t, fence.Accepted, "")(d.takeOver(withOperations, name, 2).Do(t.Context(), "op", d.script()))
	}
	d.run("CREATE TRIGGER slow BEFORE INSERT ON tenure_operation FOR EACH ROW DO SLEEP(3.5)")
	wantStale(t, ownership.Applied)(patient.Do(t.Context(), "op", d.script()))
	wantStale(t, ownership.Unknown)(byDefault.Do(t.Context(), "op", d.script()))
}

func wantStale(t *testing.T, applied ownership.Outcome) func(fence.Verdict, error) {
	return func(v fence.Verdict, err error) {
		t.Helper()
		if stale, ok := errors.AsType[*fence.StaleError](err); v != fence.Stale || !ok || stale.Applied != applied {
			t.Errorf("got %v, %v; want stale with the operation %v", v, err, applied)
		}
	}
}

const crashVariable = "TENURE_TEST_SQL_CRASH"

// runCrashingOwner commits inside a write on each of two fences, and waits there to be killed.
func runCrashingOwner(spec string) {
	var at location
	check(json.Unmarshal([]byte(spec), &at))
	ctx := context.Background()
	f, err := sqlfence.New(ctx, at.open(), sqlfence.Config{Dialect: at.Dialect, Retention: time.Hour})
	check(err)
	a, err := f.TakeOverAs(ctx, fence.Stamp{Token: 1}, "a")
	check(err)
	b, err := f.TakeOverAs(ctx, fence.Stamp{Token: 1}, "b")
	check(err)
	commit := at.script(writeBefore, at.earlyCommit())
	_, err = a.WriteCheckpoint(ctx, "100", func(ctx context.Context, tx *sql.Tx) error {
		check(commit(ctx, tx))
		_, err := b.Do(ctx, "op", func(ctx context.Context, tx *sql.Tx) error {
			check(commit(ctx, tx))
			fmt.Println("committed")
			_, err := io.Copy(io.Discard, os.Stdin)
			return err
		})
		return err
	})
	check(err)
}

func TestCrashAfterEarlyCommit(t *testing.T) {
	onEachDriver(t, func(t *testing.T, d *database) {
		var committed atomic.Bool
		owner := child.Start(t, "owner", crashVariable, d.location, func([]byte) { committed.Store(true) })
		testutil.Until(t, patience, "the commit", committed.Load)
		owner.Kill()
		for _, name := range []string{"a", "b"} {
			d.takeOver(withOperations, name, 2)
			w := d.takeOver(withOperations, name, 3)
			if w.Checkpoint() != "" {
				t.Errorf("the checkpoint is %q", w.Checkpoint())
			}
			if d.Driver == "sqlite" {
				d.wantNumber(total, 0)
			} else {
				expect(t, fence.NotApplied, partly)(w.WriteCheckpoint(t.Context(), "100", d.script()))
				expect(t, fence.NotApplied, partly)(w.Do(t.Context(), "op", d.script()))
				testutil.Must(t, d.fence(withOperations).ClearPartialCommit(t.Context(), name))
			}
			expect(t, fence.Accepted, "")(w.Do(t.Context(), "op", d.script()))
		}
	})
}

func TestIgnoredDeadlock(t *testing.T) {
	t.Parallel()
	d := newDatabase(t, sqlfence.MySQL)
	for _, e := range []ending{{[]string{writeAfter}, fence.NotApplied, 0}, {[]string{writeAfter, "TRUNCATE effects"}, fence.Unknown, 10}} {
		rival, err := d.db.Begin()
		testutil.Must(t, err)
		for range 20 { // InnoDB rolls back the smaller transaction
			testutil.Must(t, d.exec(writeAfter)(t.Context(), rival))
		}
		expect(t, e.verdict, "return every")(d.takeOver(withOperations, "a", 1).Write(t.Context(), func(ctx context.Context, tx *sql.Tx) error {
			testutil.Must(t, d.exec(writeBefore)(ctx, tx))
			var running sync.WaitGroup
			running.Go(func() { _ = d.script(writeBefore, "tx.Rollback")(ctx, rival) })
			if d.exec(writeAfter)(ctx, tx) == nil {
				t.Error("no deadlock")
			}
			running.Wait()
			return d.script(e.steps...)(ctx, tx)
		}))
		d.wantNumber(total, e.stored)
	}
}

// The test runs alone, because a transaction that times out under load loses the session with its setting.
func TestChainedTransactions(t *testing.T) {
	d := newDatabase(t, sqlfence.MySQL)
	d.db.SetMaxOpenConns(1)
	d.db.SetConnMaxIdleTime(0)
	w := d.takeOver(withOperations, "a", 1)
	d.run("SET completion_type = 'CHAIN'")
	expect(t, fence.Accepted, "")(w.Write(t.Context(), d.script()))
	d.wantNumber("SELECT @@completion_type = 'CHAIN'", 1)
	expect(t, fence.Unknown, partly)(w.Write(t.Context(), d.script("ROLLBACK", writeAfter, "COMMIT")))
	d.wantNumber(total, 0)
}

// Neither a lost connection nor a cancellation leaves a savepoint to check.
func TestInterruptedFunction(t *testing.T) {
	onEachDriver(t, func(t *testing.T, d *database) {
		cancelled := func(fn sqlfence.Func) (fence.Verdict, error) {
			w := d.takeOver(withOperations, newName(), 1)
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			verdict, err := w.Write(ctx, func(ctx context.Context, tx *sql.Tx) error {
				_ = fn(ctx, tx)
				cancel()
				testutil.Until(t, patience, "the rollback", func() bool { return d.exec("SELECT 1")(t.Context(), tx) != nil })
				return nil
			})
			if verdict == fence.Unknown {
				return w.Settle(t.Context(), err)
			}
			return verdict, err
		}
		expect(t, fence.NotApplied, "canceled")(cancelled(d.script(writeBefore)))
		d.wantNumber(total, 0)
		if d.Dialect == sqlfence.SQLite {
			d.run(writeBefore) // the commit hook is gone
			return
		}
		expect(t, fence.Unknown, partly)(cancelled(d.script(writeBefore, d.earlyCommit())))

		disconnect := "SELECT pg_terminate_backend(pg_backend_pid())"
		if d.Dialect == sqlfence.MySQL {
			disconnect = "KILL CONNECTION_ID()"
		}
		w := d.takeOver(withOperations, "a", 1)
		calls := 0
		expect(t, fence.Accepted, "")(w.Write(t.Context(), func(ctx context.Context, tx *sql.Tx) error {
			calls++
			if calls == 1 {
				return cmp.Or(d.exec(writeBefore)(ctx, tx), d.exec(disconnect)(ctx, tx))
			}
			return d.exec(writeBefore)(ctx, tx)
		}))
		expect(t, fence.Unknown, partly)(w.Write(t.Context(), d.script(writeBefore, d.earlyCommit(), disconnect)))
		d.wantNumber(total, 3)
	})
}

func TestStatementsThatKeepTheTransaction(t *testing.T) {
	onEachDriver(t, func(t *testing.T, d *database) {
		w := d.takeOver(withOperations, "a", 1)
		steps := []string{writeBefore, "SAVEPOINT s", writeAfter, "SELECT * FROM nowhere", "ROLLBACK TO SAVEPOINT s", "CREATE TEMPORARY TABLE scratch (n int)"}
		if d.Dialect != sqlfence.MySQL {
			steps = append(steps, "BEGIN", "DROP TABLE effects")
		}
		expect(t, fence.Accepted, "")(w.Do(t.Context(), "op", d.script(append(steps, writeBefore)...)))
		expect(t, fence.NotApplied, "boom")(w.Do(t.Context(), "next", func(ctx context.Context, tx *sql.Tx) error {
			_, err := tx.QueryContext(ctx, "SELECT * FROM counters")
			testutil.Must(t, err)
			panic("boom, with open rows")
		}))
		expect(t, fence.Duplicate, "")(w.Do(t.Context(), "op", d.exec(writeBefore)))
		d.wantNumber(total, 2)
	})
}

func TestKafkaPartialCommitBlocksUntilCleared(t *testing.T) {
	t.Parallel()
	p := newPipeline(newDatabase(t, sqlfence.MySQL), 1)
	p.send(100)
	var calls, reports atomic.Int32
	cfg := p.spec.config()
	cfg.Fence = p.fence(withOperations)
	cfg.Kafka.Hooks = ownership.Hooks{troubleHook(func(e ownership.TroubleEvent) {
		if errors.Is(e.Err, sqlfence.ErrPartialCommit) {
			reports.Add(1)
		}
	})}
	var running sync.WaitGroup
	running.Go(func() {
		err := sqlsink.Run(t.Context(), cfg, func(ctx context.Context, tx *sql.Tx, records []*kgo.Record) error {
			if calls.Add(1) > 1 {
				return insert(ctx, tx, records)
			}
			return errors.Join(insert(ctx, tx, records[:1]), p.exec("CREATE TABLE IF NOT EXISTS effects (n int)")(ctx, tx), io.EOF)
		})
		if err != nil {
			t.Error(err)
		}
	})
	t.Cleanup(running.Wait)
	testutil.Until(t, patience, "three reports", func() bool { return reports.Load() >= 3 || calls.Load() > 1 })
	if calls.Load() != 1 {
		t.Fatal("the batch was repeated")
	}
	p.wantNumber("SELECT count(*) FROM effects", 1)
	p.run("DELETE FROM effects", fmt.Sprintf("DELETE FROM tenure_operation WHERE name = '%s/%[1]s/0' AND id = 'partial-v1'", p.spec.Topic))
	if repeats := p.awaitStored(100); repeats != 0 {
		t.Errorf("%d records were repeated", repeats)
	}
}

// Deadlocks and cancellations at random points must never look like a partial commit.
func TestCorrectFunctionIsNeverBlocked(t *testing.T) {
	onEachDriver(t, checkRandomInterruptions)
}

func checkRandomInterruptions(t *testing.T, d *database) {
	var accepted atomic.Int64
	var running sync.WaitGroup
	for i := range 3 {
		w := d.takeOver(withOperations, newName(), 1)
		running.Go(func() {
			for n := range 30 {
				ctx, cancel := context.WithTimeout(t.Context(), rand.N(time.Millisecond<<(n%8)))
				verdict, err := w.Do(ctx, fmt.Sprint(n), func(ctx context.Context, tx *sql.Tx) error {
					if err := d.exec(increment, i%2)(ctx, tx); err != nil {
						return err
					}
					return d.exec(increment, 1-i%2)(ctx, tx)
				})
				cancel()
				if verdict == fence.Unknown {
					verdict, err = w.Settle(t.Context(), err)
				}
				if verdict == fence.Accepted {
					accepted.Add(1)
				} else if verdict != fence.NotApplied {
					t.Errorf("got %v, %v", verdict, err)
				}
			}
			expect(t, fence.Accepted, "")(w.Do(t.Context(), "last", d.script()))
		})
	}
	running.Wait()
	d.wantNumber(total, 2*accepted.Load())
}
