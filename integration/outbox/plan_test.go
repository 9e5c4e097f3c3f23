//go:build linux

package outbox_test

import (
	"database/sql"
	"testing"
	"time"

	_ "github.com/lib/pq"

	"github.com/tenure-go/tenure/examples/sql/outbox"
	"github.com/tenure-go/tenure/internal/testing/testutil"
)

// The relay polls a small table, for which PostgreSQL may keep its plans and statistics. Then a backlog arrives.
func TestBatchDoesNotReadTheWholeBacklog(t *testing.T) {
	histories := map[string][]string{
		"new":      nil,
		"vacuumed": {"VACUUM ANALYZE"},
		"one row":  {"INSERT INTO outbox (key) VALUES ('a')", "VACUUM ANALYZE", "DELETE FROM outbox"},
		"emptied":  {"INSERT INTO outbox (key) SELECT 'a' FROM generate_series(1, 1000)", "DELETE FROM outbox", "ANALYZE"},
	}
	for _, driver := range []string{"pgx", "postgres"} {
		for name, history := range histories {
			t.Run(driver+"/"+name, func(t *testing.T) {
				if name != "vacuumed" {
					testutil.FullOnly(t)
				}
				_, url := newDatabase(t)
				db, err := sql.Open(driver, url+"?sslmode=disable")
				testutil.Must(t, err)
				defer db.Close()
				db.SetMaxOpenConns(1)
				execute(t, db, "ALTER TABLE outbox SET (autovacuum_enabled = off)")
				execute(t, db, history...)
				testBacklog(t, db)
			})
		}
	}
}

func testBacklog(t *testing.T, db *sql.DB) {
	const earlier, batches = 10, 3
	for range earlier {
		wantBatch(t, db, 0)
	}
	for published := range int64(earlier) {
		testutil.Must(t, begin(t, db, "a", "1").Commit())
		wantBatch(t, db, published, "1")
	}
	execute(t, db, "INSERT INTO outbox (key) SELECT 'a' FROM generate_series(1, 300000)")
	before := rowsRead(t, db)
	began := time.Now()
	for i := range int64(batches) {
		_, records, err := outbox.Relay{DB: db}.NextBatch(t.Context(), earlier+i)
		if err != nil || len(records) != 1000 {
			t.Fatalf("the batch has %d records: %v", len(records), err)
		}
	}
	t.Log("a batch takes", time.Since(began)/batches)
	if n := (rowsRead(t, db) - before) / batches; n > 10_000 {
		t.Errorf("a batch of 1,000 rows reads %d", n)
	}
	if count(t, db, "pg_settings WHERE source = 'session' AND setting <> reset_val") > 0 {
		t.Error("the relay has changed the settings of a pooled connection")
	}
}

func execute(t *testing.T, db *sql.DB, statements ...string) {
	t.Helper()
	for _, statement := range statements {
		_, err := db.Exec(statement)
		testutil.Must(t, err)
	}
}

// rowsRead needs a pool of one connection.
func rowsRead(t *testing.T, db *sql.DB) (n int) {
	execute(t, db, "SELECT pg_stat_force_next_flush()")
	const query = "SELECT seq_tup_read + idx_tup_read FROM pg_stat_user_tables t JOIN pg_stat_user_indexes USING (relid) WHERE t.relname = 'outbox'"
	testutil.Must(t, db.QueryRow(query).Scan(&n))
	return n
}
