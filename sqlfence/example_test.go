package sqlfence_test

import (
	"context"
	"database/sql"
	"log"
	"os"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/sqlfence"
)

// The owner of the resource "accounts" updates PostgreSQL in a transaction that a former owner could not commit.
// The program needs Kafka, and a database with the table accounts.
func Example() {
	ctx := context.Background()
	db, err := sql.Open("pgx", os.Getenv("DATABASE_URL")) // Also import _ "github.com/jackc/pgx/v5/stdlib".
	if err != nil {
		log.Fatal(err)
	}
	defer db.Close()
	if err := sqlfence.CreateSchema(ctx, db, sqlfence.PostgreSQL); err != nil {
		log.Fatal(err)
	}
	f, err := sqlfence.New(ctx, db, sqlfence.Config{Dialect: sqlfence.PostgreSQL})
	if err != nil {
		log.Fatal(err)
	}

	cfg := kafka.Config{Group: "bank", Owner: "replica-1"}
	own, err := kafka.Open(ctx, cfg, kgo.SeedBrokers("127.0.0.1:9092")) // cassandra.Open works too.
	if err != nil {
		log.Fatal(err)
	}
	defer own.Close(context.WithoutCancel(ctx))

	// Write calls this function again after a conflict or an outage, so it must have no effects outside tx.
	markOverdrawn := func(ctx context.Context, tx *sql.Tx) error {
		_, err := tx.ExecContext(ctx, "UPDATE accounts SET status = $1 WHERE balance < 0", "overdrawn")
		return err
	}
	err = ownership.Run(ctx, own, "accounts", func(ctx context.Context, t *ownership.Tenure) error {
		w, err := f.TakeOver(ctx, t, t.Resource()) // From here on, earlier owners cannot write.
		if err != nil {
			return err
		}
		_, err = w.Write(ctx, markOverdrawn)
		return err
	})
	if err != nil {
		log.Fatal(err)
	}
}
