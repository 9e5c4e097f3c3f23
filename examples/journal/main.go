// Command journal moves money between accounts while it owns the bank, until Ctrl-C. Each transfer changes three
// partitions of two ordinary tables atomically, and a stale owner can change none of them.
//
//	go run ./examples/journal
package main

import (
	"context"
	"fmt"
	"time"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/examples/internal/example"
	"github.com/tenure-go/tenure/ownership"
)

func main() { example.Main(run) }

func run(ctx context.Context, env *example.Env) error {
	db, cfg, err := env.Cassandra(ctx,
		"CREATE TABLE IF NOT EXISTS tenure_examples.account (name text PRIMARY KEY, balance int)",
		"CREATE TABLE IF NOT EXISTS tenure_examples.transfer (id timeuuid PRIMARY KEY, payer text, payee text, amount int)",
		cassandra.CreateJournalTable("tenure_examples"))
	if err != nil {
		return err
	}
	journal, err := cassandra.NewJournal(ctx, db, cassandra.JournalConfig{Keyspace: cfg.Keyspace, Tables: []string{"account", "transfer"}, Hooks: example.Hooks})
	if err != nil {
		return err
	}
	cfg.Owner = "teller-1"
	own, err := cassandra.New(ctx, db, cfg)
	if err != nil {
		return err
	}
	defer own.Close(context.WithoutCancel(ctx))
	return ownership.Run(ctx, own, "bank", func(ctx context.Context, t *ownership.Tenure) error {
		w, err := journal.TakeOver(ctx, t, t.Resource()) // completes the previous owner's last transfer
		for ; err == nil; time.Sleep(300 * time.Millisecond) {
			var balances map[string]int
			if balances, err = transfer(ctx, w, "checking", "savings", 10); err == nil {
				env.Log.Printf("checking %d, savings %d", balances["checking"], balances["savings"])
			}
		}
		return err
	})
}

// transfer can read and then write without a condition, because only the owner writes.
func transfer(ctx context.Context, w *cassandra.JournalWriter, payer, payee string, amount int) (map[string]int, error) {
	balances := map[string]int{payer: -amount, payee: amount}
	rows := w.Query(ctx, "SELECT name, balance FROM tenure_examples.account WHERE name IN (?, ?)", payer, payee).Iter()
	for name, balance := "", 0; rows.Scan(&name, &balance); {
		balances[name] += balance
	}
	if err := rows.Close(); err != nil {
		return nil, fmt.Errorf("reading the balances: %w", err)
	}
	_, err := w.Write(ctx,
		cassandra.CQL("UPDATE account SET balance = ? WHERE name = ?", balances[payer], payer),
		cassandra.CQL("UPDATE account SET balance = ? WHERE name = ?", balances[payee], payee),
		cassandra.CQL("INSERT INTO transfer (id, payer, payee, amount) VALUES (?, ?, ?, ?)", gocql.TimeUUID(), payer, payee, amount))
	return balances, err
}
