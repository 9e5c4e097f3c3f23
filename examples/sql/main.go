// Command sql adds each payment of a Kafka topic to a balance in SQLite exactly once, until Ctrl-C. For another database,
// change the driver, the dialect and the statements. It is a separate module, so the library depends on no SQL driver.
//
//	cd examples/sql && go run .
package main

import (
	"context"
	"database/sql"
	"errors"
	"os"
	"path/filepath"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	_ "modernc.org/sqlite"

	"github.com/tenure-go/tenure/examples/internal/example"
	"github.com/tenure-go/tenure/sqlfence"
	"github.com/tenure-go/tenure/sqlfence/sqlsink"
)

func main() { example.Main(run) }

func run(ctx context.Context, env *example.Env) error {
	dir, err := os.MkdirTemp("", "tenure-example-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	db, err := sql.Open("sqlite", filepath.Join(dir, "bank.db")+"?_pragma=busy_timeout(1000)&_pragma=journal_mode(WAL)")
	if err != nil {
		return err
	}
	defer db.Close()
	_, err = db.ExecContext(ctx, "CREATE TABLE accounts (name text PRIMARY KEY, balance bigint)")
	if err = errors.Join(err, sqlfence.CreateSchema(ctx, db, sqlfence.SQLite)); err != nil {
		return err
	}
	fence, err := sqlfence.New(ctx, db, sqlfence.Config{Dialect: sqlfence.SQLite, Hooks: example.Hooks})
	if err != nil {
		return err
	}
	brokers, group, err := env.Kafka("example-sql")
	if err != nil {
		return err
	}
	group.Owner, group.Topics = "consumer-1", []string{"example-sql-payments"}
	if err := env.SendPayments(ctx, brokers, group.Topics...); err != nil {
		return err
	}
	go logTotal(ctx, env, db)
	return sqlsink.Run(ctx, sqlsink.Config{Kafka: group, Client: []kgo.Opt{brokers}, Fence: fence}, credit)
}

// credit commits together with the batch's offset, so it need not be idempotent.
func credit(ctx context.Context, tx *sql.Tx, records []*kgo.Record) error {
	const upsert = "INSERT INTO accounts VALUES (?, ?) ON CONFLICT (name) DO UPDATE SET balance = balance + excluded.balance"
	for _, r := range records {
		if _, err := tx.ExecContext(ctx, upsert, string(r.Key), string(r.Value)); err != nil {
			return err
		}
	}
	return nil
}

func logTotal(ctx context.Context, env *example.Env, db *sql.DB) {
	for last, total := 0, 0; ctx.Err() == nil; time.Sleep(500 * time.Millisecond) {
		if db.QueryRowContext(ctx, "SELECT sum(balance) FROM accounts").Scan(&total) == nil && total != last {
			env.Log.Printf("the balances add up to %d", total)
			last = total
		}
	}
}
