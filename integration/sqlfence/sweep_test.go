//go:build linux

package sqlfence_test

import (
	"database/sql"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
	"github.com/tenure-go/tenure/ownership/fence/fencetest"
	"github.com/tenure-go/tenure/sqlfence"
)

// longAgo is the expiry of the records that these tests store as expired.
const longAgo = 1000

var countExpired = fmt.Sprint("SELECT count(*) FROM tenure_operation WHERE expires = ", longAgo)

// storeRecords stores n records with the name and the operation id that key returns.
func (d *database) storeRecords(n int, expires int64, key func(i int) (name, id string)) {
	var args []any
	for i := range n {
		name, id := key(i)
		args = append(args, []byte(name), []byte("o"+id), expires)
	}
	for chunk := range slices.Chunk(args, 3*500) {
		_, err := d.db.Exec(d.bind("INSERT INTO tenure_operation VALUES (?, ?, ?)"+strings.Repeat(", (?, ?, ?)", len(chunk)/3-1)), chunk...)
		testutil.Must(d.TB, err)
	}
}

func idOfOrder(i int) (name, id string) { return fmt.Sprint("order/", i), "pay" }

func idsOf(name string) func(int) (string, string) {
	return func(i int) (string, string) { return name, fmt.Sprint(i) }
}

// placeOrder takes a name over, and writes once with an operation id.
func placeOrder(t *testing.T, f *sqlfence.Fence, name string) {
	w, err := f.TakeOverAs(t.Context(), fence.Stamp{Token: 1}, name)
	if err != nil {
		t.Error(err)
		return
	}
	expect(t, fence.Accepted, "")(w.Do(t.Context(), "pay", location{}.exec("SELECT 1")))
}

// The kept records fill more than one sweep, and lie on both sides of the expired ones. The writer has the shortest retention.
func TestWritersPurgeFinishedNames(t *testing.T) {
	t.Parallel()
	onEach(t, all, func(t *testing.T, d *database) {
		kept := d.takeOver(sqlfence.Config{Retention: 9 * time.Minute}, "order/kept", 1)
		expect(t, fence.Accepted, "")(kept.Do(t.Context(), "pay", d.script()))
		later := time.Now().Add(time.Hour).Unix()
		d.storeRecords(600, later, idsOf("ledger"))
		d.storeRecords(600, later, idsOf("refunds"))
		d.storeRecords(1200, longAgo, idOfOrder)
		d.storeRecords(700, longAgo, idsOf("payouts\x00'\xff"))

		w := d.takeOver(sqlfence.Config{Retention: time.Second}, "a", 1)
		for i := 0; d.number(countExpired) > 0; i++ {
			if i == 1000 {
				t.Fatalf("%d writes have left %d expired records", i, d.number(countExpired))
			}
			expect(t, fence.Accepted, "")(w.Do(t.Context(), fmt.Sprint(i), d.script()))
		}
		d.wantNumber(fmt.Sprint("SELECT count(*) FROM tenure_operation WHERE expires = ", later), 1200)
		expect(t, fence.Duplicate, "")(kept.Do(t.Context(), "pay", d.script()))
	})
}

// A process may take an existing name over, and write only once, without an operation id.
func TestFirstWritePurgesNamesOnBothSides(t *testing.T) {
	t.Parallel()
	onEach(t, all, func(t *testing.T, d *database) {
		d.storeRecords(10, longAgo, idOfOrder)
		testutil.Until(t, patience, "the records are deleted", func() bool { // A sweep can time out on a busy machine.
			expect(t, fence.Accepted, "")(d.takeOver(sqlfence.Config{}, "order/55", 1).Write(t.Context(), d.script()))
			return d.number(countExpired) == 0
		})
	})
}

func TestWritesThatAddNoRecordDoNotSweep(t *testing.T) {
	t.Parallel()
	onEach(t, all, func(t *testing.T, d *database) {
		d.storeRecords(10, longAgo, idOfOrder)
		w := d.takeOver(withOperations, "leader", 1)
		for range 3 {
			expect(t, fence.Accepted, "")(w.Write(t.Context(), d.script()))
		}
		d.wantNumber(countExpired, 10)
	})
}

func TestTakeoversWithoutWritesSweep(t *testing.T) {
	t.Parallel()
	d := newDatabase(t, sqlfence.SQLite)
	d.storeRecords(10, longAgo, idOfOrder)
	f := d.fence(sqlfence.Config{})
	for token := ownership.Token(1); d.number(countExpired) > 0; token++ {
		if token == 1000 {
			t.Fatalf("%d takeovers have left the expired records", token)
		}
		_, err := f.TakeOverAs(t.Context(), fence.Stamp{Token: token}, "reader")
		testutil.Must(t, err)
	}
}

func TestSweepSkipsLockedRecords(t *testing.T) {
	t.Parallel()
	onEachServerDriver(t, func(t *testing.T, d *database) {
		d.storeRecords(10, longAgo, idOfOrder)
		other, err := d.db.BeginTx(t.Context(), &sql.TxOptions{Isolation: sql.LevelReadCommitted})
		testutil.Must(t, err)
		defer other.Rollback()
		testutil.Must(t, d.exec("DELETE FROM tenure_operation WHERE name = 'order/5' AND id = 'opay'")(t.Context(), other))
		testutil.Until(t, patience/4, "only the locked record is left", func() bool {
			expect(t, fence.Accepted, "")(d.takeOver(sqlfence.Config{}, "a", 1).Write(t.Context(), d.script()))
			return d.number(countExpired) == 1
		})
	})
}

// The record changes between the sweep's read and its deletion. On PostgreSQL, the vacuum gives the new record the old address.
func TestSweepSparesAnIDThatIsRecordedAnew(t *testing.T) {
	t.Parallel()
	onEach(t, servers, func(t *testing.T, d *database) {
		pool, route := d.throughProxy(t)
		pool.takeOver(sqlfence.Config{}, "a", 1)
		w := pool.takeOver(sqlfence.Config{}, "a", 2) // Its record makes a sweep due.
		d.run("TRUNCATE tenure_operation")
		d.storeRecords(2, longAgo, idOfOrder)
		endOfRead := route.strike(2, 1, fencetest.HoldAnswer)
		var writing sync.WaitGroup
		writing.Go(func() { expect(t, fence.Accepted, "")(w.Write(t.Context(), d.script())) })
		select {
		case <-endOfRead.Hit:
		case <-time.After(patience):
			t.Error("no sweep has followed the write")
		}
		d.run("DELETE FROM tenure_operation WHERE name = 'order/0'")
		if d.Dialect == sqlfence.PostgreSQL {
			d.run("VACUUM (INDEX_CLEANUP ON) tenure_operation")
		}
		d.storeRecords(1, time.Now().Add(time.Hour).Unix(), idOfOrder)
		endOfRead.Release()
		writing.Wait()
		d.wantNumber("SELECT count(*) FROM tenure_operation WHERE name = 'order/0'", 1)
	})
}

// The deletion takes longer than the first sweep's timeout.
func TestSweepFinishesOnASlowDatabase(t *testing.T) {
	testutil.FullOnly(t)
	t.Parallel()
	d := newDatabase(t, sqlfence.PostgreSQL)
	d.storeRecords(10, longAgo, idOfOrder)
	d.run("CREATE FUNCTION pause() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN PERFORM pg_sleep(3); RETURN NULL; END'",
		"CREATE TRIGGER pause BEFORE DELETE ON tenure_operation FOR EACH STATEMENT EXECUTE FUNCTION pause()")
	cfg := withOperations
	cfg.Hooks = ownership.Hooks{troubleHook(func(e ownership.TroubleEvent) {
		if strings.Contains(e.Err.Error(), "deleting expired") {
			t.Errorf("reported: %v", e.Err)
		}
	})}
	w := d.takeOver(cfg, "a", 1)
	for i := 0; i < 500 && d.number(countExpired) > 0; i++ {
		expect(t, fence.Accepted, "")(w.Do(t.Context(), fmt.Sprint(i), d.script()))
	}
	d.wantNumber(countExpired, 0)
}

// Four processes sweep the same records, while they record some of those ids anew.
func TestConcurrentSweepsDoNotConflict(t *testing.T) {
	testutil.FullOnly(t)
	onEachLevel(t, func(t *testing.T, d *database, _ string) {
		const processes, orders = 4, 3000
		d.storeRecords(orders, longAgo, idOfOrder)
		var running sync.WaitGroup
		for p := range processes {
			f := d.fence(noConflicts(t))
			running.Go(func() {
				for i := p; i < orders; i += processes {
					name, id := idOfOrder(i)
					w, err := f.TakeOverAs(t.Context(), fence.Stamp{Token: 1}, name)
					if err == nil {
						_, err = w.Do(t.Context(), id, d.script())
					}
					if err != nil {
						t.Error(err)
					}
				}
			})
		}
		running.Wait()
		d.wantNumber(countExpired, 0)
	})
}

// The cost of an order must not depend on the number of finished names, whether or not their ids have expired.
func TestPurgeAfterManyOrders(t *testing.T) {
	testutil.FullOnly(t)
	const orders = 300
	for _, dialect := range all {
		for _, finished := range []int{5000, 50_000} {
			t.Run(fmt.Sprint(dialect, "/", finished), func(t *testing.T) {
				d := newDatabase(t, dialect)
				d.db.SetMaxOpenConns(1)
				d.db.SetConnMaxIdleTime(0)
				cfg := withOperations
				cfg.Hooks = ownership.Hooks{troubleHook(func(e ownership.TroubleEvent) { t.Log(e.Err) })}
				f := d.fence(cfg)
				d.storeRecords(finished, longAgo, idOfOrder)
				placed := 0
				for ; placed < finished/5 && d.number(countExpired) > 0; placed++ {
					placeOrder(t, f, fmt.Sprint("refund/", placed))
				}
				t.Logf("after %d orders, %d expired ids are left", placed, d.number(countExpired))
				d.wantNumber(countExpired, 0)

				d.storeRecords(finished, time.Now().Add(time.Hour).Unix(), func(i int) (string, string) { return fmt.Sprint("kept/", i), "pay" })
				before := d.rowsRead()
				for i := range orders {
					placeOrder(t, f, fmt.Sprint("new/", i))
				}
				perOrder := (d.rowsRead() - before) / orders
				t.Logf("an order reads %d rows", perOrder)
				if perOrder > 100 {
					t.Errorf("an order reads %d rows", perOrder)
				}
			})
		}
	}
}

// rowsRead needs a pool of one connection. It is 0 on SQLite.
func (d *database) rowsRead() int64 {
	switch d.Dialect {
	case sqlfence.PostgreSQL:
		d.run("SELECT pg_stat_force_next_flush()")
		return d.number("SELECT seq_tup_read + idx_tup_fetch FROM pg_stat_user_tables WHERE relname = 'tenure_operation'")
	case sqlfence.MySQL:
		var next, scanned int64
		testutil.Must(d.TB, d.db.QueryRow("SHOW SESSION STATUS LIKE 'Handler_read_next'").Scan(new(string), &next))
		testutil.Must(d.TB, d.db.QueryRow("SHOW SESSION STATUS LIKE 'Handler_read_rnd_next'").Scan(new(string), &scanned))
		return next + scanned
	}
	return 0
}
