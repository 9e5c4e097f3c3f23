//go:build linux

package sqlfence_test

import (
	"context"
	"database/sql"
	"fmt"
	"regexp"
	"sync"
	"testing"
	"time"

	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
	"github.com/tenure-go/tenure/sqlfence"
)

// onEachLevel gives the test a pool whose sessions default to the isolation level, as if the server did.
func onEachLevel(t *testing.T, test func(t *testing.T, d *database, level string)) {
	for _, level := range []string{"serializable", "repeatable-read", "read-committed", "read-uncommitted"} {
		t.Run(level, func(t *testing.T) {
			if level != "serializable" {
				cluster.FullOnly(t)
			}
			t.Parallel()
			onEachServerDriver(t, func(t *testing.T, d *database) {
				test(t, d.with(t, func(l *location) { l.Isolation = level }), level)
			})
		})
	}
}

// noConflicts fails the test if an attempt is retried after a conflict.
func noConflicts(t *testing.T) sqlfence.Config {
	cfg := withOperations
	cfg.Hooks = ownership.Hooks{troubleHook(func(e ownership.TroubleEvent) {
		if conflictText.MatchString(e.Err.Error()) {
			t.Errorf("retried: %v", e.Err)
		}
	})}
	return cfg
}

var conflictText = regexp.MustCompile("(?i)serializ|deadlock")

// Fence m stays inside its function, while its neighbours on both sides of the indexes do everything that a fence can do.
// Only a deadline shows that a neighbour is blocked, so the test does not share the processor with the parallel tests.
func TestOpenWriteDoesNotBlockOtherFences(t *testing.T) {
	const deadline = time.Minute
	onEachLevel(t, func(t *testing.T, d *database, _ string) {
		cfg := noConflicts(t)
		cfg.Retention = time.Second
		cfg.Timeout = 2 * deadline // m keeps its locks for that long
		pool, route := d.throughProxy(t)
		snapshot, err := d.db.BeginTx(t.Context(), &sql.TxOptions{Isolation: sql.LevelRepeatableRead})
		testutil.Must(t, err)
		defer snapshot.Rollback()
		testutil.Must(t, d.exec(total)(t.Context(), snapshot)) // InnoDB keeps deleted index entries for this reader

		writers := map[string]*sqlfence.Writer{}
		for _, name := range []string{"l", "m", "n"} {
			writers[name] = pool.takeOver(cfg, name, 1)
			for _, op := range []string{"1", "2", "3"} {
				expect(t, fence.Accepted, "")(writers[name].Do(t.Context(), op, d.script()))
			}
		}
		expect(t, fence.Unknown, partly)(writers["m"].Write(t.Context(), d.script("COMMIT")))
		testutil.Must(t, d.fence(cfg).ClearPartialCommit(t.Context(), "m"))

		neighbours := func() {
			ctx, cancel := context.WithTimeout(t.Context(), deadline)
			defer cancel()
			for _, name := range []string{"l", "n"} {
				w := writers[name]
				for verdict := fence.Duplicate; verdict == fence.Duplicate; time.Sleep(50 * time.Millisecond) {
					verdict, err = w.Do(ctx, "1", d.script())
					testutil.Must(t, err)
				}
				expect(t, fence.Accepted, "")(w.WriteCheckpoint(ctx, "1", d.script()))
				expect(t, fence.NotApplied, "did not commit")(w.Settle(ctx, loseCommit(t, route, w)))
				expect(t, fence.Unknown, partly)(w.Write(ctx, d.script("COMMIT")))
				testutil.Must(t, d.fence(cfg).ClearPartialCommit(ctx, name))
			}
			for _, name := range []string{"l", "lz", "ma", "n"} {
				w, err := d.fence(cfg).TakeOverAs(ctx, fence.Stamp{Token: 2}, name)
				testutil.Must(t, err)
				expect(t, fence.Accepted, "")(w.Do(ctx, "new", d.script()))
			}
			wantStale(t, ownership.Applied)(writers["l"].Do(ctx, "new", d.script()))
		}
		calls := 0
		testutil.Until(t, patience, "the expiry of the id", func() bool {
			_, err := writers["m"].Do(t.Context(), "1", func(context.Context, *sql.Tx) error {
				calls++
				neighbours()
				return nil
			})
			testutil.Must(t, err)
			return calls > 0
		})
		if calls != 1 {
			t.Errorf("the function ran %d times", calls)
		}
	})
}

// In each round all transactions are open at once, and have the user's isolation level.
func TestConcurrentFencesDoNotAbortEachOther(t *testing.T) {
	t.Parallel()
	onEachLevel(t, func(t *testing.T, d *database, level string) {
		const fences = 4
		d.db.SetMaxIdleConns(fences)
		var writers []*sqlfence.Writer
		for i := range fences {
			writers = append(writers, d.takeOver(noConflicts(t), fmt.Sprint(i), 1))
		}
		if d.Dialect == sqlfence.PostgreSQL {
			d.run("ANALYZE") // small tables are then read by sequential scans
		}
		for round := range 10 {
			var inside, running sync.WaitGroup
			inside.Add(fences)
			for _, w := range writers {
				write := w.Do
				if round%2 == 1 {
					write = w.WriteCheckpoint
				}
				arrive := sync.OnceFunc(inside.Done)
				running.Go(func() {
					defer arrive()
					ctx, cancel := context.WithTimeout(t.Context(), 15*time.Second)
					defer cancel()
					expect(t, fence.Accepted, "")(write(ctx, fmt.Sprint(round), func(ctx context.Context, tx *sql.Tx) error {
						arrive()
						inside.Wait()
						return d.checkLevel(ctx, tx, level)
					}))
				})
			}
			running.Wait()
			if t.Failed() {
				return
			}
		}
	})
}

func (l location) checkLevel(ctx context.Context, tx *sql.Tx, want string) error {
	if l.Dialect != sqlfence.PostgreSQL { // MySQL shows only the session's level
		return nil
	}
	var got string
	err := tx.QueryRowContext(ctx, "SELECT replace(current_setting('transaction_isolation'), ' ', '-')").Scan(&got)
	if err == nil && got != want {
		return fmt.Errorf("the function runs at %s, want %s", got, want)
	}
	return err
}

// The former owner's token check waits for the new owner's write, and on PostgreSQL then fails to serialize.
func TestStaleWriterDoesNotWaitForAnIdleFence(t *testing.T) {
	t.Parallel()
	onEach(t, servers, func(t *testing.T, d *database) {
		old := d.takeOver(sqlfence.Config{Isolation: sql.LevelSerializable, Timeout: time.Second}, "a", 1)
		expect(t, fence.Accepted, "")(d.takeOver(withOperations, "a", 2).Write(t.Context(), func(ctx context.Context, _ *sql.Tx) error {
			ctx, cancel := context.WithTimeout(ctx, 15*time.Second)
			defer cancel()
			expect(t, fence.Stale, "")(old.Write(ctx, d.exec(writeBefore)))
			return nil
		}))
	})
}

// PostgreSQL's token check is an upsert, which must not bring a deleted fence back.
func TestDeletedFenceRefusesWrites(t *testing.T) {
	t.Parallel()
	onEach(t, servers, func(t *testing.T, d *database) {
		w := d.takeOver(sqlfence.Config{Isolation: sql.LevelSerializable}, "a", 1)
		d.run("DELETE FROM tenure_fence")
		expect(t, fence.NotApplied, "take over again")(w.Write(t.Context(), d.exec(writeBefore)))
		d.wantNumber("SELECT count(*) FROM tenure_fence", 0)
	})
}

// Without autocommit, a pooled connection may be inside a transaction, where MySQL refuses to set an isolation level.
func TestPoolWithoutAutocommit(t *testing.T) {
	t.Parallel()
	d := newDatabase(t, sqlfence.MySQL)
	pool := d.with(t, func(*location) {})
	pool.db.SetMaxOpenConns(1)
	pool.run("SET autocommit = 0")
	expect(t, fence.Accepted, "")(pool.takeOver(withOperations, "a", 1).Do(t.Context(), "op", d.exec(writeBefore)))
	d.wantNumber(total, 1)
}

// InnoDB refuses writes at read committed if the binary log holds statements.
func TestStatementBasedBinaryLog(t *testing.T) {
	cluster.FullOnly(t)
	t.Parallel()
	d := newDatabaseOn(t, sqlfence.MySQL, cluster.SQL.WithReplica)
	d.run("SET GLOBAL binlog_format = 'STATEMENT'")
	d = d.with(t, func(*location) {})
	expect(t, fence.Accepted, "")(d.takeOver(withOperations, "a", 1).Do(t.Context(), "op", d.exec(writeBefore)))
}
