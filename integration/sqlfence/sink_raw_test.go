//go:build linux

package sqlfence_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/records/blame"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/sqlfence"
	"github.com/tenure-go/tenure/sqlfence/sqlsink"
)

// copyRecords is insert with COPY. It calls beforeLast while the server waits for more data.
func copyRecords(beforeLast func()) sqlsink.Apply {
	return func(ctx context.Context, tx *sql.Tx, records []*kgo.Record) error {
		return withPgx(func(ctx context.Context, _ *sql.Tx, conn *pgx.Conn) error {
			return copyEffects(ctx, conn, pgx.CopyFromSlice(len(records), func(i int) ([]any, error) {
				if i == len(records)-1 {
					beforeLast()
				}
				return []any{records[i].Value}, nil
			}))
		})(ctx, tx)
	}
}

func TestSinkCopiesExactlyOnce(t *testing.T) {
	testutil.FullOnly(t)
	t.Parallel()
	p := newPipeline(newDatabase(t, sqlfence.PostgreSQL), 2)
	p.spec.Copy = true
	p.spec.Database.Pool = 4
	p.send(3000)
	frozen := p.start(syscall.SIGSTOP)
	p.start(syscall.SIGKILL)
	old := p.start(0)
	p.awaitStored(p.sent)
	frozen.Thaw()

	p.start(0) // a deploy
	p.send(3000)
	old.EndInput()
	frozen.EndInput()
	p.send(3000)
	old.Leave()
	frozen.Leave()
	if repeats := p.awaitStored(p.sent); repeats != 0 {
		t.Errorf("%d records were repeated", repeats)
	}
}

func TestSinkFindsTheBadRecordsOfACopy(t *testing.T) {
	t.Parallel()
	d := newDatabase(t, sqlfence.PostgreSQL)
	d.run("CREATE TABLE numbers (n int PRIMARY KEY CHECK (n >= 0))")
	p := newPipeline(d, 1)
	bad := []string{"oops", "-1", "0", "99999999999"}
	var values, rejected []string
	for i := range 200 * len(bad) {
		values = append(values, fmt.Sprint(i))
		if i%200 == 150 {
			values = append(values, bad[i/200])
		}
	}
	p.sendValues(values...)
	var mu sync.Mutex
	cfg := sqlsink.Config{Reject: func(ctx context.Context, tx *sql.Tx, r *kgo.Record, _ error) error {
		mu.Lock()
		defer mu.Unlock()
		rejected = append(rejected, string(r.Value))
		return withPgx(copyOne)(ctx, tx)
	}}
	s := p.runSink(cfg, func(ctx context.Context, tx *sql.Tx, records []*kgo.Record) error {
		var rows [][]any
		for _, r := range records {
			rows = append(rows, []any{string(r.Value)})
		}
		return withPgx(func(ctx context.Context, _ *sql.Tx, conn *pgx.Conn) error {
			_, err := conn.CopyFrom(ctx, pgx.Identifier{"numbers"}, []string{"n"}, pgx.CopyFromRows(rows))
			return err
		})(ctx, tx)
	})
	p.awaitNumber("SELECT count(*) FROM numbers", int64(len(values)-len(bad)))
	s.stop()
	p.wantNumber(countEffects, int64(len(bad)))
	if !slices.Equal(rejected, bad) {
		t.Errorf("rejected %q, want %q", rejected, bad)
	}
}

func TestErrorsOfCopiesAndBatchesAreClassifiedAsThoseOfStatements(t *testing.T) {
	t.Parallel()
	d := newDatabase(t, sqlfence.PostgreSQL)
	d.run("CREATE TABLE typed (n int CHECK (n > 0), s varchar(3), id uuid, at timestamptz, doc jsonb, amount numeric)")
	w := d.takeOver(withOperations, "a", 1)
	check := func(want blame.Cause, name string, fn sqlfence.Func) {
		t.Helper()
		_, _ = w.Write(t.Context(), func(ctx context.Context, tx *sql.Tx) error {
			err := fn(ctx, tx)
			if got := blame.Classify(err, kgo.StringRecord("{")); err == nil || got != want {
				t.Errorf("%.60s: cause %d, want %d: %.300v", name, got, want, err)
			}
			return errors.New("roll back")
		})
	}
	copyFrom := func(column string, rows pgx.CopyFromSource) sqlfence.Func {
		return withPgx(func(ctx context.Context, _ *sql.Tx, conn *pgx.Conn) error {
			_, err := conn.CopyFrom(ctx, pgx.Identifier{"typed"}, []string{column}, rows)
			return err
		})
	}
	for _, c := range []struct {
		column string
		values []any
		want   blame.Cause
	}{
		{"n", []any{-1}, blame.Record},
		{"n", []any{"oops"}, blame.Record},
		{"n", []any{new("oops")}, blame.Record},
		{"n", []any{"a: temporary failure"}, blame.Record},
		{"n", []any{strings.Repeat("x", 9000)}, blame.Record},
		{"n", []any{int64(1) << 40}, blame.Record},
		{"s", []any{"long"}, blame.Record},
		{"s", []any{"\xff"}, blame.Record},
		{"s", []any{"\x00"}, blame.Record},
		{"id", []any{"oops"}, blame.Record},
		{"at", []any{"oops"}, blame.Record},
		{"doc", []any{"{"}, blame.Record},
		{"amount", []any{"oops"}, blame.Record},
		{"n", []any{make(chan int)}, blame.Outage},
		{"n", []any{1, 2}, blame.Outage},
		{"missing", []any{1}, blame.Outage},
	} {
		name := fmt.Sprint(c.column, c.values)
		statement := fmt.Sprintf("INSERT INTO typed (%s) VALUES ($1)", c.column)
		check(c.want, "statement "+name, d.exec(statement, c.values...))
		check(c.want, "COPY "+name, copyFrom(c.column, pgx.CopyFromRows([][]any{c.values})))
		check(c.want, "batch "+name, withPgx(func(ctx context.Context, _ *sql.Tx, conn *pgx.Conn) error {
			var b pgx.Batch
			b.Queue(statement, c.values...)
			return conn.SendBatch(ctx, &b).Close()
		}))
	}
	for err, want := range map[error]blame.Cause{
		errors.New(strings.Repeat("x", 10_000)):              blame.Outage, // The server ends the session, so the cause is lost.
		errors.New("no amount"):                              blame.Record,
		fmt.Errorf("%w: no amount", sqlsink.ErrBadRecord):    blame.Marked,
		fmt.Errorf("the registry: %w", sqlsink.ErrRetry):     blame.Outage,
		errors.New("dial tcp 127.0.0.1:1: i/o timeout"):      blame.Outage,
		errors.New("remote error: tls: bad record MAC"):      blame.Outage,
		fmt.Errorf("decoding: %w", context.DeadlineExceeded): blame.Outage,
	} {
		check(want, "source", copyFrom("n", pgx.CopyFromFunc(func() ([]any, error) { return nil, err })))
	}
	check(blame.Outage, "timeout", func(ctx context.Context, tx *sql.Tx) error {
		testutil.Must(t, d.exec("CREATE FUNCTION slow() RETURNS bool LANGUAGE sql AS 'SELECT pg_sleep(60) IS NULL'; "+
			"ALTER TABLE typed ADD CHECK (slow()) NOT VALID; SET LOCAL statement_timeout = 100")(ctx, tx))
		return copyFrom("n", pgx.CopyFromRows([][]any{{1}}))(ctx, tx)
	})
	check(blame.Outage, "wrong type", func(ctx context.Context, tx *sql.Tx) error {
		return sqlfence.Raw(ctx, tx, func(context.Context, *pgx.Conn) error { return nil })
	})
}
