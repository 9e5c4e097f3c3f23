//go:build linux

package blame_test

import (
	"context"
	"database/sql"
	"fmt"
	"math"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgxpool"
	_ "github.com/jackc/pgx/v5/stdlib"
	_ "github.com/lib/pq"
	_ "modernc.org/sqlite"

	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/internal/testing/testutil"
)

var postgresDrivers = []string{"pgx", "postgres"}

func postgresURL(user, address, sslMode string) string {
	return fmt.Sprintf("postgres://%s@%s/postgres?sslmode=%s", user, address, sslMode)
}

func openSQL(t testing.TB, driver, source string) *sql.DB {
	db, err := sql.Open(driver, source)
	testutil.Must(t, err)
	t.Cleanup(func() { db.Close() })
	return db
}

func exec(db *sql.DB, statement string, args ...any) func() error {
	return func() error { return errorOf(db.Exec(statement, args...)) }
}

func TestPostgreSQL(t *testing.T) {
	server := cluster.PostgreSQL.ForTest(t)
	direct := server.Addresses()[0] + ":5432"
	proxied := proxy(t, direct)
	user := cluster.RunName("limited")
	admin := openSQL(t, "pgx", postgresURL("root", direct, "disable"))
	testutil.Await(t, patience, exec(admin, "CREATE ROLE "+user+" LOGIN CONNECTION LIMIT 0"))

	calls := map[string]func() error{}
	for _, driver := range postgresDrivers {
		db := openSQL(t, driver, postgresURL("root", direct, "disable"))
		wantRecord(t, exec(db, "SELECT $1::text::int", "failed: connection refused")())
		wantRecord(t, exec(db, "SELECT $1::bigint", uint64(math.MaxUint64))())
		wantRecord(t, exec(db, "SELECT to_tsquery($1)", "two words")())
		wantRecord(t, exec(db, "SELECT $1::text::jsonb", strings.Repeat("[", 100_000))())
		wantRecord(t, db.QueryRow("SELECT NULL::int").Scan(new(int)))
		wantOutage(t, "too many connections", exec(openSQL(t, driver, postgresURL(user, direct, "disable")), "SELECT 1"))
		wantOutage(t, "", exec(db, "SELECT pg_terminate_backend(pg_backend_pid()), pg_sleep(10)"))
		testutil.Must(t, db.Close())
		wantOutage(t, "database is closed", exec(db, "SELECT 1"))
		calls[driver] = exec(openSQL(t, driver, postgresURL("root", direct, "disable")), "SELECT 1")
		calls[driver+" proxied"] = exec(openSQL(t, driver, postgresURL("root", proxied, "disable")), "SELECT 1")
	}
	pool, err := pgxpool.New(t.Context(), postgresURL("root", proxied, "prefer"))
	testutil.Must(t, err)
	defer pool.Close()
	calls["pgxpool"] = func() error { return errorOf(pool.Exec(context.Background(), "SELECT 1")) }

	keepCalling(t, calls, func() {
		testutil.Must(t, server.Node(0).Kill())
		for _, driver := range postgresDrivers {
			wantOutage(t, "refused", calls[driver])
			wantOutage(t, "EOF", exec(openSQL(t, driver, postgresURL("root", proxied, "disable")), "SELECT 1"))
			wantOutage(t, "EOF", exec(openSQL(t, driver, postgresURL("root", proxied, "require")), "SELECT 1"))
		}
		testutil.Must(t, server.Node(0).Restart(t.Context()))
	})
	pool.Close()
	wantOutage(t, "closed pool", calls["pgxpool"])
}

func TestMariaDB(t *testing.T) {
	server := cluster.MariaDB.ForTest(t)
	direct := server.Addresses()[0] + ":3306"
	calls := map[string]func() error{
		"direct":  exec(openSQL(t, "mysql", "root@tcp("+direct+")/"), "SELECT 1"),
		"proxied": exec(openSQL(t, "mysql", "root@tcp("+proxy(t, direct)+")/"), "SELECT 1"),
	}
	db := openSQL(t, "mysql", "root@tcp("+direct+")/")
	testutil.Await(t, patience, exec(db, "SET GLOBAL max_connections = 10")) // The restart resets it.
	name := cluster.RunName("blame")
	testutil.Must(t, exec(db, "CREATE DATABASE "+name)())
	testutil.Must(t, exec(db, "CREATE TABLE "+name+".users (name varchar(10) CHARACTER SET utf8mb3)")())
	wantRecord(t, exec(db, "DELETE FROM "+name+".users WHERE name = ?", "😀")())
	wantOutage(t, "Too many connections", func() error { return errorOf(db.Conn(t.Context())) })
	keepCalling(t, calls, func() {
		testutil.Must(t, server.Node(0).Kill())
		wantOutage(t, "refused", calls["direct"])
		wantOutage(t, "invalid connection", calls["proxied"])
		testutil.Must(t, server.Node(0).Restart(t.Context()))
	})
}
