//go:build linux

package sqlfence_test

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"io"
	"net"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/stdlib"

	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership/fence"
	"github.com/tenure-go/tenure/sqlfence"
)

const (
	countEffects = "SELECT count(*) FROM effects"
	// countCopies counts the sessions that wait for the data of a COPY.
	countCopies = "SELECT count(*) FROM pg_stat_activity WHERE datname = current_database() AND state = 'active' AND wait_event = 'ClientRead' AND query LIKE 'copy%'"
)

type pgxFunc func(ctx context.Context, tx *sql.Tx, conn *pgx.Conn) error

func withPgx(fn pgxFunc) sqlfence.Func {
	return func(ctx context.Context, tx *sql.Tx) error {
		return sqlfence.Raw(ctx, tx, func(ctx context.Context, conn *stdlib.Conn) error { return fn(ctx, tx, conn.Conn()) })
	}
}

func copyEffects(ctx context.Context, conn *pgx.Conn, rows pgx.CopyFromSource) error {
	_, err := conn.CopyFrom(ctx, pgx.Identifier{"effects"}, []string{"effect"}, rows)
	return err
}

func copyOne(ctx context.Context, _ *sql.Tx, conn *pgx.Conn) error {
	return copyEffects(ctx, conn, pgx.CopyFromRows([][]any{{"one"}}))
}

// copyWithPause calls pause in the middle of a COPY of two rows.
func copyWithPause(pause func()) pgxFunc {
	return func(ctx context.Context, _ *sql.Tx, conn *pgx.Conn) error {
		return copyEffects(ctx, conn, pgx.CopyFromSlice(2, func(i int) ([]any, error) {
			if i == 1 {
				pause()
			}
			return []any{"paused"}, nil
		}))
	}
}

func (d *database) awaitCopies(n int64) {
	testutil.Until(d.TB, patience, fmt.Sprint(n, " sessions wait in a COPY"), func() bool { return d.number(countCopies) == n })
}

// onEachPool gives the fence one connection, so that a broken or changed session would reach the next write. d has other connections.
func onEachPool(t *testing.T, test func(t *testing.T, d *database, f *sqlfence.Fence)) {
	t.Parallel()
	for name, size := range map[string]int{"stdlib": 0, "pgxpool": 1} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			d := newDatabase(t, sqlfence.PostgreSQL)
			pooled := d.with(t, func(l *location) { l.Pool = size })
			pooled.db.SetMaxOpenConns(1)
			test(t, d, pooled.fence(withOperations))
		})
	}
}

func newWriter(t *testing.T, f *sqlfence.Fence) *sqlfence.Writer {
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	w, err := f.TakeOverAs(ctx, fence.Stamp{Token: 1}, newName())
	testutil.Must(t, err)
	return w
}

func TestRawStatementsShareTheTransaction(t *testing.T) {
	insertOne := "INSERT INTO effects (effect) VALUES ('one')"
	batch := func(ctx context.Context, conn *pgx.Conn) pgx.BatchResults {
		var b pgx.Batch
		b.Queue(insertOne)
		return conn.SendBatch(ctx, &b)
	}
	onEachPool(t, func(t *testing.T, d *database, f *sqlfence.Fence) {
		// Each case follows the COPY of one row.
		for name, c := range map[string]struct {
			then    pgxFunc
			verdict fence.Verdict
			text    string
			stored  int64
		}{
			"batch": {func(ctx context.Context, _ *sql.Tx, conn *pgx.Conn) error {
				return batch(ctx, conn).Close()
			}, fence.Accepted, "", 2},
			"bad connection": {func(context.Context, *sql.Tx, *pgx.Conn) error {
				return errors.Join(errors.New("boom"), driver.ErrBadConn)
			}, fence.NotApplied, "boom", 0},
			"Goexit": {func(context.Context, *sql.Tx, *pgx.Conn) error {
				runtime.Goexit()
				return nil
			}, fence.NotApplied, "Goexit", 0},
			"error": {func(context.Context, *sql.Tx, *pgx.Conn) error {
				return errors.New("boom")
			}, fence.NotApplied, "boom", 0},
			"ignored error": {func(ctx context.Context, _ *sql.Tx, conn *pgx.Conn) error {
				_ = copyEffects(ctx, conn, pgx.CopyFromRows([][]any{{strings.Repeat("x", 200)}}))
				return nil
			}, fence.NotApplied, "return every", 0},
			"panic in a batch": {func(ctx context.Context, _ *sql.Tx, conn *pgx.Conn) error {
				batch(ctx, conn)
				panic("boom")
			}, fence.NotApplied, "boom", 0},
			"open batch": {func(ctx context.Context, _ *sql.Tx, conn *pgx.Conn) error {
				batch(ctx, conn)
				return nil
			}, fence.NotApplied, "must close", 0},
			"open rows": {func(ctx context.Context, _ *sql.Tx, conn *pgx.Conn) error {
				_, err := conn.Query(ctx, "SELECT * FROM counters")
				return err
			}, fence.NotApplied, "must close", 0},
			"nested call": {func(ctx context.Context, tx *sql.Tx, _ *pgx.Conn) error {
				return withPgx(copyOne)(ctx, tx)
			}, fence.NotApplied, "one call at a time", 0},
			"pgx commit": {func(ctx context.Context, tx *sql.Tx, conn *pgx.Conn) error {
				return errors.Join(pgx.BeginFunc(ctx, conn, func(pgx.Tx) error { return nil }), copyOne(ctx, tx, conn))
			}, fence.Unknown, partly, 1},
			"pgx rollback": {func(ctx context.Context, tx *sql.Tx, conn *pgx.Conn) error {
				_ = pgx.BeginFunc(ctx, conn, func(pgx.Tx) error { return io.EOF })
				return copyOne(ctx, tx, conn)
			}, fence.Unknown, partly, 1},
		} {
			passed := t.Run(name, func(t *testing.T) {
				ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
				defer cancel()
				before := d.number(countEffects)
				w := newWriter(t, f)
				expect(t, c.verdict, c.text)(w.WriteCheckpoint(ctx, "1", withPgx(func(ctx context.Context, tx *sql.Tx, conn *pgx.Conn) error {
					testutil.Must(t, copyOne(ctx, tx, conn))
					return c.then(ctx, tx, conn)
				})))
				expect(t, fence.Accepted, "")(w.Write(ctx, withPgx(copyOne)))
				if stored := d.number(countEffects) - before - 1; stored != c.stored {
					t.Errorf("%d rows were stored, want %d", stored, c.stored)
				}
			})
			if !passed { // The connection may be unusable.
				return
			}
		}
	})
}

func TestRawNeedsAnOpenFencedTransaction(t *testing.T) {
	onEachPool(t, func(t *testing.T, d *database, f *sqlfence.Fence) {
		wantDone := func(ctx context.Context, tx *sql.Tx) {
			t.Helper()
			if err := withPgx(copyOne)(ctx, tx); !errors.Is(err, sql.ErrTxDone) {
				t.Errorf("got %v, want ErrTxDone", err)
			}
		}
		w := newWriter(t, f)
		var finished *sql.Tx
		expect(t, fence.NotApplied, "rolled back")(w.Write(t.Context(), func(ctx context.Context, tx *sql.Tx) error {
			finished = tx
			testutil.Must(t, errors.Join(withPgx(copyOne)(ctx, tx), tx.Rollback()))
			wantDone(ctx, tx)
			return nil
		}))
		unfenced, err := d.db.Begin()
		testutil.Must(t, err)
		defer unfenced.Rollback()
		expect(t, fence.Accepted, "")(w.Write(t.Context(), func(ctx context.Context, _ *sql.Tx) error {
			wantDone(ctx, finished)
			wantDone(ctx, unfenced)
			return nil
		}))
		expect(t, fence.NotApplied, "is a *stdlib.Conn, but fn takes a *pgx.Conn")(w.Write(t.Context(), func(ctx context.Context, tx *sql.Tx) error {
			return sqlfence.Raw(ctx, tx, func(context.Context, *pgx.Conn) error { return nil })
		}))
		expect(t, fence.NotApplied, "must not be nil")(w.Write(t.Context(), func(ctx context.Context, tx *sql.Tx) error {
			return sqlfence.Raw[any](ctx, tx, nil)
		}))
		d.wantNumber(countEffects, 0)

		expect(t, fence.Unknown, partly)(w.Write(t.Context(), func(ctx context.Context, tx *sql.Tx) error {
			testutil.Must(t, errors.Join(withPgx(copyOne)(ctx, tx), tx.Commit()))
			wantDone(ctx, tx)
			return nil
		}))
		d.wantNumber(countEffects, 1)
	})
}

func TestRawWorksWithEachDriver(t *testing.T) {
	onEachSinkDriver(t, func(t *testing.T, d *database) {
		w := d.takeOver(withOperations, "a", 1)
		for verdict, result := range map[fence.Verdict]error{fence.Accepted: nil, fence.NotApplied: errors.New("boom")} {
			expect(t, verdict, "")(w.Write(t.Context(), func(ctx context.Context, tx *sql.Tx) error {
				return sqlfence.Raw(ctx, tx, func(ctx context.Context, conn driver.ExecerContext) error {
					_, err := conn.ExecContext(ctx, writeBefore, nil)
					return errors.Join(err, result)
				})
			}))
		}
		d.wantNumber(total, 1)
	})
}

func TestCommitWaitsForARawCallback(t *testing.T) {
	onEachPool(t, func(t *testing.T, d *database, f *sqlfence.Fence) {
		var running sync.WaitGroup
		defer running.Wait()
		expect(t, fence.Accepted, "")(newWriter(t, f).Write(t.Context(), func(ctx context.Context, tx *sql.Tx) error {
			entered := make(chan struct{})
			running.Go(func() {
				_ = withPgx(func(ctx context.Context, tx *sql.Tx, conn *pgx.Conn) error {
					close(entered)
					time.Sleep(300 * time.Millisecond)
					return copyOne(ctx, tx, conn)
				})(ctx, tx)
			})
			<-entered
			return nil
		}))
		d.wantNumber(countEffects, 1)
	})
}

func TestOtherGoroutinesUseTxBesideRaw(t *testing.T) {
	onEachPool(t, func(t *testing.T, d *database, f *sqlfence.Fence) {
		const rounds = 50
		insertOne := d.exec("INSERT INTO effects (effect) VALUES ('one')")
		expect(t, fence.Accepted, "")(newWriter(t, f).Write(t.Context(), func(ctx context.Context, tx *sql.Tx) error {
			var running sync.WaitGroup
			var errs [2]error
			for i, statement := range []sqlfence.Func{insertOne, withPgx(copyOne)} {
				running.Go(func() {
					for range rounds {
						errs[i] = errors.Join(errs[i], statement(ctx, tx))
					}
				})
			}
			running.Wait()
			return errors.Join(errs[:]...)
		}))
		d.wantNumber(countEffects, 2*rounds)
	})
}

func TestCancelledRawCallbackCommitsNothing(t *testing.T) {
	onEachPool(t, func(t *testing.T, d *database, f *sqlfence.Fence) {
		w := newWriter(t, f)
		for _, callback := range []func(cancel func()) pgxFunc{
			func(cancel func()) pgxFunc { // The cancellation must reach the COPY, although Raw has another context.
				return copyWithPause(func() {
					d.awaitCopies(1)
					cancel()
					d.awaitCopies(0)
				})
			},
			func(cancel func()) pgxFunc { // database/sql must not roll back under a callback that ignores its context.
				return func(_ context.Context, tx *sql.Tx, conn *pgx.Conn) error {
					cancel()
					time.Sleep(time.Second)
					err := copyOne(context.Background(), tx, conn)
					if status := conn.PgConn().TxStatus(); err != nil || status != 'T' {
						t.Errorf("the transaction has status %c: %v", status, err)
					}
					return nil
				}
			},
		} {
			ctx, cancel := context.WithCancel(t.Context())
			verdict, err := w.Write(ctx, func(_ context.Context, tx *sql.Tx) error { return withPgx(callback(cancel))(context.Background(), tx) })
			cancel()
			if verdict == fence.Unknown {
				verdict, err = w.Settle(t.Context(), err)
			}
			expect(t, fence.NotApplied, "canceled")(verdict, err)
		}
		expect(t, fence.Accepted, "")(w.Write(t.Context(), withPgx(copyOne)))
		d.wantNumber(countEffects, 1)
	})
}

// halfOpen is a connection whose end the server does not learn of, as when a firewall has dropped it.
type halfOpen struct {
	net.Conn
	socket net.Conn
}

func (d *database) fenceOverHalfOpenConnections() (f *sqlfence.Fence, cut func(*pgx.Conn)) {
	cfg, err := pgx.ParseConfig(fmt.Sprintf("postgres://root@%s/%s?sslmode=disable", d.Address, d.location.Name))
	testutil.Must(d.TB, err)
	cfg.DialFunc = func(ctx context.Context, network, address string) (net.Conn, error) {
		socket, err := new(net.Dialer).DialContext(ctx, network, address)
		if err != nil {
			return nil, err
		}
		d.Cleanup(func() { socket.Close() })
		near, far := net.Pipe()
		go io.Copy(socket, far)
		go io.Copy(far, socket)
		return halfOpen{near, socket}, nil
	}
	other := *d
	other.db = stdlib.OpenDB(*cfg)
	d.Cleanup(func() { other.db.Close() })
	return other.fence(sqlfence.Config{}), func(conn *pgx.Conn) { conn.PgConn().Conn().Close() }
}

func (c halfOpen) RemoteAddr() net.Addr { return c.socket.RemoteAddr() }

// PostgreSQL has no timeout for a COPY that waits for data, so its session would keep the fence's lock.
func TestOwnerEndsItsCopyThatHasLostTheConnection(t *testing.T) {
	t.Parallel()
	d := newDatabase(t, sqlfence.PostgreSQL)
	f, cut := d.fenceOverHalfOpenConnections()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	w, err := f.TakeOverAs(ctx, fence.Stamp{Token: 1}, "a")
	testutil.Must(t, err)
	calls := 0
	expect(t, fence.Accepted, "")(w.Write(ctx, withPgx(func(ctx context.Context, tx *sql.Tx, conn *pgx.Conn) error {
		calls++
		if calls > 1 {
			return copyOne(ctx, tx, conn)
		}
		return copyWithPause(func() {
			d.awaitCopies(1)
			cut(conn)
		})(ctx, tx, conn)
	})))
	d.wantNumber(countEffects, 1)
}

// The same holds for a batch of which the server has got only the first statements.
func TestOwnerEndsItsBatchThatHasLostTheConnection(t *testing.T) {
	t.Parallel()
	d := newDatabase(t, sqlfence.PostgreSQL)
	f, cut := d.fenceOverHalfOpenConnections()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	calls := 0
	expect(t, fence.Accepted, "")(newWriter(t, f).Write(ctx, withPgx(func(ctx context.Context, tx *sql.Tx, conn *pgx.Conn) error {
		calls++
		if calls > 1 {
			return copyOne(ctx, tx, conn)
		}
		batch := conn.PgConn().StartPipeline(ctx)
		batch.SendQueryParams("INSERT INTO effects (effect) VALUES ('lost')", nil, nil, nil, nil)
		batch.SendFlushRequest()
		testutil.Must(t, batch.Flush())
		results, err := batch.GetResults()
		testutil.Must(t, err)
		testutil.Must(t, results.(*pgconn.ResultReader).Read().Err)
		cut(conn)
		return errors.Join(batch.Sync(), batch.Close())
	})))
	d.wantNumber(countEffects, 1)
}

// The holder of the lock is slow but healthy, and only a higher token may end it.
func TestTakeoverWithTheSameTokenSparesAStatement(t *testing.T) {
	t.Parallel()
	d := newDatabase(t, sqlfence.PostgreSQL)
	var running sync.WaitGroup
	defer running.Wait()
	expect(t, fence.Accepted, "")(d.takeOver(withOperations, "a", 1).Write(t.Context(), func(ctx context.Context, tx *sql.Tx) error {
		running.Go(func() { d.takeOver(withOperations, "a", 1) })
		return d.exec("SELECT pg_sleep(3) AS copy")(ctx, tx)
	}))
}

func TestSuccessorEndsAStalledCopy(t *testing.T) {
	onEachPool(t, func(t *testing.T, d *database, f *sqlfence.Fence) {
		old, err := f.TakeOverAs(t.Context(), fence.Stamp{Token: 1}, "a")
		testutil.Must(t, err)
		expect(t, fence.Stale, "")(old.Write(t.Context(), withPgx(copyWithPause(func() {
			d.awaitCopies(1)
			expect(t, fence.Accepted, "")(d.takeOver(withOperations, "a", 2).Write(t.Context(), withPgx(copyOne)))
		}))))
		d.wantNumber(countEffects, 1)
	})
}

// The guide's COPY clears pgx's cache. Without that, the server would read the bits of an int as a real.
func TestCopyFollowsAChangedColumnType(t *testing.T) {
	onEachPool(t, func(t *testing.T, d *database, f *sqlfence.Fence) {
		d.run("CREATE TABLE numbers (n int)")
		w := newWriter(t, f)
		for _, columnType := range []string{"int", "real", "bigint"} {
			d.run("ALTER TABLE numbers ALTER n TYPE " + columnType)
			expect(t, fence.Accepted, "")(w.Write(t.Context(), withPgx(func(ctx context.Context, _ *sql.Tx, conn *pgx.Conn) error {
				testutil.Must(t, conn.DeallocateAll(ctx))
				_, err := conn.CopyFrom(ctx, pgx.Identifier{"numbers"}, []string{"n"}, pgx.CopyFromRows([][]any{{7}}))
				return err
			})))
		}
		d.wantNumber("SELECT count(*) FROM numbers WHERE n = 7", 3)
	})
}
