package manual

import (
	"context"
	"database/sql"
	"testing"

	_ "github.com/jackc/pgx/v5/stdlib"

	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/sqlfence"
)

// A database belongs to one test, and has a fence and a table of values.
type database struct {
	*sql.DB
	fence *sqlfence.Fence
}

func newDatabase(t *testing.T) database {
	open := func(name string) *sql.DB {
		db, err := sql.Open("pgx", "postgres://root@"+cluster.PostgreSQL.ForTest(t).Addresses()[0]+"/"+name)
		testutil.Must(t, err)
		t.Cleanup(func() { db.Close() })
		testutil.Await(t, patience, db.Ping)
		return db
	}
	name := unique("database")
	_, err := open("postgres").Exec("CREATE DATABASE " + name)
	testutil.Must(t, err)
	db := open(name)
	_, err = db.Exec("CREATE TABLE entries (id serial PRIMARY KEY, value text)")
	testutil.Must(t, err)
	testutil.Must(t, sqlfence.CreateSchema(patient(t), db, sqlfence.PostgreSQL))
	f, err := sqlfence.New(patient(t), db, sqlfence.Config{Dialect: sqlfence.PostgreSQL, Timeout: lasting.TTL})
	testutil.Must(t, err)
	return database{db, f}
}

func insertRow(value string) sqlfence.Func {
	return func(ctx context.Context, tx *sql.Tx) error {
		_, err := tx.ExecContext(ctx, "INSERT INTO entries (value) VALUES ($1)", value)
		return err
	}
}

func (db database) values(t *testing.T) (stored []string) {
	rows, err := db.Query("SELECT value FROM entries ORDER BY id")
	testutil.Must(t, err)
	defer rows.Close()
	for rows.Next() {
		var value string
		testutil.Must(t, rows.Scan(&value))
		stored = append(stored, value)
	}
	testutil.Must(t, rows.Err())
	return stored
}
